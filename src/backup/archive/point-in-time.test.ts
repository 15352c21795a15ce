import t from 'tap'
import { Archive } from './archive.ts'
import { findCoveringLogs, findPointInTime, NotInArchive, type RecoveryTarget } from './point-in-time.ts'
import { openPointInTime } from './restore.ts'
import { HOUR_MS, TestingArchive, timeOf } from '#support/backup/archive/archive.ts'
import { rejects } from '#support/match.ts'

const [A, B] = ['0000000a', '0000000b']
const [ONE, TWO] = ['00000001', '00000002']

t.test('of two histories with the same revisions takes the newer one, or the one of the given time', async (t) => {
  const files = new TestingArchive()
  files.full(A, 10)
  files.full(A, 14)
  files.log(A, ONE, 10, 20)
  // The cluster was restored to revision 15 at hour 30 and continued from there.
  files.full(B, 16, timeOf(31))
  files.log(B, TWO, 15, 40, 15 * HOUR_MS)
  const archive = await Archive.open(files)
  const find = async (target: RecoveryTarget, timeline?: string): Promise<string> => {
    try {
      const point = await findPointInTime(archive, target, timeline)
      return `${point.timeline.id.slice(-1)} ${point.revision} from ${point.bases.map(({ revision }) => revision).join()}`
    } catch (error) {
      if (error instanceof NotInArchive) return error.message.replace(/^.*?: /, '')
      throw error
    }
  }
  const revision = (revision: number): RecoveryTarget => ({ kind: 'revision', revision })
  const hour = (hour: number): RecoveryTarget => ({ kind: 'time', timeMs: timeOf(hour) })
  t.equal(await find({ kind: 'newest' }), 'b 40 from 16')
  t.equal(await find(revision(12)), 'a 12 from 10')
  t.equal(await find(revision(15)), 'a 15 from 14,10')
  t.equal(await find(revision(18)), 'b 18 from 16')
  t.equal(await find(revision(18), A), 'a 18 from 14,10')
  t.equal(await find(hour(12.5)), 'a 12 from 10')
  t.equal(await find(hour(25)), 'a 20 from 14,10', 'nothing is known of that time: the last revision before')
  t.equal(await find(hour(35)), 'b 20 from 16')
  t.equal(await find(hour(99)), 'b 40 from 16')
  t.match(await find(revision(41)), /^not in the archive, which has revisions 10 to 20, .*; revisions 16 to 40, /)
  t.match(await find(hour(5)), /^not in the archive/)
  t.equal(await find(revision(18), 'x'), 'no span x')
})

t.test('logs of several archivers complement each other, and revisions in none are reported', async (t) => {
  const files = new TestingArchive()
  files.full(A, 10)
  files.log(A, ONE, 10, 13)
  files.log(A, ONE, 16, 19)
  files.log(A, TWO, 12, 17)
  files.log(A, TWO, 21, 23)
  const archive = await Archive.open(files)
  const [timeline] = archive.timelines
  const logRanges = await findCoveringLogs(archive, timeline!, timeline!.fulls[0]!, 19)
  t.same(
    logRanges.map(({ after, to, log }) => `${after}-${to} ${log.writer.slice(-1)}`),
    ['10-13 1', '13-17 2', '17-19 1'],
  )
  await rejects(t, findCoveringLogs(archive, timeline!, timeline!.fulls[0]!, 23), {
    message: /revisions 20 to 21 are missing$/,
  })
})

t.test('a clock that was five years ahead for a while hides nothing', async (t) => {
  const AHEAD_MS = 5 * 365 * 24 * HOUR_MS
  const files = new TestingArchive()
  files.full(A, 10)
  files.log(A, ONE, 10, 14)
  files.full(A, 15, timeOf(15) + AHEAD_MS)
  files.log(A, ONE, 14, 20, AHEAD_MS)
  files.log(A, ONE, 20, 30)
  files.log(A, TWO, 22, 31)
  const archive = await Archive.open(files)
  const [timeline] = archive.timelines
  t.equal((await archive.endOf(timeline!)).revision, 31)
  const newest = await findPointInTime(archive, { kind: 'newest' })
  t.same([newest.revision, newest.bases.map(({ revision }) => revision)], [31, [15, 10]])
  for (const full of timeline!.fulls) await findCoveringLogs(archive, timeline!, full, 31)
  t.equal((await findPointInTime(archive, { kind: 'time', timeMs: timeOf(25) })).revision, 25)
  t.equal((await findPointInTime(archive, { kind: 'time', timeMs: timeOf(12) })).revision, 12)
})

t.test('reads logs from long before the snapshot only for missing revisions, and takes their times too', async (t) => {
  const store = new TestingArchive()
  store.log('0000000a', '0000c01d', 1, 2)
  store.log('0000000a', '00000001', 2, 21)
  store.log('0000000a', '00000001', 21, 23)
  for (const revision of [20, 22]) store.full('0000000a', revision)
  const [open, opened] = [store.open.bind(store), new Set<string>()]
  store.open = (name) => (opened.add(name), name.includes('c01d') ? Promise.reject(new Error('cold')) : open(name))
  const archive = await Archive.open(store)
  const restore = async (revision: number) => {
    const { timeline, bases, seenMs } = await findPointInTime(archive, { kind: 'revision', revision })
    return [
      seenMs,
      (await findCoveringLogs(archive, timeline, bases[0]!, revision)).map(({ log }) => log.after),
      opened.size,
    ]
  }
  t.same(await restore(23), [timeOf(23), [21], 1])
  t.same(await restore(21), [timeOf(21), [2], 3])
})

t.test('a time gets the newest snapshot of its revision, unless only an earlier one has authentication', async (t) => {
  // The first snapshot is from before the time, and the others are of revision 5, after it.
  for (const [revision, states, expected] of [
    [5, 'on off', 0],
    [3, 'on off', 0],
    [5, 'on on', 1],
    [5, 'off off', 1],
    [3, 'off off', 1],
    [5, 'off on', 1],
    [5, 'off on off', 1],
    [5, 'off off on', 2],
    [5, 'corrupt off', 1],
    // The log after this one is gone.
    [2, 'on off', 1],
  ] as const) {
    const files = new TestingArchive()
    files.log(A, ONE, 3, 5)
    for (const [i, state] of states.split(' ').entries()) {
      if (state === 'corrupt') files.full(A, revision)
      else await files.soundFull(A, i === 0 ? revision : 5, timeOf(i === 0 ? revision : 5 + i), state === 'on')
    }
    const archive = await Archive.open(files)
    const target = { kind: 'time', timeMs: timeOf(6) - 3000 } as const
    const { base, timeline } = await openPointInTime({ archive, target, bumpRevision: 0, onCorruption: t.error })
    t.equal(timeline.fulls.indexOf(base), expected, `${revision}: ${states}`)
  }
})
