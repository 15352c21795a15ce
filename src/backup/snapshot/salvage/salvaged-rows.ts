// Presents the salvaged state as a backend. Intact chunks are read from the disk; all other rows, and all writes, are
// in memory. A lost value is replaced by a random placeholder, which no client can have written.

import { randomBytes } from 'node:crypto'
import { EMPTY_BYTES, type Key, bytesOfKey, compareBytes, equalBytes, keyOf } from '../../../base/index.ts'
import {
  BUCKETS,
  type Backend,
  type BackendRow,
  type BackendSlice,
  type BackendView,
  type Bucket,
  type RowSource,
} from '../../../env/index.ts'
import { ChunkView, isDeadRowKey, hintOf } from '../../../core/mvcc/index.ts'
import { type etcdserverpb, valueOf } from '../../../proto/index.ts'
import type { FoundRow } from '../../../storage/index.ts'
import { ChunkRepairs, chunkFromHint } from './chunk-repair.ts'

const SLICE_BYTES = 1024 * 1024
const MARK_BYTES = 16
const REVISION_BYTES = 17
/** Limit on the total size of the corrupt chunks that are held in memory for a repair from the Raft log. */
const REPAIR_BYTES_MAX = 16 * 1024 * 1024

type Read = () => Uint8Array

interface Found {
  readonly key: Key
  /** Last revision in the chunk; undefined if the row is not a chunk, but lists a chunk's compacted revisions. */
  readonly last: Key | undefined
  /** Position in the order of writing. */
  readonly order: number
  readonly isDoubtful: boolean
  read: Read
}

export interface Corruption {
  /** `repaired`: nothing is lost. `corrupt`: values are lost, and their keys are known. `unknown`: they are not. */
  readonly kind: 'repaired' | 'corrupt' | 'unknown'
  readonly where: string
}

export class SalvagedRows implements Backend {
  readonly #buckets = new Map(BUCKETS.map((bucket) => [bucket, new Map<Key, Read>()]))
  readonly #mark = randomBytes(MARK_BYTES)

  /** Copies all buckets but `key`. */
  async takeOthers(source: RowSource): Promise<void> {
    for (const bucket of BUCKETS.filter((name) => name !== 'key')) {
      for await (const slice of source.scan(bucket, EMPTY_BYTES, undefined)) {
        await this.write(slice.map((row) => ({ ...row, bucket })))
      }
    }
  }

  /** Takes the bucket `key`. `visitPuts` reads the log, and is called only if that may repair a chunk. */
  async takeRevisions(
    rows: AsyncIterable<FoundRow>,
    visitPuts: (visit: (put: etcdserverpb.PutRequest) => void) => Promise<void>,
  ): Promise<Corruption[]> {
    const found: Found[] = []
    const corruptions: Corruption[] = []
    const repairs = new ChunkRepairs()
    const tries: { readonly row: Found; readonly where: string; readonly end: () => Uint8Array | undefined }[] = []
    let repairBytes = 0
    const add = (key: Uint8Array, value: Uint8Array, read: Read, isDoubtful: boolean): Found => {
      const last = isDeadRowKey(key) ? undefined : lastRevisionOf(new ChunkView(value))
      found.push({ key: keyOf(key), last, order: found.length, isDoubtful, read })
      return found.at(-1)!
    }
    for await (const row of rows) {
      if (row.kind === 'unknown') corruptions.push(row)
      else if (row.kind === 'intact') add(row.key, row.value, row.read, row.isDoubtful)
      else if (isDeadRowKey(row.key)) {
        // This row lists compacted revisions. Its hint ends with a copy of the whole list, so nothing is lost.
        const value = row.hint.subarray(hintOf({ key: row.key, value: EMPTY_BYTES }).length)
        add(row.key, value, constant(value), false)
        corruptions.push({ kind: 'repaired', where: row.where })
      } else {
        const { key, where, hint, remains } = row
        const read = this.#marked(hint)
        const added = add(key, read(), read, false)
        if (remains === undefined || repairBytes >= REPAIR_BYTES_MAX) corruptions.push({ kind: 'corrupt', where })
        else {
          repairBytes += remains.value.length
          tries.push({ row: added, where, end: repairs.add(hint, remains.value, remains.isOriginal) })
        }
      }
    }
    if (tries.length > 0) await visitPuts((put) => repairs.offer(put))
    for (const { row, where, end } of tries) {
      const chunk = end()
      if (chunk !== undefined) row.read = constant(chunk)
      corruptions.push({ kind: chunk === undefined ? 'corrupt' : 'repaired', where })
    }
    for (const { key, read } of withoutReplaced(found)) this.#buckets.get('key')!.set(key, read)
    return corruptions
  }

  /** Tells whether a KeyValue holds the placeholder for a lost value. */
  isLost(keyValue: Uint8Array): boolean {
    return equalBytes(valueOf(keyValue), this.#mark)
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    return this.#buckets.get(bucket)!.get(keyOf(key))?.()
  }

  async *scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined): AsyncGenerator<BackendSlice> {
    const rows = this.#buckets.get(bucket)!
    let slice: BackendSlice[number][] = []
    let sliceBytes = 0
    for (const name of [...rows.keys()].sort()) {
      const key = bytesOfKey(name)
      if (compareBytes(key, lo) < 0 || (hi !== undefined && compareBytes(key, hi) >= 0)) continue
      const value = rows.get(name)!()
      slice.push({ key, value })
      if ((sliceBytes += key.length + value.length) < SLICE_BYTES) continue
      yield slice
      ;[slice, sliceBytes] = [[], 0]
    }
    if (slice.length > 0) yield slice
  }

  /** The view needs no isolation, since a salvage never writes while it reads. */
  view(): BackendView {
    return { scan: (bucket, lo, hi) => this.scan(bucket, lo, hi), close: async () => undefined }
  }

  async write(rows: readonly BackendRow[]): Promise<void> {
    for (const { bucket, key, value } of rows) {
      if (value === undefined) this.#buckets.get(bucket)!.delete(keyOf(key))
      else this.#buckets.get(bucket)!.set(keyOf(key), constant(Buffer.from(value)))
    }
  }

  async sync(): Promise<void> {}

  async reclaim(): Promise<void> {}

  async close(): Promise<void> {}

  #marked(hint: Uint8Array): Read {
    return () => chunkFromHint(hint, () => this.#mark)
  }
}

const constant =
  (value: Uint8Array): Read =>
  () =>
    value

const lastRevisionOf = (chunk: ChunkView): Key => {
  const start = chunk.start(chunk.count - 1)
  return keyOf(chunk.bytes.subarray(start, start + REVISION_BYTES))
}

/** Drops outdated rows that the salvage found beside their replacements. Of two overlapping chunks, the later wins. */
function withoutReplaced(found: Found[]): Found[] {
  found.sort((a, b) => (a.key === b.key ? a.order - b.order : a.key < b.key ? -1 : 1))
  const chunks: Found[] = []
  const lists = new Map<string, Found>()
  for (const row of found) {
    if (row.last === undefined) {
      lists.set(row.key.slice(0, REVISION_BYTES), row)
      continue
    }
    const before = chunks.at(-1)
    if (before === undefined || before.last! < row.key) chunks.push(row)
    else if (before.order < row.order) chunks[chunks.length - 1] = row
  }
  return chunks.flatMap((chunk) => {
    const list = lists.get(chunk.key)
    return list === undefined || (list.isDoubtful && list.order < chunk.order) ? [chunk] : [chunk, list]
  })
}
