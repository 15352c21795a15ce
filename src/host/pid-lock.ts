// Locks a file by creating `<path>.lock`, on systems without abstract sockets. The lock file contains `PID START`, the
// owner's process ID and start time (process-start.ts). It is stale if no such process runs; in doubt it is valid.
//
// Checking and replacing a stale lock file is not atomic, so only one process may do it at a time. A process first
// creates a claim, the empty file `<path>.claim-PID-START-NONCE-DIR`, and continues only if it then finds no claim of
// another running process. If two processes claim at once, at least the later one sees the other. All information is in
// the claim's unique name, so a claim is never half written, and removing a stale claim cannot remove a newer one. In a
// conflict, the claim with the lowest name stays. The other processes withdraw until no claim is left, so one process
// always succeeds, however slow the machine is.
//
// A copy of a locked directory contains these files too, but must not count as locked. So a claim includes DIR, the
// inode of its directory, and `<path>.lock-dir` contains `PID START DIR`. The device number is left out, because it can
// change with each mount.
//
// DIR is not part of the lock file: 0.11.0 takes a file with three fields for stale, and would open a locked directory.

import { randomBytes } from 'node:crypto'
import { readFile, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { errorCode } from '../base/index.ts'
import { FileLocked } from '../env/index.ts'
import { processStartTime } from './process-start.ts'

const CLAIM_ATTEMPTS = 20
const CLAIM_PAUSE_MS = 50

interface Holder {
  readonly pid: number
  /** Start time of the process, from `processStartTime`; empty if unknown. */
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
  const self = { pid: process.pid, start: await (ownStart ??= processStartTime(process.pid)) }
  const lockPath = `${path}.lock`
  const inode = String((await stat(dirname(path), { bigint: true })).ino)
  const claim = await takeClaim(path, self, inode, pause)
  try {
    const text = `${self.pid} ${self.start}`.trim()
    await removeStale(path, lockPath, inode)
    // `.lock-dir` is created first and removed last, so the lock file never exists without it. A copy of the directory
    // that had only the lock file would appear to be locked.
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
 * Creates this process's claim file, and returns its path once no other running process has a claim.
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

/** Creates a file with `text`. Returns false if the file exists already. */
const create = async (lockPath: string, text: string): Promise<boolean> => {
  try {
    await writeFile(lockPath, `${text}\n`, { flag: 'wx', mode: 0o600 })
    return true
  } catch (error) {
    if (errorCode(error) === 'EEXIST') return false
    throw error
  }
}

/**
 * Removes the lock file if it is stale. The caller holds the claim, so nobody is writing or replacing that file.
 * @throws FileLocked
 */
const removeStale = async (path: string, lockPath: string, inode: string): Promise<void> => {
  try {
    await mustBeStale(path, await readHolder(lockPath), inode)
    await rm(lockPath)
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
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

/** Reads the owner of a lock file. Returns undefined if the file is empty or partly written. */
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
  const start = await processStartTime(holder.pid)
  return start === '' || start === holder.start
}
