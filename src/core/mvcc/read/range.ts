// Range queries, and the read of a single key. All other reads go in stages (range-read.ts).

import { BLOCK_BYTES, type Key } from '../../../base/index.ts'
import { FoundValue } from '../log/found-value.ts'
import type { KeyIndex } from '../keys/key-index.ts'
import { KeyState } from '../keys/key-record.ts'
import type { RevisionLog } from '../log/revision-log.ts'

/** Values of RangeRequest.SortOrder. */
export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const
export type SortOrder = (typeof SortOrder)[keyof typeof SortOrder]

/** Values of RangeRequest.SortTarget. */
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const
export type SortTarget = (typeof SortTarget)[keyof typeof SortTarget]

/** One range read, with the defaults of RangeRequest. Frozen once the caller has set its fields. */
export class RangeQuery {
  readonly key: Key
  /** End of the range, exclusive. Undefined selects the single key, OPEN_END every key from `key` on. */
  readonly end: Key | undefined
  /** Revision to read; zero or negative means the newest. */
  revision = 0
  /** For a read within a write transaction: hides the changes of `revision` from this sub revision on. */
  subLimit = Infinity
  /** Maximum number of pairs; zero or negative means no limit. */
  limit = 0
  countOnly = false
  keysOnly = false
  /** Whether the count is needed. Without it, a read may stop one key after its limit. */
  needsCount = true
  /** Inclusive filters on the mod and create revision; 0 disables a bound. */
  minMod = 0
  maxMod = 0
  minCreate = 0
  maxCreate = 0
  order: SortOrder = SortOrder.none
  target: SortTarget = SortTarget.key

  constructor(key: Key, end: Key | undefined) {
    this.key = key
    this.end = end
  }

  get filters(): boolean {
    return this.minMod !== 0 || this.maxMod !== 0 || this.minCreate !== 0 || this.maxCreate !== 0
  }

  get isInKeyOrder(): boolean {
    return this.target === SortTarget.key && this.order !== SortOrder.descend
  }

  /**
   * True for complete pairs of the first `limit` keys in key order, as clients request them to read a list page by
   * page.
   */
  get isPage(): boolean {
    return this.limit > 0 && this.isInKeyOrder && !this.countOnly && !this.keysOnly && !this.filters
  }

  /** Reports whether a key passes the filters. */
  admits({ mod, create }: KeyState): boolean {
    return (
      (this.minMod === 0 || mod >= this.minMod) &&
      (this.maxMod === 0 || mod <= this.maxMod) &&
      (this.minCreate === 0 || create >= this.minCreate) &&
      (this.maxCreate === 0 || create <= this.maxCreate)
    )
  }
}

export interface RangeResult {
  /** Keys in the range, before filters and limit. */
  readonly count: number
  readonly more: boolean
  /** Owned list of KeyValue bytes, which are frozen. */
  readonly kvs: Uint8Array[]
}

/**
 * Fast path for the most frequent read: a single key at revision `at`. Returns undefined for other queries, and when
 * `tryReadKeyValue` cannot return the value. The caller then uses a `RangeRead`.
 */
export function tryGet(index: KeyIndex, log: RevisionLog, query: RangeQuery, at: number): RangeResult | undefined {
  if (query.end !== undefined || query.keysOnly) return undefined
  const state = new KeyState()
  if (!index.lookup(query.key, at, state, query.subLimit)) return { count: 0, more: false, kvs: [] }
  if (query.countOnly || (query.filters && !query.admits(state))) return { count: 1, more: false, kvs: [] }
  const kv = tryReadKeyValue(log, state)
  return kv && { count: 1, more: false, kvs: [kv] }
}

/**
 * Returns the KeyValue of `state`, frozen. Undefined if it needs an asynchronous read, or is large and not in memory.
 */
export function tryReadKeyValue(log: RevisionLog, { mod, sub, sizeBytes }: KeyState): Uint8Array | undefined {
  if (sizeBytes > BLOCK_BYTES && !log.isResident(mod, sub, new FoundValue(), false)) return undefined
  return log.tryRead(mod, sub)
}
