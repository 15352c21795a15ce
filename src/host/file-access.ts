// Gives a new log file the mode, group and owner of the one that it replaces, so that log collectors can still read it.

import { spawnSync } from 'node:child_process'
import { type Stats, fchmodSync, fchownSync, fstatSync, readFileSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'

export type FileAccess = Pick<Stats, 'mode' | 'uid' | 'gid'>

/** The ID with which `chown` leaves an owner or a group as it is. */
const UNCHANGED = -1
const PROBE_MS = 2000

/** Cached answer of `survivesChown`. It is global because the whole process has one sandbox. */
let isChownSafe: boolean | undefined

/** Applies as much of `wanted` as this process may. Never fails: a log that few can read is better than none. */
export function copyAccessSync(wanted: FileAccess, fd: number): void {
  const file = {
    chmod: (mode: number) => fchmodSync(fd, mode),
    chown: (uid: number, gid: number) => fchownSync(fd, uid, gid),
  }
  for (const change of changesOf(wanted, fstatSync(fd), file)) {
    try {
      change()
    } catch {
      // The next change may be permitted although this one is not.
    }
  }
}

/** Like `copyAccessSync`, but off the event loop. */
export async function copyAccess(wanted: FileAccess, file: FileHandle): Promise<void> {
  for (const change of changesOf(wanted, await file.stat(), file)) await change().catch(() => undefined)
}

/**
 * Yields the changes in a safe order. The group comes before the mode, which would otherwise open the file to the wrong
 * group for a moment. The owner comes last, because only the owner may make the other changes.
 */
function* changesOf<T>(
  { mode, uid, gid }: FileAccess,
  now: FileAccess,
  file: { chmod(mode: number): T; chown(uid: number, gid: number): T },
): Generator<() => T> {
  if (gid !== now.gid && (isChownSafe ??= survivesChown())) yield () => file.chown(UNCHANGED, gid)
  if (mode !== now.mode) yield () => file.chmod(mode & 0o777)
  if (uid !== now.uid && (isChownSafe ??= survivesChown())) yield () => file.chown(uid, UNCHANGED)
}

/**
 * Tells whether this process may call `chown` without being killed, as by systemd's `SystemCallFilter=~@privileged`. A
 * process cannot read its filter, so a child that inherits it tries the call. An image without the program `chown` counts
 * as safe, since the filters of container runtimes refuse a call instead of killing.
 */
function survivesChown(): boolean {
  try {
    if (!/^Seccomp:\s*2$/m.test(readFileSync('/proc/self/status', 'latin1'))) return true
  } catch {
    // Only Linux has such filters.
    if (process.platform !== 'linux') return true
  }
  const words = [String(process.getuid!()), '/proc/self/comm']
  return spawnSync('chown', words, { stdio: 'ignore', timeout: PROBE_MS }).signal === null
}
