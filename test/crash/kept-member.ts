// A member without consensus on the simulated disk, which keeps etcd's database. Its state is a single role, named
// after the last entry applied.
import { EMPTY_BYTES, type Index, index, term } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import { type BackendRow, type LogSnapshot, type RecoveredLog, silentLogger } from '#src/env/index.ts'
import { HandClock, quickClock } from '#support/env.ts'
import {
  type CapturedState,
  type OpenStore,
  SwitchedBackend,
  appliedIndexOf,
  completeStore,
} from '#src/member/index.ts'
import {
  RECEIVED_INDEX,
  catchUpStore,
  discardStore,
  logStartMax,
  openNewestStore,
  otherDirectory,
} from '#src/member/snapshot/stores.ts'
import { appliedRows } from '#support/member/snapshot.ts'
import { LogLines } from '#support/member.ts'
import { type KeepDecision, KeptDatabase } from '#src/server/import/index.ts'
import { IDS, WAL_OPTIONS, directoriesIn } from '#support/server/import.ts'
import { walpb } from '#src/proto/index.ts'
import {
  EtcdDatabase,
  createWal,
  encodeMemberRow,
  encodeV2Store,
  hasWal,
  listSnapFiles,
  memorySource,
  openWal,
  receivedDatabaseName,
} from '#src/storage/index.ts'
import { RecordType } from '#src/storage/wal/frame.ts'
import { decodeEntry, decodeHardState } from '#src/storage/format/messages.ts'
import { newestConsecutiveSegments, segmentsOf } from '#src/storage/format/segment-name.ts'
import { readSegment } from '#src/storage/wal/segment-reader.ts'
import { SimFileSystem, type SimFileSystemOptions } from '../support/sim-file-system.ts'
import { runDiskSteps } from '../support/disk-steps.ts'
import { SimDirectories } from '../support/sim-directories.ts'

export const PLACES = directoriesIn('/data/member')
export const DATABASE = `${PLACES.snapDir}/db`
export const KEPT_FREE_BYTES = 256_000_000
export const INTERVAL_MS = 10_000
const MEMBER = { id: IDS.memberId, peerUrls: ['http://a'], isLearner: false, name: 'a', clientUrls: [] }
/** Three entries fill a segment. */
const OPTIONS = { ...WAL_OPTIONS, segmentBytes: 1024 }
const DATA = new Uint8Array(280).fill(7)

const hardState = (commit: number) => ({ term: term(1), vote: IDS.memberId, commit: index(commit) })
const roleKey = (at: number): Buffer => Buffer.from(`after-${at}`)

const stateRows = (at: number): BackendRow[] => [
  { bucket: 'authRoles', key: roleKey(at), value: Buffer.concat([Buffer.of(0x0a, roleKey(at).length), roleKey(at)]) },
  { bucket: 'members', ...encodeMemberRow(MEMBER) },
  ...appliedRows(index(at), 1),
]

const snapshotAt = (at: number): LogSnapshot => ({
  index: index(at),
  term: term(1),
  confState: { voters: [IDS.memberId], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
  data: encodeV2Store({ members: [MEMBER], removed: [], clusterVersion: undefined }),
})

/** Resolves when all work on the simulated disk has ended. */
export const settled = async (): Promise<void> => {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve))
}

export class Disk {
  readonly fs: SimFileSystem
  readonly directories: SimDirectories
  wish: KeepDecision | undefined = { keep: true, reason: 'test' }
  freeBytes = Infinity
  /** Versions of the cluster. The next entry writes the cluster version to the store. */
  readonly membership: { clusterVersion: string | undefined; downgradeTarget: string | undefined } = {
    clusterVersion: undefined,
    downgradeTarget: undefined,
  }
  /** Last entry that the member has acknowledged. */
  acknowledged = 0
  #seed: number

