// Ends a program together with the processes that it has started. A shell does not pass SIGTERM on, so the command that
// a script is running would otherwise go on.
//
// Rejected: a process group of its own. The program could then neither read the terminal nor get its Ctrl-C.

import { readFileSync, readdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

const POLL_MS = 50

interface ProcessEntry {
  readonly pid: number
  readonly parent: number
  /** Start time, which tells a process from a later one with the same ID. */
  readonly start: string
}

/**
 * Sends SIGTERM to the child `pid` and its descendants, and SIGKILL to those that are left after `graceMs`. Resolves
 * when all have ended or been killed. Descendants are found only on Linux.
 */
export async function endProcessTree(pid: number, hasEnded: () => boolean, graceMs: number): Promise<void> {
  const killAtMs = performance.now() + graceMs
  /** Remembers the descendants, because they get another parent when theirs ends. */
  const starts = new Map<number, string>()
  const running = (): Set<number> => {
    const all = listProcesses()
    const found = new Set(hasEnded() ? [] : [pid])
    for (const one of all) if (starts.get(one.pid) === one.start) found.add(one.pid)
    for (const parent of found) {
      for (const child of all.filter((one) => one.parent === parent)) {
        found.add(child.pid)
        starts.set(child.pid, child.start)
      }
    }
    return found
  }
  signalAll(running(), 'SIGTERM')
  while (running().size > 0 && performance.now() < killAtMs)
    await delay(Math.min(POLL_MS, killAtMs - performance.now()))
  signalAll(running(), 'SIGKILL')
}

function signalAll(pids: Iterable<number>, signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal)
    } catch {
      // It has just ended, or belongs to another user.
    }
  }
}

/** Lists the processes, without zombies: in a container, nobody may ever collect those. */
function listProcesses(): ProcessEntry[] {
  const entryOf = (name: string): ProcessEntry | never[] => {
    try {
      const text = readFileSync(`/proc/${name}/stat`, 'latin1')
      // The fields follow the program's name, which may contain spaces and parentheses (proc_pid_stat(5)).
      const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
      return fields[0] === 'Z' ? [] : { pid: Number(name), parent: Number(fields[1]), start: fields[19]! }
    } catch {
      return []
    }
  }
  try {
    return readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name))
      .flatMap(entryOf)
  } catch {
    return []
  }
}
