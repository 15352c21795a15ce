// The audit file. It rotates like the server's log, but is written off the event loop: its disk may be slow.

import { type FileHandle, lstat, open, rename } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { Clock } from '../../env/index.ts'
import { type FileAccess, RotatedFiles, type RotationOptions, copyAccess } from '../../host/index.ts'
import type { AuditSink } from './line-queue.ts'

const NEWLINE = 0x0a

export class FileSink implements AuditSink {
  readonly #path: string
  readonly #sizeMax: number
  readonly #rotated: RotatedFiles
  #file: FileHandle | undefined
  /** Mode and owner of the last file that was found at the path. A file that this sink creates gets them too. */
  #access: FileAccess | undefined
  #inode = 0
  #size = 0
  /** How the file ends: with a `whole` line, a `partial` one that the next write continues, or a crash's `torn` one. */
  #end: 'whole' | 'partial' | 'torn' = 'whole'
  #isWriting = false
  #isClosed = false

  constructor(path: string, rotation: RotationOptions, clock: Clock) {
    this.#path = resolve(path)
    this.#sizeMax = rotation.maxSizeBytes
    this.#rotated = new RotatedFiles(this.#path, rotation, () => clock.wallMs())
  }

  /**
   * Opens the file at the path, unless it is open.
   * @throws the error of opening it
   */
  async open(): Promise<void> {
    // Ignores the error: if the file cannot be created either, `#reopen` throws with the cause.
    const found = await lstat(this.#path).catch(() => undefined)
    // Allows only regular files: rotation would rename a device or a link, and opening a pipe blocks until it is read.
    if (found?.isFile() === false) throw new Error(`${this.#path} is not a regular file`)
    this.#access = found ?? this.#access
    if (this.#file !== undefined && found?.ino === this.#inode) this.#size = found.size
    else {
      await this.#reopen(found === undefined)
      this.#rotated.tidy()
    }
  }

  async write(blocks: readonly Uint8Array[]): Promise<number> {
    this.#isWriting = true
    try {
      // The file may have been moved or deleted since the last write.
      await this.open()
      if (this.#size > 0 && this.#size + blocks[0]!.length > this.#sizeMax && this.#end !== 'partial') {
        await rename(this.#path, this.#rotated.nextPath())
        this.#rotated.tidy()
        await this.#reopen(true)
      }
      if (this.#end === 'torn') await this.#append([Uint8Array.of(NEWLINE)])
      let size = this.#size
      return await this.#append(blocks.filter(({ length }, i) => (size += length) <= this.#sizeMax || i === 0))
    } finally {
      this.#isWriting = false
      if (this.#isClosed) await this.#file?.close()
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#isWriting) return
    await this.#file?.close()
    await this.#rotated.idle()
  }

  async #append(blocks: Uint8Array[]): Promise<number> {
    const { bytesWritten } = await this.#file!.writev(blocks)
    let [i, last] = [0, bytesWritten - 1]
    while (last >= blocks[i]!.length) last -= blocks[i++]!.length
    this.#end = blocks[i]![last] === NEWLINE ? 'whole' : 'partial'
    return bytesWritten
  }

  async #reopen(isNew: boolean): Promise<void> {
    const old = this.#file
    this.#file = undefined
    await old?.close()
    const file = (this.#file = await open(this.#path, 'a+', 0o600))
    if (isNew && this.#access !== undefined) await copyAccess(this.#access, file)
    const stats = await file.stat()
    const last = Uint8Array.of(NEWLINE)
    if (stats.size > 0) await file.read(last, 0, 1, stats.size - 1)
    this.#end = last[0] === NEWLINE ? 'whole' : 'torn'
    this.#inode = stats.ino
    this.#size = stats.size
  }
}
