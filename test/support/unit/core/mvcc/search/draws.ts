// Keys, values and queries of one run. Each run has its own mix of sizes, which lie around the store's thresholds.

import { BLOCK_BYTES, type Key, type LeaseId, leaseId, NO_LEASE } from '#src/base/index.ts'
import { OPEN_END } from '#src/core/mvcc/keys/key-index.ts'
import { CHUNK_BYTES, SMALL_CHUNK_BYTES } from '#src/core/mvcc/log/chunk.ts'
import { READ_AHEAD_PAIR_BYTES_MAX } from '#src/core/mvcc/log/page-list.ts'
import { RangeQuery, type SortOrder, type SortTarget } from '#src/core/mvcc/read/range.ts'
import { THROTTLED_RESPONSE_BYTES } from '#src/core/mvcc/watch/backlog.ts'
import { THRESHOLDS } from '#src/storage/thresholds.ts'
import { type SeededRandom, seededRandom } from '../../../base.ts'
import { key } from '../../mvcc.ts'
import type { Model } from '../model.ts'

/** Values are cut from it, so that bytes from a wrong place differ. */
const NOISE = Buffer.alloc(2 * THRESHOLDS.ioCallBytes, seededRandom(1).bytes(65_537))
/** A threshold counts up to this much beside the value: its key, its revisions, the head of its row. */
const FRAMING_BYTES = 64

export class Draws {
  /** Whether the run begins with more keys than one step of a walk, count, ranking or deletion takes. */
  readonly isCrowded: boolean
  readonly #random: SeededRandom
  readonly #keysPerLetter: number
  /** Without wide deletions keys live long, so that rows lose their revisions one by one. */
  readonly #widePercent: number
  readonly #sizes: (readonly [number, () => number])[]
  /** What is left for values above a block, and for transactions of many keys. They make all later steps slow. */
  #hugeBytes: number
  #bulkKeys: number
  #bursts: number

  /** `isLarge`: the run may have values of a MiB, or thousands of keys. */
  constructor(random: SeededRandom, isLarge: boolean) {
    const { below, pick, chance } = random
    const near =
      (...thresholds: number[]) =>
      (): number =>
        pick(thresholds) + 4 - below(FRAMING_BYTES)
    this.#random = random
    this.#keysPerLetter = pick([1, 4, 12, 30])
    this.#widePercent = pick([0, 5, 100])
    this.#hugeBytes = isLarge && chance(5) ? 6 * THRESHOLDS.ioCallBytes : pick([0, 0, 2 * BLOCK_BYTES])
    this.#bulkKeys = isLarge && chance(10) ? 1500 : 0
    this.#bursts = isLarge && chance(20) ? 2 : 0
    this.isCrowded = isLarge && chance(10)
    this.#sizes = [
      [pick([10, 60]), () => below(20)],
      [pick([0, 40, 80]), () => below(3000)],
      [pick([2, 10]), () => below(9000)],
      [pick([0, 10]), near(128, READ_AHEAD_PAIR_BYTES_MAX, SMALL_CHUNK_BYTES, CHUNK_BYTES / 2)],
      [pick([0, 2, 10]), near(CHUNK_BYTES, CHUNK_BYTES, THROTTLED_RESPONSE_BYTES)],
      [pick([0, 2]), () => below(40_000)],
    ]
  }

  name(): Key {
    const { below, chance } = this.#random
    return key(String.fromCharCode(97 + below(5)) + (chance(70) ? String(below(this.#keysPerLetter)) : ''))
  }

  /** Returns the keys of a transaction with many puts. Walks, steps and bit sets end at powers of two. */
  bulk(): Key[] {
    const { below, pick } = this.#random
    const length = this.#bulkKeys > 0 ? pick([128, 512, 1024, 1024]) - 2 + below(8) : below(12)
    const prefix = this.name()
    this.#bulkKeys -= length
    return Array.from({ length }, (_, i) => key(`${prefix}/${i}`))
  }

  /** Returns the keys that a crowded run begins with: many short ones, or fewer long ones. Some are repeated. */
  crowd(): Key[] {
    const { below, chance } = this.#random
    const [length, padding] = chance(50) ? [3000, ''] : [1000, '.'.repeat(600)]
    return Array.from({ length }, () => below(2 * length)).map((n) => key(`${'abcde'[n % 5]!}${n}${padding}`))
  }

  /** Returns the values of a revision that a watcher receives in several blocks; mostly none. */
  burst(): Uint8Array[] {
    const { below, chance } = this.#random
    if (this.#bursts === 0 || !chance(10)) return []
    this.#bursts--
    return Array.from({ length: 16 }, () => NOISE.subarray(below(1000), 1000 + below(40_000)))
  }

  value(): Uint8Array {
    const { below, chance, pick, weighted } = this.#random
    let size = weighted(this.#sizes)()
    if (this.#hugeBytes > 0 && chance(10)) {
      size = Math.min(
        this.#hugeBytes,
        pick([BLOCK_BYTES, 2 * BLOCK_BYTES, THRESHOLDS.ioCallBytes]) + 4 - below(FRAMING_BYTES),
      )
      this.#hugeBytes -= size
    }
    // Some values begin alike, for sorting.
    const start = below(chance(30) ? 2 : 65_536)
    return NOISE.subarray(start, start + size)
  }

  cacheBytes(): number {
    return this.#random.pick([0, 0, 300, 3000, CHUNK_BYTES, 30_000, 4 * CHUNK_BYTES, 200_000, 2 ** 24])
  }

  end(): Key | undefined {
    return this.#random.chance(40) ? undefined : this.#random.chance(40) ? OPEN_END : this.name()
  }

  deletionEnd(from: Key): Key | undefined {
    const { chance, pick } = this.#random
    return chance(this.#widePercent) ? this.end() : pick([undefined, key(`${from}1`)])
  }

  lease(): LeaseId {
    return this.#random.chance(70) ? NO_LEASE : leaseId(this.#random.uint64())
  }

  query({ revision, compactRevision }: Model): RangeQuery {
    const query =
      this.isCrowded && this.#random.chance(60)
        ? new RangeQuery(key('\0'), this.#random.pick([OPEN_END, key('e5')]))
        : new RangeQuery(this.#random.chance(20) ? key('\0') : this.name(), this.end())
    if (this.#random.chance(60))
      query.revision = Math.max(compactRevision, 0) + this.#random.below(revision - compactRevision + 2)
    if (this.#random.chance(5)) query.revision = this.#random.below(revision + 3) - 1
    if (this.#random.chance(40)) query.limit = this.#random.below(5) - 1
    if (this.isCrowded && this.#random.chance(70)) query.limit = this.#random.pick([2, 30, 100, 600])
    query.countOnly = this.#random.chance(10)
    query.keysOnly = this.#random.chance(25)
    query.order = this.#random.below(3) as SortOrder
    query.target = this.#random.below(5) as SortTarget
    if (this.#random.chance(10)) query.minMod = this.#random.below(revision + 1)
    if (this.#random.chance(10)) query.maxMod = this.#random.below(revision + 1)
    if (this.#random.chance(10)) query.minCreate = this.#random.below(revision + 1)
    if (this.#random.chance(10)) query.maxCreate = this.#random.below(revision + 1)
    return query
  }
}
