// Reads and observes the head of a queue (`contender.ts`): the holder of a lock, or the leader of an election.

import { type CallOptions, EtcdError, type KeyValue } from '../api.ts'
import { queueName } from '../requests/arguments.ts'
import { singleKeyRange, prefixToKeyRange, withToJson } from '../requests/data.ts'
import { type HistoryPosition, historyPositionOf } from '../requests/history.ts'
import type { Channel } from '../channel/channel.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'
import { firstKeyValue, readRange } from '../requests/requests.ts'
import { refusalReporter } from '../channel/reports.ts'
import { type Stage, isHistoryLost } from '../link/error-kinds.ts'
import { retryTransient } from '../link/retry.ts'
import { ClientWatch } from './watch.ts'

/**
 * Rejects a key without a lease in a lock's queue: it is no contender's, and would block the queue forever.
 * @throws EtcdError
 */
export const checkLockKeyHasLease = ({ key, lease }: KeyValue, name: string): void => {
  if (lease !== 0n) return
  throw inTheWayError(key, name)
}

export const inTheWayError = (key: string, name: string): EtcdError =>
  new EtcdError(
    'FAILED_PRECONDITION',
    `the key ${key} is in the way: all keys below ${name}/ wait for the lock or election ${name}`,
  )

/** Returns the oldest key, which belongs to the leader. */
export const leaderOf = async (
  channel: Channel,
  name: string,
  { signal, timeoutMs }: CallOptions = {},
): Promise<{ readonly leader: KeyValue | undefined; readonly position: HistoryPosition }> => {
  const response = await readRange(channel, prefixToKeyRange(`${name}/`), {
    signal,
    timeoutMs,
    sortBy: 'createRevision',
    limit: 1,
  })
  const leader = firstKeyValue(response)
  if (leader !== undefined) checkLockKeyHasLease(leader, name)
  return { leader, position: historyPositionOf(response) }
}

export async function* observe(
  channel: Channel,
  given: string,
  options: Pick<CallOptions, 'signal'> = {},
): AsyncGenerator<KeyValue, void, void> {
  const { signal } = checkedOptions(options, OPTIONS_BY_CALL.signal)
  const name = queueName(given)
  const onRetry = refusalReporter(channel, 'the observer of', name)
  let told: KeyValue | undefined
  for (let stage: Stage = 'first'; ; stage = 'patient') {
    const { leader, position } = await retryTransient(channel, { signal, stage, onRetry }, () =>
      leaderOf(channel, name, { signal }),
    )
    // Tests for a different revision, not a higher one: a new leader often wrote its key before the previous leader's
    // last `proclaim`.
    const isNew = leader?.key !== told?.key || leader?.modRevision !== told?.modRevision
    if (leader !== undefined && isNew) yield (told = leader)
    // Other candidates do not change the leader, so watch only the leader's key.
    const keys = leader === undefined ? prefixToKeyRange(`${name}/`) : singleKeyRange(leader.keyBytes)
    let isClosed = true
    const watch = new ClientWatch(channel, keys, { signal }, { after: position, stage: 'patient', onRetry })
    try {
      for await (const { type, previous: _, ...found } of watch) {
        isClosed = leader !== undefined && type === 'put'
        if (!isClosed) break
        yield (told = withToJson(found))
      }
    } catch (error) {
      if (!isHistoryLost(error)) throw error
      isClosed = false
    }
    if (isClosed) return
  }
}
