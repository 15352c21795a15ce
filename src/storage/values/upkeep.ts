// Background work on value files: returns the space of dead records, and checks all values once after a start.

import type { Clock, Logger, Timer } from '../../env/index.js'
import { PIECE_BYTES, type ValueFile } from './value-file.js'
import type { Moved, ValueLog } from './value-log.js'

/** Live bytes that move in one batch. */
const MOVE_BYTES = 2 * PIECE_BYTES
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
      if (files.has(value.file.number)) await value.file.read(value.records)
      later(CHECK_PAUSE_MS)
    }
    const later = (delayMs: number): void => {
      if (!this.#isClosed) this.#checkTimer = this.#parts.clock.after(delayMs, () => void this.#try('check', step))
    }
    if (files.size > 0) later(CHECK_DELAY_MS)
  }

  /** Schedules the cleaning of files that are at least half dead. */
  cleanSoon(delayMs = CLEAN_DELAY_MS): void {
    if (this.#cleanTimer !== undefined || this.#isClosed) return
    const { clock, deadBytesMin } = this.#parts
    const files = this.#filesWith(
      ({ deadBytes, liveBytes }) => liveBytes === 0 || deadBytes >= Math.max(liveBytes, deadBytesMin),
    )
    if (files.length === 0) return
    this.#cleanTimer = clock.after(delayMs, () => {
      void this.#try('clean', () => this.#clean(files)).then((isDone) => {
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
    if (this.#dropped.size > 0 && !this.#isClosed) void this.#try('clean', () => this.#removeUnread())
  }

  /** Interrupts all work. Dropped files that are left go with the first write after the next start. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#cleanTimer?.cancel()
    this.#checkTimer?.cancel()
    await this.#jobs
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

  /** Runs a job whose failure is only logged; false then. */
  async #try(work: string, job: () => Promise<void>): Promise<boolean> {
    try {
      await this.#run(job)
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
    for (const file of files.sort((a, b) => a.liveBytes - b.liveBytes)) {
      await this.#empty(file)
      await this.#log.drop(file)
      this.#dropped.add(file)
      await this.#removeUnread()
    }
  }

  async #empty(file: ValueFile): Promise<void> {
    const pieces = file.livePieces()
    for (let isEmpty = false; !isEmpty;) {
      if (this.#isClosed) throw new Error('the store is closed')
      const moved: Moved[] = []
      for (let bytes = 0; bytes < MOVE_BYTES;) {
        const { done, value: records } = pieces.next()
        isEmpty = done === true
        if (done === true) break
        // The rows keep the whole piece in memory.
        bytes += file.spanBytes(records)
        for (const [i, row] of (await file.read(records)).entries()) moved.push({ row, record: records[i]! })
      }
      if (moved.length > 0) await this.#log.move(file, moved)
    }
  }

  async #removeUnread(): Promise<void> {
    for (const file of this.#dropped) {
      if (file.readers > 0) continue
      this.#dropped.delete(file)
      await file.remove()
    }
  }
}

function* piecesOf(files: readonly ValueFile[]): Generator<{ file: ValueFile; records: number[] }, void> {
  for (const file of files) for (const records of file.livePieces()) yield { file, records }
}
