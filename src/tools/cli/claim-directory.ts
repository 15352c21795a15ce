// Waits until this process may run the member of a directory (src/server/supervisor/directory.ts).
//
// Every worker of a service has such a process. The one that holds the lock runs the member. The others have loaded the
// server and poll for the lock, so one of them continues at once, even if its program is blocked. Starting a process
// only when it is needed would save memory, but add Node's start to every pause.

import { existsSync } from 'node:fs'
import { appendFile, mkdir } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { FileLocked } from '../../env/index.ts'
import { nodeFileSystem, systemClock, trimHeap } from '../../host/index.ts'
import { type Fit, MemberDirectory } from '../../server/supervisor/directory.ts'
import { withFreePorts } from '../../server/supervisor/free-ports.ts'
import { FINAL_CODES, type MemberSetup, STOP_MS, type Standing } from '../../server/supervisor/messages.ts'

/** Interval of checking that the holder of the lock still exists, which costs far less than an attempt to lock. */
const POLL_MS = 50
/**
 * Interval of attempts while the holder seems to exist: it may be a zombie, or its ID may be another process's. Outside
 * Linux, each attempt starts a program, such as PowerShell.
 */
const ATTEMPT_MS = process.platform === 'linux' ? 1000 : 30_000
/**
 * Time for which a member that cannot be shared may hold the lock. After a quick restart of the program with other
 * options, its previous member is still stopping.
 */
const OTHER_MEMBER_MS = STOP_MS + 2000

export type Claim =
  /** The lock is held until the process ends, and the files are written. */
  | { readonly flags: readonly string[]; readonly port: number | undefined; readonly recordRemoval: () => void }
  /** This setup must never run here. */
  | { readonly exitCode: number }

/**
 * Calls `tell` whenever it changes whether the program may use the member of another process.
 * @throws Error if a member that cannot be shared keeps the directory, or if the start would lose keys
 */
export async function claimDirectory(setup: MemberSetup, tell: (standing: Standing) => void): Promise<Claim> {
  const directory = new MemberDirectory(setup.directory)
  // Without other members to get the data from, a program that runs would go on with an empty store.
  const isAlone = setup.settings['peers']?.includes(',') !== true
  if (setup.isInUse === true && isAlone && !existsSync(directory.single) && !existsSync(directory.cluster))
    throw new Error(`the data in ${directory.path} was removed while the program ran`)
  await mkdir(directory.path, { recursive: true, mode: 0o700 })
  await appendFile(directory.lock, '', { mode: 0o600 })
  const isSingle = !('peers' in setup.settings)
  if (!(await waitForLock(directory, setup, tell)) || (isSingle && directory.hasBeenInCluster))
    return { exitCode: FINAL_CODES.otherStore }
  // Starting would join the cluster again, against the will of the operator who removed the member.
  if (directory.lastRemoval !== setup.knownRemoval) return { exitCode: FINAL_CODES.removed }
  tell({})
  if (directory.bringsKeys(setup.settings)) {
    directory.bringKeys()
    await nodeFileSystem().syncDirectory(directory.path)
  }
  const placed = setup.endpoint === undefined ? await withFreePorts(setup, directory.port) : setup
  directory.prepare(placed)
  return { flags: placed.flags, port: directory.port, recordRemoval: () => directory.recordRemoval() }
}

/** Returns false without the lock if a member of the other store has followed one that the program has used. */
async function waitForLock(
  directory: MemberDirectory,
  setup: MemberSetup,
  tell: (standing: Standing) => void,
): Promise<boolean> {
  let [seen, hasShared] = ['', setup.isInUse === true]
  let fit: Fit = 'other member'
  /** Time since which the holder cannot be shared. */
  let unfitMs: number | undefined
  while (!(await tryLock(directory.lock))) {
    const { holder } = directory
    // A new holder may not have written its files yet, so they are read in every round.
    const found = directory.describe()
    const text = Object.values(found).join('\0')
    if (text !== seen) {
      seen = text
      fit = directory.fit(found, setup)
      if (fit === 'other store' && hasShared) return false
      tell(typeof fit === 'string' ? {} : fit)
      // This process may wait for months, so it returns the memory that its start has left over.
      trimHeap()
    }
    const nowMs = systemClock.monotonicMs()
    if (typeof fit !== 'string') [hasShared, unfitMs] = [true, undefined]
    else if (nowMs - (unfitMs ??= nowMs) >= OTHER_MEMBER_MS) throw inUse(directory.path, fit)
    const untilMs = nowMs + (unfitMs === undefined && holder !== undefined ? ATTEMPT_MS : 0)
    do await sleep(POLL_MS)
    while (systemClock.monotonicMs() < untilMs && directory.holder === holder)
  }
  return true
}

async function tryLock(path: string): Promise<boolean> {
  try {
    await nodeFileSystem().lock(path)
    return true
  } catch (error) {
    if (error instanceof FileLocked) return false
    throw error
  }
}

function inUse(path: string, fit: Fit): Error {
  const remedy =
    fit === 'other store'
      ? 'to begin or stop using peers, stop all workers first'
      : 'workers that share one need the same address and secret'
  return new Error(`${path} is in use by another member; give each instance a dataDir of its own; ${remedy}`)
}
