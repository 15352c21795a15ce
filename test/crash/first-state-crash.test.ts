// An initial member restores its first state from a backup, on a disk that loses unsynced data. After a crash at any
// point, a start finds either no log and no row of the backup, or the log and the whole state.
//
// Runs: computing
import assert from 'node:assert/strict'
import t from 'tap'
import { EMPTY_BYTES, NO_LEASE, keyOf } from '#src/base/index.ts'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { BUCKETS, type Backend, silentLogger } from '#src/env/index.ts'
import { quickClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { type FirstStart, startLog } from '#src/member/index.ts'
import { appliedIndexOf, catchUpStore, openNewestStore } from '#src/member/snapshot/stores.ts'
import { restoreMember } from '#src/server/import/index.ts'
import { directoriesIn } from '#support/server/import.ts'
import { encodeKeyValue } from '#src/proto/index.ts'
import {
  type LeafRow,
  createWal,
  encodeRevisionKey,
  hasWal,
  openWal,
  planSnapshotFile,
  readWal,
} from '#src/storage/index.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'
import { SimDirectories } from '../support/sim-directories.ts'
import { changedOf, foreignInMember, plant } from '#support/storage/foreign-files.ts'

t.setTimeout(0)

const BACKUP = '/backup.db'
const REVISIONS = 100
const FOUNDERS = 3
const START = {
  kind: 'new',
  initial: Array.from({ length: FOUNDERS }, (_, i) => ({ name: `m${i}`, peerUrls: [`http://127.0.0.1:${i + 1}`] })),
  ownName: 'm1',
  token: 'token',
} satisfies FirstStart

const revisionRows: LeafRow[] = Array.from({ length: REVISIONS }, (_, i) => ({
  key: encodeRevisionKey(i + 2, 0, false),
  value: encodeKeyValue(keyOf(Buffer.from(`k${i}`)), i + 2, i + 2, 1, Buffer.alloc(9000, i), NO_LEASE),
}))

const snapshotBytes = async (): Promise<Buffer> => {
  const buckets = BUCKETS.map((name) => ({
    name,
    rows: async function* () {
      yield name === 'key' ? revisionRows : []
    },
  }))
  const chunks: Uint8Array[] = []
  for await (const chunk of (await planSnapshotFile(buckets)).chunks()) chunks.push(Uint8Array.from(chunk))
  return Buffer.concat(chunks)
}

const rowsIn = async (backend: Backend): Promise<string> => {
  const texts: string[] = []
  for (const bucket of BUCKETS) {
    for await (const slice of backend.scan(bucket, EMPTY_BYTES, undefined)) {
      for (const { key, value } of slice) texts.push(`${bucket} ${Buffer.from(key).toString('hex')} ${value.length}`)
    }
  }
  return texts.join('\n')
}

class Machine {
  readonly fs: SimFileSystem
  readonly directories: SimDirectories
  readonly #places

  constructor(seed: number, walDir: string | undefined) {
    const random = seededRandom(seed)
    this.fs = new SimFileSystem({ random })
    this.directories = new SimDirectories(this.fs, { clock: quickClock(), random })
    this.#places = { ...directoriesIn('/data/member'), ...(walDir !== undefined && { walDir }) }
  }

  async prepare(bytes: Uint8Array): Promise<void> {
    await plant(this.fs, foreignInMember(this.#places))
    const file = await this.fs.open(BACKUP, 'create')
    await file.write(bytes, 0)
    await file.syncData()
    await file.close()
    for (const path of ['/', '/data', '/data/member']) await this.fs.syncDirectory(path)
  }

  crash(seed: number, crashAt?: number): void {
    const random = seededRandom(seed)
    this.directories.crash({ clock: quickClock(), random })
    this.fs.crash({ random, ...(crashAt !== undefined && { crashAt }) })
  }

  restore(): Promise<void> {
    return restoreMember(BACKUP, START, this.#places, {
      fs: this.fs,
      directories: this.directories,
      logger: silentLogger,
      clock: quickClock(),
      segmentBytes: 8192,
      learnersMax: 1,
      serverVersion: '3.7.1',
      onProgress: () => undefined,
    })
  }

  /** Starts as the server does, with an empty cluster when there is no log. Returns what the member has. */
  async start(): Promise<{ readonly hadLog: boolean; readonly applied: number; readonly rows: string }> {
    const { fs, directories } = this
    const { walDir, snapDir } = this.#places
    assert.deepEqual(await changedOf(fs, foreignInMember(this.#places)), [])
    const options = { clock: quickClock(), logger: silentLogger, segmentBytes: 8192 }
    const hadLog = await hasWal(fs, walDir)
    const opened = await openNewestStore({ directories, logger: silentLogger })
    const { log } = await startLog(
      {
        exists: async () => hadLog,
        create: (ids) => createWal(fs, walDir, snapDir, ids, options),
        open: async () => {
          const { wal, recovered } = await openWal(fs, walDir, snapDir, options)
          return { log: wal, recovered }
        },
      },
      START,
    )
    await log.close()
    const { snapshot } = await readWal(fs, walDir, snapDir, { logger: silentLogger })
    const { backend } = await catchUpStore({ directories, logger: silentLogger }, opened, snapshot)
    return { hadLog, applied: appliedIndexOf(backend), rows: await rowsIn(backend) }
  }
}

for (const walDir of [undefined, '/log/m1']) {
  t.test(walDir === undefined ? 'one directory' : 'a log directory of its own', async (t) => {
    const bytes = await snapshotBytes()
    const whole = new Machine(0, walDir)
    await whole.prepare(bytes)
    await whole.restore()
    const expected = await whole.start()
    matches(t, expected, { hadLog: true, applied: FOUNDERS })
    t.ok(expected.rows.length > REVISIONS)
    const problems: string[] = []
    const found = { nothing: 0, whole: 0 }
    for (const seed of seedsToRun(3)) {
      for (let crashAt = 1, over = false; !over; crashAt++) {
        const machine = new Machine(seed * 1000 + crashAt, walDir)
        await machine.prepare(bytes)
        machine.crash(seed, crashAt)
        over = await untilCrash(machine.restore())
        machine.crash(seed + 1)
        // The member either finds another cluster, or begins the same anew.
        if (seed % 3 === 0 && !(await hasWal(machine.fs, walDir ?? '/data/member/wal'))) await machine.restore()
        const { hadLog, applied, rows } = await machine.start()
        found[hadLog ? 'whole' : 'nothing']++
        const isRight = hadLog ? applied === FOUNDERS && rows === expected.rows : applied === 0 && rows === ''
        if (!isRight)
          problems.push(`seed ${seed}, crash at ${crashAt}: log ${hadLog}, applied ${applied}, ${rows.length}`)
      }
    }
    t.same(problems.slice(0, 10), [])
    if (hasFixedSeeds()) t.ok(found.nothing > 20 && found.whole > 20, JSON.stringify(found))
  })
}
