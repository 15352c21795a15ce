// Key of a claim in a lock queue (`contender.ts`), and its withdrawal.
//
// A key with a lease of its own is withdrawn by revoking the lease, which also refuses every request that is still on
// its way. A key on a shared lease has to be deleted, and later claims of that lease have the same key:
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
// Invariant: a deletion names one revision of the key, and no claim starts before that revision is known to be gone. So
// a deletion that arrives late never hits a later claim. After a restore the store reaches that revision again, so a claim
// whose key gets it starts over (queue-key.test.ts, and the simulation of client.test.ts).

import { TextMap, untilAborted } from '../../base/index.js'
import type { Timer } from '../../env/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { EtcdError, type Lease } from '../api.js'
import { positionOf } from '../requests/history.js'
import type { UnaryCalls } from '../link/link.js'
import { comparesOf, keyValueIn, operationOf } from '../requests/requests.js'
import { type Pausing, backOffMs, persist } from '../link/retry.js'
import { onAbort } from '../link/signals.js'

/**
 * Longest interval of the search for a key whose creation got no response. The search ends after `SUSPECT_MS`: a key
 * that appears later stays until its lease expires, or takes that lock again.
 */
const CHECK_MS_MAX = 30_000
/** Time for which a request without a response is expected to arrive. */
const SUSPECT_MS = 3_600_000
/** Revisions that are remembered for late deletions; the oldest is forgotten first. */
const AHEAD_MAX = 100_000

/** The part of `Channel` that withdrawals need. */
type WithdrawalChannel = Pausing & UnaryCalls

export interface QueueKey {
  /** Notes that the key exists with this create revision. Returns false if a late deletion may name that revision. */
  created(revision: number): boolean
  /** Notes that a request to create the key has failed. */
  mayBeCreated(): void
  /**
   * Resolves when the key is gone. After a failure the withdrawal goes on in the background. `isClosing`: the lease has
   * ended only for this client, so the key still has to be deleted.
   */
  withdraw(isClosing?: boolean): Promise<void>
}

/** Key that is the only purpose of its lease. */
export class OwnKey implements QueueKey {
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
      // Later than that, the lease has expired by itself.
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

class SharedKey {
  readonly #channel: WithdrawalChannel
  readonly #key: Uint8Array
  readonly #unlisten: (() => void) | undefined
  readonly #ahead: Set<number>
  readonly #onGone: () => void
  #state: State = { name: 'in use' }
  /** Create revision to delete; undefined if the key is not known to exist. */
  #revision: number | undefined
  #suspectUntilMs = -Infinity
  /** Withdrawals since the last claim. */
  #rounds = 0
  /** Number of claims whose key is known to be gone. */
  #withdrawnKeys = 0

  constructor(channel: WithdrawalChannel, key: Uint8Array, lease: Lease, ahead: Set<number>, onGone: () => void) {
    this.#channel = channel
    this.#key = key
    this.#ahead = ahead
    this.#onGone = onGone
    // The key ends with the lease.
    this.#unlisten = onAbort([lease.signal, channel.closed], this.#forget)
  }

  get state(): State['name'] {
    return this.#state.name
  }

  /** Starts a claim. The handle does nothing once that claim's key is gone. */
  use(): QueueKey {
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
      const read = [operationOf({ get: key })]
      if (this.#revision === undefined) request.success = read
      else {
        request.compare = comparesOf({ key, createRevision: this.#revision })
        request.success = [operationOf({ delete: key })]
        request.failure = read
      }
      const response = await this.#channel.unary(KVService, KVService.methods.txn, request, { repeatable: true })
      if (this.#revision !== undefined && this.#revision > positionOf(response).revision) {
        if (this.#ahead.size >= AHEAD_MAX) this.#ahead.delete(this.#ahead.values().next().value!)
        this.#ahead.add(this.#revision)
      }
      const found = response.responses[0]?.responseRange
      // Another revision is this client's only if a request of its own may have created it.
      this.#revision = isSuspect && found !== undefined ? keyValueIn(found)?.createRevision : undefined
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
export class QueueKeys {
  readonly #channel: WithdrawalChannel
  /** Shared keys by name, with one character for each byte. */
  readonly #keys = new TextMap<string, SharedKey>()
  /** Revisions that deletions have named and the store has not reached: one for each key that a restore has lost. */
  readonly #ahead = new Set<number>()

  constructor(channel: WithdrawalChannel) {
    this.#channel = channel
  }

  /**
   * Reserves a key for one claim, as soon as the previous claim's is withdrawn. `signal` must abort with the lease.
   * @throws EtcdError if the key is in use: a second claim of one lease would have the same key, and so be a second
   * holder
   */
  async reserve(prefix: Uint8Array, key: string, lease: Lease, signal: AbortSignal): Promise<QueueKey> {
    const whole = Buffer.concat([prefix, Buffer.from(key)])
    const name = whole.toString('latin1')
    for (;;) {
      signal.throwIfAborted()
      this.#channel.closed.throwIfAborted()
      const known = this.#keys.get(name)
      if (known === undefined) {
        const fresh = new SharedKey(this.#channel, whole, lease, this.#ahead, () => this.#keys.delete(name))
        this.#keys.set(name, fresh)
        return fresh.use()
      }
      if (known.state === 'suspect') return known.use()
      if (known.state === 'in use') {
        throw new EtcdError('FAILED_PRECONDITION', `the lease already has or awaits its turn: ${key}`)
      }
      await persist(this.#channel, { signal }, async () => {
        if (known.state === 'withdrawing' || known.state === 'failed') await untilAborted(signal, known.withdraw())
      })
    }
  }
}
