// The store on a disk that loses unsynced data: crashes and disk errors at any step of writing, cleaning and upgrading,
// and corruption of each kind of its files. SEEDS sets the number of new histories.
//
// Runs: computing
import t from 'tap'
import { EMPTY_BYTES } from '#src/base/index.ts'
import { hasFixedSeeds, seededRandom, type SeededRandom, seedsToRun } from '#support/base.ts'
import { type Backend, type BackendRow, type RowSource, silentLogger, StoreFileCorrupt } from '#src/env/index.ts'
import { HandClock } from '#support/env.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { matches, rejects, throws } from '#support/match.ts'
import { DiskStore, type DiskStoreOptions } from '#src/storage/values/disk-store.ts'
import { THRESHOLDS } from '#src/storage/thresholds.ts'
import { ValueFile } from '#src/storage/values/value-file.ts'
import { VERSION_KEY } from '#src/storage/values/value-log.ts'
import { SimCrashed, SimFileSystem } from '../support/sim-file-system.ts'
import { thresholdsDrawnIn } from './thresholds.ts'

const SEEDS = 24
const BYTES_PER_IO_CALL = THRESHOLDS.ioCallBytes
const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const DIRECTORY = '/store'
const FILE_BYTES = 6000
const ALL_KEYS = Array.from({ length: 60 }, (_, key) => Buffer.of(0, key))

t.setTimeout(0)

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const hintOf: DiskStoreOptions['hintOf'] = ({ key, value }) => Buffer.concat([key, value.subarray(0, 2)])

/** Returns all rows as text, after comparing them with their hints. */
async function stateOf(source: RowSource): Promise<string> {
  const [rows, expected, hints]: [string[], string[], string[]] = [[], [], []]
  for (const bucket of ['key', 'meta'] as const) {
    for await (const slice of source.scan(bucket, EMPTY_BYTES, undefined, 1000)) {
      rows.push(...slice.map(({ key, value }) => `${bucket} ${hex(key)} ${hex(value)}`))
      if (bucket === 'key') expected.push(...slice.map(hintOf).map(hex))
    }
  }
  for await (const slice of source.hints?.() ?? []) hints.push(...slice.map(hex))
  if (source.hints !== undefined && hints.join() !== expected.join()) throw new Error('wrong hints')
  return rows.join('\n')
}

/** Its writes are steps of the disk, so that a crash can come before and after each. */
class Catalogue extends MemoryBackend {
  /** Number of batches that a repair cannot take back. */
  final = 0
  step = async (): Promise<void> => undefined

  override async write(rows: readonly BackendRow[]): Promise<void> {
    await this.step()
    await super.write(rows)
    await this.step()
  }

  override async sync(): Promise<void> {
    this.final = this.batches.length
  }
}

class Machine {
  readonly random: SeededRandom
  readonly fs: SimFileSystem
  readonly clock = new HandClock({ turns: 'process' })
  readonly catalogue = new Catalogue()
  readonly model = new MemoryBackend()
  readonly warnings: string[] = []
  readonly damages: string[] = []

  constructor(seed: number) {
    this.random = seededRandom(seed)
    this.fs = new SimFileSystem({ random: this.random })
    this.catalogue.step = () => this.fs.remove('/nothing')
  }

  async open(more: Partial<DiskStoreOptions> = {}, catalogue: Backend = this.catalogue): Promise<Backend> {
    const { fs, clock } = this
    const logger = { ...silentLogger, warn: (message: string) => void this.warnings.push(message) }
    const onCorruption = ({ message }: Error): void => void this.damages.push(message)
    await fs.makeDirectory(DIRECTORY)
    return DiskStore.open(catalogue, DIRECTORY, {
      fs,
      clock,
      logger,
      hintOf,
      onCorruption,
      fileBytes: FILE_BYTES,
      ...more,
    })
  }

  batch(): BackendRow[] {
    const { random } = this
    const rows = Array.from({ length: random.below(8) }, (): BackendRow => {
      const value = random.chance(30) ? undefined : random.bytes(random.below(900))
      return { bucket: 'key', key: Buffer.of(0, random.below(60)), value }
    })
    return [...rows, { bucket: 'meta', key: Buffer.from('index'), value: random.bytes(8) }]
  }

  async fill(store: Backend, batches: number): Promise<void> {
    for (let i = 0; i < batches; i++) {
      const rows = this.batch()
      await store.write(rows)
      await this.model.write(rows)
    }
  }

