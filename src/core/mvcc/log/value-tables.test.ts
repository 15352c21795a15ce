// Reads of single values, from real value files.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { type Key, leaseId } from '../../../base/index.ts'
import { type Backend, type FileSystem, silentLogger, StoreFileCorrupt } from '../../../env/index.ts'
import { nodeFileSystem } from '../../../host/index.ts'
import { openDiskStore } from '../../../storage/index.ts'
import { hintOf } from './hint.ts'
import { ReadAhead } from './read-ahead.ts'
import { ReadBackOff } from './read-back-off.ts'
import { RevisionLog } from './revision-log.ts'
import { RangeQuery, SortOrder, SortTarget } from '../read/range.ts'
import { IndexRebuilder } from '../index-rebuilder.ts'
import { runStepsToEnd } from '../slices.ts'
import type { Store } from '../store.ts'
import { commit, key, MemoryBackend, openStore, rangeOf, RowList, sweep } from '#support/core/mvcc.ts'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'

const KEYS = 2000
const VALUE_BYTES = 300
/** Holds the tables of all keys, and no full row. */
const CACHE_BYTES = 60_000
const LARGE = key('large')

const nameOf = (i: number): Key => key(`k${String(i).padStart(5, '0')}`)
const valueOf = (name: string, sizeBytes = VALUE_BYTES): Buffer => Buffer.from(`<${name}>`.padEnd(sizeBytes, '.'))
const listOf = (from: number, count: number, set: Partial<RangeQuery> = {}): RangeQuery =>
  Object.assign(new RangeQuery(nameOf(from), nameOf(from + count)), set)

/** A store whose keys were written in no order. Its clocks stand still, so every read blocks. */
class Rig {
  /** Sizes of the blocking reads. */
  reads: number[] = []
  /** Sizes of the asynchronous reads. */
  fetches: number[] = []
  readonly corruptions: StoreFileCorrupt[] = []
  store!: Store
  backend!: Backend
  readonly #directory: string

  private constructor(directory: string) {
    this.#directory = directory
  }

  static async create(t: Test, cacheBytes = CACHE_BYTES, stride = 7919): Promise<Rig> {
    const rig = new Rig(temporaryDirectory(t))
    t.teardown(() => rig.close())
    await rig.open(cacheBytes)
    rig.put(LARGE, 200_000)
    for (let i = 0; i < KEYS; i++) rig.put(nameOf((i * stride) % KEYS))
    await commit(rig.store, rig.backend)
    return rig
  }

