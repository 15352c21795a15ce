// Lets equal calls of `startMember` in one program use one child process. A development server evaluates the program's
// modules again at each edit, and closes nothing, so each edit would otherwise leave a waiting process behind.
//
// This only saves processes. Calls that do not meet here, as through two copies of the package, share the member as two
// programs do.

import type { Log } from './log.ts'
import { MemberProcess } from './member-process.ts'
import type { MemberSetup } from './messages.ts'

export interface ProcessShare {
  readonly process: MemberProcess
  /** Gives up this share. The last one stops the process, and resolves when that has ended. */
  release(reason: unknown): Promise<void>
}

/** The processes in use, each with the logs of its calls, oldest first. */
const inUse = new Map<string, { readonly process: MemberProcess; readonly logs: Log[] }>()

/** @throws Error if no process can be started here */
export function shareProcess(setup: MemberSetup, secrets: readonly string[], log: Log): ProcessShare {
  const key = JSON.stringify([setup.flags, setup.hasSecret && secrets, setup.knownRemoval])
  let entry = inUse.get(key)
  if (entry === undefined || entry.process.signal.aborted) {
    const logs: Log[] = []
    // Only the newest call gets the log, or each edit would repeat its lines once more.
    entry = { process: new MemberProcess(setup, secrets, (line) => logs.at(-1)?.(line)), logs }
    inUse.set(key, entry)
    entry.process.open()
  }
  const { process, logs } = entry
  logs.push(log)
  return {
    process,
    async release(reason) {
      if (logs.length > 1) return void logs.splice(logs.indexOf(log), 1)
      if (inUse.get(key) === entry) inUse.delete(key)
      await process.close(reason)
    },
  }
}
