// CPU time of child processes, with that of the children that they have waited for. Only Linux tells it; elsewhere it
// is NaN.
import { readFileSync } from 'node:fs'

/** USER_HZ, which is the same on all architectures that Node.js supports. */
const TICKS_PER_SECOND = 100

let countedSeconds = 0

/** Returns the time so far of a process that is running. */
export function cpuSecondsOf(pid) {
  const { own, children } = timesOf(pid)
  return own + children
}

/**
 * Returns the time of the children that have ended since the last call. Call it at each child's `exit`. If two end in
 * the same instant, the first gets the time of both.
 */
export function cpuSecondsOfEnded() {
  const before = countedSeconds
  countedSeconds = timesOf('self').children
  return countedSeconds - before
}

function timesOf(pid) {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // The name in parentheses may contain spaces. See proc_pid_stat(5).
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const [user, system, childrenUser, childrenSystem] = fields.slice(11, 15).map((ticks) => ticks / TICKS_PER_SECOND)
    return { own: user + system, children: childrenUser + childrenSystem }
  } catch {
    return { own: NaN, children: NaN }
  }
}
