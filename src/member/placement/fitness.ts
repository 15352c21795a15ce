// What a member knows of its own ability to lead: stalls of its process, and waits for its disk and its state machine.

import { type Index, NO_INDEX } from '../../base/index.js'
import type { RawNode } from '../../core/raft/index.js'
import type { GaugeTicks } from './link-gauge.js'

/** Part of their period by which ticks may be late on average. Full load on a core of its own stays below it. */
const LATE_PART = 1 / 10
/** Weight of the last sample in the share of slow ones. Three in a row change the verdict. */
const SAMPLE_WEIGHT = 1 / 4

export class Fitness {
  readonly #node: Pick<RawNode, 'lastIndex' | 'stable' | 'committed' | 'applied'>
  readonly #limits: GaugeTicks
  readonly #tickMs: number
  #ticks = 0
  #tickedMs: number | undefined
  #pausedTick = -Infinity
  /** Lateness of the recent ticks beyond `LATE_PART`, and the tick at which it last added up to a stall. */
  #lateMs = 0
  #laggedTick = -Infinity
  /** Indexes that must become durable and be applied, and the tick at which they were taken. */
  #written: Index = NO_INDEX
  #committed: Index = NO_INDEX
  #sampledTick = 0
  /** Whether the sample has a new entry, and the moving share of such entries that were not durable a tick later. */
  #isSampleNew = false
  #slowShare = 0
  /** Longest waits in the current period of `memory` ticks, and in the one before. */
  #lagTicks = 0
  #earlierLagTicks = 0

  constructor(
    node: Pick<RawNode, 'lastIndex' | 'stable' | 'committed' | 'applied'>,
    limits: GaugeTicks,
    tickMs: number,
  ) {
    this.#node = node
    this.#limits = limits
    this.#tickMs = tickMs
  }

  /** Whether the process has stalled just now; missed ticks come in a pair. */
  get isPausing(): boolean {
    return this.#ticks - this.#pausedTick <= 1
  }

  /** Many short stalls count too: a process that lacks CPU reads a probe only several turns after its arrival. */
  get hasPaused(): boolean {
    return this.#ticks - this.#laggedTick <= this.#limits.memory
  }

  /** Whether most writes of the log take longer than a tick. Without writes, the last verdict stands. */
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
    if (this.#ticks % this.#limits.memory === 0) [this.#earlierLagTicks, this.#lagTicks] = [this.#lagTicks, 0]
    // A new leader may have replaced the sampled entry by fewer.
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
    // With the phases of two clocks, the others see a stall already when a tick is that late.
    const stallMs = (this.#limits.stall - 2) * this.#tickMs
    if (lateMs > stallMs) this.#pausedTick = this.#ticks
    this.#lateMs = Math.max(0, this.#lateMs - LATE_PART * this.#tickMs) + lateMs
    if (this.#lateMs <= stallMs) return
    this.#laggedTick = this.#ticks
    this.#lateMs = 0
  }
}
