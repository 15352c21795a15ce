import t from 'tap'
import { NO_LEASE } from '../../../base/index.ts'
import { until } from '#support/base.ts'
import { hashBackend } from './backend-hash.ts'
import { isDeadRowKey } from '../log/chunk.ts'
import { OPEN_END } from '../keys/key-index.ts'
import { RangeQuery } from '../read/range.ts'
import { type RevisionRow, RevisionRowPacker, measureRevisions, scanRevisions } from '../log/revision-row-packer.ts'
import type { Store } from '../store.ts'
import {
  commit,
  key,
  MemoryBackend,
  openStore,
  RowList,
  sweep,
  value,
  rangeOf,
  startRange,
} from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'

const put = (store: Store, name: string, text = name): void => {
  const txn = store.beginWrite()
  txn.put(key(name), value(text), NO_LEASE)
  txn.end()
}
const del = (store: Store, name: string): void => {
  const txn = store.beginWrite()
  txn.deleteKey(key(name))
  txn.end()
}
const names = (store: Store): string => {
  const outcome = rangeOf(store, Object.assign(new RangeQuery(key('\0'), OPEN_END), { keysOnly: true }))
  return outcome.kind === 'ok' ? String(outcome.kvs.length) : outcome.kind
}
const revisions = async (backend: MemoryBackend): Promise<RevisionRow[]> => {
  const rows: RevisionRow[] = []
  for await (const slice of scanRevisions(backend)) rows.push(...slice)
  return rows
}
const chunkRows = async (backend: MemoryBackend): Promise<{ chunks: number; lists: number }> => {
  let chunks = 0
  let lists = 0
  for await (const slice of backend.scan('key', new Uint8Array(0), undefined))
    for (const { key: name } of slice) {
      if (isDeadRowKey(name)) lists++
      else chunks++
    }
  return { chunks, lists }
}

t.test('a pass ends with the batch that holds its last row, even if that batch begins at once', async (t) => {
  const backend = new MemoryBackend()
  const refs: { store?: Store } = {}
  // The owner collects rows within the `onRows` call, and writes nothing afterwards.
  const store = await openStore(backend, { onRows: () => void commit(refs.store!, backend) })
  refs.store = store
  for (const text of ['1', '2', '3']) put(store, 'a', text)
  await commit(store, backend)
  await store.compact(3).swept
  await store.compact(4).swept
  t.equal(names(store), '1')
  await store.close()
})

t.test('a compaction starts before the previous one is written; each resolves when it is written', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  for (const text of ['1', '2', '3']) put(store, 'a', text)
  await commit(store, backend)
  const over: number[] = []
  void store.compact(3).swept.then(() => over.push(3))
  void store.compact(4).swept.then(() => over.push(4))
  // Let both passes run without any commit.
  await until(() => store.counts.compactedRevisions === 2)
  t.same(over, [], 'neither is written')
  await commit(store, backend)
  await new Promise((resolve) => setImmediate(resolve))
  t.same(over, [3, 4])
  const again = await openStore(backend)
  t.equal(names(again), '1')
  t.equal(again.compactRevision, 4)
  await store.close()
  await again.close()
})

t.test('refuses a compaction at or below the compact revision and above the newest revision', async (t) => {
  const store = await openStore(new MemoryBackend())
  put(store, 'a')
  t.equal(store.compactRevision, -1)
  t.equal(store.compact(-1).kind, 'compacted')
  t.equal(store.compact(3).kind, 'future')
  t.equal(store.compact(0).kind, 'ok', 'the first compaction may be at 0')
  t.equal(store.compact(0).kind, 'compacted')
  t.equal(store.compact(2).kind, 'ok', 'the newest revision may be compacted')
  t.equal(store.compact(2).kind, 'compacted')
  t.equal(store.compactRevision, 2, 'at once')
  await store.close()
})

