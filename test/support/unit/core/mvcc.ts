/* oxlint-disable eslint-js/no-restricted-syntax -- turns of the real event loop, for tests only */
// Test doubles: a backend in memory that can stop at any batch, random numbers from a seed.

import { quickClock } from '../env.ts'
import { copyBytes, invariant, type Key, keyOf } from '#src/base/index.ts'
import {
  type Backend,
  type BackendRow,
  type BackendSlice,
  type BackendView,
  type Bucket,
  BUCKETS,
  type RowSink,
  silentLogger,
} from '#src/env/index.ts'
import { etcdserverpb, pairTagOf } from '#src/proto/index.ts'
import { fieldBytes } from '#src/core/mvcc/read/pair-batch.ts'
import type { PinnedView } from '#src/core/mvcc/read/pinned-view.ts'
import type { RangeQuery, RangeResult } from '#src/core/mvcc/read/range.ts'
import type { IndexRebuilder } from '#src/core/mvcc/index-rebuilder.ts'
import { runStepsToEnd, type Steps } from '#src/core/mvcc/slices.ts'
import { Store, type StoreOptions } from '#src/core/mvcc/store.ts'
import type { WriteTxn } from '#src/core/mvcc/write-txn.ts'

/** Rows by bucket and latin1 key. Keeps every written batch, so that a crash can return to any of them. */
export class MemoryBackend implements Backend {
  readonly batches: (readonly BackendRow[])[] = []
  readonly #rows = new Map<string, Uint8Array>()
  /** Counts rows read one by one. */
  reads = 0
  /** Counts those of them that went into the caller's memory. */
  scratchReads = 0

  /** Returns the backend after a crash that kept the first `count` batches. */
  crashed(count: number): MemoryBackend {
    const survivor = new MemoryBackend()
    for (const batch of this.batches.slice(0, count)) survivor.#apply(batch)
    return survivor
  }

  get rowCount(): number {
    return this.#rows.size
  }

