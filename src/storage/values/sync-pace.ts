// Chooses the parts in which the values of a large batch are synced, because a write of the log waits for all bytes of
// a sync that is under way. Batches keep their size, so cleaning still outruns the writers (upkeep.ts).
//
// Slow parts may mean little bandwidth, which calls for small parts, or slow flushes, which call for large ones. A sync
// of one byte tells which. Rejected: the shortest of the recent parts. On a saturated disk they would grow without end.

import type { Clock, FileHandle } from '../../env/index.js'

/** Time for a part, at the speed of the last one. A fast disk takes a whole batch in it. */
const PART_MS = 30
/** Where even the shortest sync is slow, a part may take this multiple of it: smaller ones would only cost throughput. */
const SHORTEST_FACTOR = 3
const PART_BYTES_MIN = 768 * 1024
const PARTS_MAX = 40
/** The shortest sync is checked at this multiple of itself, within bounds: a slow probe costs the writers more. */
const CHECK_FACTOR = 20
const CHECK_MS_MIN = 2000
const CHECK_MS_MAX = 8000
/** Factor by which the shortest sync must be off to be replaced. */
const OUTDATED_FACTOR = 2
/**
 * Share of the last part's time that a probe must take to show slow flushes. On a saturated disk it is slow too, as it
 * waits for the log. But a part then takes far longer, and larger ones would only delay the log.
 */
const FLUSH_SHARE_MIN = 3 / 4
/** One probe alone may have waited for the log. */
const PROBES_MAX = 2

export class SyncPace {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #partBytes = 0
  #shortestMs = Infinity
  #lastMs = 0
  #checkedMs: number

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#checkedMs = clock.monotonicMs()
  }

  isDue(unsyncedBytes: number, batchBytes: number): boolean {
    return unsyncedBytes >= Math.max(this.#partBytes, PART_BYTES_MIN, batchBytes / PARTS_MAX)
  }

  async sync(file: FileHandle, unsyncedBytes: number): Promise<void> {
    this.#lastMs = await this.#timeSync(file)
    this.#partBytes = (unsyncedBytes * Math.max(PART_MS, SHORTEST_FACTOR * this.#shortestMs)) / this.#lastMs
  }

  /** Checks the shortest sync before a part is written at `offset`. The part overwrites the byte of the probe. */
  async maybeProbe(file: FileHandle, offset: number, batchBytes: number): Promise<void> {
    if (batchBytes <= PART_BYTES_MIN || this.#lastMs <= PART_MS / SHORTEST_FACTOR) return
    const checkMs = Math.min(Math.max(CHECK_FACTOR * this.#shortestMs, CHECK_MS_MIN), CHECK_MS_MAX)
    if (this.#clock.monotonicMs() - this.#checkedMs < checkMs) return
    let leastMs = Infinity
    const isOutdated = (): boolean =>
      leastMs > Math.max(OUTDATED_FACTOR * this.#shortestMs, FLUSH_SHARE_MIN * this.#lastMs)
    for (let probes = 0; probes < PROBES_MAX && isOutdated(); probes++) {
      await file.write(new Uint8Array(1), offset)
      leastMs = Math.min(leastMs, await this.#timeSync(file))
    }
    if (isOutdated()) this.#shortestMs = leastMs
    this.#checkedMs = this.#clock.monotonicMs()
  }

  async #timeSync(file: FileHandle): Promise<number> {
    const startedMs = this.#clock.monotonicMs()
    await file.syncData()
    const tookMs = this.#clock.monotonicMs() - startedMs
    this.#shortestMs = Math.min(this.#shortestMs, tookMs)
    return tookMs
  }
}
