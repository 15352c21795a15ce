// Formats errors of the file system with the path that they concern.

import { constants } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { CommandFailed } from './run.ts'

/** Matches Node.js errors such as `EROFS: read-only file system, open '/a/b'`. Those of open files have no path. */
const SYSTEM_ERROR = /^E[A-Z0-9]+: ([^,]+), \w+(?: '([^']*)')?/

/**
 * Formats an error of the file system as `path: reason`, with `path` if the error names no file. Returns other errors
 * unchanged.
 */
export const fileError = (error: unknown, path: string): unknown => {
  const [, reason, named] = SYSTEM_ERROR.exec(error instanceof Error ? error.message : '') ?? []
  return reason === undefined ? error : new CommandFailed(`${named ?? path}: ${reason}`)
}

/**
 * Checks that `path` is a readable file with random access.
 * @throws CommandFailed in etcdutl's words, which name the failed `operation`
 */
export const mustBeFile = async (path: string, operation: 'open' | 'stat'): Promise<void> => {
  const found = await stat(path).catch((error: unknown) => refuse(error, operation, path))
  if (found.isDirectory()) throw new CommandFailed(`read ${path}: is a directory`)
  if (!found.isFile()) throw new CommandFailed(`${path}: not a regular file. Write the snapshot to one first`)
  await access(path, constants.R_OK).catch((error: unknown) => refuse(error, 'open', path))
}

const refuse = (error: unknown, operation: string, path: string): never => {
  const [, reason] = SYSTEM_ERROR.exec(error instanceof Error ? error.message : '') ?? []
  throw reason === undefined ? error : new CommandFailed(`${operation} ${path}: ${reason}`)
}

export const isDirectory = async (path: string): Promise<boolean> => {
  try {
    return (await stat(path)).isDirectory()
  } catch {
    return false
  }
}
