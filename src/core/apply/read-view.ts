// Converts the keys and ranges of requests to spans and queries of the store.

import { type Key, keyOf } from '../../base/index.ts'
import { OPEN_END, RangeQuery, rangeEnd } from '../mvcc/index.ts'
import type { etcdserverpb } from '../../proto/index.ts'

/** Keys of a request: one, `[key, end)`, or all from `key` on. */
export interface RequestRange {
  readonly key: Key
  readonly end: Key | undefined
}

export const requestRange = (key: Uint8Array, end: Uint8Array): RequestRange => ({
  key: keyOf(key),
  end: rangeEnd(end),
})

export const requestRangeContains = (span: RequestRange, key: Key): boolean =>
  span.end === undefined ? key === span.key : key >= span.key && (span.end === OPEN_END || key < span.end)

export function rangeQuery(request: etcdserverpb.RangeRequest): RangeQuery {
  const query = new RangeQuery(keyOf(request.key), rangeEnd(request.rangeEnd))
  query.revision = request.revision
  query.limit = request.limit
  query.countOnly = request.countOnly
  query.keysOnly = request.keysOnly
  query.minMod = request.minModRevision
  query.maxMod = request.maxModRevision
  query.minCreate = request.minCreateRevision
  query.maxCreate = request.maxCreateRevision
  // Validated when the request arrived; an unknown number in an old log sorts like the default.
  query.order = request.sortOrder as RangeQuery['order']
  query.target = request.sortTarget as RangeQuery['target']
  return query
}
