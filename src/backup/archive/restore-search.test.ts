// Draws archives with several timelines, pauses and leases, and compares all that is read from them with the model.
// Each seed then does one thing to its archive: it prunes it, corrupts a file, falsifies a snapshot, or loses a key.

import assert from 'node:assert/strict'
import t from 'tap'
import { TestingArchive } from '#support/backup/archive/archive.ts'
import { type DrawnLog, DrawnTimeline, LOG_AGE_MAX_MS, UNLISTED_LEASE } from '#support/backup/archive/drawn.ts'
import { textOf } from '#support/backup/archive/history.ts'
import { forSeeds, hasFixedSeeds, type SeededRandom, seedsToRun } from '#support/base.ts'
import { concatBytes, leaseId, NO_LEASE } from '../../base/index.ts'
import { KeyRefused, silentLogger } from '../../env/index.ts'
import { leasepb, mvccpb } from '../../proto/index.ts'
import type { SecretKey } from '../../storage/encryption/index.ts'
import { BboltCorrupt, encodeMetaRows, type LeafRow, memorySource } from '../../storage/index.ts'
import type { VerifyFinding } from '../snapshot/index.ts'
import { Archive } from './archive.ts'
import { prune } from './archiver/prune.ts'
import { findResumePoint } from './archiver/resume.ts'
import { listTimelines, verifyArchive } from './inspect.ts'
import { RECORD_INTERVAL_MAX_MS } from './log-scan.ts'
import { findCorruptTail } from './lost-end.ts'
import type { MergedState } from './merge.ts'
import { effectiveRestoreTime, listPauses, type ArchiverPause } from './pauses.ts'
import { findPointInTime, NotInArchive, type RecoveryTarget } from './point-in-time.ts'
import { type LogItem, readRecords } from './records.ts'
import { replayArchive } from './replay.ts'
import { openPointInTime } from './restore.ts'
import { SealedStore } from './sealed-store.ts'
import type { ArchiveStore } from './store.ts'

const rowsOf = async ({ buckets }: MergedState, bucket: string): Promise<LeafRow[]> =>
  (await Array.fromAsync(buckets.find(({ name }) => name === bucket)!.rows())).flat()

const rejected = (findings: readonly VerifyFinding[]): string[] =>
  findings.filter(({ problem }) => problem !== undefined).map(({ part }) => part)

const pausesOf = ({ marks }: DrawnTimeline): ArchiverPause[] =>
  marks.slice(1).flatMap(({ timeMs, revision }, i) => {
    const isPause = timeMs - marks[i]!.timeMs > RECORD_INTERVAL_MAX_MS && revision > marks[i]!.revision
    return isPause ? [{ fromMs: marks[i]!.timeMs, toMs: timeMs }] : []
  })

/** The point in time that a target names. */
interface Point {
  readonly timeline: DrawnTimeline
  readonly revision: number
  readonly timeMs: number
}

class Run {
  readonly #random: SeededRandom
  readonly #files = new TestingArchive()
  readonly #store: SealedStore
  /** Oldest first; they do not overlap in time. */
  readonly #timelines: DrawnTimeline[] = []
  /** One for each timeline, if the archive is encrypted. */
  readonly #keys: SecretKey[]
  #readers = 0