  constructor(seed: number, fault: Omit<SimFileSystemOptions, 'random'> = {}) {
    this.#seed = seed * 8
    const random = seededRandom(this.#seed++)
    this.fs = new SimFileSystem({ random, ...fault })
    this.directories = new SimDirectories(this.fs, { clock: quickClock(), random })
  }

  /** Loses unsynced data. */
  async crash(fault: Omit<SimFileSystemOptions, 'random'> = {}): Promise<void> {
    await settled()
    const random = seededRandom(this.#seed++)
    this.directories.crash({ clock: quickClock(), random })
    this.fs.crash({ random, ...fault })
  }

  /** Returns the index of a database file, and checks its state; undefined without the file. */
  async indexOf(path = DATABASE): Promise<number | undefined> {
    if (!(await this.fs.exists(path))) return undefined
    const database = await EtcdDatabase.open(memorySource(path, this.fs.content(path)))
    const at = (await database.meta()).consistentIndex ?? 0
    const state = (await database.auth()).roles.map(({ name }) => Buffer.from(name).toString()).join()
    if (state !== `after-${at}`) throw new Error(`${path} is at entry ${at}, and has ${state}`)
    return at
  }

  /** Returns why etcd would not start, or would miss an entry (its etcdserver/bootstrap.go); undefined otherwise. */
  async etcdProblem(): Promise<string | undefined> {
    const { records, commit, entries } = await this.#readLog()
    const valid = records.filter((at) => at <= commit)
    const files = (await listSnapFiles(this.fs, PLACES.snapDir)).map((file) => file.index)
    const starts = { '3.6': files.find((at) => valid.includes(at)) ?? 0, '3.7': valid.at(-1) ?? 0 }
    for (const [version, start] of Object.entries(starts)) {
      let at = (await this.indexOf()) ?? 0
      if (at < start) at = (await this.indexOf(`${PLACES.snapDir}/${receivedDatabaseName(start)}`)) ?? at
      if (at < start) return `etcd ${version} starts after entry ${start}, and its database ends at ${at}`
      for (let next = start + 1; next <= Math.max(at, this.acknowledged); next++) {
        if (!entries.has(next)) return `etcd ${version} starts after entry ${start}, and misses entry ${next}`
      }
    }
    return undefined
  }

  async segments(): Promise<number> {
    return segmentsOf(await this.fs.list(PLACES.walDir)).length
  }

  async #readLog(): Promise<{ records: number[]; commit: number; entries: Set<number> }> {
    const log = { records: [] as number[], commit: 0, entries: new Set<number>() }
    const visit = (type: number, bytes: Uint8Array, start: number, end: number): void => {
      if (type === RecordType.entry) log.entries.add(decodeEntry(bytes, start, end).index)
      if (type === RecordType.state) log.commit = decodeHardState(bytes, start, end).commit
      if (type === RecordType.snapshot) log.records.push(walpb.SnapshotCodec.decode(bytes, start, end).index)
    }
    const segments = newestConsecutiveSegments(segmentsOf(await this.fs.list(PLACES.walDir)))
    let crc = 0
    for (const segment of segments) {
      const isLast = segment === segments.at(-1)
      crc = (await readSegment(this.fs, `${PLACES.walDir}/${segment.name}`, isLast, crc, { visit })).crc
    }
    return log
  }
}

export class KeepingMember {
  readonly clock = new HandClock({ turns: 'process' })
  readonly logger = new LogLines()
  database!: KeptDatabase
  recovered!: RecoveredLog
  /** Number of refreshes that have started. */
  captures = 0
  /** Refreshes wait for it. */
  captureDelay: Promise<void> = Promise.resolve()
  readonly #disk: Disk
  #store!: OpenStore
  backend!: SwitchedBackend
  #last = 0

  private constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Starts as a server does, and replays the log. `interval`: undefined for the default. */
  static async start(disk: Disk, interval: { ms: number | undefined } = { ms: INTERVAL_MS }): Promise<KeepingMember> {
    const member = new KeepingMember(disk)
    await member.#start(interval.ms)
    return member
  }

  get applied(): { index: Index; term: LogSnapshot['term'] } {
    return { index: appliedIndexOf(this.backend), term: term(1) }
  }

  get timesGivenUp(): number {
    return this.logger.lines.filter((line) => line.startsWith('warn cannot keep the database of etcd')).length
  }

  async capture(): Promise<CapturedState> {
    this.captures++
    const captured = { snapshot: snapshotAt(this.applied.index), view: this.backend.view() }
    await this.captureDelay
    return captured
  }

