// Runs the whole archiver through weeks of a site's life: writes, quiet hours and days, restarts, outages longer than
// `--keep`, new clusters, changes of users, and switches of authentication. After each step:
//
// - the newest state restores, with the keys, users and authentication of the model;
// - the last state of a lost cluster restores until its successor is older than `--keep`;
// - if the newest state does not restore, `verify --replay` fails. Each seed ends by losing its files one by one.

import assert from 'node:assert/strict'
import t from 'tap'
import { HOUR_MS, TestingArchive } from '#support/backup/archive/archive.ts'
import { ModelCluster } from '#support/backup/archive/cluster.ts'
import type { History } from '#support/backup/archive/history.ts'
import { forSeeds, hasFixedSeeds, type SeededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { concatBytes } from '../../../base/index.ts'
import { noMetrics, pause, silentLogger } from '../../../env/index.ts'
import { EtcdDatabase, memorySource, openSnapshot } from '../../../storage/index.ts'
import { Archive } from '../archive.ts'
import { oldLogsWithNewChanges, type RecoveryTarget } from '../point-in-time.ts'
import { replayArchive } from '../replay.ts'
import { openPointInTime } from '../restore.ts'
import type { ArchiveStore } from '../store.ts'
import { Archiver } from './archiver.ts'

const DAY_MS = 24 * HOUR_MS
const KEEP_MS = 7 * DAY_MS
/** Time for a reconnection or a request for the state of authentication, and then a snapshot. */
const SETTLE_MS = 7000
const STEPS = 25
const NEWEST = { kind: 'newest' } as const

class Site {
  readonly clock = new HandClock()
  readonly files = new TestingArchive()
  /** Logs whose appends succeed, but do not reach `files`. */
  readonly unlinked = new Set<string>()
  cluster = new ModelCluster(1n)
  /** The archive may have changes in an old log, as archivers up to 0.7.0 wrote them. */
  #mayBeOverdue = false
  readonly #lost: { readonly history: History; readonly timeline: string; readonly replacedMs: number }[] = []
  readonly #errors: string[] = []
  #archiver: Archiver | undefined
  #ids = 0
  readonly #store = {
    location: 'memory',
    logBytesMax: Infinity,
    logAgeMaxMs: HOUR_MS,
    appendPauseMs: 0,
    aheadBytesMax: 0,
    list: () => this.files.list(),
    open: (name) => this.files.open(name),
    remove: (name) => this.files.remove(name),
    create: async (name) => ({
      append: async (bytes) => void (this.unlinked.has(name) || this.files.append(name, bytes)),
      close: async () => undefined,
    }),
    save: async (chunks, nameOf) => {
      const parts: Uint8Array[] = []
      for await (const chunk of chunks) parts.push(chunk)
      const name = await nameOf(memorySource('', concatBytes(parts)))
      assert(
        (await this.files.list()).every((file) => file.name !== name),
        `${name} exists`,
      )
      this.files.append(name, concatBytes(parts))
      return name
    },
  } satisfies ArchiveStore

  async start(): Promise<void> {
    const { clock, cluster } = this
    const newId = (): string => String(++this.#ids).padStart(8, '0')
    this.#archiver = new Archiver({
      store: this.#store,
      encrypts: false,
      clock,
      logger: {
        ...silentLogger,
        error: (_, fields) => void (fields?.error instanceof Error && this.#errors.push(fields.error.message)),
      },
      metrics: noMetrics,
      writer: newId(),
      newTimeline: newId,
      endpoints: { watch: cluster.endpoints(clock), fulls: cluster.endpoints(clock) },
      fullEveryMs: DAY_MS,
      keepMs: KEEP_MS,
      syncIntervalMs: 100,
      leaseIntervalMs: 5000,
    })
    await this.#archiver.open()
  }

  stop(): Promise<void> {
    return this.#archiver!.close()
  }

  /** Stops the archiver for `ms`. `change` runs before its return. */
  async outage(ms: number, change?: () => unknown): Promise<void> {
    await this.stop()
    this.clock.skip(ms)
    await change?.()
    await this.start()
  }

  async replaceCluster(id: bigint): Promise<void> {
    const timeline = (await Archive.open(this.files)).timelines.at(-1)!.id
    this.#lost.push({ history: this.cluster.history, timeline, replacedMs: this.clock.wallMs() })
    this.cluster = new ModelCluster(id)
  }

  /** A write arrives with the new watch. With `isOld` it goes into the open log at any age, as up to 0.7.0. */
  async restartMember(isOld: boolean): Promise<void> {
    this.#mayBeOverdue ||= isOld
    if (isOld) this.#store.logAgeMaxMs = Infinity
    this.cluster.restart()
    this.cluster.toggle(['a'])
    await this.clock.advance(SETTLE_MS)
    this.#store.logAgeMaxMs = HOUR_MS
  }

  closeLogsAfter(ms: number): void {
    this.#store.logAgeMaxMs = ms
  }

  /** Returns the auth state of the snapshot that a restore uses. */
  async authAt(target: RecoveryTarget): Promise<{ revision: number; enabled: boolean }> {
    const archive = await Archive.open(this.files)
    const { base } = await openPointInTime({ archive, target, bumpRevision: 0, onCorruption: assert.ifError })
    return (await EtcdDatabase.open((await openSnapshot(await this.files.open(base.name))).database)).auth()
  }

  async check(): Promise<void> {
    await this.clock.advance(SETTLE_MS)
    const { history, isAuthEnabled } = this.cluster
    const archive = await Archive.open(this.files)
    assert.deepEqual([...this.#errors, ...this.#archiver!.problems], [])
    assert.equal(await history.restore(archive, NEWEST), history.revision)
    const { state, timeline, base, revision } = await restoreNewest(archive)
    assert.equal(state.isAuthEnabled, isAuthEnabled, 'authentication is restored wrong')
    assert.equal((await this.authAt(NEWEST)).revision, this.cluster.authRevision, 'users are restored wrong')
    if (!this.#mayBeOverdue)
      assert.equal(
        (await oldLogsWithNewChanges(archive, timeline, base, revision)).length,
        0,
        'changes are in an old log',
      )
    for (const { history, timeline, replacedMs } of this.#lost) {
      if (this.clock.wallMs() < replacedMs + KEEP_MS)
        assert.equal(await history.restore(archive, NEWEST, timeline), history.revision)
    }
  }
}

const restoreNewest = (archive: Archive) =>
  openPointInTime({ archive, target: NEWEST, bumpRevision: 0, onCorruption: assert.ifError })

const problemsOfReplay = async (archive: Archive): Promise<string[]> => {
  const problems: string[] = []
  for await (const { problem } of replayArchive({ archive, unreadable: new Set(), sourceFor: () => archive.store }))
    if (problem !== undefined) problems.push(problem)
  return problems
}

const play = async (random: SeededRandom): Promise<void> => {
  const site = new Site()
  const write = (): void => site.cluster.toggle(['a', 'b', 'c'].slice(random.below(3)))
  const switchAuth = (): boolean => (site.cluster.isAuthEnabled = !site.cluster.isAuthEnabled)
  const outage = (change: () => unknown) => site.outage(random.pick([1000, DAY_MS, KEEP_MS + DAY_MS]), change)
  // Only its lower revision shows that a cluster with the same ID is new.
  const replace = () => site.replaceCluster(site.cluster.history.revision > 1 ? 1n : BigInt(site.clock.wallMs()))
  const isOld = random.chance(30)
  const steps: [number, () => unknown][] = [
    [3, write],
    [4, () => site.clock.skip(random.pick([3 * HOUR_MS, DAY_MS, 3 * DAY_MS]))],
    [3, () => site.restartMember(isOld)],
    [random.pick([0, 2]), switchAuth],
    [random.pick([0, 4]), () => site.cluster.authRevision++],
    [random.pick([0, 2]), () => outage(random.pick([write, switchAuth, () => undefined]))],
    [random.pick([0, 2]), () => outage(replace)],
  ]
  await site.start()
  await site.check()
  for (let step = 0; step < STEPS; step++) {
    await random.weighted(steps)()
    await site.check()
  }
  await site.stop()
  assert.deepEqual(await problemsOfReplay(await Archive.open(site.files)), [])
  for (let left = await site.files.list(); left.length > 1; left = await site.files.list()) {
    await site.files.remove(random.pick(left).name)
    const archive = await Archive.open(site.files)
    await restoreNewest(archive).catch(async () =>
      assert.match((await problemsOfReplay(archive)).join(), /not restored/),
    )
  }
}

t.test('the newest state restores with its authentication, and so does that of a lost cluster', () =>
  forSeeds(seedsToRun(hasFixedSeeds() ? 8 : 60), play),
)

t.test('an archive with changes in an old log restores without a further snapshot', async (t) => {
  const site = new Site()
  await site.start()
  for (const step of [
    () => site.cluster.toggle(['b']),
    () => site.clock.skip(DAY_MS),
    () => site.restartMember(true),
    () => site.outage(1000),
  ]) {
    await site.check()
    await step()
  }
  await site.check()
  const { timelines } = await Archive.open(site.files)
  t.same(
    timelines.map(({ fulls }) => fulls.map(({ revision }) => revision)),
    [[1, 2]],
  )
  await site.stop()
})

t.test('a snapshot is repeated only if its own authentication differs from a later report', async (t) => {
  for (const isSwitchedBack of [false, true]) {
    const site = new Site()
    const { cluster } = site
    cluster.onSnapshot = () => void (cluster.isAuthEnabled ||= cluster.snapshots === 1)
    await site.start()
    await site.clock.advance(1000)
    cluster.isAuthEnabled = !isSwitchedBack
    await site.check()
    t.equal(cluster.snapshots, isSwitchedBack ? 2 : 1)
    await site.stop()
  }
})

t.test('frequent changes of users are each archived within seconds, in few files', async (t) => {
  const site = new Site()
  const { cluster, clock } = site
  await site.start()
  await site.check()
  const past: { timeMs: number; revision: number; isEnabled: boolean }[] = []
  for (let i = 0; i < 40; i++) {
    cluster.authRevision++
    if (i >= 20) cluster.isAuthEnabled = i % 2 === 0
    cluster.toggle(['a'])
    await site.check()
    past.push({ timeMs: clock.wallMs() - 1, revision: cluster.authRevision, isEnabled: cluster.isAuthEnabled })
    await clock.advance(1000)
  }
  const { fulls } = (await Archive.open(site.files)).timelines[0]!
  t.equal(fulls.length, 13, 'the first, a burst of ten, the first with authentication, and the newest')
  for (const [i, { timeMs, revision, isEnabled }] of past.entries()) {
    const restored = await site.authAt({ kind: 'time', timeMs })
    if (i < 10) t.equal(restored.revision, revision)
    if (isEnabled) t.ok(restored.enabled)
  }
  clock.skip(600_000)
  cluster.authRevision++
  await site.check()
  t.equal((await Archive.open(site.files)).timelines[0]!.fulls.length, 14, 'one more stays after ten minutes')
  await site.stop()
})

t.test('a slow snapshot delays the next one for users, but not at a stop', async (t) => {
  const site = new Site()
  const { cluster, clock } = site
  await site.start()
  await site.check()
  cluster.onSnapshot = () => pause(clock, 10_000, new AbortController().signal)
  const changeUsers = async (waitMs: number): Promise<number> => {
    cluster.authRevision++
    await clock.advance(waitMs)
    return cluster.snapshots
  }
  t.equal(await changeUsers(SETTLE_MS), 2, 'the first change does not wait')
  t.equal(await changeUsers(40_000), 2)
  t.equal(await changeUsers(25_000), 3)
  cluster.authRevision++
  await Promise.all([site.stop(), clock.advance(12_000)])
  t.equal((await site.authAt(NEWEST)).revision, cluster.authRevision)
})

t.test('a stop gives up a snapshot that keeps failing', async (t) => {
  const site = new Site()
  await site.start()
  await site.check()
  site.cluster.onSnapshot = () => assert.fail('no space')
  site.cluster.authRevision++
  await Promise.all([site.stop(), site.clock.advance(21_000)])
  t.ok(site.cluster.snapshots > 2)
})

t.test('two snapshots of one revision within a second get different names', async () => {
  const site = new Site()
  await site.start()
  await site.clock.advance(500)
  await site.outage(0, () => (site.cluster.isAuthEnabled = true))
  await site.check()
  await site.stop()
})

t.test('a member that does not report its authentication causes no further snapshots', async (t) => {
  const site = new Site()
  Object.assign(site.cluster, { hasAuthStatus: false, isAuthEnabled: true })
  await site.start()
  await site.check()
  await site.outage(HOUR_MS)
  await site.check()
  t.equal(site.cluster.snapshots, 1)
  await site.stop()
})

t.test('a running archiver begins a new span only if a lost log is needed', async (t) => {
  const cases: [string, (site: Site) => unknown, number][] = [
    ['the open log', () => undefined, 2],
    ['a closed log', (site) => site.clock.skip(3 * HOUR_MS), 2],
    ['a log that was closed before any check', (site) => site.closeLogsAfter(1000), 2],
    ['a log of the previous run', (site) => site.outage(1000), 2],
    ['a log before the newest snapshot', (site) => site.clock.skip(DAY_MS), 1],
  ]
  for (const [which, step, spans] of cases) {
    const site = new Site()
    const write = (): void => site.cluster.toggle(['a'])
    for (const next of [() => site.start(), write, step, write]) {
      await next(site)
      await site.check()
    }
    const { name } = (await Archive.open(site.files)).timelines[0]!.logs[0]!
    site.unlinked.add(name)
    await site.files.remove(name)
    await site.clock.advance(300_000)
    write()
    await site.check()
    t.equal((await Archive.open(site.files)).timelines.length, spans, which)
    await site.stop()
  }
})
