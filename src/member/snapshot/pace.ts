// Sets the speed at which a member catches up, because that shares event loops, disks and links with clients.
//
// Ten times a second the leader checks whether clients are delayed: writes take much longer to commit than before the
// transfer, or its event loop, which every read waits for, is late. Then the speed drops by a third; otherwise it
// rises by a quarter. Commits that do not happen at all delay nobody: the quorum may be waiting for this very member.
//
// Rejected: a fixed speed. It is too slow for an idle cluster and too fast for a thin link.

import { type Clock, type Timer, sleep } from '../../env/index.js'
import type { CommitTimes } from '../consensus/commit-times.js'

/** One MiB/s in bytes per millisecond, the unit of all speeds here. */
const MIB_S = (1024 * 1024) / 1000
/** Initial speed. The receiver has often just started, and neither side has compiled this code yet. */
const FIRST_SPEED = 16 * MIB_S
/**
 * Lowest speed at the start, and the time in which it doubles. The log after the snapshot is kept only up to a bound
 * (../consensus/stored-log.ts), so a transfer has to end even if clients are slow for another reason.
 */
const FLOOR_SPEED = 8 * MIB_S
const FLOOR_DOUBLES_MS = 4000
const RISE = 1.25
const DROP = 2 / 3

/** Interval of the timer that shows the delay of the event loop. */
const CHECK_MS = 10
const PERIOD_MS = 100
/** Delay that is tolerated: of the event loop, and of commits beyond twice their usual time. */
const TOLERATED_MS = 5
/**
 * A transfer that has waited for its receiver makes up for at most this much time. One that is ahead of its speed
 * sleeps once it is ahead by this much.
 */
const SLACK_MS = 5
/**
 * Time after a snapshot's transfer in which the entries that follow it are also sent more slowly if clients are
 * delayed.
 */
const LOG_PACED_MS = 10_000

export type CommitSamples = Pick<CommitTimes, 'listen' | 'usualMs'>
type PaceClock = Pick<Clock, 'monotonicMs' | 'after'>

/** Yields the same chunks as fast as clients allow. */
export async function* paced(
  chunks: AsyncIterable<Uint8Array>,
  clock: PaceClock,
  commits: CommitSamples,
  ended: AbortSignal,
): AsyncGenerator<Uint8Array, void, void> {
  ended.throwIfAborted()
  const startedMs = clock.monotonicMs()
  let speed = FIRST_SPEED
  let sentBytes = 0
  const { cancel } = measureDelays(clock, commits, Infinity, (isDelayed, periodMs) => {
    // Stay near the speed that was reached: a limit far above it would take many steps to have an effect.
    const reached = sentBytes / periodMs
    const wanted = isDelayed ? Math.min(speed, Math.max(reached, speed / 2)) * DROP : speed * RISE
    const floor = FLOOR_SPEED * 2 ** ((clock.monotonicMs() - startedMs) / FLOOR_DOUBLES_MS)
    speed = Math.max(floor, Math.min(wanted, Math.max(speed, 2 * reached)))
    sentBytes = 0
  })
  // A transport that fails may leave this generator unfinished.
  ended.addEventListener('abort', cancel)
  try {
    let dueMs = startedMs
    for await (const chunk of chunks) {
      sentBytes += chunk.length
      yield chunk
      const nowMs = clock.monotonicMs()
      dueMs = Math.max(dueMs, nowMs - SLACK_MS) + chunk.length / speed
      if (dueMs - nowMs >= SLACK_MS) await sleep(clock, dueMs - nowMs)
    }
  } finally {
    ended.removeEventListener('abort', cancel)
    cancel()
  }
}

/** Calls `slowDown` whenever clients are delayed, for some seconds after a snapshot. */
export const paceLog = (clock: PaceClock, commits: CommitSamples, slowDown: () => void): Timer =>
  measureDelays(clock, commits, LOG_PACED_MS, (isDelayed) => {
    if (isDelayed) slowDown()
  })

/** Reports for each period whether clients were delayed in it, until `forMs` is over or it is canceled. */
function measureDelays(
  clock: PaceClock,
  commits: CommitSamples,
  forMs: number,
  onPeriod: (isDelayed: boolean, periodMs: number) => void,
): { readonly cancel: () => void } {
  let checkedMs = clock.monotonicMs()
  const endMs = checkedMs + forMs
  const newPeriod = () => ({ beganMs: checkedMs, checks: 0, commitsMs: 0, commitSquares: 0 })
  let period = newPeriod()
  const stopListening = commits.listen((ms) => {
    period.commitsMs += ms
    period.commitSquares += ms * ms
  })
  const check = (): void => {
    checkedMs = clock.monotonicMs()
    if (checkedMs >= endMs) return stopListening()
    timer = clock.after(CHECK_MS, check)
    period.checks++
    const { beganMs, checks, commitsMs, commitSquares } = period
    const periodMs = checkedMs - beganMs
    if (periodMs < PERIOD_MS) return
    period = newPeriod()
    // Weigh each commit by its length: a long one holds up as many more clients.
    const commitMs = commitsMs === 0 ? 0 : commitSquares / commitsMs
    const lateMs = periodMs / checks - CHECK_MS
    onPeriod(Math.max(commitMs - 2 * commits.usualMs, lateMs) > TOLERATED_MS, periodMs)
  }
  let timer = clock.after(CHECK_MS, check)
  return {
    cancel: () => {
      timer.cancel()
      stopListening()
    },
  }
}
