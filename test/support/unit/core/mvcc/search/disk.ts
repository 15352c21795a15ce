// What the search needs of a disk, and one that keeps plain rows in memory.

import type { Backend, Clock } from '#src/env/index.ts'
import type { SeededRandom } from '../../../base.ts'
import { MemoryBackend } from '../../mvcc.ts'
import { coldBackend, movingAddresses } from '../cold.ts'

export interface Disk {
  /** Number of acknowledged batches that a crash may lose. */
  readonly lostBatchesMax: number
  /** Draws new settings each time. */
  open(clock: Clock, onFailure: (error: unknown) => void, freeBytes: () => number): Promise<Backend>
  /** The clock of the last `open` never turns again. */
  crash(): void
  /** Does work that takes real time, before each turn. */
  work?(): Promise<void>
  /** Called when the run is over. */
  remove?(): Promise<void>
  /** Checks the disk after its backend was reclaimed and closed. `rowSizes`: of the keys and values of the bucket `key`. */
  checkReclaimed?(rowSizes: readonly number[]): Promise<void>
}

export class MemoryDisk implements Disk {
  readonly lostBatchesMax = 6
  readonly #random: SeededRandom
  #rows = new MemoryBackend()

  constructor(random: SeededRandom) {
    this.#random = random
  }

  async open(clock: Clock): Promise<Backend> {
    const { below, chance } = this.#random
    const backend: Backend = coldBackend(this.#rows, async () => {
      for (let turns = below(4); turns > 0; turns--) await clock.yieldTurn()
    })
    if (chance(50)) delete backend.fetch
    if (chance(50)) Object.assign(backend, movingAddresses(this.#rows))
    return backend
  }

  crash(): void {
    // The first batch may be a snapshot.
    this.#rows = this.#rows.crashed(
      Math.max(1, this.#rows.batches.length - this.#random.below(this.lostBatchesMax + 1)),
    )
  }
}
