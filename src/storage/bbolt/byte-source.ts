// Byte access to a file, with read-ahead.

import { readOnly } from '../../base/index.ts'
import type { FileHandle, FileSystem } from '../../env/index.ts'

export interface ByteSource {
  /** Name of the source in errors. */
  readonly path: string
  readonly sizeBytes: number
  /**
   * Reads `length` bytes, or fewer at the end. The caller may keep the result. It may point into `scratch`, which must have
   * `length` bytes.
   */
  read(position: number, length: number, scratch?: Uint8Array): Promise<Uint8Array>
}

/**
 * Opens a source on an open file, which the caller closes. Nothing may write to the file: its size is read only once.
 */
export const fileSource = async (path: string, file: FileHandle): Promise<ByteSource> => ({
  path,
  sizeBytes: await file.sizeBytes(),
  read: (position, length, scratch) => file.read(position, length, scratch),
})

/** Calls `use` with a source on the file at `path`, which is closed afterwards. */
export async function withSource<T>(fs: FileSystem, path: string, use: (source: ByteSource) => Promise<T>): Promise<T> {
  await using file = readOnly(await fs.open(path, 'read'))
  return await use(await fileSource(path, file))
}

/** Wraps bytes in memory as a source. They must not change afterwards. */
export const memorySource = (path: string, bytes: Uint8Array): ByteSource => ({
  path,
  sizeBytes: bytes.length,
  read: async (position, length) => bytes.subarray(position, position + length),
})

/** Maximum of bytes read beyond the requested ones. */
export const READ_AHEAD_BYTES = 256 * 1024

/**
 * Reads pieces that are mostly adjacent. Each adjacent read doubles the read-ahead; a jump resets it. Results are views
 * into the block that was read, so each may keep `READ_AHEAD_BYTES` more in memory than its own size.
 */
export class ByteReadAhead {
  readonly #source: ByteSource
  /** Read-ahead stops here. */
  readonly #end: number
  #block: Uint8Array = new Uint8Array(0)
  #start = 0
  #ahead = 0

  constructor(source: ByteSource, end: number) {
    this.#source = source
    this.#end = end
  }

  /** Returns `[position, position + length)` if it is already in memory. */
  known(position: number, length: number): Uint8Array | undefined {
    const at = position - this.#start
    return at >= 0 && at + length <= this.#block.length ? this.#block.subarray(at, at + length) : undefined
  }

  /** Reads `length` bytes, and more ahead. Returns fewer only if the source ends earlier than expected. */
  async read(position: number, length: number): Promise<Uint8Array> {
    const blockEnd = this.#start + this.#block.length
    const follows = position >= this.#start && position <= blockEnd + this.#ahead
    this.#ahead = follows ? Math.min(READ_AHEAD_BYTES, Math.max(length, this.#ahead * 2)) : 0
    const wanted = Math.min(this.#end - position, length + this.#ahead)
    this.#block = await this.#source.read(position, wanted)
    this.#start = position
    return this.#block.subarray(0, length)
  }
}
