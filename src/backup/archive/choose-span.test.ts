import t from 'tap'
import { TestingArchive, timeOf } from '#support/backup/archive/archive.ts'
import { History, watchResponse } from '#support/backup/archive/history.ts'
import { matches } from '#support/match.ts'
import { storedState, withBumpedRevision } from '../snapshot/index.ts'
import { concatBytes, REVISION_BUMP } from '../../base/index.ts'
import { EtcdDatabase, memorySource, openSnapshot, planSnapshotFile } from '../../storage/index.ts'
import { Archive } from './archive.ts'
import { chooseSpan } from './choose-span.ts'
import { fullSnapshotName, logName } from './names.ts'
import type { RecoveryTarget } from './point-in-time.ts'
import { encodeRecord, encodeSeenRevision, encodeStartRecord, RecordKind } from './records.ts'

const at = (second: number): number => timeOf(0) + 1000 * second
const NEWEST = { kind: 'newest' } as const
const toSecond = (second: number): RecoveryTarget => ({ kind: 'time', timeMs: at(second) })
const toRevision = (revision: number): RecoveryTarget => ({ kind: 'revision', revision })

interface Span {
  /** Each letter is a revision that creates or deletes that key. */
  readonly keys: string
  /** Revision of the snapshot, and the second at which the span begins. */
  readonly from: readonly [number, number]
  /** Seconds of the later revisions, and after those of confirmations. */
  readonly seconds?: readonly number[]
  readonly cluster?: string
  readonly bump?: number
  readonly change?: (log: Buffer) => Uint8Array
  /** Second at which another archiver opens a log at the last revision, and gets no further. */
  readonly restart?: number
}

const bumped = async (snapshot: Uint8Array, by: number): Promise<Uint8Array> => {
  const database = await EtcdDatabase.open((await openSnapshot(memorySource('', snapshot))).database)
  const file = await planSnapshotFile(withBumpedRevision(await storedState(database), by).buckets)
  const chunks: Uint8Array[] = []
  for await (const chunk of file.chunks()) chunks.push(Buffer.from(chunk))
  return concatBytes(chunks)
}

/** Returns the letter of the chosen span, or the refusal. The spans are `a`, `b` and so on. */
const choice = async (spans: readonly Span[], target: RecoveryTarget = NEWEST, named?: string): Promise<string> => {
  const files = new TestingArchive()
  for (const [i, { keys, from, seconds = [], cluster = 'c', bump = 0, change, restart }] of spans.entries()) {
    const [id, history, after, startMs] = [`0000000${'abc'[i]}`, new History(), from[0] + bump, at(from[1])]
    for (const key of keys) history.toggle([key])
    files.append(fullSnapshotName(after, startMs, id), await bumped(await history.snapshot(from[0]), bump))
    const records = seconds.map((second, n) =>
      after + n < history.revision
        ? encodeRecord(RecordKind.events, at(second), watchResponse(history.events(after + n + 1), false))
        : encodeRecord(RecordKind.seen, at(second), encodeSeenRevision(history.revision)),
    )
    const start = encodeRecord(RecordKind.start, startMs, encodeStartRecord({ format: 1, cluster, after }))
    const log = Buffer.concat([start, ...records])
    files.append(logName(after, startMs, id, id), change?.(log) ?? log)
    if (restart === undefined) continue
    const again = encodeStartRecord({ format: 1, cluster, after: history.revision })
    files.append(
      logName(history.revision, at(restart), id, '0000000f'),
      encodeRecord(RecordKind.start, at(restart), again),
    )
  }
  const chosen = await chooseSpan(await Archive.open(files), target, named && `0000000${named}`)
  return (typeof chosen === 'string' ? chosen : chosen.manual).replaceAll('0000000', '')
}

const OLD: Span = { keys: 'xyz', from: [1, 0], seconds: [5, 10, 15] }
const ANEW = /began anew.* earlier cluster add --span=a,/
const TWO = /different histories; choose one with --span=. or --span=./
const corrupt = (log: Buffer): Buffer => log.fill(0, log.length - 4)

t.test('the newest span is refused only if it began anew after one with keys', async (t) => {
  const cases: [string, Span[], RegExp][] = [
    ['empty', [OLD, { keys: '', from: [1, 100] }], ANEW],
    ['with the same writes', [OLD, { keys: 'xyz', from: [1, 100], seconds: [101, 102, 103] }], ANEW],
    ['written before the archiver came', [OLD, { keys: 'p', from: [2, 100] }], ANEW],
    ['written beyond the old revision', [OLD, { keys: 'pqrst', from: [6, 100] }], ANEW],
    ['continued after a gap', [OLD, { keys: 'p', from: [2, 100] }, { keys: 'pqrst', from: [6, 200] }], ANEW],
    [
      'after expired locks',
      [
        { keys: 'xx', from: [1, 0], seconds: [5, 10] },
        { keys: '', from: [1, 100] },
      ],
      /^b$/,
    ],
    [
      'after an unused cluster',
      [
        { keys: '', from: [1, 0] },
        { keys: 'p', from: [2, 100] },
      ],
      /^b$/,
    ],
    ['a gap, and all keys expired', [OLD, { keys: 'xyzxyz', from: [7, 100] }], /^b$/],
    [
      'a gap after a lost log',
      [
        { ...OLD, change: (log) => log.subarray(0, 0) },
        { keys: 'xyz', from: [4, 100] },
      ],
      /^b$/,
    ],
    ['restored without a jump', [OLD, { keys: 'xp', from: [2, 100], seconds: [101], cluster: 'd' }], /^b$/],
    ['restored from elsewhere', [OLD, { keys: 'p', from: [2, 100], bump: REVISION_BUMP, cluster: 'd' }], /^b$/],
    ['restored after a new cluster', [OLD, { keys: 'p', from: [2, 100] }, { keys: 'xy', from: [3, 200] }], /^c$/],
  ]
  for (const [what, spans, expected] of cases) matches(t, await choice(spans), expected, what)
  const spans = cases[0]![1]
  t.same([await choice(spans, NEWEST, 'a'), await choice(spans, NEWEST, 'b')], ['a', 'b'])
  t.same([await choice(spans, toSecond(15)), await choice(spans, toSecond(100))], ['a', 'b'])
})

