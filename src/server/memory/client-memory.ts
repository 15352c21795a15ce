// Lends clients the memory that the key index and snapshots do not use: a third for responses that wait, and the rest
// for watchers, streams and connections themselves. Watchers are refused first and connections last, so that an
// operator can still connect.

import type { IndexSize } from '../../core/mvcc/index.js'
import type { MemoryBudget } from './memory-budget.js'

/** Part of the limit that clients get however large the index is. */
const LENT_PART_MIN = 1 / 8
const OUTPUT_PART = 1 / 3
/** Part of the remainder from which each kind is refused. */
const REFUSED_FROM = { watcher: 0.85, stream: 0.9, connection: 1 } as const

export class LentMemory {
  readonly #budget: MemoryBudget

  constructor(budget: MemoryBudget) {
    this.#budget = budget
  }

  outputBytesMax(): number {
    const { shares } = this.#budget
    return shares.send_queues + shares.watch_backlogs + this.#lentBytes * OUTPUT_PART
  }

  hasRoomFor(kind: keyof typeof REFUSED_FROM): boolean {
    return this.#usedBytes < this.#lentBytes * (1 - OUTPUT_PART) * REFUSED_FROM[kind]
  }

  /** Limit of the key index. It cannot take back what clients have borrowed beyond their least part. */
  get indexMax(): IndexSize {
    const { indexMax, limitBytes } = this.#budget
    const borrowedBytes = Math.max(0, this.#usedBytes - limitBytes * LENT_PART_MIN * (1 - OUTPUT_PART))
    return { bytes: indexMax.bytes - borrowedBytes, heapBytes: indexMax.heapBytes }
  }

  get #usedBytes(): number {
    return this.#budget.heldBy('watchers') + this.#budget.heldBy('connections')
  }

  get #lentBytes(): number {
    const budget = this.#budget
    const idleBytes =
      budget.shares.key_index + budget.shares.snapshots - budget.heldBy('key_index') - budget.heldBy('snapshots')
    return Math.max(idleBytes, budget.limitBytes * LENT_PART_MIN)
  }
}