  /** Leaves a closed store of several files without dead records. */
  async filled(): Promise<this> {
    const store = await this.open()
    await this.fill(store, 40)
    await store.reclaim()
    await store.close()
    return this
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      await this.clock.advance(1000)
      await this.clock.yieldTurn()
    }
  }

  async paths(ending: string): Promise<string[]> {
    return (await this.fs.list(DIRECTORY)).filter((name) => name.endsWith(ending)).map((name) => `${DIRECTORY}/${name}`)
  }

  async valueBytes(): Promise<number> {
    return (await this.paths('.val')).reduce((sum, path) => sum + this.fs.content(path).length, 0)
  }

  /** Flips a random bit, and returns a function that undoes it. */
  flip(path: string): () => void {
    const whole = this.fs.content(path).slice()
    const bytes = whole.slice()
    bytes[this.random.below(bytes.length)]! ^= 1 << this.random.below(8)
    this.fs.replace(path, bytes)
    return () => this.fs.replace(path, whole)
  }
}

const mustBeDisk = (error: unknown): void => {
  if (!(error instanceof SimCrashed) && (error as NodeJS.ErrnoException).code !== 'EIO') throw error
}

t.test('keeps every completed batch, and the interrupted one whole or not at all', async (t) => {
  const outcomes = { kept: 0, lost: 0 }
  const drawThresholds = thresholdsDrawnIn(t)
  for (const seed of seedsToRun(SEEDS)) {
    drawThresholds(seed)
    const machine = new Machine(seed)
    const { fs, random, model } = machine
    let interrupted: BackendRow[] | undefined
    for (let life = 0; life < 8; life++) {
      fs.crash({ random, crashAt: 1 + random.below(250), ...(random.chance(30) && { failAt: random.below(100) }) })
      let store: Backend | undefined
      const reclaims: Promise<void>[] = []
      try {
        store = await machine.open(life % 2 === 0 ? {} : { freeBytes: async () => FILE_BYTES })
        const found = await stateOf(store)
        if (interrupted !== undefined) {
          const isKept = found !== (await stateOf(model))
          outcomes[isKept ? 'kept' : 'lost']++
          if (isKept) await model.write(interrupted)
        }
        if (found !== (await stateOf(model))) throw new Error(`seed ${seed}, life ${life}: a state that never was`)
        for (;;) {
          await store.write((interrupted = machine.batch()))
          await model.write(interrupted)
          interrupted = undefined
          if (random.chance(10)) reclaims.push(store.reclaim().catch(mustBeDisk))
        }
      } catch (error) {
        mustBeDisk(error)
      }
      await Promise.all(reclaims)
      await store?.close()
    }
  }
  if (hasFixedSeeds()) t.ok(outcomes.kept > 0 && outcomes.lost > 0, JSON.stringify(outcomes))
})

t.test('opens in the state of any batch to which a repair of the catalogue can return', async (t) => {
  const machine = new Machine(1)
  const { catalogue, model } = machine
  const store = await machine.open()
  const states = new Set([''])
  let repairs = 0
  for (let i = 0; i < 60; i++) {
    await machine.fill(store, 1)
    states.add(await stateOf(model))
    if (i % 7 === 6) await store.reclaim()
    for (let count = catalogue.final; count < catalogue.batches.length; count++, repairs++) {
      const earlier = await machine.open({}, catalogue.crashed(count))
      if (!states.has(await stateOf(earlier))) t.fail(`batch ${count}`)
      await earlier.close()
    }
  }
  t.ok(repairs > 60)
})

t.test('frees dead records by itself, but not under an open view', async (t) => {
  const machine = await new Machine(2).filled()
  const store = await machine.open()
  const [view, before, pinned] = [store.view(), await stateOf(store), await machine.paths('.val')]
  await machine.fill(store, 300)
  const writtenBytes = machine.model.batches.flat().reduce((sum, { value }) => sum + (value?.length ?? 0), 0)
  await machine.pass(20)
  t.ok((await machine.valueBytes()) < writtenBytes / 4)
  t.equal(await stateOf(view), before)
  await view.close()
  await t.rejects(stateOf(view), /the view is closed/)
  await machine.pass(1)
  t.notOk((await machine.paths('.val')).some((path) => pinned.includes(path)))
  t.equal(await stateOf(store), await stateOf(machine.model))
  await store.close()
  t.equal(machine.fs.openHandles, 0)
})

