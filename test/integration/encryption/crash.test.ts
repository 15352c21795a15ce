// Switching encryption on, writing and rotating, on a disk that loses what was not synced: a crash or a disk error at
// each step. SEEDS sets the number of passes.
import t from 'tap'
import { EMPTY_BYTES, index, term } from '#src/base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { Keyring, MemberEncryption, sealedFileSystem } from '#src/storage/encryption/index.ts'
import { keyFileText, testKey } from '#support/storage/encryption.ts'
import { type Backend, BUCKETS, type LogStorage, noMetrics, silentLogger } from '#src/env/index.ts'
import { HandClock } from '#support/env.ts'
import { ReceivedDatabase } from '#src/server/import/index.ts'
import { IDS, WAL_OPTIONS, directoriesIn } from '#support/server/import.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { rejects, throws } from '#support/match.ts'
import { createWal, finishSealing, isEncrypted, openWal, writeTextAtomically } from '#src/storage/index.ts'
import { DiskStore, type DiskStoreOptions } from '#src/storage/values/disk-store.ts'
import { openSealedStore } from '#src/storage/values/sealed-store.ts'
import { SimFileSystem, type SimFileSystemOptions } from '../../support/sim-file-system.ts'
import { SECRET } from './secrets.ts'
import { changedOf, foreignInMember, plant } from '#support/storage/foreign-files.ts'
import { segmentName } from '#src/storage/format/segment-name.ts'

t.setTimeout(0)

const PLACES = directoriesIn('/data/member')
const { memberDir, walDir, snapDir } = PLACES
const STORE = `${memberDir}/store`
const SNAPSHOT_AT = 4
const dataOf = (i: number): Buffer => Buffer.alloc(3000, `${SECRET}${i}`)
const ROWS = BUCKETS.flatMap((bucket) =>
  [1, 2, 3].map((i) => ({ bucket, key: Buffer.from(/^auth./.test(bucket) ? SECRET + i : `${i}`), value: dataOf(i) })),
)

