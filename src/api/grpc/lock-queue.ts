// The queue of a lock or an election: one key for each lease under `name/`. The owner of the oldest key holds the lock
// or leads; every other client waits for the deletion of the key just before its own, so that one deletion wakes one
// client.
//
//   name/694d77aa9e38260f   create revision 5   has the lock
//   name/694d77aa9e382614   create revision 7   watches the key of revision 5
//   name/694d77aa9e38261a   create revision 9   watches the key of revision 7
//
// Keys are attached to their leases: a client that stops renewing loses its queue entry, or the lock. When a client
// disconnects while it waits, its key is removed (withdrawals.ts).

import { type LeaseId, NO_LEASE, copyBytes } from '../../base/index.js'
import { CallFailed, type LocalChannel } from '../invoker/index.js'
import type { ServerCall, Clock, Status } from '../../env/index.js'
import { createRevisionOf, errors, type etcdserverpb, keyBytesOf, mvccpb } from '../../proto/index.js'
import { InnerCalls, throwIfDisconnected } from './inner-calls.js'
import { type Queue, entry, exactly, keyIn, newestBefore, queueOf, watchAfter } from './queue-requests.js'
import type { KeysInUse } from './keys-in-use.js'
import type { LeftKey } from './withdrawals.js'

/** TTL of leases that the server grants to clients without one; it does not renew them. */
const LEASE_TTL_SECONDS = 60
/** After these errors a write may have happened, or may still happen. */
const MAYBE_DONE: ReadonlySet<Status> = new Set([
  errors.timeout,
  errors.timeoutLeaderFailure,
  errors.timeoutConnectionLost,
])

/** A client whose key took longer to be written may have continued with another member after it disconnected. */
const SLOW_ENTRY_MS = 500

export interface LockQueueOptions {
  readonly channel: LocalChannel
  readonly clock: Clock
  readonly keysInUse: KeysInUse
  /** Returns the newest revision that this member has applied. */
  readonly revision: () => number
}

/** The lease of a client in the queue. */
export interface LockSession {
  readonly lease: LeaseId
  /** Whether the client brought the lease: other calls of the client may use the same key. */
  readonly isShared: boolean
}

export async function openSession(calls: InnerCalls, lease: LeaseId): Promise<LockSession> {
  if (lease !== NO_LEASE) return { lease, isShared: true }
  return { lease: await calls.grant(LEASE_TTL_SECONDS), isShared: false }
}

/** One call's participation in a queue. */
export class Participant {
  readonly calls: InnerCalls
  readonly name: Uint8Array
  readonly #signal: AbortSignal
  readonly #options: LockQueueOptions

  /** `signal` aborts when the client of `call` disconnects. */
  constructor(options: LockQueueOptions, call: ServerCall, name: Uint8Array, signal: AbortSignal) {
    this.calls = new InnerCalls(options.channel, call)
    // Copied: the call may wait for hours, and would keep the whole request in memory.
    this.name = copyBytes(name)
    this.#signal = signal
    this.#options = options
  }

  /**
   * Enters the queue with the key of `lease`, and `value` if the key is new, and waits until no older key is left.
   * `whenEntered` runs before the wait. Returns undefined if the key was deleted meanwhile.
   * @throws CallFailed; the queue entry is then given up as well.
   */
  async acquire(
    lease: LeaseId,
    value: Uint8Array,
    whenEntered?: (queued: QueueEntry) => Promise<void>,
  ): Promise<QueueEntry | undefined> {
    const session = await openSession(this.calls, lease)
    throwIfDisconnected(this.#signal)
    const queue = queueOf(this.name)
    const key = keyIn(queue, session.lease)
    const use = this.#options.keysInUse.begin(key)
    let left: LeftKey | undefined
    const leaving = (created: LeftKey['created'], reuse: LeftKey['reuse']): void => {
      left = { queue, key, created, reuse: session.isShared ? reuse : 'never' }
    }
    try {
      const { revision, clock } = this.#options
      const after = revision()
      const startedMs = clock.monotonicMs()
      const response = await this.calls.txn(entry(queue, key, value, session.lease)).catch((error: unknown) => {
        const isUnknown = error instanceof CallFailed && MAYBE_DONE.has(error.status)
        // A client that is still connected may retry, and then finds the entry that it may have created.
        if (isUnknown && (this.#signal.aborted || !session.isShared)) leaving({ after }, 'now')
        throw error
      })
      const queued = new QueueEntry(queue, key, session, response)
      const isSlow = clock.monotonicMs() - startedMs > SLOW_ENTRY_MS
      // An existing key may be a lock that is held, and a client with a slow response may have continued elsewhere.
      leaving({ at: queued.createRevision }, queued.isNew && !isSlow ? 'later' : 'now')
      throwIfDisconnected(this.#signal)
      leaving({ at: queued.createRevision }, 'later')
      await whenEntered?.(queued)
      const isMine = queued.isFirst || (await this.#waitUntilFirst(queued))
      left = undefined
      use.isGranted ||= isMine
      return isMine ? queued : undefined
    } finally {
      await use.end(left)
    }
  }

  /** Returns false when the key of `queued` was deleted. */
  async #waitUntilFirst(queued: QueueEntry): Promise<boolean> {
    const { calls } = this
    const signal = this.#signal
    for (;;) {
      const { header, kvs } = await calls.range(newestBefore(queued.queue, queued.createRevision), signal)
      const before = kvs[0]
      if (before === undefined) break
      const create = watchAfter(header, keyBytesOf(before))
      // A watcher canceled by a compaction ends: the next read shows the state.
      for await (const { events } of calls.watch(create, signal)) if (events.some(isDeletion)) break
    }
    const { header, kvs } = await calls.range(exactly(queued.key), signal)
    throwIfDisconnected(signal)
    queued.acquiredHeader = header
    return kvs[0] !== undefined && createRevisionOf(kvs[0]) === queued.createRevision
  }
}

/** A key in a queue, as found by the transaction that entered it. */
export class QueueEntry {
  readonly queue: Queue
  readonly key: Uint8Array
  readonly session: LockSession
  readonly createRevision: number
  /** Whether the key was created; false if the lease already had it. */
  readonly isNew: boolean
  /** The existing pair; undefined for a new key. */
  readonly found: Uint8Array | undefined
  /** Whether there was no older key. */
  readonly isFirst: boolean
  readonly header: etcdserverpb.ResponseHeader | undefined
  /** Header of the read that found no older key: its revision is greater than that of the previous holder's release. */
  acquiredHeader: etcdserverpb.ResponseHeader | undefined

  constructor(queue: Queue, key: Uint8Array, session: LockSession, response: etcdserverpb.TxnResponse) {
    this.queue = queue
    this.key = key
    this.session = session
    this.header = response.header
    this.acquiredHeader = response.header
    this.isNew = response.succeeded
    const [own, oldest] = response.responses.map(({ responseRange }) => responseRange?.kvs[0])
    this.found = own
    this.createRevision = own === undefined ? (response.header?.revision ?? 0) : createRevisionOf(own)
    this.isFirst = oldest === undefined || createRevisionOf(oldest) === this.createRevision
  }
}

export const isDeletion = (event: Uint8Array): boolean =>
  mvccpb.EventCodec.decode(event).type === mvccpb.EventType.DELETE
