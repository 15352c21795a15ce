// One file system that holds files of a member, and the member's reserve on it
// (docs/internals/storage.md).
//
// The reserve is a file without data. Other programs cannot take its space, and the member shortens it whenever one of
// its own writes needs that space. So the reserve counts as available; env/disk-budget.ts divides that space.
//
// The quota of a user or a group does not show in the free space. Once a write has met it, nothing counts as free, and
// the reserve measures what is available: it grows as far as it can, until it has proved that there is room again.

import { dirname } from 'node:path'
import { SerialQueue } from '../../base/index.js'
import {
  type Clock,
  DISK_USES,
  type DiskSizes,
  type DiskUse,
  type FileHandle,
  type FileSystem,
  type Logger,
  diskUnitBytes,
  isOverQuota,
  marginBytesOf,
  restBytesOf,
  roomFor,
  sleep,
  workBytesFor,
} from '../../env/index.js'
import type { Directories } from '../../host/index.js'

const KIB = 1024
const MIB = 1024 * KIB
/** Size of one durable write to the reserve: it delays a write of the log by about a millisecond. */
const PIECE_BYTES = 256 * KIB
/** Headroom, in units, below which the disk is tight, and above which it no longer is. */
const TIGHT_UNITS = { from: 4, until: 6 }
/** Time in which a program that keeps filling the disk is expected to write again. */
const CONTEST_MS = 100
/** Another program is about to fill the disk if it would take the rest in this many periods like the last one. */
const FILLING_PERIODS = 16

export interface DiskSpaceParts {
  readonly fs: FileSystem
  readonly directories: Pick<Directories, 'disk'>
  readonly logger: Logger
}

export class Disk implements DiskSizes {
  /** Space that the tombstones of all live keys will take here. */
  tombstoneBytes = 0
  /** Changes that the store will write here soon. */
  unflushedBytes = 0
  /** Both follow the sizes of the disk and of the data, and are read for every write. */
  unitBytes = diskUnitBytes(Infinity)
  workBytes = workBytesFor(0, this.unitBytes)
  /** Directory of the member on this disk. */
  readonly path: string
  readonly #reservePath: string
  readonly #parts: DiskSpaceParts
  #totalBytes = Infinity
  #freeBytes = Infinity
  #reserveBytes = 0
  /** Size of the member's data; undefined until the store is open. */
  #dataBytes: number | undefined
  /** Bytes written so far, and their number at the start of the last measurement. */
  #writtenBytes = 0
  #measuredAtBytes = 0
  /** Space that other programs have taken since `#outwaitFilling` last looked. */
  #takenBytes = 0
  #isTight = false
  #isMeasuring = false
  #isAtQuota = false
  /** Space was freed since the last refill began. Its write may still be under way. */
  #hasReleased = false
  /** Buffer for the piece of the reserve that is being written. `#queue` writes one at a time. */
  #piece: ArrayBuffer | undefined
  /** Steps that measure or change the reserve. */
  readonly #queue = new SerialQueue()

  constructor(reservePath: string, parts: DiskSpaceParts) {
    this.path = dirname(reservePath)
    this.#reservePath = reservePath
    this.#parts = parts
  }

  get freeBytes(): number {
    return this.#freeBytes
  }

  get reserveBytes(): number {
    return this.#reserveBytes
  }

  get writtenBytes(): number {
    return this.#writtenBytes
  }

  /** Available space below which no new data is accepted. */
  get neededBytes(): number {
    return DISK_USES.data.leaves(this)
  }

  /** Negative when the disk is low. */
  get headroomBytes(): number {
    return roomFor('data', this)
  }

  /** Reports whether the log should keep nothing that it can do without. */
  get isTight(): boolean {
    return this.#isTight
  }

  /** Assumes that each byte written since the last measurement took new space. */
  get availableBytes(): number {
    return this.#freeBytes + this.#reserveBytes - (this.#writtenBytes - this.#measuredAtBytes)
  }

