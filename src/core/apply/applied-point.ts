// Stores the applied index and term in the backend, in the same batch as the changes that they cover, and reads them
// back.

import { type Index, NO_INDEX, type Term } from '../../base/index.ts'
import type { BackendRow, RowSink } from '../../env/index.ts'
import type { Store } from '../mvcc/index.ts'

/** Position up to which entries are applied. Written to the backend in the same batch as their effects. */
export interface AppliedPoint {
  readonly index: Index
  readonly term: Term
}

/** Buffers the changed rows (leases, alarms, members, users) until the next commit of the backend. */
export class RowBuffer implements RowSink {
  #rows: BackendRow[] = []
  #bytes = 0

  get length(): number {
    return this.#rows.length
  }

  /** Size of keys and values, with a fixed overhead per row for its objects. */
  get bytes(): number {
    return this.#bytes
  }

  put(bucket: BackendRow['bucket'], key: Uint8Array, value: Uint8Array, valueCrc?: number): void {
    this.#rows.push({ bucket, key, value, valueCrc })
    this.#bytes += key.length + value.length + ROW_OVERHEAD_BYTES
  }

  delete(bucket: BackendRow['bucket'], key: Uint8Array): void {
    this.#rows.push({ bucket, key, value: undefined })
    this.#bytes += key.length + ROW_OVERHEAD_BYTES
  }

  take(): BackendRow[] {
    const rows = this.#rows
    this.#rows = []
    this.#bytes = 0
    return rows
  }
}

/** Overhead per row: three small objects and two byte arrays. */
const ROW_OVERHEAD_BYTES = 200

/** Key in the bucket `meta`. Its value is Raft's configuration after the last applied configuration change. */
export const CONF_STATE = Buffer.from('confState')
/** Key in the bucket `meta`. Its value is the applied index. A store that lacks this key holds no state. */
export const CONSISTENT_INDEX = Buffer.from('consistent_index')
const TERM = Buffer.from('term')

/**
 * Collects everything that changed since the last call as one batch for the backend. The only place that writes the
 * applied index, in the same atomic batch as the changes that it covers.
 */
export function collectBatch(
  machine: { readonly applied: AppliedPoint },
  store: Store,
  rows: RowBuffer,
): CollectedBatch {
  const token = store.collectRows(rows)
  const { index, term } = machine.applied
  if (index !== NO_INDEX) {
    rows.put('meta', CONSISTENT_INDEX, uint64(index))
    rows.put('meta', TERM, uint64(term))
  }
  return { rows: rows.take(), token }
}

export interface CollectedBatch {
  readonly rows: readonly BackendRow[]
  /** Passed to `Store.flushed` once the backend holds the rows. */
  readonly token: number
}

/** Reads the position written by `collectBatch`; undefined on an empty backend. */
export function readAppliedPoint(get: (key: Uint8Array) => Uint8Array | undefined): AppliedPoint | undefined {
  const index = get(CONSISTENT_INDEX)
  const term = get(TERM)
  if (index === undefined) return undefined
  return { index: readUint64(index) as Index, term: (term === undefined ? 0 : readUint64(term)) as Term }
}

const uint64 = (value: number): Uint8Array => {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64BE(BigInt(value))
  return bytes
}

const readUint64 = (bytes: Uint8Array): number => Number(Buffer.from(bytes).readBigUInt64BE(0))
