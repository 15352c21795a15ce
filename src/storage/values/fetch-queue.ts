// Asynchronous reads of single records. Neighbouring records that are requested in file order are read by one call.
//
// Reads share libuv's four threads with the WAL's writes and syncs, so a slow disk gets only two reads at a time. But
// the end of a read is noticed only in the next turn, and two reads per turn would starve lists and watchers on a busy
// member. So the *window*, the limit of reads in flight, doubles while they all end within a turn, and halves
// otherwise.

import { copyBytes } from '../../base/index.ts'
import type { Clock, RowPart } from '../../env/index.ts'
import type { ValueFile } from './value-file.ts'

const WINDOW_MIN = 2
/**
 * Most reads in flight. If the disk suddenly slows down, one WAL write may have to wait behind all of them.
 */
const WINDOW_MAX = 32

/** The only part of a record that its reader needs, and the size of the record's key. */
interface Only {
  readonly part: RowPart
  readonly keyBytes: number
}

interface Fetch {
  readonly file: ValueFile
  readonly record: number
  readonly mayShare: boolean
  readonly only: Only | undefined
  readonly resolve: (value: Uint8Array) => void
  readonly reject: (error: unknown) => void
}

export class FetchQueue {
  readonly #clock: Clock
  readonly #onReleased: () => void
  /** Waiting fetches, oldest first. Each reader of the store has a few hundred here at most. */
  readonly #waiting: Fetch[] = []
  /** Reads in flight. They never reject. */
  readonly #reads = new Set<Promise<void>>()
  /** Maximum of reads in flight. */
  #window = WINDOW_MIN
  #isProbing = false

  /** `onReleased` is called when a file has lost its last reader. */
  constructor(clock: Clock, onReleased: () => void) {
    this.#clock = clock
    this.#onReleased = onReleased
  }

  /**
   * Returns the value of a record, or `only` a part; owned. With `mayShare` it is not copied out of the bytes of its
   * read. The file is not removed meanwhile.
   * @throws StoreFileCorrupt
   */
  fetch(file: ValueFile, record: number, mayShare = false, only?: Only): Promise<Uint8Array> {
    file.readers++
    // Dispatch after the current callback, so that the caller's further records can join the same read.
    if (this.#waiting.length === 0) this.#clock.afterCallback(this.#dispatch)
    return new Promise((resolve, reject) => this.#waiting.push({ file, record, mayShare, only, resolve, reject }))
  }

  /** Resolves when no read is left. */
  async idle(): Promise<void> {
    this.#dispatch()
    while (this.#reads.size > 0) await Promise.all(this.#reads)
  }

  readonly #dispatch = (): void => {
    const waiting = this.#waiting
    // Probe only after starting a read: otherwise the event loop would spin while a slow disk works.
    if (waiting.length === 0 || this.#reads.size >= this.#window) return
    while (waiting.length > 0 && this.#reads.size < this.#window) {
      const { file, record } = waiting[0]!
      const records = [record]
      for (let next = waiting[1]; next?.file === file && file.continues(records, next.record);) {
        records.push(next.record)
        next = waiting[records.length]
      }
      this.#track(file, records.length, read(file, records, waiting.splice(0, records.length)))
    }
    if (!this.#isProbing && (waiting.length > 0 || this.#window > WINDOW_MIN)) this.#probe()
  }

  /** Adjusts the window by whether the reads in flight have ended after the event loop has polled for I/O once more. */
  #probe(): void {
    const reads = [...this.#reads]
    const isFull = this.#waiting.length > 0
    const adjust = (): void => {
      this.#isProbing = false
      if (reads.some((read) => this.#reads.has(read))) this.#window = Math.max(this.#window / 2, WINDOW_MIN)
      else if (isFull) this.#window = Math.min(this.#window * 2, WINDOW_MAX)
      this.#dispatch()
    }
    this.#isProbing = true
    this.#clock.soon(() => this.#clock.soon(adjust))
  }

  #track(file: ValueFile, readers: number, reading: Promise<void>): void {
    const tracked = reading.then(() => {
      this.#reads.delete(tracked)
      file.readers -= readers
      if (file.readers === 0) this.#onReleased()
      this.#dispatch()
    })
    this.#reads.add(tracked)
  }
}

async function read(file: ValueFile, records: readonly number[], fetches: readonly Fetch[]): Promise<void> {
  try {
    // Neighbours are read whole even for their parts, since a slow disk takes longer for each call than for its bytes.
    const [{ record, only, resolve }] = fetches as [Fetch]
    if (only !== undefined && fetches.length === 1) {
      const bytes = await file.readPart(record, only.keyBytes, only.part.start, only.part.end)
      if (only.part.isIntact(bytes)) return resolve(bytes)
    }
    const rows = await file.read(records)
    for (const [i, { value }] of rows.entries()) {
      const { mayShare, only, resolve } = fetches[i]!
      // Copy the value out of a shared buffer, or retaining it would keep the whole buffer in memory.
      if (only !== undefined) resolve(copyBytes(value.subarray(only.part.start, only.part.end)))
      else resolve(mayShare || rows.length === 1 ? value : copyBytes(value))
    }
  } catch (error) {
    for (const { reject } of fetches) reject(error)
  }
}