t.test('deletes dead chunks, rewrites half-dead ones, and lists the removed revisions of others', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  const text = 'x'.repeat(1000)
  for (let i = 0; i < 160; i++) put(store, `k${i}`, text)
  await commit(store, backend)
  const before = await chunkRows(backend)
  t.ok(before.chunks >= 10 && before.lists === 0, `${before.chunks} chunks`)
  // Delete all keys of the first quarter, most of the second, and one in twelve of the rest.
  for (let i = 0; i < 160; i++) if (i < 40 || (i < 80 && i % 4 !== 0) || i % 12 === 0) del(store, `k${i}`)
  await sweep(store, backend, store.compact(store.revision).swept)
  // Tombstones at the compact revision itself stay until the next compaction.
  put(store, 'last')
  await sweep(store, backend, store.compact(store.revision).swept)
  const after = await chunkRows(backend)
  t.ok(after.lists >= 3, `${after.lists} lists of gone revisions`)
  t.ok(after.chunks <= before.chunks * 0.75, `${after.chunks} of ${before.chunks} chunks are left`)
  const left = names(store)
  t.equal((await revisions(backend)).length, Number(left), 'an export shows live revisions only')
  const again = await openStore(backend)
  t.equal(names(again), left, 'gone revisions stay gone after a restart')
  t.equal(again.indexedKeys, Number(left))
  for (let i = 80; i < 160; i++) if (i % 12 === 1) del(again, `k${i}`)
  put(again, 'last')
  await sweep(again, backend, again.compact(again.revision).swept)
  t.equal((await revisions(backend)).length, Number(names(again)))
  await store.close()
  await again.close()
})

t.test('merges small chunks of slow writes, at once or at the next compaction', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  for (let i = 0; i < 1000; i++) {
    put(store, `k${i}`)
    await commit(store, backend)
  }
  const { chunks } = await chunkRows(backend)
  t.ok(chunks < 20, `${chunks} chunks for 1000 commits`)
  // Without a cache the newest row is not in memory, so each commit starts a new one.
  const scattered = await openStore(backend, { cacheBytes: 0 })
  for (let i = 0; i < 100; i++) {
    put(scattered, `m${i}`)
    await commit(scattered, backend)
  }
  t.ok((await chunkRows(backend)).chunks >= chunks + 100)
  await sweep(scattered, backend, scattered.compact(scattered.revision).swept)
  const merged = await chunkRows(backend)
  t.ok(merged.chunks < 15, `${merged.chunks} chunks after a compaction`)
  t.equal(names(await openStore(backend)), '1100')
})

t.test('does not extend a small chunk when more arrives than fits into it', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  const keyRows = (): string[] =>
    backend.batches.at(-1)!.flatMap(({ bucket, key }) => (bucket === 'key' ? [Buffer.from(key).toString('hex')] : []))
  put(store, 'first')
  await commit(store, backend)
  const [row] = keyRows()
  put(store, 'second')
  await commit(store, backend)
  t.same(keyRows(), [row], 'one more small one goes into it')
  for (let i = 0; i < 30; i++) put(store, `k${i}`, 'x'.repeat(600))
  await commit(store, backend)
  t.equal(keyRows().length, 2)
  t.notOk(keyRows().includes(row!), 'newer rows only')
  t.equal(names(await openStore(backend)), '32')
})

t.test('resumes an interrupted compaction from any crash point', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { compactionBatchLimit: 10 })
  const text = 'x'.repeat(300)
  for (let round = 0; round < 3; round++) for (let i = 0; i < 60; i++) put(store, `k${i}`, text)
  for (let i = 0; i < 60; i += 2) del(store, `k${i}`)
  const at = store.revision
  del(store, 'k59')
  await commit(store, backend)
  const written = backend.batches.length
  await sweep(store, backend, store.compact(at).swept)
  t.ok(backend.batches.length > written + 3, `${backend.batches.length - written} batches`)
  const expected = (await revisions(backend)).length
  t.equal(expected, 30 + 1 + 1, 'live keys, the tombstone at the compact revision, the one behind it')
  for (let kept = written + 1; kept <= backend.batches.length; kept++) {
    const survivor = backend.crashed(kept)
    const again = await openStore(survivor)
    t.equal(again.compactRevision, at, `after ${kept} batches`)
    t.equal(names(again), '29')
    await sweep(again, survivor, again.compact(at).swept)
    t.equal((await revisions(survivor)).length, expected)
    await again.close()
  }
  await store.close()
})

