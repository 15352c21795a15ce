// `lead`: runs work in one program at a time.
//
//   campaign -> work -> resign -> done
//       ^________________|  if the leadership was lost, or the work failed because of an outage
//
// The next campaign begins only when the work has ended, so one call never runs its work twice at once.

import { errorText, untilAborted } from '../../base/index.ts'
import { type EtcdClient, EtcdError, type LeadOptions, type Leadership } from '../api.ts'
import type { Channel } from '../channel/channel.ts'
import { causeOf } from '../link/causes.ts'
import { type Stage, campaignPasses, isTransient, kindOf, passes } from '../link/error-kinds.ts'
import { backOff, etcdErrorMessage } from '../link/retry.ts'
import { onAbort, withCombinedSignal } from '../link/signals.ts'
import { queueName } from '../requests/arguments.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'
import { type Campaign, NOT_LEADER, campaign } from './contender.ts'

/**
 * Time that a closing client waits for the work of `lead` to end. Docker kills a container 10 s after its stop signal.
 */
export const GRACE_MS = 5000
/** Longest wait of `lead` for a resignation. The client then keeps trying in the background until the lease expires. */
const RESIGN_MS = 2000
/** Share of the TTL that work has to end in, between the abort of its signal and the earliest start of a successor. */
const MARGIN = 1 / 5

type Work<T> = (leadership: Leadership) => Promise<T> | T

export const clientClosingError = (): EtcdError => new EtcdError('CANCELLED', 'the client is closing')

/** The end of one run of the work: its result, or the reason why it has to be done again. */
type Outcome<T> = { readonly result: T } | { readonly cause: unknown; readonly isLost: boolean }

const remedyFor = (cause: unknown, isLost: boolean): string => {
  if (!isLost) return 'catch this error in the work if it should not run again'
  if (causeOf(cause) === 'renewed too late')
    return 'move blocking code to a worker thread, or set the option ttl to twice the longest pause or outage'
  return isTransient(cause)
    ? 'set the option ttl to twice the longest outage'
    : 'check what has deleted its key, revoked its lease or changed its credentials'
}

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

  run<T>(givenName: string, work: Work<T>, given: LeadOptions | undefined): Promise<T | undefined> {
    if (typeof work !== 'function') throw new TypeError('lead takes a name, and then a function')
    const name = queueName(givenName)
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
    const { clock, report } = this.#channel
    let stage: Stage = 'opening'
    /** Text of the last campaign's failure. During a long outage, only its first report warns. */
    let problem: string | undefined
    const leading = { margin: MARGIN, onQueued: () => void (stage = 'patient') }
    const onFailure = (error: unknown): undefined => {
      if (stop.aborted) return
      if (!campaignPasses(error, stage)) throw error
      if (stage === 'opening') stage = 'started'
      const level = problem === errorText(error) ? 'info' : 'warn'
      problem = errorText(error)
      report({
        type: 'failed',
        level,
        name,
        message: `the campaign for ${name} has failed, and is repeated: ${problem}`,
        error,
      })
    }
    for (let failures = 0; !stop.aborted; failures++) {
      const won = await campaign(this.#client, this.#channel, name, value, { ttl, signal: stop }, leading).catch(
        onFailure,
      )
      if (won !== undefined) {
        problem = undefined
        const startedMs = clock.monotonicMs()
        const outcome = await this.#work(won, work, stop)
        if ('result' in outcome) return outcome.result
        if (stop.aborted) break
        const { cause, isLost } = outcome
        const why = `${isLost ? 'its leadership was lost' : 'it has failed'}: ${errorText(cause)}`
        const message = `the work of ${name} will run again, because ${why}; ${remedyFor(cause, isLost)}`
        report({ type: 'repeated', level: 'warn', name, message, error: cause })
        if (clock.monotonicMs() - startedMs > RESIGN_MS) failures = 0
      }
      await backOff(this.#channel, failures, { signal: stop })
    }
    return undefined
  }

  async #work<T>(won: Campaign, work: Work<T>, stop: AbortSignal): Promise<Outcome<T>> {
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
    const lost = (cause: unknown = over.signal.reason): Outcome<T> => ({ cause, isLost: true })
    try {
      if (isCutShort()) return lost()
      const result = await work(Object.defineProperty(handle, 'signal', { get: signal }))
      // Work that blocked into the margin and then returned was never told to stop, and no successor has begun.
      const isInTime = !over.signal.aborted && !won.hasExpired()
      return !isInTime && isCutShort() ? lost() : { result }
    } catch (error) {
      if (isCutShort()) return lost()
      if (this.#isOutage(error)) return { cause: error, isLost: false }
      // A write with `{ if: leadership }` can fail before the watch reports the loss. Any other failed condition gives
      // the same error, so the leader's key decides.
      const isUnmet = causeOf(error) === 'condition failed' || etcdErrorMessage(error) === NOT_LEADER
      if (isUnmet && (await (resignation?.wasDeposed ?? this.#isDeposed(leadership)))) return lost(error)
      throw error
    } finally {
      this.#won = undefined
      unlisten()
      await this.#waitFor(leadership.resign(), RESIGN_MS)
      over.abort(leadership.signal.reason)
    }
  }

  /** A learner or a changed password is an outage only for this client. For another, it may be the work's mistake. */
  #isOutage(error: unknown): boolean {
    return isTransient(error) || (kindOf(error) === 'shut out' && this.#channel.shutOuts.has(error as EtcdError))
  }

  /** Reads whether the leader's key is gone. An outage counts as a loss. */
  #isDeposed({ key, revision }: Leadership): Promise<boolean> {
    return this.#client.get(key).then(
      (found) => found?.createRevision !== revision,
      (error: unknown) => passes(error, 'started'),
    )
  }

  async #waitFor(work: Promise<unknown>, timeoutMs: number): Promise<void> {
    await this.#channel.within({ timeoutMs }, (late) => untilAborted(late, work)).catch(() => undefined)
  }
}
