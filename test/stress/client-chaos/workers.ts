// Work of one client: each function is a loop that runs until the client is closed.
import type { SeededRandom } from '#support/base.ts'
import type { EtcdClient, Lease, Lock } from '#src/index.ts'
import { delay } from '../../support/wait.ts'
import { type Calls, TIMEOUT_MS } from './calls.ts'

const KEYS = 10
const PAUSE_MS_MAX = 400
export const TTL_S = 3
const WRITES_UNDER_LOCK = 2
/** The program closes the client while its calls are in flight. */
const CLOSED = ['CANCELLED'] as const
/** The lease was lost, and with it the turn. */
const LOST = [...CLOSED, 'NOT_FOUND', 'FAILED_PRECONDITION'] as const

export interface Work {
  readonly name: string
  readonly client: EtcdClient
  readonly random: SeededRandom
  readonly calls: Calls
  readonly isOver: () => boolean
  /** Holders of each lock, as their programs see it. Undefined if they cannot know: only their writes are checked. */
  readonly holders: Map<string, Lock> | undefined
  /** Updates of counters that were acknowledged: the key and its value. */
  readonly updates: Set<string>
}

const rest = ({ random }: Work): Promise<void> => delay(random.below(PAUSE_MS_MAX))

export const write = async (work: Work): Promise<void> => {
  const { client, random, calls, name, isOver } = work
  for (let i = 0; !isOver(); i++) {
    const [key, other] = [`data/${random.below(KEYS)}`, `data/${KEYS + random.below(KEYS)}`]
    const value = `${name}.${i}`
    if (random.chance(20)) await calls.try('delete', () => client.delete(key), CLOSED)
    else if (random.chance(30)) {
      const then = [{ put: key, value }, { delete: other }, { put: `${other}+`, value }]
      await calls.try('txn', () => client.txn({ then }), CLOSED)
    } else await calls.try('put', () => client.put(key, value), CLOSED)
    await rest(work)
  }
}

export const count = async (work: Work): Promise<void> => {
  const { client, random, calls, name, isOver, updates } = work
  for (let i = 0; !isOver(); i++) {
    const key = `count/${random.below(3)}`
    const update = async (): Promise<string> =>
      client.atomically(async (store) => {
        const next = Number((await store.get(key))?.value.split(' ')[0] ?? 0) + 1
        const value = `${next} ${name}.${i}`
        store.put(key, value)
        return value
      })
    const value = await calls.try('atomically', update, CLOSED)
    if (value !== undefined) updates.add(`${key}=${value}`)
    await rest(work)
  }
}

/** Changes a key that only the holder of the lock may change, by a read and a write. */
export const takeLock = async (work: Work): Promise<void> => {
  const { client, random, calls, isOver, holders } = work
  while (!isOver()) {
    const name = random.pick(['a', 'b'])
    const take = random.chance(30) ? 'tryLock' : 'lock'
    const lock = await calls.try<Lock | undefined>(take, () => client[take](`turn/${name}`, { ttl: TTL_S }), LOST)
    if (lock !== undefined) {
      const other = holders?.get(name)
      // A lease that is over aborts its signal by a timer, which may be due in this very turn.
      if (other?.signal.aborted === false) await delay(1)
      if (other?.signal.aborted === false && !lock.signal.aborted)
        calls.report(`two programs hold ${name}: by ${other.key} and ${lock.key}`)
      holders?.set(name, lock)
      await writeUnderLock(work, name, lock)
      await calls.try('release', () => lock.release(), CLOSED)
    }
    await rest(work)
  }
}

const writeUnderLock = async ({ client, calls }: Work, name: string, lock: Lock): Promise<void> => {
  const fenced = `fenced/${name}`
  for (let i = 0; i < WRITES_UNDER_LOCK; i++) {
    const before = await calls.try('get', async () => [await client.get(fenced)], CLOSED)
    if (before === undefined) return
    const next = Number(before[0]?.value.split(' ')[0] ?? 0) + 1
    const change = {
      if: [{ key: lock.key, createRevision: lock.revision }],
      then: [{ put: fenced, value: `${next} ${lock.revision} ${lock.key}` }],
    }
    // After a failure the write may still come, as long as the lock is there.
    if ((await calls.try('txn', () => client.txn(change), CLOSED))?.ok !== true) return
  }
}

export const lead = async (work: Work): Promise<void> => {
  const { client, calls, name, isOver } = work
  while (!isOver()) {
    const leadership = await calls.try('elect', () => client.elect('turn/boss', name, ELECTION), LOST)
    if (leadership !== undefined) {
      for (let i = 0; i < 2; i++) await calls.try('proclaim', () => leadership.proclaim(`${name}.${i}`), LOST)
      await calls.try('resign', () => leadership.resign(), CLOSED)
    }
    await rest(work)
  }
}

const ELECTION = { ttl: TTL_S, timeoutMs: TIMEOUT_MS }

/** Each leader comes after the one before it. */
export const observe = async ({ client, calls, isOver }: Work): Promise<void> => {
  let last = 0
  while (!isOver()) {
    await calls.try('leader', () => client.leader('turn/boss'), CLOSED)
    try {
      for await (const { createRevision, key } of client.observe('turn/boss')) {
        if (createRevision < last) calls.report(`the leader ${key} of ${createRevision} was observed after ${last}`)
        last = createRevision
      }
    } catch (error) {
      if (isOver()) return
      if (!/UNAVAILABLE|DEADLINE/.test((error as { code?: string }).code ?? '')) throw error
    }
  }
}

/** Keeps a key by a lease, and makes both again when the lease is lost. */
export const stay = async (work: Work, onHere: (lease: Lease, revision: number) => void): Promise<void> => {
  const { client, calls, name, isOver } = work
  while (!isOver()) {
    const lease = await calls.try('lease', () => client.lease(TTL_S), CLOSED)
    if (lease === undefined) continue
    const put = await calls.try('put', () => client.put(`here/${name}`, '', { lease }), LOST)
    if (put !== undefined) onHere(lease, put.revision)
    while (put !== undefined && !lease.signal.aborted && !isOver()) await delay(50)
    if (put === undefined) await calls.try('revoke', () => lease.revoke(), CLOSED)
  }
}
