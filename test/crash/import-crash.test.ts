// Importing the data of etcd on a disk that loses unsynced data. After a crash at any point, and a second one in the
// next start, either etcd's directory is unchanged, or the member has its whole state and the original is kept beside
// it.
//
// Runs: computing
import t from 'tap'
import { EMPTY_BYTES, NO_LEASE, index, keyOf, term } from '#src/base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { type Backend, BUCKETS, type BackendDirectories, silentLogger } from '#src/env/index.ts'
import { appliedIndexOf, openNewestStore } from '#src/member/snapshot/stores.ts'
import { appliedRows } from '#support/member/snapshot.ts'
import { IDS, WAL_OPTIONS, databaseOf, metaRows, directoriesIn, writeDirectory } from '#support/server/import.ts'
import { quickClock } from '#support/env.ts'
import { encodeKeyValue } from '#src/proto/index.ts'
import { type LeafRow, encodeMemberRow, encodeRevisionKey, openWal } from '#src/storage/index.ts'
import { runDiskSteps } from '../support/disk-steps.ts'
import { SimDirectories } from '../support/sim-directories.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'
import { changedOf, foreignInMember, plant as plantFiles } from '#support/storage/foreign-files.ts'

t.setTimeout(0)

const MEMBER = '/data/member'
const PLACES = directoriesIn(MEMBER)
const DATABASE = `${PLACES.snapDir}/db`
const APPLIED = 5

const revisionRows = (count: number): LeafRow[] =>
  Array.from({ length: count }, (_, i) => ({
    key: encodeRevisionKey(i + 2, 0, false),
    value: encodeKeyValue(keyOf(Buffer.from(`k${i}`)), i + 2, i + 2, 1, Buffer.alloc(9000, i), NO_LEASE),
  }))

const DATABASE_BYTES = await databaseOf({
  authUsers: [{ key: Buffer.from('root'), value: Buffer.from('\n\u0004root"\0') }],
  key: revisionRows(150),
  members: [encodeMemberRow({ id: IDS.memberId, peerUrls: ['http://a'], isLearner: false, name: 'a', clientUrls: [] })],
  meta: metaRows(APPLIED, '3.6.0'),
})

const entry = (at: number) => ({ type: 0, term: term(1), index: index(at), data: EMPTY_BYTES })

const dumpRows = async (backend: Backend): Promise<string> => {
  const texts: string[] = []
  for (const bucket of BUCKETS) {
    for await (const slice of backend.scan(bucket, EMPTY_BYTES, undefined)) {
      for (const { key, value } of slice) {
        texts.push(`${bucket} ${Buffer.from(key).toString('hex')} ${value.length} ${value.at(-1)}`)
      }
    }
  }
  return texts.join('\n')
}

class Machine {
  readonly fs: SimFileSystem
  readonly #places: typeof PLACES
  readonly #stores: SimDirectories
  readonly directories: BackendDirectories