  constructor(random: SeededRandom, needsKeys: boolean) {
    this.#random = random
    for (let left = random.pick([1, 2, 2, 3]); left > 0; left--)
      this.#timelines.push(new DrawnTimeline(random, (this.#timelines.at(-1)?.nowMs ?? 1e9) + random.pick([1e3, 1e5])))
    const encrypts = needsKeys || random.chance(20)
    this.#keys = encrypts ? this.#timelines.map(({ id }) => ({ id, secret: random.bytes(32) })) : []
    const files = this.#files
    const store: ArchiveStore = {
      location: files.location,
      logBytesMax: Infinity,
      logAgeMaxMs: LOG_AGE_MAX_MS,
      appendPauseMs: 0,
      aheadBytesMax: random.pick([0, 1000, Infinity]),
      list: async () => (await files.list()).sort((a, b) => (a.name < b.name ? -1 : 1)),
      remove: (name) => files.remove(name),
      create: async (name) => ({ append: async (bytes) => files.append(name, bytes), close: async () => undefined }),
      open: async (name) => {
        const reader = await files.open(name)
        this.#readers++
        return { ...reader, close: async () => void this.#readers-- }
      },
      save: async (chunks, nameOf) => {
        const bytes = concatBytes(await Array.fromAsync(chunks))
        const name = await nameOf(memorySource('', bytes))
        await files.remove(name)
        files.append(name, bytes)
        return name
      },
    }
    this.#store = new SealedStore(store, this.#keys)
  }

  async play(event: (typeof EVENTS)[number]): Promise<void> {
    for (const [i, { logs, fulls, history }] of this.#timelines.entries()) {
      this.#store.useKeys(this.#keys.slice(i))
      for (const { name, revision } of fulls) await this.#save(name, history.snapshot(revision))
      for (const { name, records } of logs)
        await (await this.#store.create(name)).append(concatBytes(records.map(({ bytes }) => bytes)))
    }
    this.#store.useKeys(this.#keys)
    await this.#checkLists()
    await this.#checkResume()
    await this.#checkTarget({ kind: 'newest' })
    for (let i = 0; i < 2; i++) {
      const { timeMs, revision } = this.#drawMoment()
      await this.#checkTarget({ kind: 'revision', revision })
      await this.#checkTarget({ kind: 'time', timeMs })
    }
    await this[event](this.#random.pick(this.#timelines))
    await new Promise(setImmediate)
    assert.equal(this.#readers, 0, 'a file stays open')
  }

  /** Every time that is kept is restored as before, and nothing stays that is long out of date. */
  async prune(): Promise<void> {
    const [oldestMs, current] = [this.#drawMoment().timeMs, this.#timelines.at(-1)!]
    const options = { store: this.#store, logger: silentLogger, currentTimeline: current.id }
    const removed = await prune({ ...options, nowMs: oldestMs + 1e7, keepMs: 1e7 })
    const isOver = ({ nowMs }: DrawnTimeline): boolean =>
      this.#timelines.some(({ fulls }) => nowMs < fulls[0]!.timeMs && fulls[0]!.timeMs <= oldestMs)
    for (const timeline of this.#timelines) {
      const first = isOver(timeline) ? Infinity : (timeline.fulls.findLast((f) => f.timeMs <= oldestMs)?.revision ?? 0)
      for (const { name, revision } of timeline.fulls) assert.equal(removed.includes(name), revision < first, name)
      for (const { name, after, records } of timeline.logs)
        assert(removed.includes(name) || records.at(-1)!.revision >= first || this.#isIdle(timeline, after), name)
    }
    for (const timeMs of [oldestMs, Math.max(oldestMs + 1000, this.#drawMoment().timeMs)])
      await this.#checkTarget({ kind: 'time', timeMs })
    assert.deepEqual(await this.#verify(), [])
  }

  async corruptLog(timeline: DrawnTimeline): Promise<void> {
    for (let i = 0; i < 4; i++) {
      const log =
        i === 0 ? timeline.logs.at(-1)! : this.#random.weighted(timeline.logs.map((one) => [one.records.length, one]))
      const file = await this.#files.open(log.name)
      await this.#corruptRecord(timeline, log)
      await this.#files.remove(log.name)
      this.#files.append(log.name, await file.read(0, file.sizeBytes))
    }
  }

  /** A corrupt record costs only the restores that read across it, and none if another archiver has a copy. */
  async #corruptRecord(timeline: DrawnTimeline, log: DrawnLog): Promise<void> {
    const random = this.#random
    const stored: LogItem[] = (await Array.fromAsync(readRecords(await this.#files.open(log.name)))).flat()
    const pos = random.below(stored.length)
    // Byte 16 is the first of the payload.
    await this.#flip(log.name, stored[pos]!.position + random.pick([random.below(16), 16]))
    assert.equal((await this.#verify())[0], log.name)
    const hit = log.records[pos]!.revision
    const hasCopy = timeline.logs[0]!.timeMs === timeline.logs[1]?.timeMs
    const archive = await Archive.open(this.#store)
    const end = timeline.history.revision
    for (const revision of new Set([hit - 1, hit, hit + 1, hit + 2, end])) {
      const base = timeline.fulls.findLast((full) => full.revision <= revision)?.revision
      if (base === undefined || revision > end) continue
      const mayFail = !hasCopy && revision >= hit && revision > base && base <= hit
      await this.#restore(archive, timeline, revision).catch((error: unknown) => {
        if (!mayFail || !(error instanceof NotInArchive)) throw error
      })
    }
    if (timeline !== this.#timelines.at(-1)) return assert.equal(await findCorruptTail(archive), undefined)
    const newest = await findPointInTime(archive, { kind: 'newest' })
    assert(newest.revision === end || (await findCorruptTail(archive)) !== undefined, 'the end is lost unnoticed')
    // An archiver continues only what can be restored.
    const { position } = await findResumePoint(this.#store, true)
    if (position?.timeline === timeline.id) await this.#restore(archive, timeline, position.revisions.complete)
  }

  /** Restores and replays pass over a snapshot that is corrupt, or has another revision than its name. */
  async corruptSnapshot(timeline: DrawnTimeline): Promise<void> {
    const { fulls, history } = timeline
    const full = this.#random.pick(fulls)
    if (this.#random.chance(30)) await this.#save(full.name, history.snapshot(full.revision - 1))
    else await this.#flip(full.name, 100 + this.#random.below(8000))
    assert.deepEqual(await this.#verify(), [full.name])
    const restored = this.#restore(await Archive.open(this.#store), timeline, full.revision)
    if (full === fulls[0]) await assert.rejects(restored, BboltCorrupt)
    else assert.equal((await restored).corruptions, 1)
    const sound = this.#timelines.map((each) => each.fulls.filter((other) => other !== full))
    const findings = await this.#replay(full.name)
    assert.deepEqual(rejected(findings), fulls.length > 1 ? [] : [`replay of the newest state of span ${timeline.id}`])
    assert.deepEqual(
      findings.flatMap(({ facts }) => facts['to'] ?? []),
      sound.flatMap((each) => each.slice(1).map(({ revision }) => revision)),
    )
  }

  /** A replay names the key in which a snapshot differs from the log before it. */
  async falsifySnapshot(): Promise<void> {
    const { fulls, history } = this.#timelines.findLast((each) => each.fulls.length > 1) ?? this.#timelines[0]!
    const [base, { name, revision }] = [fulls.at(-2), fulls.at(-1)!]
    const changes = history.changes(revision)
    const { name: key } = this.#random.pick(changes)
    const victim = changes.findLast((each) => each.name === key)!
    // Without its newest row, a snapshot would be of another revision.
    const mayLack = victim.main < revision
    if (base === undefined || (victim.isDelete && !mayLack)) return assert.deepEqual(rejected(await this.#replay()), [])
    let rows = changes.filter((each) => (victim.isDelete ? each !== victim : each.name !== key)).map(({ row }) => row)
    let text = victim.isDelete ? 'is in the snapshot, but' : 'is restored, but'
    if (!victim.isDelete && (!mayLack || this.#random.chance(70))) {
      const [field, fields] = this.#random.pick(FALSE_FIELDS)
      const value = mvccpb.KeyValueCodec.encode(Object.assign(mvccpb.KeyValueCodec.decode(victim.row.value), fields))
      rows = changes.map(({ row }) => (row === victim.row ? { ...row, value } : row))
      text = `is restored with ${field}`
    }
    await this.#save(name, history.snapshot(revision, rows))
    const findings = await this.#replay()
    assert.deepEqual(rejected(findings), [`replay from ${base.name}`])
    assert.match(findings.map(({ problem }) => problem).join(''), new RegExp(`: key "?${key}"? ${text}`))
  }

  /** A timeline without its key is refused, and no other takes its place. */
  async loseKey(timeline: DrawnTimeline): Promise<void> {
    assert(this.#store.useKeys(this.#keys.filter(({ id }) => id !== timeline.id)))
    const archive = await Archive.open(this.#store)
    assert.deepEqual(
      (await listTimelines(archive)).map((range) => range.timeline),
      this.#timelines.filter((each) => each !== timeline).map(({ id }) => id),
    )
    for (const target of [{ kind: 'newest' }, { kind: 'time', timeMs: this.#drawMoment().timeMs }] as const) {
      if (this.#pointOf(target)?.timeline !== timeline) await this.#checkTarget(target)
      else await assert.rejects(findPointInTime(archive, target), KeyRefused)
    }
    const { revision } = timeline.history
    if (timeline === this.#timelines.at(-1)) {
      await assert.rejects(findPointInTime(archive, { kind: 'revision', revision }), KeyRefused)
      const { position, gap } = await findResumePoint(this.#store, true)
      assert(position === undefined && gap !== undefined, 'an older timeline is continued')
    } else await this.#checkResume()
    await assert.rejects(findResumePoint(this.#store, false), KeyRefused)
    // The key may be found again.
    const options = { store: this.#store, logger: silentLogger, currentTimeline: undefined }
    await prune({ ...options, nowMs: timeline.nowMs + 1e7, keepMs: 1e7 })
    this.#store.useKeys(this.#keys)
    await this.#restore(await Archive.open(this.#store), timeline, revision)
  }

  async #checkLists(): Promise<void> {
    const archive = await Archive.open(this.#store)
    assert.deepEqual(
      (await listTimelines(archive)).map((one) => [one.firstRevision, one.firstMs, one.lastRevision, one.lastMs]),
      this.#timelines.map(({ fulls, history, nowMs }) => [
        fulls[0]!.revision,
        fulls[0]!.timeMs,
        history.revision,
        nowMs,
      ]),
    )
    assert.equal(await findCorruptTail(archive), undefined)
    for (const [i, timeline] of this.#timelines.entries()) {
      const listed = await listPauses(archive, archive.timelines[i]!)
      // The list may lack pauses of an archiver that kept running.
      const isOwed = ({ toMs }: ArchiverPause): boolean =>
        timeline.startsMs.includes(toMs) || listed.some((p) => p.toMs === toMs)
      assert.deepEqual(listed, pausesOf(timeline).filter(isOwed))
    }
  }

  async #checkResume(): Promise<void> {
    const { id, history, ttls, logs } = this.#timelines.at(-1)!
    const { position, gap, leases } = await findResumePoint(this.#store, true)
    const { revisions, timeline } = position!
    assert.deepEqual([timeline, revisions.complete, gap], [id, history.revision, undefined])
    // Without events in the newest log, checksum and leases may come from an older one.
    if (logs.at(-1)!.after === history.revision) return
    assert.deepEqual(leases, ttls)
    const events = history.events(history.revision)
    assert.equal(revisions.take([...events, events[0]!], false), 'other-history')
    assert.equal(revisions.take(history.events(history.revision - 1, history.revision), false), 'ok')
  }

  #drawMoment(): Omit<Point, 'timeline'> {
    const { pick } = this.#random
    const { marks, fulls } = pick(this.#timelines)
    const { timeMs, revision } = pick(pick([marks, marks, fulls]))
    return { timeMs: timeMs + pick([-1, 0, 0, 1, 15_000, 15_001]), revision: revision + pick([-1, 0, 0, 1]) }
  }

  #pointOf(target: RecoveryTarget): Point | undefined {
    for (const timeline of this.#timelines.toReversed()) {
      if (target.kind === 'revision') {
        const mark = timeline.marks.find(({ revision }) => revision === target.revision)
        if (mark !== undefined) return { ...mark, timeline }
      } else {
        const timeMs = target.kind === 'time' ? target.timeMs : Number.MAX_VALUE
        const mark = timeline.marks.findLast((each) => each.timeMs <= timeMs)
        if (mark !== undefined) return { timeline, revision: mark.revision, timeMs }
      }
    }
    return undefined
  }

  /** Reports whether an archiver started at this revision, and its first log ended without any event. */
  #isIdle({ logs }: DrawnTimeline, revision: number): boolean {
    const writers = logs.filter(({ after }) => after === revision).map(({ writer }) => writer)
    return new Set(writers).size < writers.length
  }

  async #checkTarget(target: RecoveryTarget): Promise<void> {
    const [archive, point] = [await Archive.open(this.#store), this.#pointOf(target)]
    if (point === undefined) return assert.rejects(findPointInTime(archive, target), NotInArchive)
    const { timeline, revision, timeMs } = point
    const { leases, guessedLeases } = await this.#restore(archive, timeline, revision, target)
    const attached = new Set(timeline.history.live(revision).map(({ lease }) => lease))
    assert.deepEqual(
      [leases.get(UNLISTED_LEASE), guessedLeases],
      attached.has(UNLISTED_LEASE) ? [60, 1] : [undefined, 0],
    )
    assert(!leases.has(NO_LEASE))
    // At the revision of a snapshot, a restore reads the leases from the last log that begins there, however late.
    const isLate =
      timeline.fulls.some((full) => full.revision === revision) &&
      timeline.logs.some((log) => log.after === revision && log.timeMs > timeMs)
    for (const { id, ttl, firstMs, lastMs } of timeline.leases) {
      const isListed = firstMs <= timeMs && timeMs < lastMs
      // The listing of a later archiver does not tell when a lease has ended, and a log without events is passed over.
      const mayLack =
        isListed && ((lastMs < Infinity && timeMs < timeline.startsMs.at(-1)!) || this.#isIdle(timeline, revision))
      if (attached.has(id) || !(isLate || mayLack))
        assert.equal(leases.get(id), isListed || attached.has(id) ? ttl : undefined, `lease ${id}`)
    }
    if (target.kind !== 'time') return
    const pause = pausesOf(timeline).find(({ fromMs, toMs }) => fromMs < timeMs && timeMs < toMs)
    assert.equal(
      await effectiveRestoreTime(
        archive,
        archive.timelines.find(({ id }) => id === timeline.id)!,
        timeMs,
      ),
      timeMs > timeline.nowMs + RECORD_INTERVAL_MAX_MS ? timeline.nowMs : pause?.fromMs,
    )
  }

  /** Restores with random limits, and compares the keys. Without a target it names the timeline and the revision. */
  async #restore(archive: Archive, { id, history }: DrawnTimeline, revision: number, target?: RecoveryTarget) {
    const [changes, live] = [history.changes(revision), history.live(revision)]
    const sizeBytes = changes.reduce((sum, { row }) => sum + row.key.length + row.value.length, 0)
    const historyBytesMax = sizeBytes - this.#random.pick([0, 0, 1])
    const bumpRevision = this.#random.pick([0, 0, 0, 5])
    let corruptions = 0
    const { state, timeline, close } = await openPointInTime({
      archive,
      ...(target === undefined ? { target: { kind: 'revision', revision }, timeline: id } : { target }),
      historyBytesMax,
      bumpRevision,
      onCorruption: () => void corruptions++,
    })
    const isCompacted = bumpRevision > 0 || historyBytesMax < sizeBytes
    assert.deepEqual(
      [timeline.id, state.revision, state.keys, state.bumpRevision, state.isCompacted],
      [id, revision, live.length, bumpRevision, isCompacted],
    )
    const kept = changes.filter((each) => !isCompacted || each.main === revision || live.includes(each))
    assert.equal((await rowsOf(state, 'key')).map(textOf).join(), kept.map(({ row }) => textOf(row)).join())
    const meta = (await rowsOf(state, 'meta')).map(textOf)
    for (const row of encodeMetaRows({ scheduledCompactRevision: revision, finishedCompactRevision: revision }))
      assert.equal(meta.includes(textOf(row)), isCompacted)
    const rows = await rowsOf(state, 'lease')
    assert.equal(rows.map(textOf).join(), rows.map(textOf).sort().join(), 'leases are out of order')
    await close()
    const leases = new Map(rows.map(({ value }) => leasepb.LeaseCodec.decode(value)).map((one) => [one.id, one.ttl]))
    return { leases, guessedLeases: state.guessedLeases, corruptions }
  }

  async #verify(): Promise<string[]> {
    return rejected(await Array.fromAsync(verifyArchive(await Archive.open(this.#store))))
  }

  async #replay(...unreadable: string[]): Promise<VerifyFinding[]> {
    const archive = await Archive.open(this.#store)
    return Array.fromAsync(replayArchive({ archive, unreadable: new Set(unreadable), sourceFor: () => this.#store }))
  }

  async #save(name: string, content: Promise<Uint8Array>): Promise<void> {
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield await content
    }
    await this.#store.save(chunks(), async () => name)
  }

  async #flip(name: string, position: number): Promise<void> {
    const file = await this.#files.open(name)
    const bytes = Buffer.from(await file.read(0, file.sizeBytes))
    bytes[position]! ^= 1 << this.#random.below(8)
    await this.#files.remove(name)
    this.#files.append(name, bytes)
  }
}

const FALSE_FIELDS: readonly (readonly [string, Partial<mvccpb.KeyValue>])[] = [
  ['create revision', { createRevision: 1 }],
  ['version', { version: 1000 }],
  ['lease', { lease: leaseId(2000n) }],
  ['another value', { value: Buffer.from('v0') }],
]
const EVENTS = ['prune', 'corruptLog', 'corruptSnapshot', 'falsifySnapshot', 'loseKey'] as const

t.test('an archive gives the state of the model, or refuses for a reason', () =>
  forSeeds(seedsToRun(hasFixedSeeds() ? 5 : 150, [175, 190]), (random, seed) => {
    const event = EVENTS[seed % EVENTS.length]!
    return new Run(random, event === 'loseKey').play(event)
  }),
)