t.test('frees dead files as fast as continuous writes create them', async (t) => {
  const machine = new Machine(3)
  const store = await machine.open()
  const value = machine.random.bytes(FILE_BYTES)
  let filesMax = 0
  for (let i = 0; i < 100; i++) {
    await store.write([{ bucket: 'key', key: Buffer.of(0, 0), value }])
    machine.clock.tick(200)
    filesMax = Math.max(filesMax, (await machine.paths('.val')).length)
  }
  t.ok(filesMax <= 5, `${filesMax} files`)
  await store.close()
  t.equal(machine.fs.openHandles, 0)
})

t.test('a defragmentation that fills the disk rolls back its moves and its partial write', async (t) => {
  const machine = new Machine(4)
  const { fs } = machine
  const disk = { writesLeft: Infinity }
  const open = fs.open.bind(fs)
  fs.open = async (...args) => {
    const file = await open(...args)
    const write: typeof file.write = (bytes, position) =>
      disk.writesLeft-- > 0 ? file.write(bytes, position) : Promise.reject(new Error('ENOSPC'))
    return { ...file, write }
  }
  const rows = ALL_KEYS.map((key): BackendRow => ({ bucket: 'key', key, value: Buffer.alloc(100_000, key) }))
  const first = await machine.open()
  await first.write(rows)
  await first.close()
  // Without recent writes a move takes four pieces, and a write for its index.
  const store = await machine.open({ fileBytes: 8 * BYTES_PER_IO_CALL })
  await store.write([{ ...rows[0]!, value: undefined }])
  const [beforeBytes, { length }] = [await machine.valueBytes(), machine.catalogue.batches]
  disk.writesLeft = 6
  await t.rejects(store.reclaim(), /ENOSPC/)
  t.equal(machine.catalogue.batches.length - length, 2, 'one move was committed, and one cut')
  t.equal(await machine.valueBytes(), beforeBytes)
  disk.writesLeft = Infinity
  await store.write([rows[0]!])
  await store.close()
  const again = await machine.open()
  t.ok(rows.every(({ key, value }) => Buffer.from(value!).equals(again.get('key', key)!)))
  t.same(machine.warnings, [], 'the index is whole')
})

t.test('a truncated file accepts new records after a restart', async (t) => {
  const machine = new Machine(4)
  const rows = ALL_KEYS.map((key): BackendRow => ({ bucket: 'key', key, value: Buffer.alloc(50, key) }))
  const store = await machine.open({ freeBytes: async () => 0 })
  await store.write(rows)
  await store.write(rows.slice(13).map((row) => ({ ...row, value: undefined })))
  await t.rejects(store.reclaim(), /not enough disk space/)
  t.equal(await machine.valueBytes(), 13 * 62)
  await store.close()
  const again = await machine.open()
  await again.write(rows.slice(13))
  await again.close()
  await machine.model.write(rows)
  t.equal(await stateOf(await machine.open()), await stateOf(machine.model))
  t.equal((await machine.paths('.val')).length, 1)
})

t.test('values beyond a piece are durable between small ones', async (t) => {
  const machine = new Machine(6)
  const sizes = [10, BYTES_PER_IO_CALL, BYTES_PER_IO_CALL + 7, 10]
  const rows = sizes.map((size, i) => ({ key: Buffer.of(0, i), value: Buffer.alloc(size, i + 1) }))
  const store = await machine.open()
  await store.write(rows.map((row) => ({ bucket: 'key', ...row })))
  await store.close()
  machine.fs.crash({ random: seededRandom() })
  const again = await machine.open()
  t.ok(rows.every(({ key, value }) => value.equals(again.get('key', key)!)))
  await again.close()
})

/** Lets each sync of a value file take `msOf` its bytes. Returns the list of those bytes. */
function timeSyncs({ fs, clock }: Machine, msOf: (bytes: number) => number): number[] {
  const syncs: number[] = []
  const open = fs.open.bind(fs)
  fs.open = async (path, how) => {
    const file = await open(path, how)
    if (!path.endsWith('.val')) return file
    let unsyncedBytes = 0
    const write: typeof file.write = (bytes, position) => {
      unsyncedBytes += bytes.length
      return file.write(bytes, position)
    }
    const syncData = (): Promise<void> => {
      syncs.push(unsyncedBytes)
      clock.tick(msOf(unsyncedBytes))
      unsyncedBytes = 0
      return file.syncData()
    }
    return { ...file, write, syncData }
  }
  return syncs
}

