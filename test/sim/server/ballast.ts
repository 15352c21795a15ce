// Takes all memory that a member's ledger can allot. No run comes near the memory limit by itself.

import type { MemoryBudget } from '#src/server/index.ts'

/** Holders that can refuse or wait. The others take what consensus has already accepted. */
const ASKING = ['clients', 'partial_requests', 'proposals', 'large_reads', 'watch_backlogs'] as const
/** A holder may learn the size of an item only when it has it. No workload has a larger one. */
const ITEM_BYTES = 1024 * 1024

export class Ballast {
  readonly #budget: MemoryBudget
  /** Bytes that each of `ASKING` may keep; undefined without ballast. */
  #keptBytes: number[] | undefined

  constructor(budget: MemoryBudget) {
    this.#budget = budget
    // Charged to the ledger, but hidden from the holder's own count. `excess` judges the others.
    budget.meter(
      'peer_queues',
      () => 0,
      () => (this.#keptBytes === undefined ? 0 : budget.limitBytes),
    )
  }

  /** Describes a holder that has taken memory which the ballast has. */
  get excess(): string | undefined {
    for (const [i, keptBytes] of this.#keptBytes?.entries() ?? []) {
      const heldBytes = this.#budget.accounts[ASKING[i]!].options.heldBytes()
      if (heldBytes > keptBytes + ITEM_BYTES) return `${heldBytes} bytes of ${ASKING[i]}, with room for ${keptBytes}`
    }
    return undefined
  }

  take(): void {
    const options = ASKING.map((holder) => this.#budget.accounts[holder].options)
    this.#keptBytes ??= options.map(({ floorBytes, heldBytes }) => Math.max(floorBytes, heldBytes()))
  }

  release(): void {
    this.#keptBytes = undefined
  }
}
