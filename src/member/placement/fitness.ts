// Measures how fit this member is to lead: whether its process stalls, and how long writing and applying entries take.

import { type Index, NO_INDEX } from '../../base/index.ts'
import type { RawNode } from '../../core/raft/index.ts'
import type { LinkThresholdTicks } from './link-gauge.ts'

/**
 * Fraction of the tick interval by which ticks may be late on average without counting as a stall. A fully loaded
 * member that has a core to itself stays below it.
 */
const LATE_PART = 1 / 10
/** Weight of the newest sample in `#slowShare`. Three slow or three quick samples in a row decide `isSlow`. */
const SAMPLE_WEIGHT = 1 / 4

export class LeaderFitness {
  readonly #node: Pick<RawNode, 'lastIndex' | 'stable' | 'committed' | 'applied'>
  readonly #thresholds: LinkThresholdTicks
  readonly #tickMs: number
  #ticks = 0
  #tickedMs: number | undefined
  #pausedTick = -Infinity
  /** Accumulated lateness of recent ticks beyond `LATE_PART`. `#laggedTick` is when it last amounted to a stall. */
  #lateMs = 0
  #laggedTick = -Infinity
  /**
   * The current sample: the last index and the commit index at `#sampledTick`. The ticks until the first is durable and
   * the second is applied are this member's lag.
   */
  #written: Index = NO_INDEX
  #committed: Index = NO_INDEX
  #sampledTick = 0
  /**
   * Whether the sample was just taken and covers a new entry. `#slowShare` is the moving average of how often such an
   * entry was not yet durable one tick later.
   */
  #isSampleNew = false
  #slowShare = 0
  /**
   * Longest lag in the current period of `LinkThresholdTicks.memory` ticks. `#earlierLagTicks` is that of the period
   * before.
   */
  #lagTicks = 0
  #earlierLagTicks = 0

  constructor(
    node: Pick<RawNode, 'lastIndex' | 'stable' | 'committed' | 'applied'>,
    thresholds: LinkThresholdTicks,
    tickMs: number,
  ) {
    this.#node = node
    this.#thresholds = thresholds
    this.#tickMs = tickMs
  }

  /** Whether the process stalled before this tick or the last one. After a stall, `TickSource` delivers two at once. */
  get isPausing(): boolean {
    return this.#ticks - this.#pausedTick <= 1
  }

  /**
   * Whether the process has stalled within `LinkThresholdTicks.memory`. Many short stalls count too, because a process
   * that lacks CPU reads a link probe only several turns after its arrival.
   */
  get hasPaused(): boolean {
    return this.#ticks - this.#laggedTick <= this.#thresholds.memory
  }

  /** Whether most log writes take longer than a tick. The value does not change while nothing is written. */
  get isSlow(): boolean {
    return this.#slowShare > 1 / 2
  }

  get lagMs(): number {
    return Math.max(this.#lagTicks, this.#earlierLagTicks) * this.#tickMs
  }

  tick(nowMs: number): void {
    const node = this.#node
    this.#ticks++
    this.#countLateness(Math.max(0, nowMs - (this.#tickedMs ?? nowMs) - this.#tickMs))
    this.#tickedMs = nowMs
    if (this.#ticks % this.#thresholds.memory === 0) [this.#earlierLagTicks, this.#lagTicks] = [this.#lagTicks, 0]
    // A new leader may have truncated the log to before the sampled entry.
    const isDurable = node.stable >= Math.min(this.#written, node.lastIndex)
    if (this.#isSampleNew) this.#slowShare += SAMPLE_WEIGHT * (Number(!isDurable) - this.#slowShare)
    this.#isSampleNew = false
    if (isDurable && node.applied >= this.#committed) {
      this.#isSampleNew = node.lastIndex !== this.#written
      this.#written = node.lastIndex
      this.#committed = node.committed
      this.#sampledTick = this.#ticks
    }
    this.#lagTicks = Math.max(this.#lagTicks, this.#ticks - this.#sampledTick)
  }

  #countLateness(lateMs: number): void {
    // The threshold is two ticks below that for a link. Members do not tick in phase, so the others may measure a pause
    // of this process as that much longer, and would blame the link.
    const stallMs = (this.#thresholds.stall - 2) * this.#tickMs
    if (lateMs > stallMs) this.#pausedTick = this.#ticks
    this.#lateMs = Math.max(0, this.#lateMs - LATE_PART * this.#tickMs) + lateMs
    if (this.#lateMs <= stallMs) return
    this.#laggedTick = this.#ticks
    this.#lateMs = 0
  }
}
