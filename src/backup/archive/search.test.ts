// Archives random histories on a simulated clock, restores every revision, and compares it with the model. Between any
// two steps a lease may change, an upload end or fail, a log fill up or age, and a watch or an archiver start again.
// Some seeds also set the clock back, and some begin new timelines.
// Writing, resuming, pruning and restoring are the real code; `SimulatedArchiver` stands in for the session.

import assert from 'node:assert/strict'
import t from 'tap'
import { TestingArchive } from '#support/backup/archive/archive.ts'
import { History, watchResponse } from '#support/backup/archive/history.ts'
import { hasFixedSeeds, type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { EMPTY_BYTES, leaseId } from '../../base/index.ts'
import { noMetrics, silentLogger } from '../../env/index.ts'
import { Archive } from './archive.ts'
import { LogWriter } from './archiver/log-writer.ts'
import { archiverMetrics } from './archiver/metrics.ts'
import { prune } from './archiver/prune.ts'
import { findResumePoint } from './archiver/resume.ts'
import { verifyArchive } from './inspect.ts'
import { encodeLeases } from './lease-log.ts'
import { fullSnapshotName } from './names.ts'
import { encodeRecord, RecordKind } from './records.ts'
import { RevisionJoiner } from './revisions.ts'
import type { ArchiveStore, ArchiveWriter } from './store.ts'

const SEEDS = hasFixedSeeds() ? 7 : 20
const STEPS = 300
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

class SettableClock extends HandClock {
  behindMs = 0

  override wallMs(): number {
    return super.wallMs() - this.behindMs
  }
}

const timelineOf = ({ starts }: World): string => String(starts.at(-1)).padStart(8, '0')

interface World {
  readonly random: SeededRandom
  readonly clock: SettableClock
  readonly history: History
  readonly files: TestingArchive
  /** Archivers may end a log after a fragment, and omit the last one of a repeated revision, as up to 0.6.0. */
  readonly isOld: boolean
  /** Newest revision that an archiver has reported as durable. */
  durable: number
  /** First revision of each timeline. */
  readonly starts: number[]
}

class SimulatedArchiver {
  readonly #world: World
  readonly #revisions: RevisionJoiner
  readonly #stopping = new AbortController()
  readonly #log: LogWriter
  #isKilled = false
  /** Rest of the response that is arriving in fragments, and the first revision of the next one. */
  #unsent: Uint8Array[] = []
  #next = 0

  constructor(world: World, revisions: RevisionJoiner) {
    const { random, clock, files } = world
    this.#world = world
    this.#revisions = revisions
    const store: ArchiveStore = {
      location: files.location,
      logBytesMax: random.pick([1, 150, 600]),
      logAgeMaxMs: random.pick([2_000, 60_000]),
      appendPauseMs: 0,
      aheadBytesMax: 0,
      list: () => files.list(),
      open: (name) => files.open(name),
      save: () => files.save(),
      remove: (name) => files.remove(name),
      create: (name) => this.#create(name),
    }
    this.#log = new LogWriter({
      store,
      clock,
      logger: silentLogger,
      metrics: archiverMetrics(noMetrics),
      writer: random.bytes(4).toString('hex'),
      syncIntervalMs: random.pick([1, 100]),
      signal: this.#stopping.signal,
      onDurable: (revision) => (world.durable = Math.max(world.durable, revision)),
    })
  }

  /** Newest revision that it has received. */
  get complete(): number {
    return this.#revisions.complete
  }

  watch(): Promise<void> {
    this.#revisions.restart()
    this.#unsent = []
    this.#next = this.#revisions.complete
    return this.#log.begin({ timeline: timelineOf(this.#world), cluster: 'c', after: this.#next })
  }

  async receive(): Promise<void> {
    const { random, history, clock, isOld } = this.#world
    const isFirst = this.#unsent.length === 0
    if (isFirst) {
      const to = this.#next + random.pick([0, 0, 1, 2])
      while (history.revision < to) history.toggle(KEYS.slice(random.below(KEYS.length)))
      this.#unsent = history.events(this.#next, to)
      this.#next = to + 1
    }
    const events = this.#unsent.splice(0, random.pick([1, 2, 3, 8]))
    const fragment = this.#unsent.length > 0
    const isRepeated = history.events(this.#revisions.complete).includes(events.at(-1)!)
    assert.equal(this.#revisions.take(events, fragment), 'ok')
    if (isRepeated && !fragment && (isFirst || isOld)) return
    const isWhole = !fragment || (isOld && random.chance(70))
    await this.#log.events(watchResponse(events, fragment), clock.wallMs(), this.#revisions.complete, isWhole)
  }

  changeLease(): Promise<void> {
    const { random, clock } = this.#world
    const leases = new Map([[leaseId(1n), 1 + random.below(100)]])
    this.#log.setLeases(leases, clock.wallMs())
    return this.#log.note(encodeRecord(RecordKind.leaseChanges, clock.wallMs(), encodeLeases(clock.wallMs(), leases)))
  }

  /** An upload that is under way may end after the next archiver has started. */
  stop(): Promise<void> {
    this.#isKilled = this.#world.random.chance(50)
    this.#stopping.abort()
    return this.#log.close()
  }

  async #create(name: string): Promise<ArchiveWriter> {
    const { random, clock, files } = this.#world
    if (this.#isKilled || (await files.list()).some((file) => file.name === name)) throw new Error('cannot create')
    files.append(name, EMPTY_BYTES)
    const append = async (bytes: Uint8Array): Promise<void> => {
      if (this.#isKilled) throw new Error('killed')
      await new Promise<void>((resolve) => clock.after(random.pick([1, 150, 400]), resolve))
      if (this.#isKilled) files.append(name, bytes.subarray(0, random.below(bytes.length + 1)))
      if (this.#isKilled || random.chance(5)) throw new Error('the upload failed')
      files.append(name, bytes)
    }
    return { append, close: async () => undefined }
  }
}

const startArchiver = async (world: World): Promise<SimulatedArchiver> => {
  const { position, gap } = await findResumePoint(world.files, false)
  assert.equal(gap, undefined)
  const { complete = world.durable, digest } = position?.revisions ?? {}
  // The checksum of a split revision is that of its last part, after which a real archiver begins another timeline.
  const archiver = new SimulatedArchiver(world, new RevisionJoiner(complete, world.isOld ? undefined : digest))
  await archiver.watch()
  return archiver
}

const write = async (world: World): Promise<void> => {
  const { random, clock, history, files } = world
  let snapshotted = 0
  const snapshot = async (revision = world.durable): Promise<void> => {
    if (snapshotted >= revision) return
    snapshotted = revision
    files.append(fullSnapshotName(snapshotted, clock.wallMs(), timelineOf(world)), await history.snapshot(snapshotted))
  }
  await snapshot()
  const archivers = [await startArchiver(world)]
  const feature = random.pick(['none', 'two archivers', 'timelines', 'clock'] as const)
  if (feature === 'two archivers') archivers.push(await startArchiver(world))
  const stopped: Promise<void>[] = []
  for (let step = 0; step < STEPS; step++) {
    const archiver = random.pick(archivers)
    const restart = async (): Promise<void> => {
      stopped.push(archiver.stop())
      archivers[archivers.indexOf(archiver)] = await startArchiver(world)
    }
    const beginTimeline = async (): Promise<void> => {
      if (archiver.complete <= snapshotted) return
      world.starts.push(archiver.complete)
      await snapshot(archiver.complete)
      await archiver.watch()
    }
    await random.weighted<() => unknown>([
      [20, () => archiver.receive()],
      [35, () => archiver.changeLease()],
      [40, () => clock.advance(random.pick([1, 120, 120, 400, 1_000]))],
      [2, () => archiver.watch()],
      [1, feature === 'timelines' ? beginTimeline : restart],
      [feature === 'clock' ? 1 : 0, () => (clock.behindMs += random.pick([1500, 20_000]))],
      [2, snapshot],
    ])()
  }
  await Promise.all([...stopped, ...archivers.map((archiver) => archiver.stop()), clock.advance(10_000)])
}

/** Returns the number of logs that begin inside a revision. */
const check = async ({ files, history, durable, starts }: World, isPruned: boolean): Promise<number> => {
  const archive = await Archive.open(files)
  for (const { id, fulls } of archive.timelines) {
    const end = starts.find((start) => start > Number(id)) ?? Infinity
    const newest = await history.restore(archive, { kind: 'newest' }, id)
    assert.ok(newest >= Math.min(durable, end) && newest <= end, `${durable} was durable, ${id} ends at ${newest}`)
    // After pruning, `verifyArchive` stands in for the restores from later snapshots.
    for (let revision = fulls[0]!.revision; revision < ((isPruned && fulls[1]?.revision) || newest); revision++) {
      assert.equal(await history.restore(archive, { kind: 'revision', revision }, id), revision)
    }
  }
  for await (const { problem } of verifyArchive(archive)) assert.equal(problem, undefined)
  const timeline = archive.timelines.at(-1)!
  // In the order of their creation, which names do not tell if the clock was set back.
  const created = await files.list()
  let splits = 0
  for (const log of timeline.logs) {
    const isLast = created.findLast(({ name }) => name.endsWith(`${log.writer}.events`))!.name === log.name
    if (!isLast && (await archive.scan(log)).ending === 'open') splits++
  }
  return splits
}

/** Resolves with the number of logs that began inside a revision. */
const simulate = async (seed: number, isOld: boolean): Promise<number> => {
  const [random, clock, history, files] = [seededRandom(seed), new SettableClock(), new History(), new TestingArchive()]
  history.toggle(KEYS)
  const world = { random, clock, history, files, isOld, durable: history.revision, starts: [history.revision] }
  try {
    await write(world)
    const splits = await check(world, false)
    // Readers of 0.6.0 do not join the parts.
    assert.ok(isOld || splits === 0, 'a log begins inside a revision')
    const keepMs = random.below(clock.monotonicMs())
    await prune({
      store: files,
      logger: silentLogger,
      nowMs: clock.wallMs(),
      keepMs,
      currentTimeline: timelineOf(world),
    })
    await check(world, true)
    return splits
  } catch (cause) {
    throw new Error(`seed ${seed}: ${String(cause)}`, { cause })
  }
}

t.test('no log begins inside a revision, and every revision is restored', async (t) => {
  for (const seed of seedsToRun(SEEDS)) t.equal(await simulate(seed, false), 0)
})

t.test('every revision is restored from logs that begin inside revisions', async (t) => {
  let splits = 0
  for (const seed of seedsToRun(SEEDS)) splits += await simulate(seed, true)
  if (hasFixedSeeds()) t.ok(splits > 20, `${splits} such logs`)
})
