// A restored log is moved to a `--wal-dir`, on a disk that loses unsynced data. After a crash at any step the member
// starts with the same directory, with another one, and without any.
//
// Runs: computing
import t from 'tap'
import { index, term } from '#src/base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { silentLogger } from '#src/env/index.ts'
import { appliedIndexOf, openNewestStore } from '#src/member/snapshot/stores.ts'
import { IDS, WAL_OPTIONS, databaseOf, metaRows, directoriesIn, writeDirectory } from '#support/server/import.ts'
import { quickClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'
import { createWal, encodeMemberRow, hasWal, readWal } from '#src/storage/index.ts'
import { runDiskSteps } from '../support/disk-steps.ts'
import { SimDirectories } from '../support/sim-directories.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'
import { changedOf, foreignInMember, plant } from '#support/storage/foreign-files.ts'

t.setTimeout(0)

const MEMBER = '/data/member'
const USUAL = directoriesIn(MEMBER)
const CHOSEN = '/disk2/log'
const FOREIGN = foreignInMember({ ...USUAL, walDir: CHOSEN })
const NOTES = `${USUAL.walDir}/notes.wal`
/** Enough for several segments: a part of them must never count. */
const ENTRIES = 12
/** A request of an unknown kind. */
const DATA = Buffer.concat([Buffer.of(0xc2, 0xb8, 0x02, 0xb8, 0x17), Buffer.alloc(3000)])

const DATABASE = await databaseOf({
  members: [encodeMemberRow({ id: IDS.memberId, peerUrls: ['http://a'], isLearner: false, name: 'a', clientUrls: [] })],
  meta: metaRows(2, '3.6.0'),
})

class Machine {
  readonly fs: SimFileSystem
  readonly #directories: SimDirectories

  constructor(seed: number) {
    const random = seededRandom(seed)
    this.fs = new SimFileSystem({ random })
    this.#directories = new SimDirectories(this.fs, { clock: quickClock(), random })
  }

  async prepare(): Promise<void> {
    await writeDirectory(this.fs, USUAL, DATABASE, undefined)
    const wal = await createWal(this.fs, USUAL.walDir, USUAL.snapDir, IDS, WAL_OPTIONS)
    for (let i = 1; i <= ENTRIES; i++) {
      const state = { term: term(1), vote: IDS.memberId, commit: index(i - 1) }
      await wal.append(state, [{ type: 0, term: term(1), index: index(i), data: DATA }])
    }
    await wal.close()
    const segments = (await this.fs.list(USUAL.walDir)).filter((name) => name.endsWith('.wal'))
    if (segments.length < 3) throw new Error(`the log has ${segments.length} segments`)
    await plant(this.fs, [...FOREIGN, NOTES])
  }

  crash(seed: number, crashAt?: number): void {
    const random = seededRandom(seed)
    this.#directories.crash({ clock: quickClock(), random })
    this.fs.crash({ random, ...(crashAt !== undefined && { crashAt }) })
  }

  start(walDir: string): Promise<void> {
    return runDiskSteps({ ...USUAL, walDir }, this.fs, this.#directories)
  }

  async problem(walDir: string): Promise<string | undefined> {
    const { entries } = await readWal(this.fs, walDir, USUAL.snapDir, { logger: silentLogger })
    if (entries.length !== ENTRIES) return `${entries.length} entries`
    if (walDir !== USUAL.walDir && (await hasWal(this.fs, USUAL.walDir))) return 'the log is in two places'
    const [changed] = await changedOf(this.fs, FOREIGN)
    if (changed !== undefined) return `${changed} has changed`
    if ((await changedOf(this.fs, [NOTES, `${MEMBER}/wal.moved/notes.wal`])).length > 1) return `${NOTES} is lost`
    const left = (await this.fs.list(MEMBER)).filter((name) => name.startsWith('wal.mov'))
    if (left.includes('wal.moving')) return 'the move is not over'
    const { backend } = await openNewestStore({ directories: this.#directories, logger: silentLogger })
    return appliedIndexOf(backend) === 2 ? undefined : `applied ${appliedIndexOf(backend)}`
  }
}

for (const next of [CHOSEN, '/disk3/log', USUAL.walDir]) {
  t.test(`after a crash at any step a start with ${next} has the whole log`, async (t) => {
    const problems: string[] = []
    let moments = 0
    for (const seed of seedsToRun(2)) {
      for (let crashAt = 1, isOver = false; !isOver; crashAt++) {
        const machine = new Machine(seed)
        await machine.prepare()
        machine.crash(seed * 1000 + crashAt, crashAt)
        isOver = await untilCrash(machine.start(CHOSEN))
        machine.crash(seed * 2000 + crashAt)
        // The log belongs to CHOSEN once the state was imported from there.
        const isImported = !(await machine.fs.exists(`${USUAL.snapDir}/db`))
        const isMoved = !(await hasWal(machine.fs, USUAL.walDir)) && !(await hasWal(machine.fs, `${MEMBER}/wal.moving`))
        const walDir = isImported || isMoved ? CHOSEN : next
        const why = await machine.start(walDir).then(
          () => machine.problem(walDir),
          (error: unknown) => String(error),
        )
        if (why !== undefined) problems.push(`seed ${seed}, crash at ${crashAt}: ${why}`)
        moments++
      }
    }
    t.same(problems.slice(0, 10), [])
    t.ok(moments > 50, `${moments} moments`)
  })
}

t.test("the operator's files stay in member/wal, and in an earlier wal.moved", async (t) => {
  const machine = new Machine(1)
  const earlier = `${MEMBER}/wal.moved/notes`
  await machine.prepare()
  await plant(machine.fs, [earlier])
  await machine.start(CHOSEN)
  t.same([await changedOf(machine.fs, [NOTES, earlier]), await machine.problem(CHOSEN)], [[], undefined])
})

t.test('a directory with another log is not modified', async (t) => {
  const machine = new Machine(1)
  await machine.prepare()
  await machine.fs.rename(USUAL.walDir, `${USUAL.walDir}.moving`)
  const other = await createWal(machine.fs, CHOSEN, USUAL.snapDir, IDS, WAL_OPTIONS)
  await other.close()
  await rejects(t, machine.start(CHOSEN), { name: 'ImportRefused', message: /holds another log/ })
  t.ok(await hasWal(machine.fs, `${USUAL.walDir}.moving`))
  t.equal(machine.fs.locks, 0)
})