t.test('the pass waits for reads below its revision', async (t) => {
  const backend = new MemoryBackend()
  const clock = quickClock()
  const store = await openStore(backend, { clock })
  const large = 'x'.repeat(1_000_000)
  for (let i = 0; i < 30; i++) put(store, `k${i}`, large)
  // Two revisions per chunk, one of them dead: all chunks are rewritten.
  for (let i = 0; i < 30; i++) {
    put(store, 'a', 'x'.repeat(10))
    put(store, `m${i}`, 'y'.repeat(9000))
    put(store, 'a', 'x'.repeat(9000))
    await commit(store, backend)
  }
  clock.turns = 'hand'
  clock.lookMs = 10
  let answered = 0
  for (let i = 0; i < 3; i++) startRange(store, new RangeQuery(key('\0'), OPEN_END), () => answered++)
  put(store, 'a')
  const swept = store.compact(store.revision).swept
  let rowsWhileReading = 0
  while (answered < 3) {
    if (store.pendingBytes > 2000) rowsWhileReading++
    await clock.turn()
  }
  t.equal(rowsWhileReading, 0, 'no chunk was touched before the reads ended')
  clock.turns = 'process'
  clock.lookMs = 0
  await clock.turn()
  await sweep(store, backend, swept)
  t.equal((await revisions(backend)).length, Number(names(store)))
  await store.close()
})

t.test('the pass waits while too many of its bytes are unwritten', async (t) => {
  const MIB = 1024 * 1024
  const backend = new MemoryBackend()
  const clock = quickClock()
  const store = await openStore(backend, { clock })
  // More than half of each chunk dies, so the pass rewrites all survivors: 15 MiB.
  const [live, dead] = ['y'.repeat(6500), 'x'.repeat(8500)]
  for (let i = 0; i < 2400; i++) {
    put(store, `m${i}`, live)
    put(store, 'a', dead)
  }
  await commit(store, backend)
  clock.turns = 'hand'
  const { swept } = store.compact(store.revision)
  for (let i = 0; i < 2000; i++) {
    await clock.advance(10)
    await clock.turn()
  }
  const { pendingBytes } = store
  t.ok(pendingBytes > MIB && pendingBytes < 3 * MIB, `${pendingBytes} bytes wait when nobody commits`)
  clock.turns = 'process'
  await clock.turn()
  await sweep(store, backend, swept)
  t.equal((await revisions(backend)).length, 2401)
  await store.close()
})

t.test('keeps exactly the surviving puts of one large transaction, whatever their sub revisions', async (t) => {
  const count = 3000
  for (const [lo, hi] of [
    [0, 0],
    [0, 1024],
    [1023, 1025],
    [1024, count],
    [1500, 2500],
  ] as const) {
    const backend = new MemoryBackend()
    const store = await openStore(backend)
    for (const [from, to] of [
      [0, count],
      [lo, hi],
    ] as const) {
      const txn = store.beginWrite()
      for (let i = from; i < to; i++) txn.put(key(`k${i}`), value('x'.repeat(100)), NO_LEASE)
      txn.end()
    }
    put(store, 'last')
    await commit(store, backend)
    await sweep(store, backend, store.compact(store.revision).swept)
    await store.close()
    t.equal((await revisions(backend)).length, count + 1, `keys ${lo} to ${hi} were written again`)
    const again = await openStore(backend)
    t.equal(names(again), String(count + 1))
    await again.close()
  }
})

t.test('closing the store ends the pass and settles its promise', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { compactionBatchLimit: 1 })
  for (let i = 0; i < 100; i++) put(store, 'k')
  const { swept } = store.compact(50)
  await commit(store, backend)
  await store.close()
  await swept
  const again = await openStore(backend)
  t.equal(again.compactRevision, 50)
  await sweep(again, backend, again.compact(50).swept)
  t.ok((await revisions(backend)).length === 101 - 50 + 1)
  await again.close()
})

