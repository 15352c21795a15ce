import t from 'tap'
import { index } from '../../base/index.ts'
import { HandClock } from '#support/env.ts'
import { CommitTimes } from '../consensus/commit-times.ts'
import { throttleLogCatchUp, throttleSnapshotChunks } from './pace.ts'

const MIB = 1024 * 1024
const CHUNK = new Uint8Array(MIB / 4)

interface World {
  /** Time of a commit at a speed in MiB/s; default: nothing commits. */
  readonly commitMs?: (speed: number) => number
  /** Runs before each step of the clock. */
  readonly disturb?: (clock: HandClock) => void
}

/** Sends 500 MiB beside one writer. Returns the MiB of each second. */
const send = async ({ commitMs = () => Infinity, disturb }: World): Promise<number[]> => {
  const clock = new HandClock()
  const commits = new CommitTimes(clock)
  let recentMs: number[] = []
  const write = (): void => {
    commits.onCommitted(index(1))
    commits.onAppend(index(1))
    recentMs = recentMs.filter((ms) => ms > clock.monotonicMs() - 50)
    clock.after(commitMs(recentMs.length * 5), write)
  }
  write()
  clock.tick(1000)
  const given: number[] = []
  let isOver = false
  const taking = (async () => {
    for await (const chunk of throttleSnapshotChunks(chunks(2000), clock, commits, new AbortController().signal)) {
      const second = Math.floor(clock.monotonicMs() / 1000) - 1
      given[second] = (given[second] ?? 0) + chunk.length / MIB
      recentMs.push(clock.monotonicMs())
    }
    isOver = true
  })()
  while (!isOver) {
    disturb?.(clock)
    clock.tick(2)
    await clock.turn()
  }
  await taking
  t.equal(clock.timers, 1, 'only the writer is left')
  return given
}

async function* chunks(count: number): AsyncGenerator<Uint8Array> {
  for (let i = 0; i < count; i++) yield CHUNK
}

t.test('speeds up without commits, and beside commits that are as slow as before', async (t) => {
  for (const world of [{}, { commitMs: () => 2 }, { commitMs: () => 40 }]) {
    const given = await send(world)
    t.ok(given.length <= 3 && given[0]! < 64, given.join())
  }
})

t.test('stays near the speed at which writers are delayed', async (t) => {
  for (const limit of [50, 120]) {
    const given = await send({ commitMs: (speed) => (speed > limit ? 30 : 2) })
    t.ok(given.length > 3 && given.slice(1, -1).every((mib) => mib > limit / 2 && mib < limit * 1.1), given.join())
  }
})

t.test('yields to writers and to a late event loop, but ends in time', async (t) => {
  const worlds: World[] = [{ commitMs: (speed) => (speed > 0 ? 30 : 2) }, { disturb: (clock) => clock.skip(15) }]
  for (const world of worlds) {
    const given = await send(world)
    t.ok(given[1]! < 12 && given.length < 20, given.join())
  }
})

t.test('an abandoned transfer leaves no timer', async (t) => {
  const clock = new HandClock()
  const ended = new AbortController()
  await throttleSnapshotChunks(chunks(9), clock, new CommitTimes(clock), ended.signal).next()
  t.equal(clock.timers, 1)
  ended.abort()
  t.equal(clock.timers, 0)
})

t.test('slows the log down only while clients are delayed, and for a limited time', async (t) => {
  const clock = new HandClock()
  const commits = new CommitTimes(clock)
  let slowed = 0
  const commit = (ms: number): number => {
    commits.onAppend(index(1))
    clock.tick(ms)
    commits.onCommitted(index(1))
    clock.tick(3000)
    return slowed
  }
  commit(4)
  throttleLogCatchUp(clock, commits, () => slowed++)
  t.same([4, 50, 12, 50].map(commit), [0, 1, 1, 2])
  t.equal(commits.usualMs, 4)
  t.same([commit(50), clock.timers], [2, 0])
})
