// Compares a store on disk with one in memory over the same history, through restarts.
import { join } from 'node:path'
import { crc32 } from '@node-rs/crc32'
import t from 'tap'
import { EMPTY_BYTES, leaseId, NO_LEASE } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { type Backend, silentLogger } from '../../env/index.ts'
import { nodeFileSystem, systemClock } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { openDiskStore } from '../../storage/index.ts'
import { quickClock } from '#support/env.ts'
import { hashBackend } from './compaction/backend-hash.ts'
import { OPEN_END } from './keys/key-index.ts'
import { hintOf } from './log/hint.ts'
import { RangeQuery } from './read/range.ts'
import type { Store } from './store.ts'
import type { Change, HistoryReader } from './watch/source.ts'
import { deleteRange, commit, key, MemoryBackend, openStore, sweep, rangeOf } from '#support/core/mvcc.ts'

const ROUNDS = 6

/** Runs one round of writes, commits and a compaction, which depends only on `round`. */
const play = async (store: Store, backend: Backend, round: number): Promise<void> => {
  const random = seededRandom(round)
  for (let i = 0; i < 1500; i++) {
    const txn = store.beginWrite()
    for (let n = random.below(3); n >= 0; n--) {
      const name = key(`k${random.below(400)}`)
      if (random.below(5) > 0) {
        const size = random.below(random.below(200) === 0 ? 50_000 : 400)
        txn.put(
          name,
          Buffer.alloc(size, random.below(256)),
          random.below(3) === 0 ? leaseId(random.uint64()) : NO_LEASE,
        )
      } else deleteRange(txn, name, random.below(20) === 0 ? key(`${name}5`) : undefined)
    }
    txn.end()
    if (i % 100 === 0) await commit(store, backend)
  }
  if (round % 2 === 1) await sweep(store, backend, store.compact(store.revision - random.below(500)).swept)
  await commit(store, backend)
}

t.test('passes over many windows of rows reuse their memory, and see the same as in memory', async (t) => {
  const options = { fs: nodeFileSystem(), clock: systemClock, logger: silentLogger, hintOf, syncWrites: false }
  const disk = await openDiskStore(join(temporaryDirectory(t), 'store'), options)
  const buffers = new Set<ArrayBufferLike>()
  const scan = disk.scan.bind(disk)
  disk.scan = async function* (...args) {
    for await (const slice of scan(...args)) {
      for (const { value } of slice) buffers.add(value.buffer)
      yield slice
    }
  }
  const hashes = []
  for (const backend of [disk, new MemoryBackend()]) {
    let store = await openStore(backend, { cacheBytes: 0 })
    for (let i = 0; i < 4000; i++) {
      const txn = store.beginWrite()
      txn.put(key(`k${(i * 7919) % 3500}`), Buffer.alloc(5000, i), NO_LEASE)
      txn.end()
    }
    await commit(store, backend)
    // Without digests, the hash reads every row.
    await store.close()
    store = await openStore(backend, { cacheBytes: 0 })
    buffers.clear()
    const before = await store.hashKv(0)
    t.ok(buffers.size <= 8, `${buffers.size} buffers for 20 MB`)
    await sweep(store, backend, store.compact(store.revision).swept)
    await sweep(store, backend, store.defragment())
    hashes.push([before, store.compactionHashes(), await store.hashKv(0)])
    await store.close()
    await backend.close()
  }
  t.same(hashes[0], hashes[1])
})

t.test('the history has all changes, and the values of the wanted keys alone', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 0 })
  await play(store, backend, 0)
  const isWanted = (name: string): boolean => name.endsWith('7')
  const read = (reader: HistoryReader): Change[] => {
    const changes: Change[] = []
    for (let slice = reader.next(50); Array.isArray(slice); slice = reader.next(50)) changes.push(...slice)
    return changes
  }
  const textOf = ({ main, sub, kind, key, kv }: Change): string => [main, sub, kind, key, crc32(kv)].join()
  const expected = read(store.history(1, store.revision)).map((change) =>
    textOf(isWanted(change.key) ? change : { ...change, kv: EMPTY_BYTES }),
  )
  t.ok(expected.length > 1500)
  t.equal(
    read(store.history(1, store.revision, 0, isWanted))
      .map(textOf)
      .join(' '),
    expected.join(' '),
  )
  await store.close()
})

t.test('a store on disk is the same after every restart', async (t) => {
  const path = join(temporaryDirectory(t), 'store')
  const memory = new MemoryBackend()
  let expected = await openStore(memory)
  for (let round = 0; round < ROUNDS; round++) {
    const backend = await openDiskStore(path, {
      fs: nodeFileSystem(),
      clock: systemClock,
      logger: silentLogger,
      hintOf,
      syncWrites: false,
      fileBytes: 200_000,
    })
    const store = await openStore(backend, { cacheBytes: 200_000 })
    await play(store, backend, round)
    if (round % 3 === 1) await backend.reclaim()
    await play(expected, memory, round)
    const all = new RangeQuery(key('\0'), OPEN_END)
    t.same(rangeOf(store, all), rangeOf(expected, all), `round ${round}: all keys`)
    t.same([store.revision, store.compactRevision], [expected.revision, expected.compactRevision])
    t.same(await store.hashKv(0), await expected.hashKv(0))
    t.equal(await hashBackend(backend, quickClock()), await hashBackend(memory, quickClock()))
    t.ok(store.cachedBytes <= 200_000)
    await store.close()
    await backend.close()
    // Hashes of compactions are lost at a restart, so restart the expected store too.
    await expected.close()
    expected = await openStore(memory)
  }
})
