// Test double: a backend whose rows are on a slow disk.

import type { Backend, BackendSlice } from '#src/env/index.ts'

export interface ColdBackend extends Backend {
  /** Counts blocking reads of the bucket `key`. */
  blockingReads: number
  /** Counts scans. */
  scans: number
  /** Number of fetches and scans in flight. */
  reading: number
}

/** Fetches and scans see `rows` as of their call, and deliver each row or slice after a `wait`, so in any order. */
export function coldBackend(rows: Backend, wait: () => Promise<void>): ColdBackend {
  async function* late(slices: AsyncIterable<BackendSlice>): AsyncGenerator<BackendSlice> {
    cold.scans++
    cold.reading++
    try {
      for await (const slice of slices) {
        await wait()
        yield slice
      }
    } finally {
      cold.reading--
    }
  }
  const fetch = async (key: Uint8Array): Promise<Uint8Array | undefined> => {
    const row = rows.get('key', key)
    cold.reading++
    await wait()
    cold.reading--
    return row
  }
  const cold: ColdBackend = {
    blockingReads: 0,
    scans: 0,
    reading: 0,
    get: (bucket, key, scratch) => {
      if (bucket === 'key') cold.blockingReads++
      return rows.get(bucket, key, scratch)
    },
    fetch,
    fetchPart: async (key, { start, end }) => (await fetch(key))?.subarray(start, end),
    scan: (bucket, lo, hi) => late(rows.scan(bucket, lo, hi)),
    view: () => rows.view(),
    write: (batch) => rows.write(batch),
    sync: () => rows.sync(),
    reclaim: () => rows.reclaim(),
    close: () => rows.close(),
  }
  return cold
}

const ROW_ADDRESSES = 2 ** 24

/** Reads parts of `rows`. An address holds the row as it was, and only the newest few are valid, as if rows moved. */
export function movingAddresses(rows: Backend): Pick<Backend, 'addressOf' | 'readAt'> {
  const placed = new Map<number, Uint8Array | undefined>()
  let last = 0
  return {
    addressOf: (key) => {
      placed.set(++last, rows.get('key', key))
      placed.delete(last - 3)
      return last * ROW_ADDRESSES
    },
    readAt: (address, target) => {
      const row = placed.get(Math.floor(address / ROW_ADDRESSES))
      const start = address % ROW_ADDRESSES
      if (row !== undefined) target.set(row.subarray(start, start + target.length))
      return row !== undefined
    },
  }
}
