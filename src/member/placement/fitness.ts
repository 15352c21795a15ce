// What a member knows of its own ability to lead: stalls of its process, and waits for its disk and its state machine.

import { type Index, NO_INDEX } from '../../base/index.js'
import type { RawNode } from '../../core/raft/index.js'
import type { GaugeTicks } from './link-gauge.js'

export class Fitness {
  readonly #node: Pick<RawNode, 'lastIndex' | 'stable' | 'committed' | 'applied'>
  readonly #limits: GaugeTicks
  readonly #tickMs: number
  #ticks = 0
  #tickedMs: number | undefined
  #pausedTick = -Infinity
  /** Indexes that must become durable and be applied, and the tick at which they were taken. */
  #written: Index = NO_INDEX
  #committed: Index = NO_INDEX
  #probedTick = 0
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

  get hasPaused(): boolean {
    return this.#ticks - this.#pausedTick <= this.#limits.memory
  }

  get lagMs(): number {
    return Math.max(this.#lagTicks, this.#earlierLagTicks) * this.#tickMs
  }

  tick(nowMs: number): void {
    const node = this.#node
    this.#ticks++
    // With the phases of two clocks, the others see a stall already when this tick is that late.
    if (nowMs - (this.#tickedMs ?? nowMs) > (this.#limits.stall - 1) * this.#tickMs) this.#pausedTick = this.#ticks
    this.#tickedMs = nowMs
    if (this.#ticks % this.#limits.memory === 0) [this.#earlierLagTicks, this.#lagTicks] = [this.#lagTicks, 0]
    // A new leader may have replaced the probed entry by fewer.
    if (node.stable >= Math.min(this.#written, node.lastIndex) && node.applied >= this.#committed) {
      this.#written = node.lastIndex
      this.#committed = node.committed
      this.#probedTick = this.#ticks
    }
    this.#lagTicks = Math.max(this.#lagTicks, this.#ticks - this.#probedTick)
  }
}
