// Finds and opens the files of an audit log: the current one, and those that the member or logrotate has rotated.

import { type FileHandle, open, readdir } from 'node:fs/promises'
import { basename, dirname, extname, join } from 'node:path'
import { errorCode } from '../../base/index.ts'
import { listRotatedFiles } from '../../host/index.ts'

export interface LogFile {
  readonly path: string
  readonly handle: FileHandle
  /** Whether it is a regular file. A pipe can be read only once. */
  readonly isRegular: boolean
}

const COMPRESSED = /\.(gz|bz2|xz|zst|lz4|lzma|zip|Z)$/
/** logrotate's suffix: a number, or with `dateext` a date. */
const SUFFIX = /(\.\d+|[-_.]\d{4}-?\d\d-?\d\d[\dT_.-]*)$/
/** Maximum number of times that `openLog` lists the directory while rotation keeps changing it. */
const LISTINGS_MAX = 8

/** Reports whether `path` is a rotated file of the log at `log`. */
export function isRotatedFrom(log: string, path: string): boolean {
  if (path === log || dirname(path) !== dirname(log)) return false
  const plain = basename(path).replace(COMPRESSED, '')
  const names = [plain, plain.replace(SUFFIX, '')]
  const extension = extname(log)
  // With its option `extension`, logrotate writes `audit.1.log` instead of `audit.log.1`.
  if (plain.endsWith(extension)) names.push(basename(plain, extension).replace(SUFFIX, '') + extension)
  return names.includes(basename(log)) || listRotatedFiles(log, names).length > 0
}

/**
 * Opens the log at `path` and its rotated files, and adds them to `files` by inode; the caller closes them. logrotate
 * may rename every file at any time, so all are opened up front, and the directory is listed until nothing new appears.
 * @throws if the log has no file
 */
export async function openLog(
  path: string,
  files: Map<string, LogFile>,
  onLoss: (text: string) => void,
): Promise<void> {
  const add = async (name: string): Promise<boolean> => {
    const handle = await openIfThere(name)
    if (handle === undefined) return false
    const stats = await handle.stat({ bigint: true })
    const id = `${stats.dev} ${stats.ino}`
    if (files.has(id)) await handle.close()
    else files.set(id, { path: name, handle, isRegular: stats.isFile() })
    if (stats.isDirectory()) throw new Error(`${name}: is a directory; name the audit file in it`)
    return true
  }
  const unreadable = new Set<string>()
  let isFound = false
  for (let i = 0, count = -1; i < LISTINGS_MAX && count !== files.size; i++) {
    count = files.size
    // Opens `path` only once: it may be a pipe whose writer has gone by the second time.
    if (i === 0) isFound = await add(path)
    for (const entry of await readdir(dirname(path), { withFileTypes: true })) {
      const name = join(dirname(path), entry.name)
      if (entry.isDirectory() || !isRotatedFrom(path, name)) continue
      if (COMPRESSED.test(name) && !name.endsWith('.gz')) unreadable.add(name)
      else isFound = (await add(name)) || isFound
    }
  }
  for (const name of unreadable) onLoss(`${name}: skipped, because only gzip can be read`)
  if (!isFound) throw new Error(`${path}: no such file or directory`)
}

const openIfThere = (path: string): Promise<FileHandle | undefined> =>
  open(path).catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') return undefined
    throw error
  })
