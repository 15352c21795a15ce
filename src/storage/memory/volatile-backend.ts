// A backend in memory, for servers without a data directory: the same buckets as on disk, lost with the process.

import { keyOf } from '../../base/index.ts'
import {
  type Backend,
  BUCKETS,
  type BackendRow,
  type BackendSlice,
  type BackendView,
  type Bucket,
} from '../../env/index.ts'
import type { MemoryDisk } from './memory-disk.ts'

/** The values of a bucket, by their keys as Latin-1 strings. */
type Rows = Map<string, Uint8Array>

const SLICE_BYTES = 256 * 1024

export class VolatileBackend implements Backend {
  readonly #buckets = new Map<Bucket, Rows>(BUCKETS.map((bucket) => [bucket, new Map()]))
  readonly #disk: MemoryDisk

  constructor(disk: MemoryDisk) {
    this.#disk = disk
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    return this.#buckets.get(bucket)!.get(keyOf(key))?.slice()
  }

  scan(
    bucket: Bucket,
    lo: Uint8Array,
    hi: Uint8Array | undefined,
    sliceBytes = SLICE_BYTES,
  ): AsyncIterable<BackendSlice> {
    return slicesOf([...this.#buckets.get(bucket)!], lo, hi, sliceBytes)
  }

  view(): BackendView {
    // Values are replaced and never changed, so copying the lists is enough.
    const kept = new Map([...this.#buckets].map(([bucket, rows]) => [bucket, [...rows]]))
    let isClosed = false
    const checked = async function* (slices: AsyncIterable<BackendSlice>): AsyncGenerator<BackendSlice> {
      for await (const slice of slices) {
        if (isClosed) throw new Error('the view is closed')
        yield slice
      }
    }
    return {
      scan: (bucket, lo, hi, sliceBytes = SLICE_BYTES) => checked(slicesOf(kept.get(bucket) ?? [], lo, hi, sliceBytes)),
      close: async () => {
        isClosed = true
        kept.clear()
      },
    }
  }

  async write(rows: readonly BackendRow[]): Promise<void> {
    for (const { bucket, key, value } of rows) {
      const all = this.#buckets.get(bucket)!
      const name = keyOf(key)
      if (value === undefined) all.delete(name)
      else all.set(name, value.slice())
    }
    await this.#disk.written()
  }

  sync(): Promise<void> {
    return this.#disk.written()
  }

  async reclaim(): Promise<void> {}

  async close(): Promise<void> {}
}

async function* slicesOf(
  rows: readonly (readonly [string, Uint8Array])[],
  lo: Uint8Array,
  hi: Uint8Array | undefined,
  sliceBytes: number,
): AsyncGenerator<BackendSlice> {
  const [from, to] = [keyOf(lo), hi && keyOf(hi)]
  const wanted = rows.filter(([key]) => key >= from && (to === undefined || key < to))
  wanted.sort(([a], [b]) => (a < b ? -1 : 1))
  let slice: { key: Uint8Array; value: Uint8Array }[] = []
  let bytes = 0
  for (const [key, value] of wanted) {
    slice.push({ key: Buffer.from(key, 'latin1'), value: value.slice() })
    bytes += key.length + value.length
    if (bytes < sliceBytes) continue
    yield slice
    slice = []
    bytes = 0
  }
  if (slice.length > 0) yield slice
}
