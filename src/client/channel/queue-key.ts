// Removes a client's key from the queue of a lock or election, in spite of lost and late requests. A *claim* is one
// attempt to get the lock (`contender.ts`); *withdrawing* it removes its key.
//
// If the lease was granted just for this key, it is revoked, which also makes the server reject any delayed request to
// create the key. A key on a shared lease has to be deleted instead. Later claims on that lease use the same key, so it
// has states:
//
//   in use -> withdrawing -> gone
//     ^         |     ^
//     |         |     |  timer
//     |         v     |
//     |       failed, or suspect
//     |____________________|  next claim
//
// `failed`: the key may exist, and no server could be reached. `suspect`: the key is deleted, but a request to create
// it got no response, and may still arrive. Nothing can refuse that request without leaving a key of its own, so the
// client checks for the key again, at growing intervals.
//
// Invariant: each deletion is conditional on one create revision of the key, and no new claim starts until that
// revision of the key is known to be gone. So a delayed deletion never removes the key of a later claim. After a
// restore from a snapshot, the store can assign the same revision again; a claim whose key gets such a revision starts
// over (queue-key.test.ts, and the simulation of client.test.ts).

import { TextMap, untilAborted } from '../../base/index.ts'
import type { Timer } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { EtcdError, type Lease } from '../api.ts'
import { historyPositionOf } from '../requests/history.ts'
import type { UnaryCalls } from '../link/link.ts'
import { guardToCompares, firstKeyValue, toRequestOp } from '../requests/requests.ts'
import { type BackoffChannel, backOffMs, retryTransient } from '../link/retry.ts'
import { onAbort } from '../link/signals.ts'

/**
 * Longest interval between checks for a key whose creation got no response. The checks end after `SUSPECT_MS`. A key
 * that appears even later stays until its lease expires, or until that lease is used for the same lock again.
 */
const CHECK_MS_MAX = 30_000
/** Time for which an unanswered request is assumed to be still on its way to the server. */
const SUSPECT_MS = 3_600_000
/** Maximum size of `LockQueueKeys.#ahead`. Beyond it, the oldest revision is forgotten. */
const AHEAD_MAX = 100_000

/** The part of `Channel` that withdrawals need. */
type WithdrawalChannel = BackoffChannel & UnaryCalls

export interface LockQueueKey {
  /** Records the key's create revision. Returns false if a delayed deletion could match it: the claim must restart. */
  created(revision: number): boolean
  /** Records that a request to create the key has failed, so the server may or may not execute it. */
  mayBeCreated(): void
  /**
   * Resolves when the key is gone. After a failure the withdrawal goes on in the background. `isClosing`: the lease has
   * ended only for this client, so the key still has to be deleted.
   */
  withdraw(isClosing?: boolean): Promise<void>
}

/** A queue key whose lease has no other use. It is withdrawn by revoking the lease. */
export class DedicatedLeaseKey implements LockQueueKey {
  readonly #channel: WithdrawalChannel
  readonly #lease: Lease
  #revoked: Promise<void> | undefined
  #failures = 0
  #pausedMs = 0

  constructor(channel: WithdrawalChannel, lease: Lease) {
    this.#channel = channel
    this.#lease = lease
  }

  created(): boolean {
    return true
  }

  mayBeCreated(): void {}

  withdraw(): Promise<void> {
    return (this.#revoked ??= this.#lease.revoke().catch((error: unknown) => {
      this.#revoked = undefined
      const retry = (): void => void this.withdraw().catch(() => undefined)
      const pauseMs = backOffMs(this.#failures++)
      // Retrying for longer than the TTL is pointless, since the lease then expires by itself.
      const isWorthIt = (this.#pausedMs += pauseMs) < this.#lease.ttl * 1000
      if (isWorthIt && !this.#channel.closed.aborted) this.#channel.clock.after(pauseMs, retry)
      throw error
    }))
  }
}

type State =
  | { readonly name: 'in use' | 'gone' }
  | { readonly name: 'withdrawing'; readonly done: Promise<void> }
  | { readonly name: 'failed' | 'suspect'; readonly timer: Timer }

class SharedLeaseKey {
  readonly #channel: WithdrawalChannel
  readonly #key: Uint8Array
  readonly #unlisten: (() => void) | undefined
  readonly #ahead: Set<number>
  readonly #onGone: () => void
  #state: State = { name: 'in use' }
  /** Create revision to delete; undefined if the key is not known to exist. */
  #revision: number | undefined
  #suspectUntilMs = -Infinity
  /** Number of retries and checks that were scheduled since the last claim. It determines the backoff. */
  #rounds = 0
  /** Number of claims whose key is known to be gone. */
  #withdrawnKeys = 0

  constructor(channel: WithdrawalChannel, key: Uint8Array, lease: Lease, ahead: Set<number>, onGone: () => void) {
    this.#channel = channel
    this.#key = key
    this.#ahead = ahead
    this.#onGone = onGone
    // The server deletes the key when the lease ends, so there is nothing left to withdraw then.
    this.#unlisten = onAbort([lease.signal, channel.closed], this.#forget)
  }

