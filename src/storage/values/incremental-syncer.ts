// Splits the sync of a large batch of values into *parts*, because a WAL write waits for all bytes of a sync in
// progress. The batches themselves are not made smaller, so cleaning still outruns the writers (upkeep.ts).
//
// A slow sync may mean little bandwidth, which calls for small parts, or a high fixed cost per flush, which calls for
// large ones. A *probe*, the sync of one byte, measures that fixed cost. Rejected: estimating it from the fastest
// recent part. On a saturated disk the parts would then grow without end.

import type { Clock, FileHandle } from '../../env/index.ts'
import { THRESHOLDS } from '../thresholds.ts'

/** Target duration of one sync, from which the size of the next part follows. A fast disk syncs a whole batch in it. */
const PART_MS = 30
/** A part may always take this multiple of the shortest sync. With slow flushes, smaller parts only cost throughput. */
const SHORTEST_FACTOR = 3
const PARTS_MAX = 40
/**
 * Interval between probes, as a multiple of the shortest sync, and its bounds. Slow probes cost more, so they are
 * rarer.
 */
const CHECK_FACTOR = 20
const CHECK_MS_MIN = 2000
const CHECK_MS_MAX = 8000
/** A probe raises `#shortestMs` only if it takes more than this multiple of it. */
const OUTDATED_FACTOR = 2
/**
 * A probe proves slow flushes only if it takes this fraction of the last part's time. On a saturated disk a probe is
 * slow too, as it waits for the WAL. But a part then takes far longer, and larger parts would only delay the WAL.
 */
const FLUSH_SHARE_MIN = 3 / 4
/** A slow probe is repeated, because it may only have waited for a WAL write. */
const PROBES_MAX = 2

export class IncrementalSyncer {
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
    return unsyncedBytes >= Math.max(this.#partBytes, THRESHOLDS.syncPartBytesMin, batchBytes / PARTS_MAX)
  }

  async sync(file: FileHandle, unsyncedBytes: number): Promise<void> {
    this.#lastMs = await this.#timeSync(file)
    this.#partBytes = (unsyncedBytes * Math.max(PART_MS, SHORTEST_FACTOR * this.#shortestMs)) / this.#lastMs
  }

  /** Measures the sync of one byte at `offset`, if a probe is due. The caller's next write overwrites that byte. */
  async maybeProbe(file: FileHandle, offset: number, batchBytes: number): Promise<void> {
    if (batchBytes <= THRESHOLDS.syncPartBytesMin || this.#lastMs <= PART_MS / SHORTEST_FACTOR) return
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