  async open(cacheBytes = CACHE_BYTES): Promise<void> {
    const real = nodeFileSystem()
    const fs = Object.create(real) as FileSystem
    fs.open = async (path, how) => {
      const file = await real.open(path, how)
      const readNow = file.readNow.bind(file)
      file.readNow = (target, position) => {
        this.reads.push(target.length)
        return readNow(target, position)
      }
      const read = file.read.bind(file)
      file.read = (position, length, scratch) => {
        this.fetches.push(length)
        return read(position, length, scratch)
      }
      return file
    }
    const clock = new HandClock({ turns: 'process' })
    const onCorruption = (error: StoreFileCorrupt): void => void this.corruptions.push(error)
    const options = { fs, clock, logger: silentLogger, hintOf, syncWrites: false, onCorruption }
    this.backend = await openDiskStore(this.#directory, options)
    this.store = await openStore(this.backend, { cacheBytes })
  }

  async close(): Promise<void> {
    await this.store.close()
    await this.backend.close()
  }

  /** Returns a second log on the same files, which has read no row. */
  async coldLog(cacheBytes: number): Promise<RevisionLog> {
    const rebuilder = new IndexRebuilder(this.backend, { logger: silentLogger, cacheBytes })
    await rebuilder.scan()
    return rebuilder.log
  }

  put(name: Key, sizeBytes?: number): void {
    const txn = this.store.beginWrite()
    txn.put(name, valueOf(name, sizeBytes), leaseId(7n))
    txn.end()
  }

  /** Checks the values of a list, and returns the sizes of its reads. */
  read(from: number, count = 1): number[] {
    this.reads = []
    const outcome = rangeOf(this.store, count === 1 ? new RangeQuery(nameOf(from), undefined) : listOf(from, count))
    const kvs = outcome.kind === 'ok' ? outcome.kvs : []
    if (kvs.length !== count || kvs.some((kv, i) => !Buffer.from(kv).includes(valueOf(nameOf(from + i)))))
      throw new Error(`wrong values from key ${from} on`)
    return this.reads
  }

  /** Flips a bit in the oldest value of a key. */
  corrupt(name: Key): void {
    const path = join(
      this.#directory,
      readdirSync(this.#directory).find((file) => file.endsWith('.val'))!,
    )
    const bytes = readFileSync(path)
    bytes[bytes.indexOf(`<${name}>`) + 100]! ^= 1
    writeFileSync(path, bytes, { flag: 'r+' })
  }
}

const areValues = (reads: readonly number[], count: number): boolean =>
  reads.length === count && reads.every((sizeBytes) => sizeBytes < VALUE_BYTES + 50)

t.test('a get and a list read only their values, and cache nothing', async (t) => {
  const rig = await Rig.create(t)
  const { cachedBytes } = rig.store
  t.ok(cachedBytes > 14 * (KEYS - 50) && cachedBytes < 20 * KEYS, `${cachedBytes} bytes with the last row`)
  t.ok(areValues(rig.read(500), 1))
  t.ok(areValues(rig.read(100, 20), 20))
  t.equal(rig.store.cachedBytes, cachedBytes)
})

t.test('on a slow disk a previous value is fetched alone, and a row only for several values', async (t) => {
  const rig = await Rig.create(t, CACHE_BYTES, 1)
  t.capture(ReadBackOff.prototype, 'begin', () => false)
  const fetch = async (...keys: number[]): Promise<number[]> => {
    rig.fetches = []
    const kvs = await rig.store.fetchPrevious(keys.map((i) => ({ key: nameOf(i), main: rig.store.revision + 1 })))
    t.ok(keys.every((i, pos) => Buffer.from(kvs[pos]!).includes(valueOf(nameOf(i)))))
    return rig.fetches
  }
  t.ok(areValues(await fetch(1500, 100, 900), 3))
  t.equal((await fetch(500, 501, 502)).length, 1)
  t.equal((await fetch(500, 600, 700)).length, 1, 'neighbouring rows share a read')
  rig.corrupt(nameOf(500))
  await t.rejects(fetch(500), StoreFileCorrupt)
  t.equal(rig.corruptions.length, 1)
})

t.test('values that were written together are read by rows', async (t) => {
  const rig = await Rig.create(t, CACHE_BYTES, 1)
  const { length } = rig.read(0, 1000)
  t.ok(length >= 20 && length < 30, `${length} reads`)
})

t.test('after a start, the first read of a row makes its table', async (t) => {
  const rig = await Rig.create(t)
  await rig.close()
  await rig.open()
  t.ok(rig.read(500)[0]! > 16_000)
  t.ok(areValues(rig.read(500), 1))
})

t.test('a row that is read stays in memory only while the cache has room', async (t) => {
  const rig = await Rig.create(t, 400_000)
  t.ok(rig.read(500)[0]! > 16_000)
  t.same(rig.read(500), [])
  for (let i = 0; i < 100; i++) rig.read(i)
  const reads = Array.from({ length: 100 }, (_, i) => rig.read(i)).flat()
  t.ok(reads.length > 50 && areValues(reads, reads.length), 'the others are read alone')
  t.same(rig.read(500), [], 'and evict nothing')
})

t.test('a small store caches 8 MiB of rows, and a large one 2 MiB', async (t) => {
  const MIB = 1024 * 1024
  const backend = Object.assign(new MemoryBackend(), { readAt: () => false })
  const cachedMib = (storeMib: number): number => {
    const log = new RevisionLog(backend, 96 * MIB)
    log.adopt(1, 0, storeMib * MIB, 0, 0, 0)
    log.ageCaches()
    for (let main = 2; main < 200; main++) log.append(main, 0, false, Buffer.alloc(16_000))
    log.flushed(log.collect(new RowList()))
    // A quarter of the rows' limit is for written ones.
    return Math.round((4 * log.rows.cachedBytes) / MIB)
  }
  t.same([1, 25, 64, 128, 1000].map(cachedMib), [8, 8, 4, 2, 2])
})

t.test('fetched rows may take what the tables leave of the cache', async (t) => {
  const rig = await Rig.create(t)
  const log = await rig.coldLog(400_000)
  for (let pos = 1; pos < log.chunkCount; pos++) await log.rows.fetch(log.chunkAt(pos)!, true)
  t.ok(log.rows.cachedBytes > 300_000 && log.rows.cachedBytes <= 400_000, `${log.rows.cachedBytes} bytes`)
})

t.test('a new table takes its memory from the limit of the rows at once', async (t) => {
  const log = await (await Rig.create(t)).coldLog(400_000)
  await log.rows.fetch(log.chunkAt(1)!)
  t.ok(log.rows.cachedBytes > 0)
  t.equal(log.rows.cacheBytesMax, 400_000 - log.rows.cachedBytes)
})

t.test('borrowed rows share their memory, also those of a large value', async (t) => {
  const rig = await Rig.create(t)
  const log = await rig.coldLog(0)
  for (const chunk of [log.chunkAt(0)!, log.chunkAt(1)!]) {
    const memory = () => log.rows.tryView(chunk)!.bytes.buffer
    t.ok(memory() === memory(), `a row of ${chunk.rowBytes} bytes`)
  }
})

t.test('a pass over all rows reuses the memory of its scans', async (t) => {
  const rig = await Rig.create(t)
  for (let i = 0; i < 80; i++) rig.put(LARGE, 200_000)
  await commit(rig.store, rig.backend)
  const log = await rig.coldLog(0)
  const ahead = new ReadAhead(log, rig.backend, Infinity)
  const buffers = new Set<ArrayBufferLike>()
  for (let pos = 0; pos < log.chunkCount; pos++) {
    for (let scan = ahead.prepare(pos, () => true); scan !== undefined; scan = ahead.prepare(pos, () => true))
      await scan
    buffers.add(ahead.view(log.chunkAt(pos)!)!.bytes.buffer)
  }
  const sizeBytes = [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)
  t.ok(sizeBytes < 5_000_000, `${sizeBytes} bytes`)
})

t.test('tables keep to their limit, and are made again', async (t) => {
  const rig = await Rig.create(t, 8000)
  for (let i = 0; i < KEYS; i += 7) rig.read(i)
  t.ok(rig.store.cachedBytes > 3000 && rig.store.cachedBytes <= 8000)
})

t.test('tables follow their rows through a compaction and a defragmentation, and go with them', async (t) => {
  const rig = await Rig.create(t)
  const { store, backend } = rig
  rig.read(100, 20)
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < KEYS; i++) if (i % 50 !== 0) rig.put(nameOf((i * 7919) % KEYS))
    await sweep(store, backend, store.compact(store.revision).swept)
    rig.read(0, KEYS)
    rig.read(100, 20)
    await backend.reclaim()
    t.ok(areValues(rig.read(100, 3), 3), `round ${round}`)
  }
  const txn = store.beginWrite()
  runStepsToEnd(txn.deleteSteps(nameOf(0), nameOf(KEYS), () => undefined))
  txn.end()
  rig.put(LARGE)
  await sweep(store, backend, store.compact(store.revision).swept)
  t.ok(store.cachedBytes < 5000, `${store.cachedBytes} bytes are left`)
  t.same(rig.corruptions, [])
})

