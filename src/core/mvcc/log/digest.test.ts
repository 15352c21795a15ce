// Counts the bytes that compactions and hashes read from the value files.
import t, { type Test } from 'tap'
import { NO_LEASE } from '../../../base/index.ts'
import { type Backend, type FileSystem, silentLogger } from '../../../env/index.ts'
import { nodeFileSystem } from '../../../host/index.ts'
import { Cipher, sealedFileSystem } from '../../../storage/encryption/index.ts'
import { openDiskStore } from '../../../storage/index.ts'
import { FetchQueue } from '../../../storage/values/fetch-queue.ts'
import type { Store } from '../store.ts'
import { CHUNK_BYTES } from './chunk.ts'
import { hintOf } from './hint.ts'
import { commit, key, openStore, sweep } from '#support/core/mvcc.ts'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { testKey } from '#support/storage/encryption.ts'

const KEYS = 3000
const UPDATES = 10
/** The chunks around the last two compact revisions, which their digests do not cover. */
const EDGE_CHUNKS = 6

/** A store without a cache. The clock of its files stands still, so nothing else reads them. */
class Rig {
  store!: Store
  /** The memory of each asynchronous read that has ended. */
  readonly buffers: ArrayBufferLike[] = []
  #backend!: Backend
  #readBytes = 0

  static async create(t: Test, sizeOf = (_: number) => 3000, isSealed = false): Promise<Rig> {
    const rig = new Rig()
    const real = nodeFileSystem()
    const open: FileSystem['open'] = async (path, how) => {
      const file = await real.open(path, how)
      const [read, readNow] = [file.read.bind(file), file.readNow.bind(file)]
      file.read = async (position, length, scratch) => {
        rig.#readBytes += length
        const bytes = await read(position, length, scratch)
        rig.buffers.push(bytes.buffer)
        return bytes
      }
      file.readNow = (target, position) => ((rig.#readBytes += target.length), readNow(target, position))
      return file
    }
    const clock = new HandClock({ turns: 'process' })
    const fs = isSealed
      ? sealedFileSystem({ ...real, open }, new Cipher([testKey('the-data-key-0')]))
      : { ...real, open }
    const options = { fs, clock, logger: silentLogger, hintOf, syncWrites: false }
    rig.#backend = await openDiskStore(temporaryDirectory(t), options)
    rig.store = await openStore(rig.#backend, { cacheBytes: 0 })
    t.teardown(() => rig.store.close().then(() => rig.#backend.close()))
    for (let i = 0; i < KEYS; i++) rig.put(i, sizeOf(i))
    await rig.compact()
    return rig
  }

  async restart(): Promise<void> {
    await this.store.close()
    this.store = await openStore(this.#backend, { cacheBytes: 0 })
  }

  put(i: number, sizeBytes = 3000): void {
    const txn = this.store.beginWrite()
    txn.put(key(`k${i}`), Buffer.alloc(sizeBytes, this.store.revision), NO_LEASE)
    txn.end()
  }

  compact(): Promise<number> {
    return this.#bytesOf(() => sweep(this.store, this.#backend, this.store.compact(this.store.revision).swept))
  }

  hash(): Promise<number> {
    return this.#bytesOf(() => this.store.hashKv(0))
  }

  async #bytesOf(work: () => Promise<unknown>): Promise<number> {
    await commit(this.store, this.#backend)
    this.#readBytes = 0
    await work()
    return this.#readBytes
  }
}

const readsAtMost = (t: Test, bytes: number, chunks: number): boolean =>
  t.ok(bytes <= chunks * CHUNK_BYTES, `${bytes} bytes, for ${chunks} chunks at most`)

for (const [name, stride, chunks] of [
  ['neighbouring', 1, 2],
  ['scattered', KEYS / UPDATES, UPDATES],
] as const) {
  t.test(`each compaction after updates of ${name} keys reads only their chunks`, async (t) => {
    const rig = await Rig.create(t)
    for (let round = 0; round < 20; round++) {
      for (let i = 0; i < UPDATES; i++) rig.put(i * stride + round)
      readsAtMost(t, await rig.compact(), chunks + EDGE_CHUNKS)
      readsAtMost(t, await rig.hash(), EDGE_CHUNKS)
    }
    const byDigests = await rig.store.hashKv(0)
    await rig.restart()
    t.same(await rig.store.hashKv(0), byDigests)
  })
}

t.test('a compaction of an encrypted store reads only the changed chunks', async (t) => {
  const rig = await Rig.create(t, undefined, true)
  for (let i = 0; i < KEYS; i += KEYS / UPDATES) rig.put(i)
  readsAtMost(t, await rig.compact(), UPDATES + EDGE_CHUNKS)
})

t.test('a compaction of scattered chunks reuses its memory, and stays out of the queue of fetches', async (t) => {
  const rig = await Rig.create(t)
  for (let i = 0; i < KEYS; i += 60) rig.put(i)
  const fetches = t.capture(FetchQueue.prototype, 'fetch', FetchQueue.prototype.fetch)
  rig.buffers.length = 0
  await rig.compact()
  const { size } = new Set(rig.buffers)
  t.ok(size <= 4, `${size} buffers for ${rig.buffers.length} reads`)
  t.equal(fetches().length, 0, 'the cold reads of clients would wait behind them')
})

t.test('a compaction reads no chunk that is wholly dead, old or new', async (t) => {
  const rig = await Rig.create(t)
  for (let i = 0; i < 2 * KEYS; i++) rig.put(i % KEYS)
  readsAtMost(t, await rig.compact(), EDGE_CHUNKS)
  t.equal(rig.store.counts.compactedRevisions, 2 * KEYS)
})

t.test('a compaction reads no small chunk that has nothing to merge with', async (t) => {
  const rig = await Rig.create(t, (i) => (i % 10 === 0 ? CHUNK_BYTES : 200))
  rig.put(KEYS)
  readsAtMost(t, await rig.compact(), EDGE_CHUNKS)
})

for (const pass of ['hash', 'compact'] as const) {
  t.test(`the first pass after a start reads every value, and the next does not: ${pass}`, async (t) => {
    const rig = await Rig.create(t)
    for (let i = 0; i < KEYS; i += 7) rig.put(i)
    await rig.compact()
    await rig.restart()
    rig.put(KEYS)
    t.ok((await rig[pass]()) >= KEYS * 3000)
    rig.put(KEYS)
    readsAtMost(t, await rig.compact(), EDGE_CHUNKS)
  })
}