  hasLostFiles = async (): Promise<boolean> => false

  async snapshotLog(): Promise<void> {
    const { log } = this.database
    const { index } = this.applied
    await this.backend.sync()
    await log.saveSnapshot(snapshotAt(index))
    await log.release(index)
    await log.purge(1, 1)
  }

  /** Appends, commits and applies entries. */
  async write(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const at = ++this.#last
      await this.database.log.append(hardState(at - 1), [{ type: 0, term: term(1), index: index(at), data: DATA }])
      this.#disk.acknowledged = at
      await this.#commit()
    }
  }

  /** Installs a leader's snapshot that is `ahead` entries ahead of the log. */
  async receive(ahead: number): Promise<void> {
    const { directories } = this.#disk
    const at = this.#last + ahead
    const directory = otherDirectory(this.#store.directory)
    const store = { directory, backend: await directories.open(directory) }
    const isIndex = ({ key }: BackendRow): boolean => Buffer.from(key).toString() === 'consistent_index'
    await store.backend.write(stateRows(at).map((row) => (isIndex(row) ? { ...row, key: RECEIVED_INDEX } : row)))
    await this.database.onReceived(store.backend, snapshotAt(at))
    await this.database.log.install(snapshotAt(at), hardState(at), [])
    this.#disk.acknowledged = this.#last = at
    await completeStore(directories, store)
    const old = this.#store
    this.#store = store
    await this.backend.switchTo(store.backend).idle()
    await discardStore(directories, old)
  }

  /** Moves the time, and waits for the work of each tick. */
  async wait(ms: number): Promise<void> {
    await settled()
    for (let left = ms; left > 0; left -= 1000) {
      this.clock.tick(Math.min(left, 1000))
      await settled()
    }
  }

  async stop(): Promise<void> {
    await this.database.stop()
    await this.database.log.close()
    await this.database.close()
    await this.backend.close()
  }

  async #start(intervalMs: number | undefined): Promise<void> {
    const disk = this.#disk
    const { fs, directories } = disk
    const { walDir, snapDir } = PLACES
    const parts = { fs, directories, logger: silentLogger, clock: this.clock }
    await fs.makeDirectory(snapDir)
    await runDiskSteps(PLACES, fs, directories, { keepsDatabase: true })
    const opened = await openNewestStore(parts)
    if (!(await hasWal(fs, walDir))) await (await createWal(fs, walDir, snapDir, IDS, OPTIONS)).close()
    const { wal, recovered } = await openWal(fs, walDir, snapDir, OPTIONS, await logStartMax(directories, opened))
    this.recovered = recovered
    this.#store = await catchUpStore(parts, opened, recovered.snapshot)
    const backend = (this.backend = new SwitchedBackend(this.#store.backend))
    this.#last = recovered.entries.at(-1)?.index ?? recovered.snapshot?.index ?? 0
    if (this.#last < disk.acknowledged) throw new Error(`entry ${disk.acknowledged} is lost`)
    this.database = await KeptDatabase.open(
      {
        ...parts,
        logger: this.logger,
        walDir,
        snapDir,
        backend,
        membership: disk.membership,
        intervalMs,
        freeBytes: async () => disk.freeBytes,
        keptFreeBytes: () => KEPT_FREE_BYTES,
        wish: async () => disk.wish,
      },
      { log: wal, recovered },
    )
    this.database.start(this)
    if (this.#last > 0) await this.#commit()
  }

  async #commit(): Promise<void> {
    await this.database.log.append(hardState(this.#last), [])
    const old: BackendRow[] = []
    for await (const slice of this.backend.scan('authRoles', EMPTY_BYTES, undefined)) {
      for (const { key } of slice) old.push({ bucket: 'authRoles', key, value: undefined })
    }
    const { clusterVersion } = this.#disk.membership
    const rows = [...old, ...stateRows(this.#last)]
    if (clusterVersion !== undefined) {
      rows.push({ bucket: 'cluster', key: Buffer.from('clusterVersion'), value: Buffer.from(clusterVersion) })
    }
    await this.backend.write(rows)
  }
}
