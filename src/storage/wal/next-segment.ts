// Prepares the file of the next segment while the current one fills, so that a rotation does not wait.
//
// The file is created sparse at its full size, and then filled with zeros as fast as the log grows. A later append then
// overwrites existing blocks, so the file system need not allocate any or commit its journal. The zeros are written in
// small pieces, because an append has to wait for the piece in progress. A part that is still sparse at the rotation is
// slower to write, but correct.
//
// Measured on ext4 with durable writes of 11 KB: p50 0.15 ms and 75 us of CPU into zeros, against 0.23 ms and 120 us
// into a sparse file. Gradual filling costs 0.01 ms of that; filling all at once delays other syncs by up to 30 ms.

import type { FileHandle, FileSystem } from '../../env/index.ts'
import { THRESHOLDS } from '../thresholds.ts'

/**
 * Bytes of zeros per write, which takes 1.2 ms (three members on one disk). Each also costs two writes and 24 KB for
 * ext4's journal, so smaller ones would exhaust a cheap disk.
 */
const PIECE_BYTES = 256 * 1024
/** The next segment is filled this many bytes beyond the write offset of the current one. */
const LEAD = 1024 * 1024

const ZEROS = new Uint8Array(PIECE_BYTES)

export class NextSegment {
  readonly path: string
  readonly #fs: FileSystem
  readonly #segmentBytes: number
  #file: FileHandle | undefined
  /** The work in progress; never rejects. */
  #work: Promise<void>
  #filling = false
  #isDropping = false
  #taken = false
  #filled = 0
  #hasFailed = false

  constructor(fs: FileSystem, path: string, segmentBytes: number) {
    this.#fs = fs
    this.path = path
    this.#segmentBytes = segmentBytes
    this.#work = this.#guard(this.#create())
  }

  /**
   * Reports an append that ends at `offset` of the current segment: the next one is filled to there, and a little
   * further.
   */
  fillAhead(offset: number, appendedBytes = 0): void {
    const target = Math.min(offset + LEAD, this.#segmentBytes)
    if (appendedBytes >= THRESHOLDS.largeAppendBytes) this.#filled = Math.max(this.#filled, target)
    if (this.#filling || this.#taken || this.#hasFailed || this.#filled >= target) return
    this.#filling = true
    const before = this.#work
    this.#work = this.#guard(before.then(() => this.#fill(target))).then(() => {
      this.#filling = false
    })
  }

  /** Frees the space of the zeros written so far. */
  dropZeros(): void {
    if ((this.#filled === 0 && !this.#filling) || this.#isDropping || this.#taken) return
    this.#isDropping = true
    const drop = async (): Promise<void> => {
      this.#filled = 0
      await this.#file?.truncate(0)
      await this.#file?.preallocate(this.#segmentBytes)
      this.#isDropping = false
    }
    this.#work = this.#guard(this.#work.then(drop))
  }

  /**
   * Returns the file, which the caller closes.
   * @throws the error of creating it.
   */
  async take(): Promise<FileHandle> {
    this.#taken = true
    await this.#work
    // Create the file again if preparing it failed, perhaps on a disk that was full hours ago, or if it was deleted.
    if (this.#hasFailed || !(await this.#fs.exists(this.path))) {
      await this.#file?.close()
      this.#file = undefined
      await this.#create()
    }
    const file = this.#file
    this.#file = undefined
    if (file === undefined) throw new Error(`${this.path}: the file is gone`)
    return file
  }

  /** Closes and removes the file unless it was taken. */
  async discard(): Promise<void> {
    this.#taken = true
    await this.#work
    const file = this.#file
    if (file === undefined) return
    this.#file = undefined
    await file.close()
    await this.#fs.remove(this.path)
  }

  async #create(): Promise<void> {
    await this.#fs.remove(this.path)
    this.#file = await this.#fs.open(this.path, 'create')
    await this.#file.preallocate(this.#segmentBytes)
    await this.#file.syncData()
  }

  async #fill(target: number): Promise<void> {
    while (this.#filled < target && !this.#taken && !this.#isDropping && this.#file !== undefined) {
      const length = Math.min(PIECE_BYTES, this.#segmentBytes - this.#filled)
      this.#filled += length
      await this.#file.writeDurably(ZEROS.subarray(0, length), this.#filled - length)
    }
  }

  /**
   * Catches a failure of background work, so that `take` can try again. Empties the file meanwhile, because the disk
   * may be full and other writes need the space.
   */
  async #guard(work: Promise<void>): Promise<void> {
    try {
      await work
    } catch {
      this.#hasFailed = true
      await this.#file?.truncate(0).catch(() => undefined)
    }
  }
}
