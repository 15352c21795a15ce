import t from 'tap'
import { MEMBER_CATCH_UP_TIMEOUT_MS } from '../../../api/progress/index.ts'
import { type CatchUpStatus, pollCatchUpStatus } from './caught-up.ts'

/** An index as a function of the time. */
type Course = (ms: number) => number

/** Three members; the first leads, and the courses are those of the third. */
interface Scene {
  readonly committed: Course
  readonly stored?: Course
  readonly applied?: Course
  readonly leaderLog?: Course
  readonly isEtcd?: boolean
  readonly third?: 'unreachable' | 'down' | 'falls silent'
  readonly leaderErrors?: string[]
  readonly responseMs?: number
  readonly isEnough?: (catchUpStatuses: readonly CatchUpStatus[]) => boolean
}

async function play(scene: Scene): Promise<{ verdicts: string; tookMs: number }> {
  const { committed, stored = committed, applied = stored, leaderLog = committed, responseMs = 0 } = scene
  let nowMs = 0
  const respond = async <T>(value: T): Promise<T> => {
    nowMs += responseMs
    return value
  }
  const statusOf = (id: bigint) => {
    if (id === 3n && (scene.third === 'falls silent' ? nowMs > 0 : scene.third !== undefined)) return undefined
    const errors = id === 1n ? (scene.leaderErrors ?? []) : []
    return {
      leader: 1n,
      raftTerm: 2,
      raftIndex: committed(nowMs),
      raftAppliedIndex: (id === 3n ? applied : committed)(nowMs),
      errors,
    }
  }
  const courses = scene.isEtcd === true ? [] : [leaderLog, committed, stored]
  const members = [1n, 2n, 3n].map((id) => ({
    id,
    status: statusOf(id),
    isLinked: id !== 3n || scene.third !== 'down',
    askStatus: () => respond(statusOf(id)),
    askMatched: () => respond(new Map(courses.map((course, i) => [BigInt(i + 1), course(nowMs)]))),
  }))
  const catchUpStatuses = await pollCatchUpStatus(members, scene.isEnough, {
    nowMs: () => nowMs,
    pause: async (ms) => void (nowMs += ms),
  })
  const words = catchUpStatuses.map(({ hasCaughtUp }) =>
    hasCaughtUp === undefined ? '?' : hasCaughtUp ? 'ok' : 'behind',
  )
  return { verdicts: words.join(' '), tookMs: nowMs }
}

const idle: Course = () => 100
/** 50,000 entries a second, `lateMs` after the commit. */
const busy =
  (lateMs: number): Course =>
  (ms) =>
    1e6 + 50 * (ms - lateMs)
const STALL = 'disk stalled: a write to the log has been unfinished for 6 s'

t.test('judges by time, whether or not the leader reports match indexes', async (t) => {
  const stuck = { committed: idle, stored: () => 99 }
  const cases: [string, Scene, string, number][] = [
    ['an idle cluster', { committed: idle }, 'ok ok ok', 0],
    ['full load at a distance', { committed: busy(0), stored: busy(400) }, 'ok ok ok', 1000],
    [
      'just in time',
      { committed: busy(0), stored: busy(MEMBER_CATCH_UP_TIMEOUT_MS) },
      'ok ok ok',
      MEMBER_CATCH_UP_TIMEOUT_MS,
    ],
    ['slow responses', { committed: busy(0), stored: busy(4900), responseMs: 3000 }, 'ok ok ok', 16_000],
    ['stuck by one entry', stuck, 'ok ok behind', MEMBER_CATCH_UP_TIMEOUT_MS],
    ['moving, but late', { committed: busy(0), stored: busy(6000) }, 'ok ok behind', MEMBER_CATCH_UP_TIMEOUT_MS],
    ['the others suffice', { ...stuck, isEnough: () => true }, 'ok ok behind', 0],
    ['stuck, and then silent', { ...stuck, third: 'falls silent' }, 'ok ok behind', MEMBER_CATCH_UP_TIMEOUT_MS],
    ['down', { ...stuck, third: 'down' }, 'ok ok ?', 0],
    ['a stalled leader', { committed: idle, leaderErrors: ['other', STALL] }, 'behind ok ok', 0],
  ]
  for (const [name, scene, expected, limitMs] of cases) {
    for (const isEtcd of [false, true]) {
      const { verdicts, tookMs } = await play({ ...scene, isEtcd })
      t.equal(verdicts, expected, name)
      t.ok(tookMs <= limitMs, `${name}: ${tookMs} ms`)
    }
  }
})

t.test("uses the leader's knowledge", async (t) => {
  const cases: [string, Scene, string][] = [
    ['stored, but not applied', { committed: busy(0), applied: idle }, 'ok ok ok'],
    ['unreachable', { committed: idle, third: 'unreachable' }, 'ok ok ok'],
    ['unreachable and stuck', { committed: idle, stored: () => 99, third: 'unreachable' }, 'ok ok behind'],
    ['unreachable, under etcd', { committed: idle, third: 'unreachable', isEtcd: true }, 'ok ok ?'],
    ['no follower stores, so nothing commits', { committed: idle, leaderLog: () => 101 }, 'ok behind behind'],
    ['the entry of the mark is dropped', { committed: idle, leaderLog: (ms) => (ms < 900 ? 105 : 100) }, 'ok ok ok'],
  ]
  for (const [name, scene, expected] of cases) t.equal((await play(scene)).verdicts, expected, name)
})
