// Limits the time per turn for reading received chunks. Otherwise a thousand requests that arrive together would block
// everything else until all are decoded.

import { RingQueue } from '../../base/index.js'
import type { Clock } from '../../env/index.js'
import { HTTP2_LIMITS } from './limits.js'

export interface ChunkReader {
  /** Called once for each chunk, in order of arrival. */
  readChunk(chunk: Buffer): void
}

/** A pause longer than this since the last read means that a new turn has begun. */
const GAP_MS = 1

/** Shared by the connections of a server. */
export class ReadTurns {
  readonly #clock: Clock
  readonly #readers = new RingQueue<ChunkReader>()
  readonly #chunks = new RingQueue<Buffer>()
  /** Time spent on reading in this turn so far, and the end of the last read. */
  #spentMs = 0
  #endedMs = 0
  readonly #run = (): void => this.#goOn()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Passes `chunk` to `reader`: now, or in a later turn when the budget of this one is spent. */
  add(reader: ChunkReader, chunk: Buffer): void {
    if (this.#chunks.length === 0) {
      const nowMs = this.#clock.monotonicMs()
      if (nowMs - this.#endedMs > GAP_MS) this.#spentMs = 0
      if (this.#spentMs < HTTP2_LIMITS.readTurnMs) {
        this.#read(reader, chunk, nowMs)
        return
      }
      this.#clock.soon(this.#run)
    }
    this.#readers.push(reader)
    this.#chunks.push(chunk)
  }

  #read(reader: ChunkReader, chunk: Buffer, startedMs: number): number {
    reader.readChunk(chunk)
    const nowMs = this.#clock.monotonicMs()
    this.#spentMs += nowMs - startedMs
    this.#endedMs = nowMs
    return nowMs
  }

  #goOn(): void {
    this.#spentMs = 0
    let nowMs = this.#clock.monotonicMs()
    while (this.#chunks.length > 0 && this.#spentMs < HTTP2_LIMITS.readTurnMs) {
      nowMs = this.#read(this.#readers.shift()!, this.#chunks.shift()!, nowMs)
    }
    if (this.#chunks.length > 0) this.#clock.soon(this.#run)
  }
}
