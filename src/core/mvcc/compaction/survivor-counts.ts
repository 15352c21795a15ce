// Counts, from the key index alone, how many revisions of each chunk survive a compaction. A compaction or hash then
// need not read a chunk that keeps all of its revisions, or none.
//
// A compaction may replace chunks while a hash uses these counts, which shifts positions in the chunk directory. So a
// count is stored for a range of revisions, from one chunk's start to the next one's. A chunk with a new range has no
// count.

import type { Chunk } from '../log/chunk-directory.ts'
import type { RevisionLog } from '../log/revision-log.ts'
import type { Steps } from '../slices.ts'

/** Memory that `SurvivorCounts` needs per chunk: one element each of `#mains`, `#subs` and `#counts`. */
export const SURVIVOR_COUNT_BYTES = 8 + 4 + 2
const STEP_CHUNKS = 8192

export class SurvivorCounts {
  /** First revisions of the ranges, ascending. */
  readonly #mains: Float64Array
  readonly #subs: Uint32Array
  /**
   * Survivors per range; 16 bits suffice for a chunk's fewer than 1000 revisions. The last range is open-ended, and its
   * count is never used.
   */
  readonly #counts: Uint16Array
  #length = 0

  private constructor(lengthMax: number) {
    this.#mains = new Float64Array(lengthMax)
    this.#subs = new Uint32Array(lengthMax)
    this.#counts = new Uint16Array(lengthMax)
  }

  /** Returns a count of 0 for each chunk of `log`. */
  static *beginSteps(log: RevisionLog): Steps<SurvivorCounts> {
    const survivorCounts = new SurvivorCounts(log.chunkCount)
    for (let pos = 0; survivorCounts.#length < survivorCounts.#mains.length && pos < log.chunkCount;) {
      const { main, sub } = log.chunkAt(pos++)!
      survivorCounts.#mains[survivorCounts.#length] = main
      survivorCounts.#subs[survivorCounts.#length] = sub
      if (++survivorCounts.#length % STEP_CHUNKS !== 0) continue
      yield
      pos = log.placeOf(main, sub)
    }
    return survivorCounts
  }

  add(main: number, sub: number): void {
    const i = this.#locate(main, sub)
    if (i >= 0) this.#counts[i]!++
  }

  /** Returns the number of survivors in `chunk`, whose successor is `next`; undefined if its bounds have changed. */
  countOf(chunk: Chunk, next: Chunk): number | undefined {
    const i = this.#locate(chunk.main, chunk.sub)
    return this.#startsAt(i, chunk) && this.#startsAt(i + 1, next) ? this.#counts[i] : undefined
  }

  #startsAt(i: number, { main, sub }: Chunk): boolean {
    return i >= 0 && i < this.#length && this.#mains[i] === main && this.#subs[i] === sub
  }

  /** Returns the last range that starts at or before (main, sub), or -1. */
  #locate(main: number, sub: number): number {
    let lo = 0
    let hi = this.#length
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      const first = this.#mains[mid]!
      if (first < main || (first === main && this.#subs[mid]! <= sub)) lo = mid + 1
      else hi = mid
    }
    return lo - 1
  }
}
