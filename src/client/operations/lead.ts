// `lead`: runs work in one program at a time.
//
//   campaign -> work -> resign -> done
//       ^________________|  if the leadership was lost, or the work failed because of an outage
//
// The next campaign begins only when the work has ended, so one call never runs its work twice at once.

import { untilAborted } from '../../base/index.js'
import { type EtcdClient, EtcdError, type LeadOptions, type Leadership } from '../api.js'
import type { Channel } from '../channel/channel.js'
import { backOff, hasCode, isInterruption, isTransient, etcdErrorMessage } from '../link/retry.js'
import { onAbort, withCombinedSignal } from '../link/signals.js'
import { isHistoryLost } from '../requests/history.js'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.js'
import { conditionFailedError } from '../requests/requests.js'
import { type Campaign, NOT_LEADER, campaign } from './contender.js'

/**
 * Time that a closing client waits for the work of `lead` to end. Docker kills a container 10 s after its stop signal.
 */
export const GRACE_MS = 5000
/** Longest wait of `lead` for a resignation. The client then keeps trying in the background until the lease expires. */
const RESIGN_MS = 2000

type Work<T> = (leadership: Leadership) => Promise<T> | T

export const clientClosingError = (): EtcdError => new EtcdError('CANCELLED', 'the client is closing')

/** A `value` or a `ttl` beyond the server's limit. Its code is also that of a full disk, or of a compaction. */
const TOO_LARGE = /larger than max|too large/

/** Tells whether a failed campaign may succeed later. NOT_FOUND: the lease or the key was lost during the wait. */
const mayPass = (error: unknown): boolean =>
  (isInterruption(error) || hasCode(error, 'NOT_FOUND') || isHistoryLost(error)) &&
  !TOO_LARGE.test(etcdErrorMessage(error))

/** One call of `lead`. */
export class LeaderWorkLoop {
  readonly #client: EtcdClient
  readonly #channel: Channel
  readonly #closing = new AbortController()
  /** The election that was won, while its work runs. */
  #won: Campaign | undefined
  #ended: Promise<unknown> = Promise.resolve()

  constructor(client: EtcdClient, channel: Channel) {
    this.#client = client
    this.#channel = channel
  }

  run<T>(name: string, work: Work<T>, given: LeadOptions | undefined): Promise<T | undefined> {
    if (typeof work !== 'function') throw new TypeError('lead takes a name, and then a function')
    const { signal, ...options } = checkedOptions(given ?? {}, OPTIONS_BY_CALL.lead)
    const stops = [signal, this.#closing.signal, this.#channel.closed]
    const running = withCombinedSignal(stops, (stop) => this.#repeat(name, work, options, stop))
    this.#ended = running.catch(() => undefined)
    return running
  }

  /**
   * Aborts the work, and resolves when it has ended and resigned, or after `graceMs`. Work that still runs then keeps
   * its leadership until the TTL: a resignation would let the next leader begin beside it at once.
   */
  async stop(graceMs: number): Promise<void> {
    const reason = clientClosingError()
    this.#closing.abort(reason)
    await this.#waitFor(this.#ended, graceMs)
    this.#won?.abandon(reason)
  }

  async #repeat<T>(name: string, work: Work<T>, { value = '', ttl }: LeadOptions, stop: AbortSignal) {
    const { clock } = this.#channel
    for (let failures = 0; !stop.aborted; failures++) {
      const won = await campaign(this.#client, this.#channel, name, value, { ttl, signal: stop }).catch(
        (error: unknown) => {
          if (!stop.aborted && !mayPass(error)) throw error
        },
      )
      if (won !== undefined) {
        const startedMs = clock.monotonicMs()
        const done = await this.#work(won, work, stop)
        if (done !== undefined) return done.result
        if (clock.monotonicMs() - startedMs > RESIGN_MS) failures = 0
      }
      await backOff(this.#channel, failures, { signal: stop })
    }
    return undefined
  }

  /** Returns undefined if the work was interrupted, and so has to be done again. */
  async #work<T>(won: Campaign, work: Work<T>, stop: AbortSignal): Promise<{ readonly result: T } | undefined> {
    const { leadership } = won
    const over = new AbortController()
    const unlisten = onAbort([leadership.signal, stop], (reason) => over.abort(reason))
    // Reading `leadership.signal` checks the lease's expiry against the clock: timers are late after a blocked loop.
    const signal = (): AbortSignal => (void leadership.signal, over.signal)
    const ended = (): Promise<unknown> =>
      new Promise((resolve) => onAbort([signal()], resolve)).finally(this.#channel.stayAwake())
    // If the work itself resigns, the signal aborts too. Mistaking that for a lost leadership would repeat finished
    // work forever.
    let resignation: { readonly wasDeposed: Promise<boolean> } | undefined
    const resign = async (): Promise<void> => {
      // Work that resigns in a `finally` may be failing because it was deposed. Afterwards the key is gone either way.
      if (!signal().aborted) resignation ??= { wasDeposed: this.#isDeposed(leadership) }
      over.abort(new EtcdError('CANCELLED', 'the turn has ended'))
      if (resignation !== undefined) await this.#waitFor(resignation.wasDeposed, RESIGN_MS)
      await leadership.resign()
    }
    const isCutShort = (): boolean => signal().aborted && resignation === undefined
    const handle = { ...leadership, ended, resign, [Symbol.asyncDispose]: resign }
    this.#won = won
    try {
      if (isCutShort()) return undefined
      const result = await work(Object.defineProperty(handle, 'signal', { get: signal }))
      return isCutShort() ? undefined : { result }
    } catch (error) {
      if (isCutShort() || isTransient(error)) return undefined
      // A write with `{ if: leadership }` can fail before the watch reports the loss. Any other failed condition gives
      // the same error, so the leader's key decides.
      const isUnmet = [conditionFailedError().message, NOT_LEADER].includes(etcdErrorMessage(error))
      if (isUnmet && (await (resignation?.wasDeposed ?? this.#isDeposed(leadership)))) return undefined
      throw error
    } finally {
      this.#won = undefined
      unlisten()
      await this.#waitFor(leadership.resign(), RESIGN_MS)
      over.abort(leadership.signal.reason)
    }
  }

  /** Reads whether the leader's key is gone. An outage counts as a loss. */
  #isDeposed({ key, revision }: Leadership): Promise<boolean> {
    return this.#client.get(key).then((found) => found?.createRevision !== revision, isTransient)
  }

  async #waitFor(work: Promise<unknown>, timeoutMs: number): Promise<void> {
    await this.#channel.within({ timeoutMs }, (late) => untilAborted(late, work)).catch(() => undefined)
  }
}