t.test('an archiver that reconnects after a recovery does not prolong the old span', async (t) => {
  const start = encodeRecord(RecordKind.start, at(104), encodeStartRecord({ format: 1, cluster: 'c', after: 4 }))
  const old = { ...OLD, change: (log: Buffer) => Buffer.concat([log, start]) }
  for (const seconds of [[], [110]])
    t.equal(await choice([old, { keys: 'xyz', from: [4, 100], bump: REVISION_BUMP, seconds }]), 'b')
})

t.test('a log with only a start record does not hide how long its span was followed', async (t) => {
  const other: Span = { keys: 'p', from: [1, 7], seconds: [9, 20], cluster: 'd' }
  matches(t, await choice([{ ...OLD, restart: 10 * 3600 }, other], toSecond(12)), TWO)
})

t.test('overlapping spans are refused only if their histories differ', async (t) => {
  const cases: [string, Span, RegExp][] = [
    ['a second archiver', { ...OLD, seconds: [5, 10, 16] }, /^b$/],
    ['one that lagged, and wrote last', { keys: 'xy', from: [1, 0], seconds: [5, 20] }, /^a$/],
    ['one that began at the last revision', { keys: 'xyzp', from: [4, 12], seconds: [20] }, /^b$/],
    ['one that stopped before the first write', { keys: '', from: [1, 0], seconds: [4] }, /^a$/],
    ['another cluster ID', { ...OLD, cluster: 'd' }, TWO],
    ['other changes', { ...OLD, keys: 'xyp' }, TWO],
    ['another snapshot', { keys: 'xyp', from: [4, 12], seconds: [20] }, TWO],
    ['an unused cluster', { keys: '', from: [1, 0], seconds: [10, 20] }, TWO],
    ['a restored copy', { keys: 'x', from: [2, 7], seconds: [17], bump: REVISION_BUMP }, TWO],
  ]
  for (const [what, other, expected] of cases) matches(t, await choice([OLD, other]), expected, what)
  const spans: Span[] = [OLD, { keys: 'xyp', from: [4, 12], seconds: [20] }]
  matches(t, await choice(spans, toSecond(14)), TWO)
  t.same([await choice(spans, toSecond(11)), await choice(spans, NEWEST, 'a')], ['a', 'a'])
})

t.test('a revision is refused only if two spans differ in it', async (t) => {
  const spans: Span[] = [OLD, { keys: 'xyp', from: [2, 100], seconds: [101, 102] }]
  t.same([await choice(spans, toRevision(2)), await choice(spans, toRevision(3))], ['b', 'b'])
  matches(t, await choice(spans, toRevision(4)), TWO)
  t.equal(await choice(spans, toRevision(4), 'a'), 'a')
})

t.test('a time is refused if no archiver followed the cluster then', async (t) => {
  const paused = { ...OLD, seconds: [5, 10, 60] }
  t.match(await choice([paused], toSecond(30)), /no archiver followed .* --span=a --to-revision=3$/)
  t.match(await choice([OLD], toSecond(31)), /no archiver followed .* --span=a --to-revision=4$/)
  t.equal(await choice([{ ...OLD, seconds: [5, 10, 15, 60] }], toSecond(30)), 'a', 'nothing changed')
  const twin = { ...OLD, seconds: [5, 10, 20, 30, 40] }
  t.same([await choice([twin, paused], toSecond(30)), await choice([paused, twin], toSecond(30))], ['a', 'b'])
})

t.test('a corrupt end is refused only if the target may lie in it', async (t) => {
  const broken = { ...OLD, change: corrupt }
  const refusal = /is corrupt from byte .* --span=a --to-revision=3,/
  for (const target of [NEWEST, toSecond(11)]) matches(t, await choice([broken], target), refusal)
  for (const target of [toRevision(3), toSecond(10)]) t.equal(await choice([broken], target), 'a')
  t.equal(await choice([{ ...OLD, change: (log) => log.subarray(0, -4) }]), 'a', 'a killed archiver')
  const later: Span = { keys: 'xyzp', from: [4, 100], seconds: [101] }
  t.equal(await choice([broken, later]), 'b')
  matches(t, await choice([broken, later], NEWEST, 'a'), refusal)
  t.equal(await choice([OLD, { ...later, change: corrupt }], NEWEST, 'a'), 'a')
})
