// Decides which applied entries stay in memory: enough for members that lag a little, within bounds.

import { type Index, NO_INDEX, RingQueue, index as toIndex } from '../../base/index.js'
import type { LogEntry } from '../../env/index.js'
import { isLegacyRequest } from '../../proto/index.js'

/**
 * Approximate number of entries dropped at once, since dropping moves all remaining ones. Fewer where fewer are kept.
 */
const RUN = 100
/** Estimated memory per entry besides its data. */
const ENTRY_OVERHEAD_BYTES = 200
/** Part of `bytesMax` that stays however old it is, so that a new member of a young cluster needs no snapshot. */
const AGELESS_PART = 1 / 128

/**
 * Members that may still need applied entries. `nobody`: there is no other member. `laggards`: others may lag a little.
 * `newcomer`: a member receives a snapshot and then needs the entries after it.
 */
export type EntryReaders = 'nobody' | 'laggards' | 'newcomer'

/**
 * Bounds: `entriesMax` plus one run, and `bytesMax` plus the newest entry; for a newcomer `heldBytesMax` plus the
 * newest entry. Differs: etcd bounds only the number of entries, which can be gigabytes with large values. A lone
 * member keeps less than one run: no other member needs the entries, and each garbage collection would mark and move
 * them.
 */
export class LogRetention {
  readonly #entriesMax: number
  readonly #run: number
  readonly #bytesMax: number
  readonly #heldBytesMax: number
  readonly #allowedBytes: (() => number) | undefined
  readonly #sizes = new RingQueue<number>()
  #bytes = 0
  #last: number
  #legacy = NO_INDEX
  /** Last entry at the previous `takeAged`. */
  #aged = 0

  /** `after`: index before the first entry in memory. */
  constructor(options: {
    entriesMax: number
    bytesMax: number
    heldBytesMax: number
    /** Lowers both bounds on bytes. */
    allowedBytes?: (() => number) | undefined
    after: Index
  }) {
    this.#entriesMax = options.entriesMax
    this.#run = Math.max(1, Math.min(RUN, options.entriesMax))
    this.#bytesMax = options.bytesMax
    this.#heldBytesMax = options.heldBytesMax
    this.#allowedBytes = options.allowedBytes
    this.#last = options.after
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Index of the newest applied v2 request, which etcd 3.5 writes and etcd 3.7 cannot read; 0 without one. */
  get legacyIndex(): Index {
    return this.#legacy
  }

  /** The log was replaced by a snapshot at `after`. */
  restart(after: Index): void {
    this.#sizes.clear()
    this.#bytes = 0
    this.#last = after
  }

  /** Records applied entries, in order. */
  note(entries: readonly LogEntry[]): void {
    for (const { index, data } of entries) {
      if (index <= this.#last) continue
      this.#last = index
      const bytes = data.length + ENTRY_OVERHEAD_BYTES
      this.#sizes.push(bytes)
      this.#bytes += bytes
      if (isLegacyRequest(data)) this.#legacy = index
    }
  }

  /**
   * Returns the index up to which entries should be dropped now; undefined when too few are due. At least one entry
   * stays.
   */
  takeDue(readers: EntryReaders): Index | undefined {
    const entriesMax = readers === 'newcomer' ? Infinity : readers === 'nobody' ? 0 : this.#entriesMax
    const ownMax = readers === 'newcomer' ? this.#heldBytesMax : this.#bytesMax
    const bytesMax = Math.min(ownMax, this.#allowedBytes?.() ?? Infinity)
    const before = this.#sizes.length
    if (before < entriesMax + this.#run && this.#bytes <= bytesMax) return undefined
    const keepsMore = (): boolean => this.#sizes.length > entriesMax || this.#bytes > bytesMax
    while (this.#sizes.length > 1 && keepsMore()) this.#bytes -= this.#sizes.shift()!
    return this.#sizes.length === before ? undefined : toIndex(this.#last - this.#sizes.length)
  }

  /** Like `takeDue`, for the entries up to `shared` that were applied before the previous call. */
  takeAged(shared: number): Index | undefined {
    const lengthMin = Math.max(1, this.#last - Math.min(shared, this.#aged))
    const before = this.#sizes.length
    const agelessBytes = this.#bytesMax * AGELESS_PART
    this.#aged = this.#last
    while (this.#sizes.length > lengthMin && this.#bytes > agelessBytes) this.#bytes -= this.#sizes.shift()!
    return this.#sizes.length === before ? undefined : toIndex(this.#last - this.#sizes.length)
  }
}