t.test('compaction lowers the size in use, reclaiming the allocated size', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  t.same([store.inUseBytes, store.allocatedBytes], [16_384, 20_480])
  put(store, 'k', 'v')
  t.same([store.inUseBytes, store.allocatedBytes], [20_480, 24_576])
  await commit(store, backend)
  t.same([store.inUseBytes, store.allocatedBytes], [20_480, 24_576])
  for (let i = 0; i < 100; i++) put(store, 'k', 'x'.repeat(10_000))
  const { allocatedBytes } = store
  t.ok(store.inUseBytes > 1_000_000 && allocatedBytes > store.inUseBytes)
  await sweep(store, backend, store.compact(store.revision).swept)
  t.ok(store.inUseBytes < 40_000, `${store.inUseBytes} bytes in use`)
  t.ok(store.allocatedBytes >= allocatedBytes, 'space once taken stays allocated')
  store.noteReclaimed()
  t.ok(store.allocatedBytes < 44_000)
  await store.close()
})

t.test('an export of single revisions is imported as an equal store', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  for (let i = 0; i < 300; i++) put(store, `k${i % 70}`, 'x'.repeat(i))
  for (let i = 0; i < 20; i++) del(store, `k${i}`)
  await sweep(store, backend, store.compact(200).swept)
  const other = new MemoryBackend()
  const sink = new RowList()
  const packer = new RevisionRowPacker()
  for (const row of await revisions(backend)) packer.add(sink, row)
  packer.finish(sink)
  await other.write(sink.rows)
  const copy = await openStore(other)
  t.equal(copy.revision, store.revision)
  t.equal(names(copy), names(store))
  t.same(await revisions(other), await revisions(backend))
  const finished = backend.get('meta', Buffer.from('finishedCompactRev'))!
  await other.write([
    { bucket: 'meta', key: Buffer.from('finishedCompactRev'), value: finished },
    { bucket: 'meta', key: Buffer.from('scheduledCompactRev'), value: finished },
    { bucket: 'meta', key: Buffer.from('term'), value: Buffer.from('ignored') },
  ])
  const whole = await openStore(other)
  t.equal(whole.compactRevision, 200)
  t.equal(
    await hashBackend(other, quickClock()),
    await hashBackend(backend, quickClock()),
    'the hash is of revisions, not of chunks',
  )
  t.same(await whole.hashKv(0), await store.hashKv(0))
  await store.close()
})

t.test('measures rows while it reads them, also those that compaction left in their chunks', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  for (let i = 0; i < 900; i++) put(store, `k${i}`, 'x'.repeat(i))
  for (let i = 0; i < 900; i += 10) put(store, `k${i}`)
  for (let i = 1; i < 900; i += 70) del(store, `k${i}`)
  await sweep(store, backend, store.compact(store.revision).swept)
  let lists = 0
  for await (const slice of backend.scan('key', new Uint8Array(0), undefined))
    lists += slice.filter((row) => isDeadRowKey(row.key)).length
  t.ok(lists > 0, 'some chunks have a list of what is gone')
  const measured: number[][] = []
  await measureRevisions(backend, (...lengths) => measured.push(lengths))
  const rows = await revisions(backend)
  t.ok(rows.length > 500)
  t.same(
    measured,
    rows.map(({ key, value }) => [key.length, value.length]),
  )
  await store.close()
})

t.test('a bumped revision adds a row without content, which no read shows', async (t) => {
  const backend = new MemoryBackend()
  const sink = new RowList()
  const packer = new RevisionRowPacker()
  packer.add(sink, { key: Buffer.from('00000000000003e85f0000000000000000', 'hex'), value: new Uint8Array(0) })
  packer.finish(sink)
  await backend.write(sink.rows)
  await backend.write([
    {
      bucket: 'meta',
      key: Buffer.from('scheduledCompactRev'),
      value: Buffer.from('00000000000003e85f0000000000000000', 'hex'),
    },
  ])
  const store = await openStore(backend)
  t.same([store.revision, store.compactRevision], [1000, 1000])
  await sweep(store, backend, store.compact(1000).swept)
  t.equal((await revisions(backend)).length, 1, 'the row survives')
  t.equal(names(store), '0')
  put(store, 'k')
  t.equal(store.revision, 1001)
  t.equal(names(await openStore(backend)), '0')
})
