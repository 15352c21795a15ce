import t from 'tap'
import { type Key, NO_LEASE } from '../../../base/index.ts'
import { CHUNK_BYTES, ChunkBuilder, ChunkView } from './chunk.ts'
import { OPEN_END } from '../keys/key-index.ts'
import { RangeQuery } from '../read/range.ts'
import { RowMemory } from './row-memory.ts'
import { commit, key, MemoryBackend, openStore, rangeOf, value } from '#support/core/mvcc.ts'

const SLOT = CHUNK_BYTES

/** A row of `bytes` bytes in memory of `memory`. */
const rowOf = (memory: RowMemory, bytes: number): ChunkView => {
  const builder = new ChunkBuilder()
  builder.addRevision(2, 0, false, Buffer.alloc(bytes, 'v'))
  return new ChunkView(builder.build((sizeBytes) => memory.take(sizeBytes)))
}

t.test('reuses the memory of a row after the next reclaim, not before', async (t) => {
  const memory = new RowMemory()
  const first = rowOf(memory, 12_000)
  memory.letGo(first)
  t.not(rowOf(memory, 12_000).bytes.buffer, first.bytes.buffer)
  t.equal(first.bytes[100], 'v'.charCodeAt(0), 'it is as it was until then')
  memory.reclaim()
  t.not(first.bytes[100], 'v'.charCodeAt(0), 'tests find out who reads on')
  const second = rowOf(memory, 9000)
  t.equal(second.bytes.buffer, first.bytes.buffer)
  t.ok(second.bytes.length < 9100)
  t.equal(memory.reused, 1)
})

t.test('frees the slots that were not needed for a whole period', async (t) => {
  const memory = new RowMemory()
  for (const row of Array.from({ length: 10 }, () => rowOf(memory, 12_000))) memory.letGo(row)
  memory.age()
  t.equal(memory.spareBytes, 10 * SLOT)
  for (const row of Array.from({ length: 3 }, () => rowOf(memory, 12_000))) memory.letGo(row)
  memory.age()
  t.equal(memory.spareBytes, 3 * SLOT)
  memory.age()
  t.equal(memory.spareBytes, 0)
})

t.test('small rows and those larger than a chunk have memory of their own', async (t) => {
  const memory = new RowMemory()
  for (const bytes of [10, SLOT / 2 - 100, SLOT + 1, 100_000]) {
    const row = rowOf(memory, bytes)
    t.equal(row.bytes.buffer.byteLength, row.bytes.length)
    memory.letGo(row)
    t.equal(memory.copy(row.bytes).buffer.byteLength, row.bytes.length)
  }
  memory.reclaim()
  t.equal(memory.take(SLOT).length, SLOT)
  t.equal(memory.reused, 0)
})

t.test('copies a row from elsewhere into a slot', async (t) => {
  const memory = new RowMemory()
  const from = Buffer.alloc(10_000, 'x')
  const row = memory.copy(from)
  t.same(Buffer.compare(row, from), 0)
  t.equal(row.buffer.byteLength, SLOT)
})

t.test('keeps free slots only up to the limit', async (t) => {
  const memory = new RowMemory()
  const views = Array.from({ length: 600 }, () => new ChunkView(rowOf(memory, 12_000).bytes))
  for (const view of views) memory.letGo(view)
  memory.reclaim()
  for (let i = 0; i < 600; i++) memory.take(SLOT)
  t.equal(memory.reused, 512)
})

t.test('steady writes allocate no new rows once the cache is full', async (t) => {
  const backend = new MemoryBackend()
  const rowMemory = new RowMemory()
  const cacheBytes = 40 * SLOT
  const store = await openStore(backend, { cacheBytes, rowMemory })
  let taken = 0
  const take = rowMemory.take.bind(rowMemory)
  rowMemory.take = (sizeBytes) => {
    if (sizeBytes > SLOT / 2) taken++
    return take(sizeBytes)
  }
  const round = async (): Promise<void> => {
    for (let i = 0; i < 400; i++) {
      const txn = store.beginWrite()
      txn.put(key(`k${i}`), value('z'.repeat(1000)), NO_LEASE)
      txn.end()
    }
    await commit(store, backend)
  }
  for (let i = 0; i < 6; i++) await round()
  const [takenBefore, reusedBefore] = [taken, rowMemory.reused]
  for (let i = 0; i < 10; i++) await round()
  t.ok(taken - takenBefore > 200, `${taken - takenBefore} rows`)
  t.equal(rowMemory.reused - reusedBefore, taken - takenBefore, 'all in the place of others')
  t.ok(store.cachedBytes <= cacheBytes)
  t.ok(rowMemory.spareBytes <= 30 * SLOT, `${rowMemory.spareBytes / SLOT} spare slots for batches of 27 rows`)
})

t.test('the cache grows only by rows that are likely to be read again', async (t) => {
  const backend = new MemoryBackend()
  const cacheBytes = 200 * SLOT
  const store = await openStore(backend, { cacheBytes })
  const names = Array.from({ length: 500 }, (_, i) => key(`k${1000 + i}`))
  for (const name of [...names, ...names]) {
    const txn = store.beginWrite()
    txn.put(name, value(name.repeat(1000)), NO_LEASE)
    txn.end()
    await commit(store, backend)
  }
  const written = store.cachedBytes
  t.ok(written > cacheBytes / 5 && written <= cacheBytes / 4, `${written} bytes of written rows`)

  const previous = (name: Key, i: number): boolean =>
    Buffer.from(store.tryPrevious({ key: name, main: 2 + names.length + i }) as Uint8Array).includes(name.repeat(1000))
  t.ok(names.every(previous))
  t.equal(store.cachedBytes, written, 'previous values')

  rangeOf(store, Object.assign(new RangeQuery(names[0]!, OPEN_END), { limit: 50 }))
  t.equal(store.cachedBytes, written, 'a page of a list that would take most of the cache')
  rangeOf(store, new RangeQuery(names[0]!, names[50]))
  t.ok(store.cachedBytes >= written + 50 * 5000, 'a small list')
})

t.test('a row that is read into a slot of the cache takes no other memory, and outlasts later reads', async (t) => {
  const backend = new MemoryBackend()
  const writer = await openStore(backend)
  const txn = writer.beginWrite()
  for (let i = 0; i < 30; i++) txn.put(key(`k${i}`), Buffer.alloc(9000, i), NO_LEASE)
  txn.end()
  await commit(writer, backend)
  const all = new RangeQuery(key('k'), OPEN_END)
  const expected = rangeOf(writer, all)
  await writer.close()
  const store = await openStore(backend, { cacheBytes: 1_000_000 })
  backend.reads = backend.scratchReads = 0
  for (const state of ['cold', 'cached']) t.same(rangeOf(store, all), expected, state)
  t.same([backend.reads, backend.scratchReads], [30, 30])
  await store.close()
})
