// The place to which a command writes a snapshot. A file is replaced atomically, also behind a link. Anything else is a
// stream: `-`, a pipe, a device or an inherited descriptor. Renaming a file over that would leave its reader with
// nothing.

import { constants, fdatasyncSync, fstatSync, open, write } from 'node:fs'
import { readlink, realpath, stat } from 'node:fs/promises'
import { basename, dirname, isAbsolute } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { promisify } from 'node:util'
import { type SnapshotPart, copySnapshot, outputSnapshot } from '../../../backup/snapshot/index.ts'
import { errorCode } from '../../../base/index.ts'
import { nodeFileSystem } from '../../../host/index.ts'
import { badArguments } from './run.ts'

const STDOUT = 1
const DESCRIPTORS = /^\/(?:dev|proc\/\d+)\/fd$/
/** Pause before a write is repeated on a descriptor that another program has made non-blocking. */
const RETRY_MS = 2

export interface SnapshotOutput {
  /** Stream for the command's messages, which must not mix with the snapshot. */
  readonly messages: NodeJS.WriteStream
  /** Set once a stream has got bytes. They cannot be taken back, so no second attempt may follow. */
  readonly isSpent: boolean
  save(parts: AsyncIterable<SnapshotPart>, onProgress: (share: number) => void): ReturnType<typeof copySnapshot>
}

type Target = { readonly kind: 'file' | 'device' | 'descriptor'; readonly path: string } | { readonly kind: 'stdout' }

/** Follows the links at `path`, the last of which may name a file that does not exist yet. */
export async function outputTargetOf(path: string): Promise<Target> {
  if (path === '-') return { kind: 'stdout' }
  // This fails for a loop of links, and for one that the system forbids to follow, such as a stranger's in /tmp.
  const found = await stat(path).catch((error: unknown) => {
    if (errorCode(error) !== 'ENOENT' && errorCode(error) !== 'ENOTDIR') throw error
  })
  const directory = await realpath(dirname(path)).catch(() => dirname(path))
  // Standard output is used as it is, because a socket cannot be opened by this name.
  if (['/dev/fd', `/proc/${process.pid}/fd`].includes(directory) && basename(path) === `${STDOUT}`)
    return { kind: 'stdout' }
  if (DESCRIPTORS.test(directory)) return { kind: 'descriptor', path }
  const link = await readlink(path).catch(() => undefined)
  if (link !== undefined) return outputTargetOf(isAbsolute(link) ? link : `${directory}/${link}`)
  return { kind: found === undefined || found.isFile() || found.isDirectory() ? 'file' : 'device', path }
}

/**
 * Opens a stream at once, which waits for the reader of a named pipe. The stream stays open until the process exits.
 * @throws CommandFailed for a terminal
 */
export async function openSnapshotOutput(path: string): Promise<SnapshotOutput> {
  const target = await outputTargetOf(path)
  if (target.kind === 'file') {
    const save: SnapshotOutput['save'] = (parts, onProgress) =>
      outputSnapshot(nodeFileSystem(), target.path, parts, onProgress)
    return { messages: process.stdout, isSpent: false, save }
  }
  // Opening /dev/fd/N forgets the position in its file, so append.
  const mode = constants.O_WRONLY | (target.kind === 'descriptor' ? constants.O_APPEND : 0)
  const fd = target.kind === 'stdout' ? STDOUT : await promisify(open)(target.path, mode)
  if (isatty(fd))
    throw badArguments('a terminal would corrupt the snapshot: redirect it, and drop the -t of docker or kubectl')
  const writeBlobs = async (blobs: AsyncIterable<Uint8Array>): Promise<void> => {
    for await (const blob of blobs) {
      output.isSpent = true
      await writeAll(fd, blob)
    }
    const written = fstatSync(fd)
    if (written.isFile() || written.isBlockDevice()) fdatasyncSync(fd)
  }
  const save: SnapshotOutput['save'] = (parts, onProgress) => copySnapshot(parts, writeBlobs, onProgress)
  const output = { messages: process.stderr, isSpent: false, save }
  return output
}

/** Unlike `process.stdout`, it does not block the event loop, which must answer pings while the reader is slow. */
async function writeAll(fd: number, bytes: Uint8Array): Promise<void> {
  for (let pos = 0; pos < bytes.length;) {
    try {
      pos += (await promisify(write)(fd, bytes, pos)).bytesWritten
    } catch (error) {
      if (errorCode(error) !== 'EAGAIN') throw error
      await delay(RETRY_MS)
    }
  }
}
