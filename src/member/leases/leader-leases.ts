// The lease calls of a member that does not lead, as queries to the leader.

import type { LeaseId } from '../../base/index.js'
import type { Status } from '../../env/index.js'
import { errors, messageOf, quoratepeer } from '../../proto/index.js'
import type { LeaseApi, LeaseTimeToLive, ResultWaiter } from '../api.js'
import { type LeaderCalls, type LeaderResult, answered, readResult, refusedWith } from '../cluster/leader-calls.js'
import { type BatchResults, LeaseForwarder, type LeaseForwarderOptions } from './lease-forwarder.js'

const { methods } = quoratepeer.QueryService

/** Calls for single leases that are under way. With the batches they stay below the queries of a link. */
const SINGLE_RENEWALS_MAX = 512
const SINGLE_TIMES_MAX = 256

export interface LeaderLeases {
  readonly renewals: LeaseForwarder<number>
  /** Only the time: every member knows the keys, and they may be too many for one message. */
  readonly times: LeaseForwarder<LeaseTimeToLive>
}

/** `here` answers if this member is elected meanwhile. */
export function leaderLeases(
  leaderCalls: Pick<LeaderCalls, 'ask'>,
  here: Pick<LeaseApi, 'renewHere' | 'timeToLiveHere' | 'batchHere'>,
  options: Pick<LeaseForwarderOptions<unknown>, 'clock' | 'timeoutMs' | 'term' | 'delayed'>,
): LeaderLeases {
  async function askBatch<T>(
    ids: LeaseId[],
    renews: boolean,
    resultOf: (ttl: number, grantedTtl: number) => T,
  ): Promise<LeaderResult<BatchResults<T>>> {
    const request = messageOf(quoratepeer.LeaseBatchRequest, { ids, renews })
    const result = await leaderCalls.ask({
      method: methods.leaseBatch,
      request,
      isRepeatable: true,
      ifUnknown: new quoratepeer.LeaseBatchResponse(),
      local: () => askLocally<quoratepeer.LeaseBatchResponse>((waiter) => here.batchHere(request, waiter)),
      read: (response) => readResult(response.status, errors.leaseNotFound, response),
    })
    if (result.kind === 'refused') return result
    const { ttls, grantedTtls } = result.value
    return answered(ttls.map((ttl, i) => (grantedTtls[i] ? resultOf(ttl, grantedTtls[i]) : undefined)))
  }

  return {
    renewals: new LeaseForwarder<number>({
      ...options,
      singlesMax: SINGLE_RENEWALS_MAX,
      askBatch: (ids) => askBatch(ids, true, (ttl) => ttl),
      askSingle: (id) =>
        leaderCalls.ask({
          method: methods.leaseRenew,
          request: messageOf(quoratepeer.LeaseRenewRequest, { id }),
          isRepeatable: true,
          local: () => askLocally<number>((waiter) => here.renewHere(id, waiter)),
          read: ({ status, ttl }) => readResult(status, errors.leaseNotFound, ttl),
        }),
    }),
    times: new LeaseForwarder<LeaseTimeToLive>({
      ...options,
      singlesMax: SINGLE_TIMES_MAX,
      askBatch: (ids) => askBatch(ids, false, timeOf),
      askSingle: (id) =>
        leaderCalls.ask({
          method: methods.leaseTimeToLive,
          request: messageOf(quoratepeer.LeaseTimeToLiveRequest, { id }),
          isRepeatable: true,
          local: () => askLocally<LeaseTimeToLive>((waiter) => here.timeToLiveHere(id, false, waiter)),
          read: ({ status, ttl, grantedTtl }) => readResult(status, errors.leaseNotFound, timeOf(ttl, grantedTtl)),
        }),
    }),
  }
}

const timeOf = (ttl: number, grantedTtl: number): LeaseTimeToLive => ({ ttl, grantedTtl, keys: [] })

/** Errors after which the call is forwarded again, because this member does not lead, or not yet. */
const NOT_NOW: ReadonlySet<Status> = new Set([errors.notPrimaryLessor, errors.leaderChanged])

const askLocally = <T>(ask: (waiter: ResultWaiter<T>) => void): Promise<LeaderResult<T> | undefined> =>
  new Promise((resolve) =>
    ask({
      onResult: (result) => resolve(answered(result)),
      onFailed: (status) => resolve(NOT_NOW.has(status) ? undefined : refusedWith(status)),
    }),
  )
