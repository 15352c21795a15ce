// Reads the files that an operator supplies: configuration, certificates, keys, passwords and limits. `decodeTextFile`
// of base/ decodes them. test/architecture/readers.test.ts ensures that no other code reads such files.

import { type Stats, closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs'
import { open, stat } from 'node:fs/promises'

/** Default size limit of a file: twenty times the bundle of all public CAs. */
export const FILE_BYTES_MAX = 4 * 1024 * 1024

/**
 * Cache of what was read from pipes, such as `<(...)`, by path and inode. Most files are read again to notice changes,
 * but a pipe would then be empty, or block. The cache is global, since a pipe is drained for the whole process.
 */
const drained = new Map<string, Buffer>()

/**
 * Returns the bytes of a file or pipe. The caller must not modify them.
 * @throws Error worded as in Go, with the path and the system's `code`; EFBIG beyond `bytesMax`
 */
export async function readOperatorFile(path: string, bytesMax = FILE_BYTES_MAX): Promise<Buffer> {
  try {
    const known = drained.get(pipeKey(path, await stat(path)))
    if (known) return known
    const file = await open(path)
    try {
      const content = new Content(await file.stat(), bytesMax)
      // Under Yarn's Plug'n'Play, a read without a length reads nothing.
      for (let count = 1; count > 0; content.add(count))
        count = (await file.read(content.room, 0, content.room.length, null)).bytesRead
      return content.end(path)
    } finally {
      await file.close()
    }
  } catch (error) {
    throw inGoWords(error, path)
  }
}

/** Synchronous version of `readOperatorFile`. */
export function readOperatorFileSync(path: string, bytesMax = FILE_BYTES_MAX): Buffer {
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
 * Returns a stamp that changes with the file's content, owner or permissions, even after a copy that preserves size and
 * modification time. Do not cache a read error under the stamp: the error can go away while the stamp stays.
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

/** Buffer for reading a file to its end. The size from `stat` is only a hint: pipes have none, and a file may grow. */
class Content {
  readonly #found: Stats
  readonly #bytesMax: number
  #buffer: Buffer
  #sizeBytes = 0

  /** `found` must come from `fstat` on the open file, since a rename may give the path to another file. */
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

/** Rewords Node's `ENOENT: no such file or directory, stat '/a'` as Go's `open /a: no such file or directory`. */
function inGoWords(cause: unknown, path: string): Error {
  const { code, syscall = 'read', message } = cause as NodeJS.ErrnoException
  const reason = code === 'EISDIR' ? 'is a directory' : (/^\w+: ([^,]+),/.exec(message)?.[1] ?? message)
  return Object.assign(new Error(`${syscall === 'read' ? 'read' : 'open'} ${path}: ${reason}`, { cause }), { code })
}
