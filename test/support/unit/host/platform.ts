// Test support: features that some platforms lack, and their paths.

import { statSync } from 'node:fs'
import type { Test } from 'tap'

const onWindows = (reason: string): string | false => process.platform === 'win32' && reason
const underWine = (reason: string): string | false => 'WINEPREFIX' in process.env && onWindows(reason)

/** Reasons for `skip`; false where the feature exists. */
export const lacks = {
  modes: onWindows('Windows has no modes of files'),
  userIds: onWindows('Windows has no user IDs, which the code cache needs'),
  signals: onWindows('Windows has no signals'),
  fifos: onWindows('Windows has no mkfifo, and its writes to a pipe block'),
  socketFiles: onWindows('Node.js has no socket files on Windows'),
  shell: onWindows('Windows runs no shell scripts'),
  posixErrors: onWindows('Windows names this error differently'),
  unlink: onWindows('Windows may keep the name of a deleted file while it is open'),
  directoryMoves: onWindows('Windows moves no directory that has open files'),
  powerShell: underWine('Wine has no PowerShell'),
  fetch: underWine("Node.js' fetch cannot connect under Wine"),
  symlinks: underWine('Wine reports success for a symbolic link that it has not created'),
  longWritev: underWine('Wine cannot send more than 1,024 buffers at once'),
  proc: process.platform !== 'linux' && 'needs /proc',
} as const

/** Asserts the permission bits of a file. */
export function hasMode(t: Test, path: string, mode: number): void {
  if (lacks.modes === false) t.equal(statSync(path).mode & 0o777, mode, path)
  else t.pass(path, { skip: lacks.modes })
}

/** Returns a path with slashes, also on Windows. */
export const slashed = (path: string): string => path.replaceAll('\\', '/')
