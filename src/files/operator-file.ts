// Reads the files that an operator supplies: configuration, certificates, keys, passwords and limits. `fileText` of
// base/ decodes them. test/architecture/readers.test.ts keeps other readers out.

import { type Stats, closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs'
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
    const known = drained.get(pipeKey(path, await stat(path)))
    if (known) return known
    const file = await open(path)
    try {
      const content = new Content(await file.stat(), bytesMax)
      for (let count = 1; count > 0; content.add(count)) count = (await file.read(content.room)).bytesRead
      return content.end(path)
    } finally {
      await file.close()
    }
  } catch (error) {
    throw inGoWords(error, path)
  }
}

/** Like `readOperatorFile`, and blocks meanwhile. */
export function readOperatorFileNow(path: string, bytesMax = FILE_BYTES_MAX): Buffer {
  try {
    const known = drained.get(pipeKey(path, statSync(path)))
    if (known) return known
    const fd = openSync(path, 'r')
    try {
      const content = new Content(fstatSync(fd), bytesMax)
      for (let count = 1; count > 0; content.add(count)) count = readSync(fd, content.room)
      return content.end(path)
    } finally {
      closeSync(fd)
    }
  } catch (error) {
    throw inGoWords(error, path)
  }
}

/**
 * Returns a text that differs after each change of the file, also of its owner or permissions, and after a copy that
 * keeps its size and time. A failure to read the file may pass without any change, so do not remember it by this text.
 * @throws like `readOperatorFile`
 */
export function fileStamp(path: string): string {
  try {
    const found = statSync(path)
    return found.isFile() ? `${found.mtimeMs}/${found.ctimeMs}/${found.size}/${found.ino}` : String(found.ino)
  } catch (error) {
    throw inGoWords(error, path)
  }
}

const pipeKey = (path: string, found: Stats): string => (found.isFile() ? '' : `${found.ino} ${path}`)

/** Collects an open file up to its end. Its size is only a guess: pipes and devices have none, and a file may grow. */
class Content {
  readonly #found: Stats
  readonly #bytesMax: number
  #buffer: Buffer
  #sizeBytes = 0

  /** `found` must come from the descriptor, since a rename may give the path to another file. */
  constructor(found: Stats, bytesMax: number) {
    this.#found = found
    this.#bytesMax = bytesMax
    this.#buffer = Buffer.allocUnsafe(checked((found.isFile() && found.size) || bytesMax, bytesMax) + 1)
  }

  /** Target of the next read; never empty. */
  get room(): Buffer {
    return this.#buffer.subarray(this.#sizeBytes)
  }

  add(count: number): void {
    this.#sizeBytes = checked(this.#sizeBytes + count, this.#bytesMax)
    if (this.room.length === 0) this.#buffer = Buffer.concat([this.#buffer], this.#bytesMax + 1)
  }

  end(path: string): Buffer {
    const bytes = Buffer.from(this.#buffer.subarray(0, this.#sizeBytes))
    if (!this.#found.isFile()) drained.set(pipeKey(path, this.#found), bytes)
    return bytes
  }
}

function checked(sizeBytes: number, bytesMax: number): number {
  if (sizeBytes <= bytesMax) return sizeBytes
  throw Object.assign(new Error(`the file is larger than ${bytesMax} bytes`), { code: 'EFBIG' })
}

/** Node.js writes `ENOENT: no such file or directory, stat '/a'`. */
function inGoWords(cause: unknown, path: string): Error {
  const { code, syscall = 'read', message } = cause as NodeJS.ErrnoException
  const reason = code === 'EISDIR' ? 'is a directory' : (/^\w+: ([^,]+),/.exec(message)?.[1] ?? message)
  return Object.assign(new Error(`${syscall === 'read' ? 'read' : 'open'} ${path}: ${reason}`, { cause }), { code })
}
