// Builds the key index within the memory budget, at a start and from a received snapshot. If it cannot fit, the build
// fails with an error that says how much memory is needed, before the kernel or V8 kills the process.

import type { Key } from '../../base/index.ts'
import type { Backend, Logger } from '../../env/index.ts'
import type { IndexBuilder } from '../../member/index.ts'
import {
  type IndexSize,
  type LeaseCounts,
  IndexRebuilder,
  RowMemory,
  indexSize,
  hintsOf,
} from '../../core/mvcc/index.ts'
import { type MemoryBudget, NODE_BYTES, mib } from './memory-budget.ts'
import { StartFailed } from '../start-failed.ts'

/** Memory of a process whose buffers are empty, and the part of it in V8's heap. */
const IDLE: IndexSize = { bytes: NODE_BYTES, heapBytes: 16 * 1024 * 1024 }
const NO_INDEX: IndexSize = { bytes: 0, heapBytes: 0 }
/** Part of its heap limit that V8 can fill without collecting all the time. */
const HEAP_USABLE = 0.8
/**
 * If its own key index and that of an incoming snapshot do not both fit, the member closes to free its own. It does not
 * if its own is at most this fraction of their sum, since that would gain little.
 */
const OWN_PART_MIN = 1 / 16
/** Temporary heap per key when an index is built the fast way: by collecting all keys, and then sorting them. */
const SORTING_BYTES = 100

export class BudgetedIndexBuilder implements IndexBuilder {
  readonly #budget: MemoryBudget
  readonly #logger: Logger
  #current: IndexRebuilder | undefined
  /** Index of an arriving snapshot. Weak, so that an aborted transfer holds its memory only until it is collected. */
  #arriving: WeakRef<IndexRebuilder> | undefined
  #leases: LeaseCounts = { size: 0, attachedKeys: 0 }