class Machine {
  readonly fs = new SimFileSystem({ random: seededRandom(1) })
  readonly catalogues: MemoryBackend[] = []
  readonly #options: DiskStoreOptions = {
    fs: this.fs,
    clock: new HandClock({ turns: 'process' }),
    logger: silentLogger,
    hintOf: ({ value }) => Buffer.from(value.subarray(0, 20)),
  }
  #acknowledged = 0
  places = PLACES

  static async plain(walDir = PLACES.walDir): Promise<Machine> {
    const machine = new Machine()
    machine.places = { ...PLACES, walDir }
    const { fs } = machine
    await fs.makeDirectory(STORE)
    const store = await DiskStore.open(await machine.catalogue(STORE), STORE, machine.#options)
    await store.write(ROWS)
    await store.close()
    const wal = await createWal(fs, walDir, snapDir, IDS, WAL_OPTIONS)
    await machine.#append(wal, 7)
    const confState = { voters: [IDS.memberId], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
    await wal.saveSnapshot({ index: index(SNAPSHOT_AT), term: term(1), confState, data: dataOf(0) })
    await wal.close()
    await writeTextAtomically(fs, walDir, `${segmentName(0, 0)}.broken`, SECRET)
    await writeTextAtomically(fs, snapDir, 'db', SECRET)
    await writeTextAtomically(fs, '/data', 'old', keyFileText(testKey('old')))
    await writeTextAtomically(fs, '/data', 'both', keyFileText(testKey('new'), testKey('old')))
    return machine
  }

  /** A file in the directory names its catalogue, which thus follows renames. */
  readonly catalogue = async (directory: string): Promise<Backend> => {
    if (!(await this.fs.exists(`${directory}/CURRENT`))) {
      await writeTextAtomically(this.fs, directory, 'CURRENT', String(this.catalogues.push(new MemoryBackend()) - 1))
    }
    return this.catalogues[Number(Buffer.from(this.fs.content(`${directory}/CURRENT`)))]!
  }

  /** Starts as a server does, checks all data, and writes more. */
  async run(keyFile: string): Promise<void> {
    const parts = { ...this.#options, metrics: noMetrics, onProgress: () => undefined }
    const encryption = await MemberEncryption.open(`/data/${keyFile}`, this.places, parts)
    const { fs } = encryption
    await ((await isEncrypted(this.fs, memberDir)) ? encryption.guard() : encryption.create())
    await finishSealing(fs, STORE)
    const store = await openSealedStore(this.catalogue, STORE, { ...this.#options, fs })
    await encryption.convertLog(index(SNAPSHOT_AT))
    const { wal, recovered } = await openWal(fs, this.places.walDir, snapDir, WAL_OPTIONS)
    await encryption.start()
    const values = [recovered.snapshot!.data]
    for (const bucket of BUCKETS) {
      for await (const slice of store.scan(bucket, EMPTY_BYTES, undefined)) {
        values.push(...slice.flatMap(({ key, value }) => [key, value]))
      }
    }
    values.push(...recovered.entries.map(({ data }) => data))
    const expected = [dataOf(0), ...ROWS.flatMap(({ key, value }) => [key, value])]
    this.#acknowledged = Math.max(this.#acknowledged, recovered.entries.at(-1)!.index)
    for (let i = SNAPSHOT_AT + 1; i <= this.#acknowledged; i++) expected.push(dataOf(i))
    if (!Buffer.concat(values).equals(Buffer.concat(expected))) throw new Error('data was lost')
    await this.#append(wal, 2)
    await store.write(ROWS)
    await (
      await ReceivedDatabase.begin(fs, snapDir, { learnersMax: 1, logger: silentLogger })
    ).add(Buffer.alloc(40_000, SECRET))
    await wal.close()
    await store.close()
  }

  async #append(wal: LogStorage, count: number): Promise<void> {
    while (count-- > 0) {
      const i = index(this.#acknowledged + 1)
      await wal.append({ term: term(1), vote: IDS.memberId, commit: i }, [
        { type: 0, term: term(1), index: i, data: dataOf(i) },
      ])
      this.#acknowledged = i
    }
  }

  async plainFiles(path = ''): Promise<string[]> {
    const names = await this.fs.list(path).catch(() => undefined)
    if (names === undefined) return Buffer.from(this.fs.content(path)).includes(SECRET) ? [path] : []
    return (await Promise.all(names.map((name) => this.plainFiles(`${path}/${name}`)))).flat()
  }
}

for (const fault of ['crashAt', 'failAt'] satisfies (keyof SimFileSystemOptions)[]) {
  t.test(`${fault} any step: the next start has all data, and leaves no plaintext`, async (t) => {
    const problems: string[] = []
    let steps = 0
    for (const seed of seedsToRun(1)) {
      for (let step = 1, isOver = false; !isOver; step++, steps++) {
        const random = seededRandom(seed * 1000 + step)
        const machine = await Machine.plain(random.pick([walDir, '/log', '/log/']))
        const { fs } = machine
        const note = (problem: unknown): unknown => problems.push(`seed ${seed}, step ${step}: ${String(problem)}`)
        const foreign = random.chance(15) ? foreignInMember(machine.places) : []
        await plant(fs, foreign)
        fs.crash({ random, [fault]: step })
        await machine
          .run('old')
          .then(() => machine.run('both'))
          .catch((error: unknown) => /operation \d|machine has stopped/.test(String(error)) || note(error))
        isOver = fs.operations < step
        fs.crash({ random })
        await machine.run('both').catch(note)
        fs.crash({ random })
        for (const path of await machine.plainFiles()) note(path)
        for (const path of await changedOf(fs, foreign)) note(`${path} has changed`)
        await Keyring.read(fs, memberDir, [testKey('new')]).catch(note)
      }
    }
    t.same(problems.slice(0, 10), [])
    t.ok(steps > 100, `${steps} steps`)
  })
}

t.test('the catalogue holds no name and no value, and a moved row counts as corruption', async (t) => {
  const machine = await Machine.plain()
  await machine.run('old')
  const isPlain = ({ batches }: MemoryBackend): boolean =>
    batches.flat().some(({ key, value = EMPTY_BYTES }) => Buffer.concat([key, value]).includes(SECRET))
  t.same(machine.catalogues.map(isPlain), [true, false])
  const catalogue = await machine.catalogue(STORE)
  await catalogue.write([{ bucket: 'lease', key: Buffer.from('1'), value: catalogue.get('lease', Buffer.from('2')) }])
  await rejects(t, machine.run('old'), { name: 'StoreFileCorrupt' })
})

t.test('a corrupt segment stops the conversion only if the log needs it', async (t) => {
  const runWithDamage = async (pos: number): Promise<void> => {
    const machine = await Machine.plain()
    const path = `${walDir}/${(await machine.fs.list(walDir)).filter((name) => name.endsWith('.wal'))[pos]!}`
    machine.fs.replace(path, Buffer.from(machine.fs.content(path)).fill(1, 1000, 1010))
    await machine.run('old')
  }
  await t.resolves(runWithDamage(0))
  await rejects(t, runWithDamage(1), { name: 'WalCorrupt' })
})

t.test('an old keyring opens nothing that was sealed after a rotation', async (t) => {
  const { fs } = new Machine()
  const keyring = await Keyring.create(fs, memberDir, [testKey('new'), testKey('old')])
  const leaked = await Keyring.read(fs, memberDir, [testKey('old')])
  await keyring.useKeys([testKey('new')])
  throws(t, () => leaked!.open(keyring.seal(dataOf(1), EMPTY_BYTES), EMPTY_BYTES, 'f'), { name: 'KeyRefused' })
})

t.test('a batch that is written in pieces keeps its entries', async (t) => {
  const disk = new Machine().fs
  const fs = sealedFileSystem(disk, await Keyring.create(disk, memberDir, [testKey('a')]))
  const sizes = [0, 1_500_000, 10, 200_000, 200_000, 10]
  const entries = sizes.map((size, i) => ({ type: 0, term: term(1), index: index(i + 1), data: Buffer.alloc(size, i) }))
  await (await createWal(fs, walDir, snapDir, IDS, WAL_OPTIONS)).append(undefined, entries)
  disk.crash({ random: seededRandom(1) })
  const { recovered } = await openWal(fs, walDir, snapDir, WAL_OPTIONS)
  t.ok(entries.every(({ data }, i) => data.equals(recovered.entries[i]!.data)))
})
