// etcd and quorate take turns on one data directory, on a disk that loses unsynced data. Both may be killed at any
// point, the import of etcd's database and the writing of it included. Whatever their order: each start continues from
// a whole state, with every entry that was committed; and after a clean stop of quorate, etcd finds a database that it
// accepts.
//
// A state is a single role, named after the last entry applied. etcd is played by a few lines with its rules for a
// start.
//
// Runs: computing
import t from 'tap'
import { EMPTY_BYTES, type Index, index, term } from '#src/base/index.ts'
import { hasFixedSeeds, seededRandom, type SeededRandom, seedsToRun } from '#support/base.ts'
import { type Backend, type LogSnapshot, silentLogger } from '#src/env/index.ts'
import { quickClock } from '#support/env.ts'
import { writeDatabaseForEtcd } from '#src/member/index.ts'
import { appliedIndexOf, catchUpStore, logStartMax, openNewestStore } from '#src/member/snapshot/stores.ts'
import { appliedRows } from '#support/member/snapshot.ts'
import { IDS, WAL_OPTIONS, databaseOf, metaRows, directoriesIn, writeDirectory } from '#support/server/import.ts'
import {
  EtcdDatabase,
  type Wal,
  encodeMemberRow,
  encodeV2Store,
  memorySource,
  openWal,
  planPlainFile,
  readWal,
} from '#src/storage/index.ts'
import { runDiskSteps } from '../support/disk-steps.ts'
import { SimDirectories } from '../support/sim-directories.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'

t.setTimeout(0)

const SEEDS = 48
const PLACES = directoriesIn('/data/member')
const DATABASE = `${PLACES.snapDir}/db`
const MEMBER = { id: IDS.memberId, peerUrls: ['http://a'], isLearner: false, name: 'a', clientUrls: [] }

const entry = (at: number) => ({ type: 0, term: term(1), index: index(at), data: EMPTY_BYTES })

const roleRow = (at: number) => {
  const name = Buffer.from(`after-${at}`)
  return { key: name, value: Buffer.concat([Buffer.of(0x0a, name.length), name]) }
}

const databaseAt = (at: number): Promise<Buffer> =>
  databaseOf({ authRoles: [roleRow(at)], members: [encodeMemberRow(MEMBER)], meta: metaRows(at, '3.7.0') })

