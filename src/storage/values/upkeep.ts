// Background work on value files: returns the space of dead records, and checks all values once after a start.
//
// Writers append a piece per turn of the event loop, and each batch of theirs delays the next step here. To keep up,
// dead files are freed at once, all with one batch, and beside the moves that empty half-dead ones; moves grow with the
// writers' batches; and both work on two pieces at a time.

import type { Clock, Logger, Timer } from '../../env/index.js'
import { PIECE_BYTES, type ValueFile } from './value-file.js'
import type { Moved, ValueLog } from './value-log.js'

/** Bytes of a file whose live records move in one batch: twice what was written since the last one, within these bounds. */
const MOVE_BYTES_MIN = 2 * PIECE_BYTES
const MOVE_BYTES_MAX = 32 * PIECE_BYTES
/** Pieces that are read, or files that are removed, at the same time. */
const PARALLEL = 2
/**
 * Cleaning waits until this long after the write that called for it. A compaction frees a file from front to back, and
 * would otherwise have the second half moved just before it deletes that too.
 */
const CLEAN_DELAY_MS = 5000
const RETRY_MS = 60_000
/** The check leaves the first second to clients, then reads 50 MiB a second at most. */
const CHECK_DELAY_MS = 1000
const CHECK_PAUSE_MS = 20

export interface UpkeepParts {
  readonly clock: Clock
  readonly logger: Logger
  /** Dead bytes below which a file with live records is left alone, except by a defragmentation. */
  readonly deadBytesMin: number
}

export class Upkeep {
  readonly #log: ValueLog
  readonly #parts: UpkeepParts
  /** Files that have left the store, and wait for their last reader. */
  readonly #dropped = new Set<ValueFile>()
  /** The last job; jobs run one at a time. Never rejects. */
  #jobs: Promise<void> = Promise.resolve()
  /** The last run of `#free`; they run one at a time, beside the jobs. Never rejects. */
  #frees: Promise<void> = Promise.resolve()
  /** The run of `#free` that has not begun. */
  #nextFree: Promise<void> | undefined
  /** `writtenBytes` of the log at the last move. */
  #writtenBytes = 0
  #cleanTimer: Timer | undefined
  #checkTimer: Timer | undefined
  #isClosed = false

  constructor(log: ValueLog, parts: UpkeepParts) {
    this.#log = log
    this.#parts = parts
  }

