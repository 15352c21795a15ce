import t from 'tap'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { type ArchiverReport, dismissalText, reportText } from '../api/status/index.ts'
import type { MemberId } from '../base/index.ts'
import { Code, PeerUnavailable, pause } from '../env/index.ts'
import { quoratepeer } from '../proto/index.ts'
import { BackupReports } from './backup-reports.ts'

const MINUTE = 60
const DAY_MS = 86_400_000
const STARTING = { lagMs: undefined, reasons: ['no_snapshot'] }

/** An archiver: the member that it follows, and what it reports. */
type Archiver = Partial<ArchiverReport> & { readonly at: number }

/** Three members, whose queries take a second to arrive. */
function setUp() {
  const clock = new HandClock()
  const world = {
    hasLeader: true,
    isCutOff: false,
    queries: 0,
    isLastLearner: false,
    refusalOfLast: undefined as number | undefined,
  }
  const { encode, decode } = quoratepeer.BackupNewsCodec
  const start = (self: number): BackupReports =>
    new BackupReports({
      clock,
      hasLeader: () => world.hasLeader,
      peers: () =>
        [0, 1, 2]
          .filter((i) => i !== self)
          .map((i) => ({ id: BigInt(i) as MemberId, isLearner: i === 2 && world.isLastLearner })),
      ask: async (id, news) => {
        world.queries++
        if (world.isCutOff) throw new PeerUnavailable('no link')
        const code = id === 2n ? world.refusalOfLast : undefined
        if (code !== undefined) throw new PeerUnavailable('refused', { cause: { code } })
        await pause(clock, 1000, new AbortController().signal)
        return members[Number(id)]!.exchange(decode(encode(news)))
      },
    })
  const members = [0, 1, 2].map(start)
  const restart = (i: number): void => {
    members[i]!.close()
    members[i] = start(i)
  }
  const names = (): string[] => members.map(({ problems }) => problems.map(({ name }) => name).join())
  /** Returns all problems that any member has listed meanwhile. */
  const run = async (seconds: number, ...archivers: Archiver[]): Promise<string[]> => {
    const seen = new Set<string>()
    for (let second = 0; second < seconds; second++) {
      const archiver = archivers[second % 5]
      if (archiver)
        members[archiver.at]!.onReport(reportText({ archive: 'aaaaaaaa', lagMs: 0, reasons: [], ...archiver }))
      await clock.advance(1000)
      for (const name of names()) if (name !== '') seen.add(name)
    }
    return [...seen]
  }
  return { clock, world, members, restart, names, run }
}

const atAll = (name: string): string[] => [name, name, name]

t.test('without a valid report there is no warning and no query', async (t) => {
  const { world, members, run } = setUp()
  members[0]!.onReport('archive=/var/backup')
  t.same([await run(6 * MINUTE), world.queries, members[0]!.state], [[], 0, { archives: [] }])
})

t.test('a report that arrives during the stop starts no timer', async (t) => {
  const { clock, members } = setUp()
  members[0]!.close()
  members[0]!.onSnapshotSent()
  t.equal(clock.timers, 0)
})

t.test('an archiver may start slowly, change members and restart', async (t) => {
  const { run } = setUp()
  t.same(await run(9 * MINUTE, { at: 0, ...STARTING }), [])
  t.same(await run(6 * MINUTE, { at: 1 }), [])
  t.same(await run(45, { at: 2, reasons: ['snapshot_failed'] }), [])
  t.same(await run(10, { at: 2 }), [])
  t.same(await run(4 * MINUTE), [])
  t.same(await run(9 * MINUTE, { at: 0, ...STARTING }), [])
})

t.test('silence is a warning that outlasts an election and a rolling restart, and ages do not drift', async (t) => {
  const { world, members, restart, names, run } = setUp()
  members[1]!.onSnapshotSent()
  await run(1, { at: 0, lagMs: 7000 })
  await run(6 * MINUTE - 1)
  matches(t, members[0]!.state, { archives: [{ reportAgeSeconds: 360, lagSeconds: 367 }] })
  t.equal(members[1]!.state.snapshotAgeSeconds, 360)
  world.hasLeader = false
  for (const i of [0, 1, 2]) {
    restart(i)
    await run(10)
  }
  t.same(names(), atAll('backup-silent'))
  t.ok(members.every(({ state }) => state.snapshotAgeSeconds! > 380))
  await run(10, { at: 2, ...STARTING })
  t.same(names(), atAll(''))
})