  #comingHeadroomBytes(): number {
    return this.headroomBytes - this.unflushedBytes
  }

  #pieceBytes(): number {
    return Math.min(PIECE_BYTES, this.unitBytes / 4)
  }

  /** Size of the complete reserve file. It grows in whole pieces, so that a few new keys cost no write. */
  #fullReserveBytes(): number {
    return this.workBytes + this.tombstoneBytes - (this.tombstoneBytes % this.#pieceBytes())
  }

  /** Size of a reserve which shows that a quota leaves room again. */
  #proofBytes(): number {
    return this.neededBytes + this.unitBytes
  }

  /** Returns the bytes that `use` may take. Skips the measurement if the last one leaves more than `enoughBytes`. */
  async spareBytes(use: DiskUse, enoughBytes = Infinity): Promise<number> {
    if (roomFor(use, this) <= enoughBytes) await this.measure()
    return Math.max(0, roomFor(use, this))
  }

  /** Counts a write, and measures again once a quarter of the headroom may be gone. */
  noteWritten(bytes: number): void {
    this.#writtenBytes += bytes
    const sinceBytes = this.#writtenBytes - this.#measuredAtBytes
    if (this.#isMeasuring || sinceBytes < this.#comingHeadroomBytes() / 4 || sinceBytes < this.unitBytes / 16) return
    this.#isMeasuring = true
    void this.measure().then(() => (this.#isMeasuring = false))
  }

  /** Reads the free space again. Never rejects. */
  measure(): Promise<void> {
    return this.#queue.run(() => this.#measure())
  }

  /** Shortens the reserve until `bytes` are free, as far as it reaches. Never rejects. */
  ensureFree(bytes: number): Promise<void> {
    return this.#queue.run(async () => {
      await this.#measure()
      if (this.#freeBytes < bytes) await this.#release(bytes - this.#freeBytes)
    })
  }

  /**
   * Waits for a program that is about to fill the disk. Then frees `bytes`, and reports whether another program has
   * taken half of them a moment later.
   */
  async isContested(bytes: number, clock: Pick<Clock, 'after'>): Promise<boolean> {
    await this.#outwaitFilling(clock)
    const writtenBytes = this.#writtenBytes
    await this.ensureFree(bytes)
    if (this.#isAtQuota || this.#freeBytes >= marginBytesOf(this) / 2) return false
    await sleep(clock, CONTEST_MS)
    await this.measure()
    return this.#freeBytes + this.#writtenBytes - writtenBytes < bytes / 2
  }

  /**
   * Free space proves nothing while it falls fast: the last block could go in the middle of LevelDB's next write, which
   * cannot be repeated from the reserve. Most programs stop at their first error, and then the reserve is safe to use.
   * The wait has a limit, since a program that has not filled the disk by then is slower than it seemed.
   */
  async #outwaitFilling(clock: Pick<Clock, 'after'>): Promise<void> {
    for (let left = FILLING_PERIODS; left >= 0; left--) {
      await this.measure()
      const takenBytes = this.#takenBytes
      this.#takenBytes = 0
      // Once the reserve is in use, the disk is full. Any wait would then let the log grow into the rest of the reserve.
      if (this.#hasReleased || takenBytes * FILLING_PERIODS <= this.#freeBytes) return
      await sleep(clock, CONTEST_MS)
    }
  }

  /** Frees `bytes` of the reserve for a write that has failed. Returns false if it has nothing for that write. */
  release(bytes: number, isForQuota = false): Promise<boolean> {
    return this.#queue.run(async () => {
      if (isForQuota) await this.#noteQuota()
      await this.#measure()
      const restBytes = restBytesOf(this)
      return this.#release(bytes, bytes > restBytes ? restBytes : 0)
    })
  }

  /** Takes the reserve one step towards its size for `dataBytes` of data. Never rejects. */
  async refill(dataBytes: number): Promise<void> {
    this.#dataBytes = dataBytes
    this.#resize()
    if (this.#totalBytes === Infinity) return
    const hasReleased = this.#hasReleased
    this.#hasReleased = false
    if (this.#isAtQuota && hasReleased) return
    if (
      this.#isAtQuota ? this.#reserveBytes >= this.#proofBytes() : this.#reserveBytes > 2 * this.#fullReserveBytes()
    ) {
      this.#isAtQuota = false
      await this.#queue.run(() => this.#cut(this.#fullReserveBytes()))
    }
    const pieceBytes = this.#pieceBytes()
    // Eight pieces of the smallest disk, and 8 MiB of a large one.
    for (let left = Math.max(8 * pieceBytes, this.unitBytes / 8); left > 0; left -= pieceBytes) {
      if (!(await this.#queue.run(() => this.#grow(pieceBytes)))) return
    }
  }

  /** Resolves when the disk is no longer used. */
  async idle(): Promise<void> {
    await this.#queue.idle()
  }

  async #measure(): Promise<void> {
    const { directories } = this.#parts
    const writtenBytes = this.#writtenBytes
    const expectedBytes = this.availableBytes
    const found = await directories.disk(this.#reservePath).catch(() => undefined)
    // Some network and FUSE file systems report no size. Their writes go on until one fails.
    const isKnown = found !== undefined && found.totalBytes > 0
    this.#totalBytes = isKnown ? found.totalBytes : Infinity
    this.#freeBytes = isKnown ? (this.#isAtQuota ? 0 : found.freeBytes) : Infinity
    this.#reserveBytes = found?.fileBytes ?? 0
    this.#measuredAtBytes = writtenBytes
    const missingBytes = expectedBytes - this.#freeBytes - this.#reserveBytes
    if (Number.isFinite(missingBytes)) this.#takenBytes = Math.max(0, this.#takenBytes + missingBytes)
    this.#resize()
    this.#isTight = this.#comingHeadroomBytes() < this.unitBytes * TIGHT_UNITS[this.#isTight ? 'until' : 'from']
  }

  async #noteQuota(): Promise<void> {
    await this.#measure()
    // The quota of a directory does show.
    if (this.#isAtQuota || this.#freeBytes < marginBytesOf(this)) return
    this.#isAtQuota = true
    this.#parts.logger.warn('the disk quota is exceeded; the disk counts as full', { path: this.path })
  }

  #resize(): void {
    this.unitBytes = diskUnitBytes(this.#totalBytes)
    this.workBytes = workBytesFor(this.#dataBytes ?? this.#reserveBytes, this.unitBytes)
  }

  /** Frees little more than was asked for: a program that has filled the disk takes the rest too. */
  async #release(bytes: number, keptBytes = 0): Promise<boolean> {
    const before = this.#reserveBytes
    this.#hasReleased = true
    if (before <= keptBytes) return false
    await this.#cut(Math.max(keptBytes, before - bytes - Math.min(MIB, this.unitBytes / 8)))
    this.#parts.logger.warn('the disk is full; using the reserve', {
      path: this.#reservePath,
      'released-bytes': before - this.#reserveBytes,
      'reserve-bytes': this.#reserveBytes,
    })
    return this.#reserveBytes < before
  }

  async #cut(sizeBytes: number): Promise<void> {
    const { fs, logger } = this.#parts
    try {
      // Freed blocks can be used again once the change is durable.
      await this.#withFile((file) => file.truncate(sizeBytes).then(() => file.syncData()))
    } catch {
      // A copy-on-write file system needs space to shorten a file.
      await fs
        .remove(this.#reservePath)
        .catch((error: unknown) => logger.warn('failed to release the reserve', { path: this.#reservePath, error }))
    }
    await this.#measure()
  }

  /** Appends one piece, if it is missing and leaves the margin free. */
  async #grow(pieceBytes: number): Promise<boolean> {
    const offset = this.#reserveBytes
    const length = Math.min(pieceBytes, (this.#isAtQuota ? this.#proofBytes() : this.#fullReserveBytes()) - offset)
    const isNeeded = this.#isAtQuota ? this.#hasReleased : this.availableBytes - offset - length < marginBytesOf(this)
    if (length <= 0 || isNeeded) return false
    try {
      const piece = (this.#piece ??= new ArrayBuffer(PIECE_BYTES))
      await this.#withFile((file) => file.writeDurably(noise(piece, length, offset), offset))
      // A start after a power cut needs the file.
      if (offset === 0) await this.#parts.fs.syncDirectory(this.path)
      return true
    } catch (error) {
      if (isOverQuota(error)) await this.#noteQuota()
      // The next refill tries again, and the metric of the reserve shows what is missing.
      this.#parts.logger.debug('failed to write the reserve', { path: this.#reservePath, error })
      return false
    } finally {
      await this.#measure()
    }
  }

  async #withFile(work: (file: FileHandle) => Promise<void>): Promise<void> {
    const { fs } = this.#parts
    const file = await fs.open(this.#reservePath, (await fs.exists(this.#reservePath)) ? 'edit' : 'create')
    await work(file).finally(() => file.close())
  }
}

/** Fills `buffer` with bytes that a file system can neither compress nor deduplicate (Marsaglia's xorshift). */
function noise(buffer: ArrayBuffer, length: number, seed: number): Uint8Array {
  const words = new Int32Array(buffer, 0, Math.ceil(length / 4))
  for (let i = 0, x = seed | 1; i < words.length; i++) {
    x ^= x << 13
    x ^= x >>> 17
    words[i] = x ^= x << 5
  }
  return new Uint8Array(buffer, 0, length)
}