const largeRows = (count: number): BackendRow[] =>
  ALL_KEYS.slice(0, count).map((key) => ({ bucket: 'key', key, value: Buffer.alloc(500_000, key) }))

t.test('syncs batches and moves in parts on a slow disk, and whole on a fast one', async (t) => {
  const syncsAt = async (bytesPerMs: number, flushMs = 0): Promise<number[]> => {
    const machine = new Machine(1)
    const syncs = timeSyncs(machine, (bytes) => flushMs + bytes / bytesPerMs)
    const store = await machine.open({ fileBytes: 64 * BYTES_PER_IO_CALL })
    await store.write([{ bucket: 'key', key: ALL_KEYS[0]!, value: Buffer.of(1) }])
    for (const _ of ['dead', 'live']) await store.write(largeRows(12))
    await store.reclaim()
    await store.close()
    return syncs.slice(1).map((bytes) => Math.round(bytes / 1e6))
  }
  t.same(await syncsAt(25_000), Array(18).fill(1))
  t.same(await syncsAt(500_000, 1), [1, 5, 6, 4, 2], 'the first part measures the disk')
  t.same(await syncsAt(500_000, 50), [1, 3, 2, 6, 4, 2], 'parts grow where each sync is slow')
})

t.test(
  'a batch that is synced in parts is kept whole or not at all, after a crash or an error at any step',
  async (t) => {
    const rows = largeRows(3)
    for (let steps = 0, isDone = false; !isDone; steps++) {
      const machine = new Machine(steps)
      const { fs, random } = machine
      const syncs: number[] = timeSyncs(machine, () => (syncs.length === 1 ? 100 : 3000))
      await fs.makeDirectory(DIRECTORY)
      fs.crash({ random, [steps % 2 === 0 ? 'crashAt' : 'failAt']: 1 + (steps >> 1) })
      const written = machine.open().then(async (store) => {
        await store.write([{ bucket: 'key', key: ALL_KEYS[5]!, value: Buffer.of(1) }])
        await store.write(rows)
      })
      isDone = (await written.then(() => true, mustBeDisk)) === true
      fs.crash({ random })
      const again = await machine.open()
      const kept = rows.filter(({ key, value }) => Buffer.compare(value!, again.get('key', key) ?? EMPTY_BYTES) === 0)
      if (kept.length < rows.length && (isDone || kept.length > 0)) t.fail(`step ${steps}`)
      if (isDone) t.same([syncs.length, syncs[2], syncs[3]], [5, 1, 1], 'two probes lie between the parts')
    }
  },
)

t.test('writes the index of a large batch in pieces', async (t) => {
  const machine = new Machine(5)
  const { fs } = machine
  const open = fs.open.bind(fs)
  let writeBytesMax = 0
  fs.open = async (...args) => {
    const file = await open(...args)
    const write = file.write.bind(file)
    file.write = (bytes, position) => {
      writeBytesMax = Math.max(writeBytesMax, bytes.length)
      return write(bytes, position)
    }
    return file
  }
  const options = { hintOf: ({ value }: { value: Uint8Array }) => value }
  const store = await machine.open(options)
  const rows = Array.from({ length: 30 }, (_, i) => ({ key: Buffer.of(0, i), value: Buffer.alloc(100_000, i) }))
  await store.write(rows.map((row) => ({ bucket: 'key', ...row })))
  await store.close()
  t.ok(writeBytesMax <= 2 * BYTES_PER_IO_CALL, `${writeBytesMax} bytes at once`)
  const again = await machine.open(options)
  t.ok(rows.every(({ key, value }) => value.equals(again.get('key', key)!)))
  t.same(machine.warnings, [], 'the index is whole')
  await again.close()
})

/** Lets `read` replace the asynchronous reads of value files. */
function interceptReads(
  fs: SimFileSystem,
  read: (path: string, pass: () => Promise<Uint8Array>) => Promise<Uint8Array>,
): void {
  const open = fs.open.bind(fs)
  fs.open = async (path, how) => {
    const file = await open(path, how)
    if (!path.endsWith('.val')) return file
    return { ...file, read: (position, length) => read(path, () => file.read(position, length)) }
  }
}