  constructor(
    seed: number,
    plant: (directories: BackendDirectories) => BackendDirectories = (directories) => directories,
  ) {
    const random = seededRandom(seed)
    this.#places = { ...PLACES, walDir: random.pick([PLACES.walDir, '/log']) }
    this.fs = new SimFileSystem({ random })
    this.#stores = new SimDirectories(this.fs, { clock: quickClock(), random })
    this.directories = plant(this.#stores)
  }

  crash(seed: number, crashAt: number | undefined): void {
    const random = seededRandom(seed)
    this.#stores.crash({ clock: quickClock(), random })
    this.fs.crash({ random, ...(crashAt !== undefined && { crashAt }) })
  }

  async prepare(): Promise<void> {
    const entries = Array.from({ length: APPLIED + 1 }, (_, i) => entry(i + 1))
    await writeDirectory(this.fs, this.#places, DATABASE_BYTES, entries)
    await plantFiles(this.fs, foreignInMember(this.#places))
  }

  import(): Promise<void> {
    return runDiskSteps(this.#places, this.fs, this.directories)
  }

  /** Checks the state after a crash: etcd can continue, or its data is kept elsewhere and a store has it. */
  async problem(): Promise<string | undefined> {
    if (await this.fs.exists(DATABASE)) {
      if (!DATABASE_BYTES.equals(this.fs.content(DATABASE))) return 'the original has changed'
      return (await this.fs.exists(`${MEMBER}/etcd`)) ? 'the original is in two places' : undefined
    }
    const store = await openNewestStore({ directories: this.directories, logger: silentLogger })
    return (await dumpRows(store.backend)).includes('authUsers') ? undefined : 'neither original nor store'
  }

  async finished(expected: string): Promise<string | undefined> {
    const foreign = foreignInMember(this.#places)
    const [changed] = await changedOf(this.fs, foreign)
    if (changed !== undefined) return `${changed} has changed`
    const isPlanted = (name: string): boolean => foreign.some((path) => `${path}/`.startsWith(`${MEMBER}/${name}/`))
    const names = (await this.fs.list(MEMBER)).filter((name) => !isPlanted(name))
    if (names.join() !== 'etcd') return `there are ${names.join()}`
    const kept = `${MEMBER}/etcd/member`
    if (!DATABASE_BYTES.equals(this.fs.content(`${kept}/snap/db`))) return 'the kept original has changed'
    const { wal, recovered } = await openWal(this.fs, `${kept}/wal`, `${kept}/snap`, WAL_OPTIONS)
    await wal.close()
    if (recovered.entries.length !== APPLIED + 1) return `the kept log has ${recovered.entries.length} entries`
    const store = await openNewestStore({ directories: this.directories, logger: silentLogger })
    if (appliedIndexOf(store.backend) !== APPLIED) return `applied ${appliedIndexOf(store.backend)}`
    return (await dumpRows(store.backend)) === expected ? undefined : 'the rows are others'
  }
}

const expectedRows = async (): Promise<string> => {
  const machine = new Machine(0)
  await machine.prepare()
  await machine.import()
  return dumpRows((await openNewestStore({ directories: machine.directories, logger: silentLogger })).backend)
}

t.test(
  'after a crash at any step, and another one in the next start, the third start has the complete data',
  async (t) => {
    const expected = await expectedRows()
    t.match(expected, /^authUsers .*\nkey /s)
    const problems: string[] = []
    let moments = 0
    for (const seed of seedsToRun(3)) {
      for (let crashAt = 1, over = false; !over; crashAt++) {
        const again = seed % 2 === 0 ? 1 + ((crashAt * 7 + seed) % 40) : undefined
        const machine = new Machine(seed * 1000 + crashAt)
        await machine.prepare()
        machine.crash(seed, crashAt)
        over = await untilCrash(machine.import())
        machine.crash(seed + 1, undefined)
        const found = [await machine.problem()]
        if (again !== undefined) {
          machine.crash(seed + 2, again)
          await untilCrash(machine.import())
          machine.crash(seed + 3, undefined)
          found.push(await machine.problem())
        }
        await machine.import()
        machine.crash(seed + 4, undefined)
        found.push(await machine.finished(expected))
        for (const problem of found) {
          if (problem !== undefined) problems.push(`seed ${seed}, crash at ${crashAt}, then at ${again}: ${problem}`)
        }
        moments++
      }
    }
    t.same(problems.slice(0, 10), [])
    t.ok(moments > 50, `${moments} moments`)
  },
)

t.test('detects a store that is marked as valid before it is complete', async (t) => {
  const plant = (directories: BackendDirectories): BackendDirectories => ({
    list: () => directories.list(),
    open: async (directory) => {
      const isNew = !(await directories.list()).includes(directory)
      const backend = await directories.open(directory)
      if (isNew) await backend.write(appliedRows(index(APPLIED), 1))
      return backend
    },
    sync: (directory) => directories.sync(directory),
    setAside: (directory) => directories.setAside(directory),
    remove: (directory) => directories.remove(directory),
  })
  const expected = await expectedRows()
  let found: string | undefined
  for (let crashAt = 1, over = false; !over && found === undefined; crashAt++) {
    const machine = new Machine(crashAt, plant)
    await machine.prepare()
    machine.crash(crashAt, crashAt)
    over = await untilCrash(machine.import())
    machine.crash(crashAt, undefined)
    await machine.import()
    found = await machine.finished(expected)
  }
  t.match(found, /^there are/, 'etcd has kept its database')
})