const snapshotAt = (at: number): LogSnapshot => ({
  index: index(at),
  term: term(1),
  confState: { voters: [IDS.memberId], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
  data: encodeV2Store({ members: [MEMBER], removed: [], clusterVersion: undefined }),
})

class Directory {
  readonly fs: SimFileSystem
  readonly #directories: SimDirectories
  readonly #random: SeededRandom
  #seed: number
  /** Highest entry that a program reported as committed. */
  committed = 3
  readonly history: string[] = []

  constructor(seed: number) {
    this.#seed = seed * 10_000
    this.#random = seededRandom(seed)
    const random = seededRandom(seed)
    this.fs = new SimFileSystem({ random })
    this.#directories = new SimDirectories(this.fs, { clock: quickClock(), random })
  }

  async prepare(): Promise<void> {
    await writeDirectory(this.fs, PLACES, await databaseAt(2), [1, 2, 3, 4].map(entry))
  }

  /** Runs the work until it ends or is killed after a random number of steps on the disk. */
  async life(name: string, canDie: boolean, work: () => Promise<void>): Promise<boolean> {
    const crashAt = canDie ? 1 + this.#random.below(this.#random.pick([10, 40, 120])) : undefined
    this.history.push(crashAt === undefined ? name : `${name} killed at ${crashAt}`)
    const random = seededRandom(this.#seed++)
    this.fs.crash({ random, ...(crashAt !== undefined && { crashAt }) })
    const isWhole = await untilCrash(work())
    const next = seededRandom(this.#seed++)
    this.#directories.crash({ clock: quickClock(), random: next })
    this.fs.crash({ random: next })
    return isWhole
  }

  async quorate(): Promise<void> {
    const parts = { fs: this.fs, directories: this.#directories, logger: silentLogger }
    await runDiskSteps(PLACES, this.fs, this.#directories, { keepsDatabase: this.#random.chance(50) })
    const opened = await openNewestStore(parts)
    const startMax = await logStartMax(this.#directories, opened)
    const { wal, recovered } = await openWal(this.fs, PLACES.walDir, PLACES.snapDir, WAL_OPTIONS, startMax)
    const { backend } = await catchUpStore(parts, opened, recovered.snapshot)
    let applied = appliedIndexOf(backend)
    const state = await stateOf(backend)
    if (state !== `after-${applied}`) throw new Error(`the store is at entry ${applied}, and its state is ${state}`)
    if (applied < (recovered.snapshot?.index ?? 0)) throw new Error(`the log does not reach back to ${applied}`)
    const last = await this.#write(wal, recovered.entries.at(-1)?.index ?? applied)
    const apply = async (): Promise<void> => {
      const old = { bucket: 'authRoles' as const, key: roleRow(applied).key, value: undefined }
      await backend.write([old, { bucket: 'authRoles', ...roleRow(last) }, ...appliedRows(index(last), 1)])
      applied = index(last)
    }
    if (this.#random.chance(80)) await apply()
    if (this.#random.chance(40) && applied === last) await this.#shorten(wal, last)
    await wal.close()
    const view = backend.view()
    await writeDatabaseForEtcd(
      { fs: this.fs, planFile: planPlainFile, freeBytes: async () => Infinity },
      PLACES.snapDir,
      view,
    )
    await view.close()
    await backend.close()
  }

  /** Returns false when etcd refuses the directory, as it does when its database is behind the log. */
  async etcd(): Promise<boolean> {
    const { fs } = this
    const log = await readWal(fs, PLACES.walDir, PLACES.snapDir, WAL_OPTIONS)
    const first = log.snapshot?.index ?? 0
    let applied = 0
    if (await fs.exists(DATABASE)) {
      const database = await EtcdDatabase.open(memorySource('db', fs.content(DATABASE)))
      applied = (await database.meta()).consistentIndex ?? 0
      const [role] = (await database.auth()).roles
      const state = role === undefined ? 'empty' : Buffer.from(role.name).toString()
      if (applied > 0 && state !== `after-${applied}`)
        throw new Error(`the database is at ${applied}, and has ${state}`)
    } else await this.#save(await databaseOf({}))
    if (applied < first) return false
    const { wal } = await openWal(fs, PLACES.walDir, PLACES.snapDir, WAL_OPTIONS)
    const last = await this.#write(wal, log.entries.at(-1)?.index ?? first)
    // It may be killed while it still replays the log.
    const reached = this.#random.chance(70) ? last : Math.max(applied, last - 1 - this.#random.below(6))
    if (reached > 0) await this.#save(await databaseAt(reached))
    if (this.#random.chance(40) && reached === last) await this.#shorten(wal, last)
    await wal.close()
    return true
  }

  async #write(wal: Wal, from: number): Promise<number> {
    const entries = Array.from({ length: 1 + this.#random.below(5) }, (_, i) => entry(from + 1 + i))
    const last = from + entries.length
    await wal.append({ term: term(1), vote: IDS.memberId, commit: index(last) }, entries)
    this.committed = last
    return last
  }

  async #shorten(wal: Wal, at: number): Promise<void> {
    await wal.saveSnapshot(snapshotAt(at))
    await wal.release(index(at))
    await wal.purge(1, 1)
  }

  /** Saves atomically: bbolt never shows half a transaction. */
  async #save(bytes: Uint8Array): Promise<void> {
    const path = `${PLACES.snapDir}/tmp123`
    await this.fs.remove(path)
    const file = await this.fs.open(path, 'create')
    await file.writeDurably(bytes, 0)
    await file.close()
    await this.fs.rename(path, DATABASE)
    await this.fs.syncDirectory(PLACES.snapDir)
  }
}

const stateOf = async (backend: Backend): Promise<string> => {
  const names: string[] = []
  for await (const slice of backend.scan('authRoles', EMPTY_BYTES, undefined)) {
    names.push(...slice.map(({ key }) => Buffer.from(key).toString()))
  }
  return names.join()
}

const lastEntry = async ({ fs }: Directory): Promise<Index> => {
  const { entries, snapshot } = await readWal(fs, PLACES.walDir, PLACES.snapDir, WAL_OPTIONS)
  return entries.at(-1)?.index ?? snapshot!.index
}

t.test('no order of programs and kills loses an entry, or mixes two states', async (t) => {
  const problems: string[] = []
  const counts = { lives: 0, kills: 0, refusals: 0 }
  for (const seed of seedsToRun(SEEDS)) {
    const directory = new Directory(seed)
    const random = seededRandom(seed + 1_000_000)
    try {
      await directory.prepare()
      let isLeft = false
      for (let life = 0; life < 12; life++) {
        const canDie = life < 11 && random.chance(60)
        const before = directory.committed
        if (life === 11 || random.chance(55)) {
          isLeft = await directory.life('quorate', canDie, () => directory.quorate())
          counts.kills += isLeft ? 0 : 1
        } else {
          let isAccepted = true
          const ended = await directory.life('etcd', canDie, async () => {
            isAccepted = await directory.etcd()
          })
          if (!isAccepted) counts.refusals++
          if (!isAccepted && isLeft) throw new Error('etcd refuses the database that quorate has left')
          counts.kills += ended ? 0 : 1
          // A refused etcd changes nothing that counts.
          isLeft &&= !isAccepted || ended
        }
        counts.lives++
        const last = await lastEntry(directory)
        if (last < before) throw new Error(`the log ends at ${last}, and ${before} was committed`)
        directory.committed = last
      }
    } catch (error) {
      problems.push(`SEED=${seed}: ${directory.history.slice(-6).join(', ')}: ${String(error)}`)
    }
  }
  t.same(problems.slice(0, 5), [], `${problems.length} problems`)
  if (hasFixedSeeds()) t.ok(counts.kills > SEEDS && counts.refusals > 0, JSON.stringify(counts))
})
