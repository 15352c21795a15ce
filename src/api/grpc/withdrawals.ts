// Removes keys of disconnected clients from queues. The server does it with its own identity: the client's token may
// have expired, and cannot be renewed.
//
// Without a leader a removal fails and is retried. Meanwhile the client may have returned through another member with
// the same lease, found its key, and acquired the lock with it. So a late removal spares, in one transaction, a key
// that is the oldest of its queue: that one ends with its lease. A key with an older one before it grants nothing, and
// a client that waits on it with the same lease is told that the session has expired.

import { CallFailed, type LocalChannel } from '../invoker/index.js'
import { type ServerCall, type Clock, MEMBER, sleep } from '../../env/index.js'
import { errors, etcdserverpb, messageOf } from '../../proto/index.js'
import { type Queue, createdAt, deletion, onlyIf, operation } from './queue-requests.js'

const { CompareResult, KVService } = etcdserverpb

/** Maximum of pending removals; beyond it keys end with their leases. */
const REMOVALS_MAX = 10_000
/** Time between a failed removal and the next attempt. */
const RETRY_MS = 1000

export interface LeftKey {
  readonly queue: Queue
  readonly key: Uint8Array
  /** Create revision, or a lower bound when it is unknown whether the key was created. */
  readonly created: { readonly at: number } | { readonly after: number }
  /**
   * Whether another call may use the key. `never`: no other client knows its lease. `later`: the client may return with
   * the lease. `now`: it may already have done so.
   */
  readonly reuse: 'never' | 'later' | 'now'
}

const ORIGIN: ServerCall = { metadata: { get: () => undefined }, peer: 'member', deadlineMs: undefined }

export class Withdrawals {
  readonly #channel: LocalChannel
  readonly #clock: Clock
  /** Number of pending removals. */
  #inFlight = 0

  constructor(channel: LocalChannel, clock: Clock) {
    this.#channel = channel
    this.#clock = clock
  }

  /**
   * Resolves when the key is removed or the first attempt has failed; later attempts continue in the background, until
   * `isUsedAgain`. Never rejects.
   */
  async withdraw(left: LeftKey, isUsedAgain: () => boolean): Promise<void> {
    if (this.#inFlight >= REMOVALS_MAX) return
    this.#inFlight++
    if (await this.#tryRemove(left, left.reuse === 'now')) this.#inFlight--
    else void this.#retry(left, isUsedAgain)
  }

  async #retry(left: LeftKey, isUsedAgain: () => boolean): Promise<void> {
    do await sleep(this.#clock, RETRY_MS)
    while (!isUsedAgain() && !(await this.#tryRemove(left, left.reuse !== 'never')))
    this.#inFlight--
  }

  /** Returns false when another attempt is needed. */
  async #tryRemove(left: LeftKey, sparesOldest: boolean): Promise<boolean> {
    const request = sparesOldest ? removalUnlessOldest(left) : removal(left)
    try {
      await this.#channel.unary(KVService, KVService.methods.txn, request, { origin: ORIGIN, caller: MEMBER })
      return true
    } catch (error) {
      // A stopping member leaves the key to its lease.
      return !(error instanceof CallFailed) || error.status === errors.stopped
    }
  }
}

/** Spares a key of the same name that was created later. */
function removal({ key, created }: LeftKey): etcdserverpb.TxnRequest {
  return onlyIf('at' in created ? createdAt(key, created.at) : createdAfter(key, created.after), deletion(key))
}

function removalUnlessOldest(left: LeftKey): etcdserverpb.TxnRequest {
  const { queue, created } = left
  const isOldest = createdAfter(queue.prefix, 'at' in created ? created.at - 1 : created.after)
  isOldest.rangeEnd = queue.end
  return messageOf(etcdserverpb.TxnRequest, {
    compare: [isOldest],
    failure: [operation({ requestTxn: removal(left) })],
  })
}

function createdAfter(key: Uint8Array, revision: number): etcdserverpb.Compare {
  const compare = createdAt(key, revision)
  compare.result = CompareResult.GREATER
  return compare
}