  get state(): State['name'] {
    return this.#state.name
  }

  /** Starts a claim. The handle does nothing once that claim's key is gone. */
  use(): LockQueueKey {
    this.#enter({ name: 'in use' })
    this.#rounds = 0
    const before = this.#withdrawnKeys
    return {
      created: (revision) => {
        this.#revision = revision
        return !this.#ahead.delete(revision)
      },
      mayBeCreated: () => void (this.#suspectUntilMs = this.#channel.clock.monotonicMs() + SUSPECT_MS),
      withdraw: async (isClosing = false) => {
        if (before === this.#withdrawnKeys)
          await (isClosing && this.state === 'gone' ? this.#delete() : this.withdraw())
      },
    }
  }

  async withdraw(): Promise<void> {
    if (this.#state.name === 'gone') return
    if (this.#state.name === 'withdrawing') return this.#state.done
    const done = this.#delete().then(
      () => {
        this.#withdrawnKeys++
        if (this.#isSuspect()) this.#wait('suspect', CHECK_MS_MAX)
        else this.#forget()
      },
      (error: unknown) => {
        this.#wait('failed')
        throw error
      },
    )
    this.#enter({ name: 'withdrawing', done })
    return done
  }

  #isSuspect(): boolean {
    return this.#channel.clock.monotonicMs() < this.#suspectUntilMs
  }

  #enter(state: State): void {
    if ('timer' in this.#state) this.#state.timer.cancel()
    this.#state = state
  }

  #wait(name: 'failed' | 'suspect', maxMs?: number): void {
    if (this.#state.name === 'gone') return
    const again = (): void => void this.withdraw().catch(() => undefined)
    this.#enter({ name, timer: this.#channel.clock.after(backOffMs(this.#rounds++, maxMs), again) })
  }

  async #delete(): Promise<void> {
    const { KVService, TxnRequest } = etcdserverpb
    const key = this.#key
    const isSuspect = this.#suspectUntilMs > -Infinity
    if (this.#revision === undefined && !isSuspect) return
    do {
      const request = new TxnRequest()
      const read = [toRequestOp({ get: key })]
      if (this.#revision === undefined) request.success = read
      else {
        request.compare = guardToCompares({ key, createRevision: this.#revision })
        request.success = [toRequestOp({ delete: key })]
        request.failure = read
      }
      const response = await this.#channel.unary(KVService, KVService.methods.txn, request, { repeatable: true })
      if (this.#revision !== undefined && this.#revision > historyPositionOf(response).revision) {
        if (this.#ahead.size >= AHEAD_MAX) this.#ahead.delete(this.#ahead.values().next().value!)
        this.#ahead.add(this.#revision)
      }
      const found = response.responses[0]?.responseRange
      // The key may exist with another create revision. Delete it only if a failed request of ours may have created it.
      this.#revision = isSuspect && found !== undefined ? firstKeyValue(found)?.createRevision : undefined
    } while (this.#revision !== undefined)
  }

  readonly #forget = (): void => {
    if (this.#state.name === 'gone') return
    this.#unlisten?.()
    this.#enter({ name: 'gone' })
    this.#onGone()
  }
}

/** Keys on shared leases, of a client and all its namespaces. Withdrawals go on when a namespace is closed. */
export class LockQueueKeys {
  readonly #channel: WithdrawalChannel
  /** Shared keys by name, with one character for each byte. */
  readonly #keys = new TextMap<string, SharedLeaseKey>()
  /**
   * Create revisions that were sent in deletions but are ahead of the store, because a restore has set it back. A new
   * key could get such a revision, and a delayed deletion would then remove it.
   */
  readonly #ahead = new Set<number>()

  constructor(channel: WithdrawalChannel) {
    this.#channel = channel
  }

  /**
   * Reserves a key for one claim, once the previous claim on it is withdrawn. `signal` must abort with the lease.
   * @throws EtcdError if the key is in use: two claims on one lease would share the key, and both would hold the lock
   */
  async reserve(prefix: Uint8Array, key: string, lease: Lease, signal: AbortSignal): Promise<LockQueueKey> {
    const whole = Buffer.concat([prefix, Buffer.from(key)])
    const name = whole.toString('latin1')
    for (;;) {
      signal.throwIfAborted()
      this.#channel.closed.throwIfAborted()
      const known = this.#keys.get(name)
      if (known === undefined) {
        const fresh = new SharedLeaseKey(this.#channel, whole, lease, this.#ahead, () => this.#keys.delete(name))
        this.#keys.set(name, fresh)
        return fresh.use()
      }
      if (known.state === 'suspect') return known.use()
      if (known.state === 'in use') {
        throw new EtcdError('FAILED_PRECONDITION', `the lease already has or awaits its turn: ${key}`)
      }
      await retryTransient(this.#channel, { signal }, async () => {
        if (known.state === 'withdrawing' || known.state === 'failed') await untilAborted(signal, known.withdraw())
      })
    }
  }
}
