// Reads the files that an operator supplies: configuration, certificates, keys, passwords and limits. `fileText` of
// base/ decodes them. test/architecture/readers.test.ts keeps other readers out.

import { type Stats, closeSync, openSync, readSync, statSync } from 'node:fs'
import { open, stat } from 'node:fs/promises'

/** Limit for files without one of their own. The bundle of all public CAs has a twentieth of it. */
export const FILE_BYTES_MAX = 4 * 1024 * 1024

/**
 * Content of pipes, such as `<(...)`, by path and inode. Most files are read again to notice changes, and a pipe would
 * then be empty, or block. One for the process, since it is the process that has drained the pipe.
 */
const drained = new Map<string, Buffer>()

/**
 * Returns the bytes of a file or pipe; frozen.
 * @throws Error in Go's words with the path, and the system's `code`; EFBIG beyond `bytesMax`
 */
export async function readOperatorFile(path: string, bytesMax = FILE_BYTES_MAX): Promise<Buffer> {
  try {
    const found = await stat(path)
    const known = drained.get(pipeKey(path, found))
    if (known) return known
    const [buffer, file] = [bufferFor(found, bytesMax), await open(path)]
    let size = 0
    try {
      for (let count = 1; count > 0; size += count) count = (await file.read(buffer.subarray(size))).bytesRead
    } finally {
      await file.close()
    }
    return kept(path, found, buffer.subarray(0, checked(size, bytesMax)))
  } catch (error) {
    throw inGoWords(error, path)
  }
}

/** Like `readOperatorFile`, and blocks meanwhile. */
export function readOperatorFileNow(path: string, bytesMax = FILE_BYTES_MAX): Buffer {
  try {
    const found = statSync(path)
    const known = drained.get(pipeKey(path, found))
    if (known) return known
    const [buffer, fd] = [bufferFor(found, bytesMax), openSync(path, 'r')]
    let size = 0
    try {
      for (let count = 1; count > 0; size += count) count = readSync(fd, buffer.subarray(size))
    } finally {
      closeSync(fd)
    }
    return kept(path, found, buffer.subarray(0, checked(size, bytesMax)))
  } catch (error) {
    throw inGoWords(error, path)
  }
}

/**
 * Returns a text that differs after each change of the file.
 * @throws like `readOperatorFile`
 */
export function fileStamp(path: string): string {
  try {
    const found = statSync(path)
    return found.isFile() ? `${found.mtimeMs}/${found.size}/${found.ino}` : String(found.ino)
  } catch (error) {
    throw inGoWords(error, path)
  }
}

const pipeKey = (path: string, found: Stats): string => (found.isFile() ? '' : `${found.ino} ${path}`)

/** Pipes and devices have no size. One more byte shows that they exceed the limit. */
const bufferFor = (found: Stats, bytesMax: number): Buffer =>
  Buffer.allocUnsafe(checked((found.isFile() && found.size) || bytesMax, bytesMax) + 1)

function checked(sizeBytes: number, bytesMax: number): number {
  if (sizeBytes <= bytesMax) return sizeBytes
  throw Object.assign(new Error(`the file is larger than ${bytesMax} bytes`), { code: 'EFBIG' })
}

function kept(path: string, found: Stats, read: Buffer): Buffer {
  const bytes = Buffer.from(read)
  if (!found.isFile()) drained.set(pipeKey(path, found), bytes)
  return bytes
}

/** Node.js writes `ENOENT: no such file or directory, stat '/a'`. */
function inGoWords(cause: unknown, path: string): Error {
  const { code, syscall = 'read', message } = cause as NodeJS.ErrnoException
  const reason = code === 'EISDIR' ? 'is a directory' : (/^\w+: ([^,]+),/.exec(message)?.[1] ?? message)
  return Object.assign(new Error(`${syscall === 'read' ? 'read' : 'open'} ${path}: ${reason}`, { cause }), { code })
}