function encode(store: Store, query: RangeQuery): void {
  const view = store.pin(store.revision, { canceled: false, onRevoked: () => undefined })
  try {
    const read = view.range(query)
    runStepsToEnd(read.countSteps())
    runStepsToEnd(view.encoder(read, 0x12).fillSteps(Infinity))
  } finally {
    view.release()
  }
}

const around = (name: Key, set: Partial<RangeQuery> = {}): RangeQuery =>
  Object.assign(new RangeQuery(name, name === LARGE ? key('m') : nameOf(505)), set)

/** Every way in which a stored value leaves the store. */
const PATHS: Record<string, (store: Store, name: Key, backend: Backend) => unknown> = {
  get: (store, name) => store.tryGet(new RangeQuery(name, undefined)) ?? encode(store, new RangeQuery(name, undefined)),
  'small list': (store, name) => rangeOf(store, around(name)),
  'encoded list': (store, name) => encode(store, around(name)),
  'list by rows': (store) => encode(store, new RangeQuery(key('k'), key('m'))),
  'lease of a key': (store, name) => rangeOf(store, around(name, { keysOnly: true })),
  'sorting by value': (store, name) =>
    rangeOf(store, around(name, { target: SortTarget.value, order: SortOrder.descend, limit: 1 })),
  compare: (store, name) => runStepsToEnd(store.view().everyValueSteps(name, key(`${name}\0`), () => true)),
  'previous value': (store, name) => store.tryPrevious({ key: name, main: store.revision + 1 }),
  'fetched previous value': (store, name) => store.fetchPrevious([{ key: name, main: store.revision + 1 }]),
  history: (store) => {
    for (const reader = store.history(1, store.revision); reader.next(1000) !== undefined;);
  },
  'first hash after a start': async (_, __, backend) => (await openStore(backend)).hashKv(0),
}

for (const [kind, name, hasTables] of [
  ['a value with a table', nameOf(500), true],
  ['a value without a table', nameOf(500), false],
  ['a large value', LARGE, true],
] as const) {
  t.test(`a corrupt bit in ${kind} is found on every path, and reported`, async (t) => {
    const rig = await Rig.create(t, hasTables ? CACHE_BYTES : 0)
    for (const [path, read] of Object.entries(PATHS)) {
      // The failed read before has dropped the table.
      rig.read(500)
      t.equal(areValues(rig.read(500), 1), hasTables)
      rig.corrupt(name)
      await t.rejects(async () => read(rig.store, name, rig.backend), StoreFileCorrupt, path)
      rig.corrupt(name)
    }
    t.equal(rig.corruptions.length, 1)
  })
}