  /** Begins to read all live records of the present files. Damage is reported as by any other read. */
  check(): void {
    const { files } = this.#log.places
    const pieces = piecesOf([...files.values()])
    const step = async (): Promise<void> => {
      const { done, value } = pieces.next()
      if (done === true) return this.#parts.logger.info('checked all values of the store')
      if (files.has(value.file.number)) await this.#reading(value.file, () => value.file.read(value.records))
      later(CHECK_PAUSE_MS)
    }
    const later = (delayMs: number): void => {
      if (!this.#isClosed)
        this.#checkTimer = this.#parts.clock.after(delayMs, () => void this.#try('check', this.#run(step)))
    }
    if (files.size > 0) later(CHECK_DELAY_MS)
  }

  /** Frees dead files, and schedules the cleaning of those that are at least half dead. */
  cleanSoon(delayMs = CLEAN_DELAY_MS): void {
    if (this.#log.deadFiles.length > 0) this.#freeSoon()
    if (this.#cleanTimer !== undefined || this.#isClosed) return
    const { clock, deadBytesMin } = this.#parts
    const files = this.#filesWith(
      ({ deadBytes, liveBytes }) => liveBytes === 0 || deadBytes >= Math.max(liveBytes, deadBytesMin),
    )
    if (files.length === 0) return
    this.#cleanTimer = clock.after(delayMs, () => {
      void this.#try(
        'clean',
        this.#run(() => this.#clean(files)),
      ).then((isDone) => {
        this.#cleanTimer = undefined
        this.cleanSoon(isDone ? CLEAN_DELAY_MS : RETRY_MS)
      })
    })
  }

  /** Rewrites every file that holds a dead record. */
  cleanAll(): Promise<void> {
    return this.#run(() => this.#clean(this.#filesWith(({ deadBytes }) => deadBytes > 0)))
  }

  /** Called when a view was closed. */
  noteReleased(): void {
    if ([...this.#dropped].some(isUnread)) this.#freeSoon()
  }

  /** Interrupts all work. Dropped files that are left go with the first write after the next start. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#cleanTimer?.cancel()
    this.#checkTimer?.cancel()
    await this.#jobs
    await this.#frees
    for (const file of this.#dropped) await file.close()
  }

  #filesWith(isWanted: (file: ValueFile) => boolean): ValueFile[] {
    return [...this.#log.places.files.values()].filter(isWanted)
  }

  #run(job: () => Promise<void>): Promise<void> {
    const done = this.#jobs.then(job)
    this.#jobs = done.catch(() => undefined)
    return done
  }

  /** Waits for work whose failure is only logged; false then. */
  async #try(work: string, done: Promise<void>): Promise<boolean> {
    try {
      await done
      return true
    } catch (error) {
      if (!this.#isClosed) this.#parts.logger.warn(`failed to ${work} the value files`, { error })
      return false
    }
  }

  /** Takes the emptiest files first, so that it frees space before it needs any. */
  async #clean(wanted: readonly ValueFile[]): Promise<void> {
    const files = this.#filesWith((file) => wanted.includes(file))
    for (const file of files) await this.#log.retire(file)
    let freed = Promise.resolve()
    for (const file of files.sort((a, b) => a.liveBytes - b.liveBytes)) {
      if (file.liveBytes > 0) await this.#reading(file, () => this.#empty(file))
      await freed
      freed = this.#free()
    }
    await freed
  }

  async #empty(file: ValueFile): Promise<void> {
    const pieces = file.livePieces()
    for (let next = take(pieces); next.length > 0;) {
      const { writtenBytes } = this.#log
      const bytesMax = Math.min(MOVE_BYTES_MAX, Math.max(MOVE_BYTES_MIN, 2 * (writtenBytes - this.#writtenBytes)))
      this.#writtenBytes = writtenBytes
      const moved: Moved[] = []
      for (let bytes = 0; bytes < bytesMax && next.length > 0; next = take(pieces)) {
        if (this.#isClosed) throw new Error('the store is closed')
        const read = async (records: number[]): Promise<void> => {
          // The rows keep the whole piece in memory.
          bytes += file.spanBytes(records)
          for (const [i, row] of (await file.read(records)).entries()) moved.push({ row, record: records[i]! })
        }
        await allSettle(next.map(read))
      }
      await this.#log.move(
        file,
        moved.sort((a, b) => a.record - b.record),
      )
    }
  }

  /** Keeps `file` from being removed during `work`. */
  async #reading(file: ValueFile, work: () => Promise<unknown>): Promise<void> {
    file.readers++
    try {
      await work()
    } finally {
      file.readers--
      this.noteReleased()
    }
  }

  #freeSoon(): void {
    if (this.#nextFree === undefined && !this.#isClosed) void this.#try('clean', this.#free())
  }

  /** Drops the files that are dead by now, and removes those that nobody reads. */
  #free(): Promise<void> {
    this.#nextFree ??= this.#frees.then(async () => {
      this.#nextFree = undefined
      if (this.#isClosed) return
      for (const file of await this.#log.dropDead()) this.#dropped.add(file)
      await this.#removeUnread()
    })
    this.#frees = this.#nextFree.catch(() => undefined)
    return this.#nextFree
  }

  async #removeUnread(): Promise<void> {
    const removeSome = async (): Promise<void> => {
      for (const file of this.#dropped) {
        if (this.#isClosed || !isUnread(file)) continue
        this.#dropped.delete(file)
        await file.remove()
      }
    }
    await allSettle(Array.from({ length: PARALLEL }, removeSome))
  }
}

const isUnread = (file: ValueFile): boolean => file.readers === 0

/** Returns the next pieces to read at the same time. */
const take = (pieces: Iterator<number[], void>): number[][] =>
  Array.from({ length: PARALLEL }, () => pieces.next()).flatMap((piece) => (piece.done === true ? [] : [piece.value]))

/** Like `Promise.all`, but fails only when nothing is under way any more. */
const allSettle = async (work: readonly Promise<void>[]): Promise<void> => {
  await Promise.allSettled(work)
  await Promise.all(work)
}

function* piecesOf(files: readonly ValueFile[]): Generator<{ file: ValueFile; records: number[] }, void> {
  for (const file of files) for (const records of file.livePieces()) yield { file, records }
}