  /** Size of keys and values in the bucket `key`. */
  get keyRowBytes(): number {
    let bytes = 0
    for (const [id, value] of this.#rows) if (id.startsWith(prefix('key'))) bytes += id.length - 1 + value.length
    return bytes
  }

  get(bucket: Bucket, key: Uint8Array, scratch?: Uint8Array): Uint8Array | undefined {
    this.reads++
    const value = this.#rows.get(prefix(bucket) + keyOf(key))
    if (value === undefined || scratch === undefined || value.length > scratch.length) return value && copyBytes(value)
    this.scratchReads++
    scratch.set(value)
    return scratch.subarray(0, value.length)
  }

  async *scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined): AsyncGenerator<BackendSlice> {
    const from = prefix(bucket) + keyOf(lo)
    const to = hi === undefined ? prefix(bucket) + '\u0100' : prefix(bucket) + keyOf(hi)
    const ids = [...this.#rows.keys()].filter((id) => id >= from && id < to).sort()
    const rows = ids.map((id) => ({ key: Buffer.from(id.slice(1), 'latin1'), value: this.#rows.get(id)! }))
    // Small slices, so that tests meet values that span two of them.
    for (let i = 0; i < rows.length; i += 3) yield rows.slice(i, i + 3)
  }

  view(): BackendView {
    const copy = new MemoryBackend()
    for (const [id, value] of this.#rows) copy.#rows.set(id, value)
    return { scan: (bucket, lo, hi) => copy.scan(bucket, lo, hi), close: async () => undefined }
  }

  async write(rows: readonly BackendRow[]): Promise<void> {
    this.#apply(rows)
  }

  async sync(): Promise<void> {}
  async reclaim(): Promise<void> {}
  async close(): Promise<void> {}

  /** Copies rows, as real backends do: their memory belongs to others. */
  #apply(batch: readonly BackendRow[]): void {
    const rows = batch.map((row) => ({ ...row, value: row.value === undefined ? undefined : copyBytes(row.value) }))
    this.batches.push(rows)
    for (const { bucket, key, value } of rows) {
      const id = prefix(bucket) + keyOf(key)
      if (value === undefined) this.#rows.delete(id)
      else this.#rows.set(id, value)
    }
  }
}

const prefix = (bucket: Bucket): string => String.fromCharCode(BUCKETS.indexOf(bucket))

export class RowList implements RowSink {
  readonly rows: BackendRow[] = []

  put(bucket: Bucket, key: Uint8Array, value: Uint8Array, valueCrc?: number): void {
    this.rows.push({ bucket, key, value, valueCrc })
  }

  delete(bucket: Bucket, key: Uint8Array): void {
    this.rows.push({ bucket, key, value: undefined })
  }
}

export const key = (text: string): Key => text as Key
export const value = (text: string): Uint8Array => Buffer.from(text, 'latin1')

/** Deletes a range without a pause, and returns the deleted keys. */
export function deleteRange(txn: WriteTxn, from: Key, end: Key | undefined): Key[] {
  const keys: Key[] = []
  runStepsToEnd(txn.deleteSteps(from, end, (deleted) => keys.push(deleted)))
  return keys
}

export const openStore = (
  backend: Backend,
  options: Partial<StoreOptions> = {},
  rebuilder?: IndexRebuilder,
): Promise<Store> => {
  const defaults: StoreOptions = {
    clock: quickClock(),
    logger: silentLogger,
    onFailure: (error) => {
      throw error
    },
  }
  return Store.open(backend, { ...defaults, ...options }, rebuilder)
}

/** Commits once, as the owner of a store does. */
export const commit = async (store: Store, backend: Backend): Promise<void> => {
  const sink = new RowList()
  const token = store.collectRows(sink)
  if (sink.rows.length > 0) await backend.write(sink.rows)
  store.flushed(token)
}

/** Commits until all requested compactions are over. */
export const sweep = async (store: Store, backend: Backend, swept: Promise<void>): Promise<void> => {
  const progress = { over: false }
  const over = swept.then(() => {
    progress.over = true
  })
  while (!progress.over) {
    await commit(store, backend)
    await new Promise<void>((resolve) => setImmediate(resolve))
  }
  await over
}

export type RangeOutcome =
  | ({ readonly kind: 'ok'; readonly revision: number } & RangeResult)
  | { readonly kind: 'compacted' }
  | { readonly kind: 'future' }

/** Reads a range in the stages of a member. Encodes it in windows of `windowBytes`, or else takes all pairs at once. */
function* rangeSteps(view: PinnedView, query: RangeQuery, windowBytes: number | undefined): Steps<RangeOutcome> {
  const read = view.range(query)
  yield* read.countSteps()
  yield* read.selectSteps(windowBytes === undefined)
  const { count, more, sizeBytes } = read
  const kvs = windowBytes === undefined ? yield* read.pairSteps() : []
  const encoder = view.encoder(read, pairTagOf(new etcdserverpb.RangeResponse()))
  const blocks: Uint8Array[] = []
  for (let left = windowBytes === undefined ? 0 : sizeBytes; left > 0;) {
    yield* encoder.fillSteps(windowBytes!)
    for (let block = encoder.take(); block !== undefined; block = encoder.take()) {
      blocks.push(copyBytes(block))
      left -= block.length
      block.release?.()
    }
  }
  const all = kvs.concat(etcdserverpb.RangeResponseCodec.decode(Buffer.concat(blocks)).kvs)
  invariant(all.reduce((sum, { length }) => sum + fieldBytes(length), 0) === sizeBytes, 'the size was announced')
  view.release()
  return { kind: 'ok', revision: view.revision, count, more, kvs: all }
}

function pinFor(store: Store, { revision, subLimit }: RangeQuery): PinnedView | RangeOutcome {
  if (revision > store.revision) return { kind: 'future' }
  if (revision > 0 && revision < store.compactRevision) return { kind: 'compacted' }
  const oldest = (revision > 0 ? revision : store.revision) - (subLimit === Infinity ? 0 : 1)
  const view = store.pin(oldest, { canceled: false, onRevoked: (cause) => invariant(false, `revoked: ${cause}`) })
  // The timers of a quick clock would end it at once.
  view.onExpired = () => undefined
  return view
}

/** Reads a range without a pause, from a backend that has no `fetch` or a clock that stands still. */
export function rangeOf(store: Store, query: RangeQuery): RangeOutcome {
  const view = pinFor(store, query)
  return 'kind' in view ? view : runStepsToEnd(rangeSteps(view, query, undefined))
}

/** Reads a range in slices. */
export function startRange(
  store: Store,
  query: RangeQuery,
  done: (outcome: RangeOutcome) => void,
  windowBytes?: number,
): void {
  const view = pinFor(store, query)
  if ('kind' in view) done(view)
  else view.run(rangeSteps(view, query, windowBytes), done)
}