t.test(
  'fetches from a slow disk use two threads, share reads with their neighbours, and finish before the store closes',
  async (t) => {
    const machine = new Machine(8)
    const { fs, clock, random } = machine
    const reads = { total: 0, now: 0, most: 0 }
    interceptReads(fs, async (_, pass) => {
      reads.total++
      reads.most = Math.max(reads.most, ++reads.now)
      for (let turns = 3 + random.below(4); turns >= 0; turns--) await clock.yieldTurn()
      return pass().finally(() => reads.now--)
    })
    const store = await machine.open()
    const rows = ALL_KEYS.map((key): BackendRow => ({ bucket: 'key', key, value: random.bytes(50) }))
    await store.write(rows)
    const fetchAll = async (some: BackendRow[]): Promise<void> => {
      const values = await Promise.all(some.map(({ key }) => store.fetch!(key)))
      t.same(
        values.map((value) => hex(value!)),
        some.map(({ value }) => hex(value!)),
      )
    }
    reads.total = 0
    await fetchAll(rows)
    t.equal(reads.total, 1)
    const backwards = fetchAll(rows.toReversed())
    await store.close()
    t.same([reads.total, reads.now, reads.most], [61, 0, 2])
    await backwards
  },
)

t.test('the check after a start leaves most of a slow disk to the log', async (t) => {
  const machine = await new Machine(7).filled()
  const { fs, clock } = machine
  const startsMs: number[] = []
  interceptReads(fs, (_, pass) => {
    startsMs.push(clock.monotonicMs())
    return new Promise<void>((resolve) => clock.after(40, resolve)).then(pass)
  })
  await machine.open()
  for (let i = 0; i < 200; i++) await clock.advance(10).then(() => clock.yieldTurn())
  t.ok(startsMs[1]! - startsMs[0]! >= 200, startsMs.join())
})

t.test('the check repeats each day, at an even pace', async (t) => {
  const machine = new Machine(7)
  const { fs, clock } = machine
  const first = await machine.open()
  for (const key of ALL_KEYS.slice(0, 24)) await first.write([{ bucket: 'key', key, value: Buffer.alloc(FILE_BYTES) }])
  await first.close()
  const hour = (): number => Math.floor(clock.monotonicMs() / HOUR_MS)
  const [reads, ends]: [number[], number[]] = [[], []]
  interceptReads(fs, (_, pass) => (reads.push(hour()), pass()))
  const store = await machine.open({ onChecked: () => ends.push(hour()) })
  await clock.advance(2 * DAY_MS + HOUR_MS / 2)
  t.same(ends, [0, 24, 48])
  t.same(
    reads,
    Array.from({ length: 72 }, (_, i) => Math.max(0, i - 23)),
  )
  await store.close()
  t.equal(clock.timers, 0)
})

t.test('the daily check does not walk the files that were removed during its round', async (t) => {
  const machine = await new Machine(7).filled()
  let rounds = 0
  const store = await machine.open({ onChecked: () => rounds++ })
  await machine.pass(10)
  await store.write(ALL_KEYS.map((key) => ({ bucket: 'key', key, value: undefined })))
  await store.reclaim()
  const walks = t.capture(ValueFile.prototype, 'livePieces', ValueFile.prototype.livePieces)
  await machine.clock.advance(DAY_MS)
  t.same([rounds > 1, walks().length], [true, 0])
  await store.close()
})

t.test('the daily check finds a corrupt value that was written after the start, and that nobody reads', async (t) => {
  const machine = new Machine(7)
  let rounds = 0
  const store = await machine.open({ onChecked: () => rounds++ })
  // Files are cut and removed under a round.
  for (let i = 0; i < 12; i++) {
    await machine.fill(store, 10)
    await store.reclaim()
    await machine.clock.advance(5 * HOUR_MS)
  }
  t.same([rounds > 1, machine.damages, machine.warnings], [true, [], []])
  machine.flip((await machine.paths('.val')).at(-1)!)
  for (let hours = 0; hours < 48 && machine.damages.length === 0; hours++) await machine.clock.advance(HOUR_MS)
  const before = rounds
  await machine.clock.advance(DAY_MS)
  t.same([machine.damages.length, rounds], [1, before])
  await store.close()
  await t.rejects(machine.open(), StoreFileCorrupt)
})