  constructor(budget: MemoryBudget, logger: Logger) {
    this.#budget = budget
    this.#logger = logger
    budget.meter('key_index', () => this.size().bytes)
    budget.meter('snapshots', () => sizeOf(this.#arriving?.deref()).bytes)
    budget.meter('row_cache', () => this.#current?.log.rows.cachedBytes ?? 0)
    budget.meter('row_slots', () => this.#current?.log.rows.memory.spareBytes ?? 0)
    budget.onCachePart(() => this.#resizeCaches())
  }

  /** Size of the index in use. */
  size(): IndexSize {
    return sizeOf(this.#current, this.#leases)
  }

  isLive(key: Key): boolean {
    return this.#current!.index.get(key)?.live === true
  }

  ageCaches(): void {
    this.#current?.log.ageCaches()
  }

  /** Makes `rebuilder` the index in use. */
  use(rebuilder: IndexRebuilder, leases = this.#leases): void {
    this.#current = rebuilder
    this.#leases = leases
    this.#arriving = undefined
    this.#resizeCaches()
  }

  /**
   * Builds the key index of the member's store. It may exceed its budget as long as it fits into the process, so that
   * the member still starts and an operator can delete keys.
   * @throws StartFailed, CorruptStore
   */
  async load(backend: Backend): Promise<IndexRebuilder> {
    try {
      return await this.#scan(backend, false)
    } catch (error) {
      if (!(error instanceof DoesNotFit)) throw error
    }
    try {
      // Try again, inserting each key at once. That is slower than sorting at the end, but needs no temporary memory.
      return await this.#scan(backend, true)
    } catch (error) {
      if (!(error instanceof DoesNotFit)) throw error
      let hintBytes = 0
      for await (const hints of hintsOf(backend)) hintBytes += lengthOf(hints)
      const whole = hintBytes / error.hintBytes
      const size = { bytes: error.size.bytes * whole, heapBytes: error.size.heapBytes * whole }
      throw new StartFailed(`not enough memory for the key index of this store: ${this.#shortage(size)}`)
    }
  }

  begin(backend: Backend): IndexRebuilder {
    const rebuilder = this.#newRebuilder(backend, true)
    this.#arriving = new WeakRef(rebuilder)
    return rebuilder
  }

  check(rebuilder: IndexRebuilder): boolean {
    const own = this.size()
    const both = add(own, sizeOf(rebuilder))
    const { bytes, heapBytes } = this.#budget.twoIndexesMax
    const shortage = this.#shortage(both)
    const fits = this.#budget.accounts.snapshots.fits(0)
    const isTight = !fits || shortage !== undefined || both.bytes > bytes || both.heapBytes > heapBytes
    if (isTight && own.bytes > both.bytes * OWN_PART_MIN) {
      this.#arriving = undefined
      return false
    }
    if (shortage === undefined) return true
    throw new Error(`not enough memory for the key index of the new store: so far ${shortage}`)
  }

  async #scan(backend: Backend, indexesAtOnce: boolean): Promise<IndexRebuilder> {
    const rebuilder = this.#newRebuilder(backend, indexesAtOnce)
    let hintBytes = 0
    await rebuilder.scan((hints) => {
      hintBytes += lengthOf(hints)
      const sorting = indexesAtOnce ? 0 : rebuilder.index.records.size * SORTING_BYTES
      const size = add(sizeOf(rebuilder), { bytes: sorting, heapBytes: sorting })
      // Give up the fast method early: the abandoned index remains as garbage while the second attempt builds another.
      const isTooLarge = !indexesAtOnce && size.bytes > this.#budget.shares.key_index
      if (isTooLarge || this.#shortage(size) !== undefined) throw new DoesNotFit(size, hintBytes)
    })
    return rebuilder
  }

  #resizeCaches(): void {
    const { shares, cachePart: part } = this.#budget
    this.#current?.log.resizeCaches(shares.row_cache * part, shares.row_slots * part, shares.page_lists * part)
  }

  #newRebuilder(backend: Backend, indexesAtOnce: boolean): IndexRebuilder {
    const { shares } = this.#budget
    const rowMemory = new RowMemory(shares.row_slots)
    return new IndexRebuilder(backend, {
      logger: this.#logger,
      cacheBytes: shares.row_cache,
      aheadBytes: shares.page_lists,
      rowMemory,
      indexesAtOnce,
    })
  }

  /**
   * Returns an error text if key indexes of this size exceed the process's memory or V8's heap; undefined if they fit.
   */
  #shortage(size: IndexSize): string | undefined {
    const { availableBytes, heapLimitBytes, source } = this.#budget.process
    const { bytes, heapBytes } = add(size, IDLE)
    const lacks: string[] = []
    if (bytes > availableBytes && size.bytes > IDLE.heapBytes)
      lacks.push(`the process needs about ${mib(bytes)}, but its ${source} has ${mib(availableBytes)}`)
    if (heapBytes > heapLimitBytes * HEAP_USABLE && size.heapBytes > IDLE.heapBytes) {
      const needed = mib(heapBytes / HEAP_USABLE)
      lacks.push(
        `V8's heap needs about ${needed}, but has ${mib(heapLimitBytes)} (--max-old-space-size in NODE_OPTIONS)`,
      )
    }
    return lacks.length === 0 ? undefined : lacks.join('; ')
  }
}

/**
 * Aborts building an index that has reached `size` after reading `hintBytes`. The caller extrapolates the full size.
 */
class DoesNotFit extends Error {
  override readonly name = 'DoesNotFit'
  readonly size: IndexSize
  readonly hintBytes: number

  constructor(size: IndexSize, hintBytes: number) {
    super('the key index does not fit into memory')
    this.size = size
    this.hintBytes = hintBytes
  }
}

const sizeOf = (rebuilder: IndexRebuilder | undefined, leases?: LeaseCounts): IndexSize =>
  rebuilder === undefined
    ? NO_INDEX
    : indexSize(rebuilder.index, rebuilder.log, leases ?? { size: 0, attachedKeys: rebuilder.leasedKeys })

const add = (a: IndexSize, b: IndexSize): IndexSize => ({
  bytes: a.bytes + b.bytes,
  heapBytes: a.heapBytes + b.heapBytes,
})

const lengthOf = (hints: readonly Uint8Array[]): number => hints.reduce((bytes, { length }) => bytes + length, 0)