t.test('silence counts only while a report would be heard', async (t) => {
  for (const [change, expected] of [
    [{ hasLeader: false }, []],
    [{ refusalOfLast: Code.unimplemented }, []],
    [{ refusalOfLast: Code.unimplemented, isLastLearner: true }, ['backup-silent']],
    [{ refusalOfLast: Code.unavailable }, ['backup-silent']],
  ] as const) {
    const { world, names, run } = setUp()
    Object.assign(world, change)
    await run(5, { at: 0 })
    t.same(await run(6 * MINUTE), expected)
    Object.assign(world, { hasLeader: true, refusalOfLast: undefined })
    t.same(await run(4 * MINUTE), expected)
    await run(2 * MINUTE)
    t.same(names(), atAll('backup-silent'))
  }
})

t.test('lasting trouble is a warning, unless a second archiver is healthy', async (t) => {
  for (const [report, seconds, name] of [
    [{ reasons: ['log_failed', 'behind'] }, 50, 'backup-failing'],
    [{ reasons: ['of_a_later_release'] }, 50, 'backup-failing'],
    [{ reasons: ['unencrypted'] }, 50, 'backup-unencrypted'],
    [{ reasons: ['behind'] }, 50, 'backup-behind'],
    [STARTING, 11 * MINUTE, 'backup-failing'],
    [{ lagMs: undefined }, 11 * MINUTE, 'backup-behind'],
  ] as const) {
    const { names, run } = setUp()
    for (const at of [0, 1]) await run(seconds / 2, { at, ...report })
    t.same(names(), atAll(name))
    await run(10, { at: 2 })
    t.same(await run(2 * seconds, { at: 2 }, { at: 1, ...report }), [])
  }
})

t.test('an archiver that writes plain text keeps the time for a retry, and for its restart with keys', async (t) => {
  for (const next of [{ reasons: ['log_failed', 'unencrypted'] }, STARTING]) {
    const { run } = setUp()
    await run(11 * MINUTE, { at: 0, reasons: ['unencrypted'] })
    t.notMatch((await run(20, { at: 0, ...next })).join(), /backup-failing|backup-behind/)
  }
})

t.test('a dismissal ends the warning at all members, until the archiver returns', async (t) => {
  const { members, restart, names, run } = setUp()
  await run(5, { at: 0 })
  await run(6 * MINUTE)
  members[1]!.onReport(dismissalText('bbbbbbbb'))
  t.same(names(), atAll('backup-silent'))
  members[1]!.onReport(dismissalText('aaaaaaaa'))
  await run(10)
  for (const i of [0, 1, 2]) {
    restart(i)
    t.same(await run(4 * MINUTE), [])
  }
  t.same(await run(MINUTE, { at: 2, ...STARTING }), [], 'it has the usual time to start')
  await run(6 * MINUTE)
  t.same(names(), atAll('backup-silent'))
})

t.test('a dismissal does not silence an archiver that runs, or has run unheard', async (t) => {
  const { world, members, names, run } = setUp()
  await run(MINUTE, { at: 0, reasons: ['log_failed'] })
  for (const member of members) member.onReport(dismissalText('aaaaaaaa'))
  t.same(names(), atAll('backup-failing'))

  await run(2 * MINUTE)
  world.isCutOff = true
  await run(10, { at: 0 })
  await run(6 * MINUTE)
  members[2]!.onReport(dismissalText('aaaaaaaa'))
  world.isCutOff = false
  await run(10)
  t.same(names(), atAll('backup-silent'))
})

t.test('keeps eight archives, and forgets retired ones', async (t) => {
  const { clock, members, restart, run } = setUp()
  /** Ages the reports without a tick for each period. */
  const skip = (ms: number): void => {
    const before = clock.monotonicMs.bind(clock)
    clock.monotonicMs = () => before() + ms
  }
  const ids = (): string[] => members.map(({ state }) => state.archives.map(({ id }) => id[0]).join(''))
  for (let i = 0; i < 10; i++) await run(10, { at: i % 3, archive: `${i}`.repeat(8) })
  t.same(ids(), atAll('23456789'))
  skip(DAY_MS)
  await run(10)
  t.same(ids(), atAll('23456789'))
  // No query is in transit after 13 s.
  await run(13, { at: 0 })
  t.same(ids(), atAll('a'))
  for (const at of [0, 1, 2]) {
    await run(15, { at }, { at, archive: 'bbbbbbbb' })
    skip(0.6 * DAY_MS)
  }
  skip(DAY_MS)
  await run(15, { at: 0 })
  t.same(ids(), atAll('ab'), 'one of two lasting archives is still missed')
  for (const at of [0, 1, 2]) {
    restart(at)
    await run(20, { at })
  }
  t.same(ids(), atAll('ab'), 'also if each member hears the other one first after a restart')
  skip(30 * DAY_MS)
  await run(10)
  t.same(ids(), atAll(''))
})