t.test('the daily check takes longer rather than a fifth of a slow disk, and survives a failed read', async (t) => {
  const machine = await new Machine(7).filled()
  const { fs, clock } = machine
  const startsMs: number[] = []
  let rounds = 0
  interceptReads(fs, (_, pass) => {
    if (rounds === 0) return pass()
    if (machine.warnings.length === 0) return Promise.reject(new Error('ENOMEM'))
    startsMs.push(clock.monotonicMs())
    return new Promise<void>((resolve) => clock.after(5 * HOUR_MS, resolve)).then(pass)
  })
  await machine.open({ onChecked: () => rounds++ })
  await clock.advance(10 * DAY_MS)
  t.same([rounds > 1, machine.warnings], [true, ['failed to check the value files']])
  t.ok(
    startsMs.every((ms, i) => i === 0 || Math.round(ms - startsMs[i - 1]!) >= 25 * HOUR_MS),
    startsMs.join(),
  )
})

t.test('a fetch reports a corrupt value as a blocking read does', async (t) => {
  const machine = await new Machine(7).filled()
  const store = await machine.open()
  for (const path of await machine.paths('.val')) await (await machine.fs.open(path, 'edit')).truncate(0)
  await t.rejects(store.fetch!(ALL_KEYS.find((key) => machine.model.get('key', key)?.length)!), StoreFileCorrupt)
  t.same([machine.damages.length, (await machine.paths('.suspect')).length], [1, 1])
})

t.test('a read into a reused buffer does not mistake old content for a truncated record', async (t) => {
  const machine = await new Machine(7).filled()
  const { fs, model } = machine
  const store = await machine.open()
  const key = Array.from({ length: 60 }, (_, i) => Buffer.of(0, i)).find((one) => model.get('key', one)?.length)!
  const scratch = Buffer.alloc(FILE_BYTES)
  const value = store.get('key', key, scratch)!
  t.same([hex(value), value.buffer === scratch.buffer], [hex(model.get('key', key)!), true])
  t.equal(hex(store.get('key', key, Buffer.alloc(1))!), hex(value))
  for (const path of await machine.paths('.val')) await (await fs.open(path, 'edit')).truncate(0)
  t.throws(() => store.get('key', key, scratch), /corrupt record/)
})

t.test('rebuilds a missing or corrupt index, and logs that once', async (t) => {
  const machine = await new Machine(3).filled()
  const { fs, random, warnings } = machine
  for (let i = 0; i < 60; i++) {
    const path = random.pick(await machine.paths('.idx'))
    if (i % 3 === 0) await fs.remove(path)
    else if (i % 3 === 1) fs.replace(path, fs.content(path).subarray(0, random.below(fs.content(path).length)))
    else machine.flip(path)
    for (const _ of ['first start', 'second start']) {
      const store = await machine.open()
      if ((await stateOf(store)) !== (await stateOf(machine.model))) t.fail(`round ${i}`)
      await store.close()
    }
  }
  t.same(warnings, Array(60).fill('rebuilt a missing or corrupt index from its values'))
})

t.test(
  'startup reads no value; corruption is found by a read or in the background, and the next start is refused',
  async (t) => {
    const machine = await new Machine(4).filled()
    for (let i = 0; i < 30; i++) {
      const path = machine.random.pick(await machine.paths('.val'))
      const message = new RegExp(`^${path}: corrupt record at offset \\d+$`)
      const mend = machine.flip(path)
      const store = await machine.open()
      for await (const _ of store.hints!());
      t.same(machine.damages, [])
      if (i % 3 === 0) await machine.pass(10)
      else if (i % 3 === 1) await rejects(t, stateOf(store), message)
      else throws(t, () => Array.from({ length: 60 }, (_, key) => store.get('key', Buffer.of(0, key))), message)
      matches(t, machine.damages.splice(0).join(), message)
      await rejects(t, store.write(machine.batch()), message)
      await store.close()
      if (i % 2 === 0) await machine.fs.remove(path.replace('.val', '.idx'))
      await rejects(t, machine.open(), message)
      mend()
      await (await machine.open()).close()
    }
    t.equal(machine.fs.openHandles, 0)
  },
)

t.test('refuses a store with a short or missing value file', async (t) => {
  const machine = await new Machine(5).filled()
  const path = (await machine.paths('.val'))[1]!
  machine.fs.replace(path, machine.fs.content(path).subarray(0, -1))
  await t.rejects(machine.open(), StoreFileCorrupt)
  await machine.fs.remove(path)
  await rejects(t, machine.open(), new StoreFileCorrupt(path, 'missing'))
})

