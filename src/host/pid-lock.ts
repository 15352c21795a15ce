// Locks by a file `<path>.lock`, for systems without abstract sockets. The file holds `PID START` (process-start.ts)
// and is stale when no such process runs. In doubt it counts as held.
//
// Judging and replacing that file takes several steps, so only one process does it at a time: it creates a claim,
// `<path>.claim-PID-START-NONCE-DIR`, and goes on only if it finds no claim of another running process. Of two
// claimants the later one sees the earlier. The name identifies the claimant, so a claim is never incomplete, and
// removing a stale one cannot hit its successor. Of claimants that meet, the one with the lowest name keeps its claim,
// and the others claim again only when no claim is left: one of them goes on, however slow the machine is.
//
// A copy of a directory has these files too, but nobody holds it. So a claim names the inode of its directory, DIR, and
// `<path>.lock-dir` holds `PID START DIR`. The device number is left out, because it can change with each mount.
//
// Older programs may share the directory, which fixes two things. A lock file with only a PID, and no claim, is valid.
// And DIR cannot move into the lock file, because they would take a file with three fields for stale.

import { randomBytes } from 'node:crypto'
import { readFile, readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { errorCode } from '../base/index.js'
import { FileLocked } from '../env/index.js'
import { processStart } from './process-start.js'

const CLAIM_ATTEMPTS = 20
const CLAIM_PAUSE_MS = 50
/** Time that a process without a claim gets to fill the file that it has created. */
const FILL_MS = 2000

interface Holder {
  readonly pid: number
  /** Start of the process; empty if unknown. */
  readonly start: string
}

type Pause = (ms: number) => Promise<void>

let ownStart: Promise<string> | undefined

/**
 * Locks a file, and returns the function that releases it.
 * @throws FileLocked
 */
export const takePidLock = async (path: string, pause: Pause = sleep): Promise<() => Promise<void>> => {
  await stat(path)
  const self = { pid: process.pid, start: await (ownStart ??= processStart(process.pid)) }
  const lockPath = `${path}.lock`
  const inode = String((await stat(dirname(path), { bigint: true })).ino)
  const claim = await takeClaim(path, self, inode, pause)
  try {
    const text = `${self.pid} ${self.start}`.trim()
    await removeStale(path, lockPath, claim, inode, pause)
    // It comes first and goes last, so that no copy has the lock without it.
    await rm(`${lockPath}-dir`, { force: true })
    await create(`${lockPath}-dir`, `${self.pid} ${self.start} ${inode}`)
    if (!(await create(lockPath, text))) throw new FileLocked(path)
    return async () => {
      await rm(lockPath, { force: true })
      await rm(`${lockPath}-dir`, { force: true })
    }
  } finally {
    await rm(claim, { force: true })
  }
}

/**
 * Returns the path of the only claim of a running process.
 * @throws FileLocked
 */
const takeClaim = async (path: string, { pid, start }: Holder, inode: string, pause: Pause): Promise<string> => {
  const [directory, prefix] = [dirname(path), `${basename(path)}.claim-`]
  const own = `${prefix}${pid}-${start}-${randomBytes(4).toString('hex')}-${inode}`
  const claim = join(directory, own)
  /** Returns the claims of other running processes, and removes the stale ones. */
  const rivals = async (): Promise<string[]> => {
    const names: string[] = []
    for (const name of await readdir(directory)) {
      if (name === own || !name.startsWith(prefix)) continue
      const fields = name.slice(prefix.length)
      const isCopied = (fields.split('-')[3] ?? inode) !== inode
      if (!isCopied && (await runs(holderIn(/^(\d+)-(\w*)-/, fields)))) names.push(name)
      else await rm(join(directory, name), { force: true })
    }
    return names
  }
  let hasClaim = false
  try {
    for (let attempt = 0; attempt < CLAIM_ATTEMPTS; attempt++) {
      let names = await rivals()
      if (names.length === 0 && !hasClaim) {
        await writeFile(claim, '', { flag: 'wx', mode: 0o600 })
        hasClaim = true
        names = await rivals()
      }
      if (names.length === 0) return claim
      if (hasClaim && names.some((name) => name < own)) {
        await rm(claim, { force: true })
        hasClaim = false
      }
      await pause(CLAIM_PAUSE_MS)
    }
    throw new FileLocked(path)
  } catch (error) {
    await rm(claim, { force: true })
    throw error
  }
}

/** Returns false if the file exists. */
const create = async (lockPath: string, text: string): Promise<boolean> => {
  try {
    await writeFile(lockPath, `${text}\n`, { flag: 'wx', mode: 0o600 })
    return true
  } catch (error) {
    if (errorCode(error) === 'EEXIST') return false
    throw error
  }
}

/** @throws FileLocked unless the file is missing or stale */
const removeStale = async (
  path: string,
  lockPath: string,
  claim: string,
  inode: string,
  pause: Pause,
): Promise<void> => {
  try {
    const { mtimeMs } = await stat(lockPath)
    const isFresh = Math.abs(Date.now() - mtimeMs) < FILL_MS
    if (isFresh && (await readHolder(lockPath)) === undefined) await pause(FILL_MS)
    await mustBeStale(path, await readHolder(lockPath), inode)
    // A process without a claim may have replaced the file meanwhile: look again at the file that is really removed.
    await rename(lockPath, claim)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return
    throw error
  }
  try {
    await mustBeStale(path, await readHolder(claim), inode)
  } catch (error) {
    await rename(claim, lockPath)
    throw error
  }
}

const mustBeStale = async (path: string, holder: Holder | undefined, inode: string): Promise<void> => {
  if (!(await runs(holder))) return
  const origin = await readFile(`${path}.lock-dir`, 'latin1').catch(() => '')
  const [, owner, lockedInode] = /^(\d+ \w*) (\d+)\n$/.exec(origin) ?? []
  if (owner === `${holder!.pid} ${holder!.start}` && lockedInode !== inode) return
  const remedy = holder!.start === '' ? `; if that is not quorate, remove ${path}.lock` : ''
  throw new FileLocked(path, ` by process ${holder!.pid}${remedy}`)
}

/** Returns undefined for an empty or torn file. */
const readHolder = async (lockPath: string): Promise<Holder | undefined> =>
  holderIn(/^(\d+)(?: (\w+))?\n$/, await readFile(lockPath, 'latin1'))

const holderIn = (form: RegExp, text: string): Holder | undefined => {
  const [, digits, start = ''] = form.exec(text) ?? []
  const pid = Number(digits)
  return pid > 0 && pid < 2 ** 31 ? { pid, start } : undefined
}

const runs = async (holder: Holder | undefined): Promise<boolean> => {
  if (holder === undefined) return false
  try {
    process.kill(holder.pid, 0)
  } catch (error) {
    if (errorCode(error) === 'ESRCH') return false
  }
  if (holder.start === '') return true
  const start = await processStart(holder.pid)
  return start === '' || start === holder.start
}
