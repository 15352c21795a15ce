// Test double: a backend whose rows are on a slow disk.

import type { Backend, BackendSlice } from '#src/env/index.js'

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
  const cold: ColdBackend = {
    blockingReads: 0,
    scans: 0,
    reading: 0,
    get: (bucket, key, scratch) => {
      if (bucket === 'key') cold.blockingReads++
      return rows.get(bucket, key, scratch)
    },
    fetch: async (key) => {
      const row = rows.get('key', key)
      cold.reading++
      await wait()
      cold.reading--
      return row
    },
    scan: (bucket, lo, hi) => late(rows.scan(bucket, lo, hi)),
    view: () => rows.view(),
    write: (batch) => rows.write(batch),
    sync: () => rows.sync(),
    reclaim: () => rows.reclaim(),
    close: () => rows.close(),
  }
  return cold
}
