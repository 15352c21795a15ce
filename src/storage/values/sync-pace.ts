// Chooses the parts in which the values of a large batch are synced, because a write of the log waits for all bytes of
// a sync that is under way. Batches keep their size, so cleaning still outruns the writers (upkeep.ts).

import type { Clock, FileHandle } from '../../env/index.js'

/** Time for a part, at the speed of the last one. A fast disk takes a whole batch in it. */
const PART_MS = 30
/** Where even the shortest sync is slow, a part may take this multiple of it: smaller ones would only cost throughput. */
const SHORTEST_FACTOR = 3
const PART_BYTES_MIN = 768 * 1024
const PARTS_MAX = 40

export class SyncPace {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #partBytes = 0
  #shortestMs = Infinity

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  isDue(unsyncedBytes: number, batchBytes: number): boolean {
    return unsyncedBytes >= Math.max(this.#partBytes, PART_BYTES_MIN, batchBytes / PARTS_MAX)
  }

  async sync(file: FileHandle, unsyncedBytes: number): Promise<void> {
    const startedMs = this.#clock.monotonicMs()
    await file.syncData()
    const tookMs = this.#clock.monotonicMs() - startedMs
    this.#shortestMs = Math.min(this.#shortestMs, tookMs)
    this.#partBytes = (unsyncedBytes * Math.max(PART_MS, SHORTEST_FACTOR * this.#shortestMs)) / tookMs
  }
}