t.test('upgrades a store of format 1 through a crash or an error at any step', async (t) => {
  let steps = 0
  for (let isDone = false; !isDone; steps++) {
    const machine = new Machine(steps)
    const { catalogue, fs, model, random } = machine
    for (let i = 1; i <= 20; i++) {
      const key = Buffer.alloc(17).fill(i, 7, 8)
      const chunk: BackendRow = { bucket: 'key', key, value: random.bytes(900) }
      const metaKey = Buffer.concat([key, Buffer.of(0xff), Buffer.alloc(8, i)])
      await catalogue.write([chunk, { bucket: 'key', key: metaKey, value: Buffer.of(0, 1, 7, 0, 0, 0, 1, i) }])
      await model.write([chunk, { bucket: 'meta', key: Buffer.of(7), value: Buffer.of(i) }])
    }
    fs.crash({ random, [steps % 2 === 0 ? 'crashAt' : 'failAt']: 1 + (steps >> 1) })
    await machine.open().then(() => (isDone = true), mustBeDisk)
    for (const keepsFormat of [true, false, false]) {
      fs.crash({ random })
      const { length } = catalogue.batches
      if ((await stateOf(await machine.open({ keepsFormat }))) !== (await stateOf(model))) t.fail(`step ${steps}`)
      if (keepsFormat && catalogue.batches.length > length) t.fail('a reader has changed the store')
    }
    if (catalogue.keyRowBytes > 200) t.fail(`step ${steps}: old rows are left`)
  }
  t.ok(steps > 100, `${steps} steps`)
})

/** Leaves a closed store of format 2, which has no checksums in its catalogue. */
async function ofFormat2(seed: number): Promise<Machine> {
  const machine = new Machine(seed)
  await machine.catalogue.write([{ bucket: 'key', key: VERSION_KEY, value: Buffer.of(2) }])
  const store = await machine.open({ keepsFormat: true })
  await machine.fill(store, 40)
  await store.close()
  return machine
}

t.test('upgrades a store of format 2 through a crash or an error at any step', async (t) => {
  let steps = 0
  for (let isDone = false; !isDone; steps++) {
    const machine = await ofFormat2(1)
    const { catalogue, fs, model, random } = machine
    fs.crash({ random, [steps % 2 === 0 ? 'crashAt' : 'failAt']: 1 + (steps >> 1) })
    await machine.open().then(() => (isDone = true), mustBeDisk)
    for (const keepsFormat of [true, false, false]) {
      fs.crash({ random })
      const { length } = catalogue.batches
      if ((await stateOf(await machine.open({ keepsFormat }))) !== (await stateOf(model))) t.fail(`step ${steps}`)
      if (keepsFormat && catalogue.batches.length > length) t.fail('a reader has changed the store')
    }
    if (catalogue.get('meta', Buffer.from('index'))!.length !== 12) t.fail(`step ${steps}: no checksum`)
  }
  t.ok(steps > 20, `${steps} steps`)
})

t.test('a store of format 2 opens on a full disk, and gets its checksums once there is space', async (t) => {
  const machine = await ofFormat2(1)
  const indexBytes = (): number => machine.catalogue.get('meta', Buffer.from('index'))!.length
  const store = await machine.open({ freeBytes: async () => 0 })
  await machine.fill(store, 5)
  await store.close()
  t.same([machine.warnings, indexBytes()], [['the disk has no space to give all rows of the store a checksum'], 8])
  t.equal(await stateOf(await machine.open()), await stateOf(machine.model))
  t.same([machine.warnings.length, indexBytes()], [1, 12])
})

t.test('the daily check and a defragmentation find a corrupt lease, and so does the next start', async (t) => {
  for (const isDaily of [true, false]) {
    const machine = new Machine(1)
    const store = await machine.open()
    const lease: BackendRow = { bucket: 'lease', key: Buffer.of(1), value: Buffer.alloc(8) }
    await store.write([lease])
    await machine.catalogue.write([lease])
    if (isDaily)
      for (let hours = 0; hours < 48; hours++) await machine.clock.advance(HOUR_MS).then(() => machine.pass(2))
    else await t.rejects(store.reclaim(), StoreFileCorrupt)
    t.same(machine.damages, ['/store: the row 01 of the bucket lease is corrupt'])
    await t.rejects(store.write([]), StoreFileCorrupt)
    await store.close()
    await t.rejects(machine.open(), StoreFileCorrupt)
  }
})
