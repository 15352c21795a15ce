// A sample of the recent calls, in bounded memory and at a cost that falls as the load rises.
//
// Each second keeps the `SAMPLES_MAX` calls with the highest priority: their size divided by a random number in (0, 1].
// The size adds up count, bytes and time, so one large list among many small puts is kept for sure. The highest
// priority that was dropped is the second's threshold. A kept call stands for max(1, threshold / size) calls, which
// makes the sum over any subset unbiased (Duffield, Lund and Thorup, "Priority sampling for estimation of arbitrary
// subset sums", 2007). A second with fewer calls is exact.
//
// Rejected: counters of heavy hitters for clients, prefixes and keys. Every call would pay for hashing its key, and the
// depth of the prefixes would be fixed. Here most calls cost a multiplication and a comparison.

import { TopList } from '../../base/index.ts'
import type { Clock, LoadRecorder, MeasuredCall, MethodInfo, Random, Timer } from '../../env/index.ts'
import { type CallKey, type ClientName, callKeyOf, clientNameOf } from './call-facts.ts'

/** Number of calls sampled per second. With more calls than this, the reported figures are estimates. */
export const SAMPLES_MAX = 256
const PERIOD_MS = 1000
const PERIODS = 10
/** In a sample's `size`, this many bytes weigh as much as one call, or as one millisecond. */
const BYTES_PER_UNIT = 1024
/** Number of slowest calls that are remembered per minute, for the current and the previous minute. */
const SLOWEST_MAX = 20
/** Periods after which a new list of the slowest calls starts. The previous list is reported for as long again. */
const SLOWEST_PERIODS = 60

export interface CallSample {
  readonly client: ClientName
  readonly subject: CallKey
  readonly method: string
  readonly calls: number
  readonly bytes: number
  readonly tookMs: number
  readonly failed: boolean
  readonly size: number
  readonly priority: number
}

export interface SlowSample extends CallSample {
  /** Monotonic time of the call's end. */
  readonly endedMs: number
}

export type WeightedSample = readonly [sample: CallSample, weight: number]

/** The calls of one second. */
class Period {
  readonly startedMs: number
  readonly kept = new TopList<CallSample>(SAMPLES_MAX + 1, (a, b) => b.priority - a.priority)
  /** Highest priority that did not make it into the sample. `kept` has one extra item just to determine it. */
  threshold = 0

  constructor(startedMs: number) {
    this.startedMs = startedMs
  }
}

const slowestFirst = (a: CallSample, b: CallSample): number => b.tookMs - a.tookMs

export class CallSamples implements LoadRecorder {
  readonly #clock: Clock
  readonly #timer: Timer
  /** Ended periods, oldest first. */
  readonly #ended: Period[] = []
  #period: Period
  #periodCount = 0
  #slowest = new TopList<SlowSample>(SLOWEST_MAX, slowestFirst)
  #earlierSlowest: readonly SlowSample[] = []
  /** Duration that a call must exceed to enter `#slowest`. */
  #slowMs = 0
  /** State of a xorshift generator, which is several times cheaper than `Random`. */
  #state: number

  constructor(clock: Clock, random: Random) {
    this.#clock = clock
    this.#state = random.below(2 ** 31) | 1
    this.#period = new Period(clock.monotonicMs())
    this.#timer = clock.every(PERIOD_MS, () => this.#nextPeriod())
  }

  record(method: MethodInfo, call: MeasuredCall, calls: number, bytes: number, tookMs: number, failed: boolean): void {
    let state = this.#state
    state ^= state << 13
    state ^= state >>> 17
    this.#state = state ^= state << 5
    const uniform = (state >>> 0) / 2 ** 32
    const size = calls + bytes / BYTES_PER_UNIT + tookMs
    const period = this.#period
    if (size <= uniform * period.threshold && tookMs <= this.#slowMs) return
    const client = clientNameOf(call, call.identity)
    const subject = callKeyOf(call.decodeRequest())
    const sample = {
      client,
      subject,
      method: method.method,
      calls,
      bytes,
      tookMs,
      failed,
      size,
      priority: size / uniform,
    }
    period.kept.add(sample)
    period.threshold = period.kept.last?.priority ?? 0
    if (tookMs <= this.#slowMs) return
    this.#slowest.add({ ...sample, endedMs: this.#clock.monotonicMs() })
    this.#slowMs = this.#slowest.last?.tookMs ?? 0
  }

  /** Returns the samples of the last ten seconds by second, each with the number of calls that it stands for. */
  window(): { readonly lengthMs: number; readonly periods: readonly (readonly WeightedSample[])[] } {
    const periods = [...this.#ended, this.#period]
    const weighted = ({ kept, threshold }: Period): WeightedSample[] =>
      kept.items.slice(0, SAMPLES_MAX).map((sample) => [sample, Math.max(1, threshold / sample.size)])
    return { lengthMs: this.#clock.monotonicMs() - periods[0]!.startedMs, periods: periods.map(weighted) }
  }

  /** Returns the slowest recent calls, slowest first. */
  slowest(): readonly SlowSample[] {
    return [...this.#slowest.items, ...this.#earlierSlowest].sort(slowestFirst).slice(0, SLOWEST_MAX)
  }

  close(): void {
    this.#timer.cancel()
  }

  #nextPeriod(): void {
    if (this.#ended.push(this.#period) >= PERIODS) this.#ended.shift()
    this.#period = new Period(this.#clock.monotonicMs())
    if (++this.#periodCount % SLOWEST_PERIODS !== 0) return
    this.#earlierSlowest = this.#slowest.items
    this.#slowest = new TopList<SlowSample>(SLOWEST_MAX, slowestFirst)
    this.#slowMs = 0
  }
}
