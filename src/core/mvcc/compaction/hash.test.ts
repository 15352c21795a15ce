import t from 'tap'
import { NO_LEASE } from '../../../base/index.ts'
import { LOST_PUTS_KEY } from '../keys/lost-puts.ts'
import type { Store } from '../store.ts'
import { scanRevisions } from '../log/revision-row-packer.ts'
import { commit, key, MemoryBackend, openStore, sweep, value } from '#support/core/mvcc.ts'
import { matches } from '#support/match.ts'

const put = (store: Store, name: string, text: string): void => {
  const txn = store.beginWrite()
  txn.put(key(name), value(text), NO_LEASE)
  txn.end()
}

const del = (store: Store, name: string): void => {
  const txn = store.beginWrite()
  txn.deleteKey(key(name))
  txn.end()
}

/** put a=2, put b=1, del a, put a=3, put c=1, del c: revisions 2 to 7. */
const writeVectors = (store: Store): void => {
  put(store, 'a', '2')
  put(store, 'b', '1')
  del(store, 'a')
  put(store, 'a', '3')
  put(store, 'c', '1')
  del(store, 'c')
}

const VECTORS = [2305400355, 1098115129, 4066736742, 4094970984, 2979128502, 1779460965]

t.test('HashKV of an empty store', async (t) => {
  const store = await openStore(new MemoryBackend())
  t.same(await store.hashKv(0), {
    kind: 'ok',
    currentRevision: 1,
    hash: 1084519789,
    compactRevision: -1,
    hashRevision: 1,
  })
})

t.test("HashKV equals etcd's at every revision", async (t) => {
  const store = await openStore(new MemoryBackend())
  writeVectors(store)
  for (const [i, hash] of VECTORS.entries()) {
    t.same(await store.hashKv(i + 2), {
      kind: 'ok',
      currentRevision: 7,
      hash,
      compactRevision: -1,
      hashRevision: i + 2,
    })
  }
  matches(t, await store.hashKv(0), { hash: VECTORS[5], hashRevision: 7 })
  t.same(await store.hashKv(8), { kind: 'future' })
})

t.test('keeps the hash of a compaction until the restart', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  writeVectors(store)
  await sweep(store, backend, store.compact(7).swept)
  matches(t, await store.hashKv(7), { hash: 1779460965, compactRevision: -1, hashRevision: 7 }, 'from the cache')
  matches(t, await store.hashKv(0), { hash: 1469481360, compactRevision: 7, hashRevision: 7 }, 'revision 0 never is')
  t.same(await store.hashKv(6), { kind: 'compacted' })
  const again = await openStore(backend)
  matches(t, await again.hashKv(7), { hash: 1469481360, compactRevision: 7, hashRevision: 7 }, 'gone after a restart')
})

t.test('a put that etcd loses in a compaction stays readable, but is in no hash and no export', async (t) => {
  const backend = new MemoryBackend()
  let store = await openStore(backend)
  const exported = async (): Promise<string[]> => {
    const rows: string[] = []
    for await (const slice of scanRevisions(backend))
      for (const row of slice) rows.push(Buffer.from(row.key).toString('hex'))
    return rows.map(
      (row) => `${parseInt(row.slice(0, 16), 16)}.${parseInt(row.slice(18, 34), 16)}${row.slice(34) && 't'}`,
    )
  }
  put(store, 'a', '1')
  put(store, 'k', '1')
  const txn = store.beginWrite()
  txn.deleteKey(key('k'))
  txn.put(key('k'), value('2'), NO_LEASE)
  txn.end()
  await sweep(store, backend, store.compact(4).swept)
  put(store, 'z', '9')
  // Hashes of etcd 3.5.30, 3.6.14 and 3.7.1 for this history.
  const expected = { hash: 696561697, wholeHash: 3301399840 }
  matches(t, await store.hashKv(0), expected)
  await commit(store, backend)
  t.same(await exported(), ['2.0', '4.0t', '5.0'])
  store = await openStore(backend)
  matches(t, await store.hashKv(0), expected, 'after a restart')
  await sweep(store, backend, store.compact(5).swept)
  t.same(await exported(), ['2.0', '5.0'], 'after the next compaction')
  t.ok(store.tryPrevious({ key: key('k'), main: 6 }))
  put(store, 'k', '3')
  t.ok(backend.get('meta', LOST_PUTS_KEY))
  await sweep(store, backend, store.compact(6).swept)
  t.same(await exported(), ['2.0', '5.0', '6.0'], 'put again')
  t.equal(backend.get('meta', LOST_PUTS_KEY), undefined)
  matches(t, await store.hashKv(0), { wholeHash: undefined })
})

t.test('notes what a compaction of an earlier release has lost', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  const txn = store.beginWrite()
  txn.put(key('a'), value('1'), NO_LEASE)
  txn.deleteKey(key('a'))
  txn.put(key('a'), value('2'), NO_LEASE)
  txn.end()
  await sweep(store, backend, store.compact(2).swept)
  const { hash } = (await store.hashKv(0)) as { hash: number }
  await backend.write([{ bucket: 'meta', key: LOST_PUTS_KEY, value: undefined }])
  matches(t, await (await openStore(backend)).hashKv(0), { hash })
})
