// The consumer's side of a `MessageSource`: runs its generator one pull at a time, keeps the pulled bytes until they
// are taken, and closes the source.

import { BLOCK_BYTES, EMPTY_BYTES, type PooledBytes, RingQueue } from '../../base/index.ts'
import { closeSource, Code, type MessageSource, type Status } from '../../env/index.ts'

/** Receives the result of each pull, possibly before `pull` returns. It is not called after `close`. */
export interface PullListener {
  onPulled(): void
  /** Called when the source has failed. The reader has already closed it. */
  onPullFailed(status: Status): void
}

/** One pull reads blocks from the source until it has `PULL_BYTES` bytes or `PULL_BLOCKS` blocks. */
const PULL_BYTES = BLOCK_BYTES / 2
const PULL_BLOCKS = 1024

const TOO_LONG: Status = { code: Code.internal, message: 'response is longer than announced' }
const TOO_SHORT: Status = { code: Code.internal, message: 'response is shorter than announced' }

export class SourceReader {
  /** Makes the transport schedule this message with the large ones, even if it is small. Set it before queuing. */
  isDeferred = false
  /** Size of the message with its prefix. */
  readonly sizeBytes: number
  readonly isInMemory: boolean
  /** Bytes that can be taken now. */
  readyBytes = 0
  /** Bytes that were not taken yet, pulled or not. */
  leftBytes: number
  isPulling = false
  /** The source; undefined once it is closed. */
  #source: MessageSource | undefined
  readonly #listener: PullListener
  readonly #pieces = new RingQueue<PooledBytes>(4)
  /** Bytes of the first piece that were taken. */
  #offset = 0
  /** Size of the prefix, as long as it is not counted in `readyBytes`; 0 after the first bytes were pulled. */
  #prefixBytes: number
  /** Bytes that the pull in progress has read so far. */
  #pulledBytes = 0
  /** Set while the source's generator runs. A running generator cannot be closed, so `close` leaves that to `#run`. */
  #isRunning = false

  /** Owns `source`. `prefix` (frozen) becomes ready together with the first bytes of the source. */
  constructor(source: MessageSource, listener: PullListener, prefix: Uint8Array = EMPTY_BYTES) {
    this.sizeBytes = this.leftBytes = prefix.length + source.sizeBytes
    this.isInMemory = source.isInMemory
    this.#source = source
    this.#listener = listener
    this.#prefixBytes = prefix.length
    if (prefix.length > 0) this.#pieces.push(prefix)
  }

  /** Memory that the transport has to count for the bytes that are ready. */
  get countedBytes(): number {
    return this.readyBytes + (this.#pieces.peek()?.countsWhole === true ? this.#offset : 0)
  }

  /**
   * Reads more bytes from the source. Returns false if the source paused without any, and must be pulled again in a
   * later turn. Call it only if `isPulling` is false and `readyBytes < leftBytes`.
   */
  pull(): boolean {
    const before = this.readyBytes
    this.isPulling = true
    this.#run()
    return this.isPulling || this.readyBytes > before
  }

  /** Copies the next `sizeBytes`, at most `readyBytes`, to `out` at `pos`. */
  take(sizeBytes: number, out: Uint8Array, pos: number): void {
    this.readyBytes -= sizeBytes
    this.leftBytes -= sizeBytes
    for (const end = pos + sizeBytes; pos < end;) {
      const piece = this.#pieces.peek()!
      const taken = Math.min(end - pos, piece.length - this.#offset)
      out.set(taken === piece.length ? piece : piece.subarray(this.#offset, this.#offset + taken), pos)
      pos += taken
      this.#offset += taken
      if (this.#offset < piece.length) continue
      this.#pieces.shift()
      this.#offset = 0
      piece.release?.()
    }
  }

  /** Closes the source; bytes that are ready can still be taken. Idempotent. */
  close(): void {
    const source = this.#source
    this.#source = undefined
    this.isPulling = false
    if (!this.#isRunning) closeSource(source)
  }

  readonly #run = (): void => {
    const source = this.#source
    if (source === undefined) return
    const missingBytes = this.leftBytes - this.readyBytes - this.#prefixBytes
    for (let i = 0; i < PULL_BLOCKS && this.#pulledBytes < Math.min(PULL_BYTES, missingBytes); i++) {
      this.#isRunning = true
      const step = source.blocks.next()
      const { done, value } = step
      // A `yield*` in the source keeps this result object until the next pull. Clear it, so that the block can be
      // freed.
      step.value = undefined
      this.#isRunning = false
      if (this.#source === undefined) return closeSource(source)
      if (done === true) return this.#fail(value ?? TOO_SHORT)
      if (value === undefined) break
      if (value instanceof Promise) return void value.then(this.#run)
      if (value.length > 0) this.#pieces.push(value)
      this.#pulledBytes += value.length
    }
    if (this.#pulledBytes > missingBytes) return this.#fail(TOO_LONG)
    if (this.#pulledBytes > 0 || missingBytes === 0) {
      this.readyBytes += this.#prefixBytes + this.#pulledBytes
      this.#prefixBytes = this.#pulledBytes = 0
    }
    this.isPulling = false
    if (this.readyBytes === this.leftBytes) this.close()
    this.#listener.onPulled()
  }

  #fail(status: Status): void {
    this.close()
    this.#listener.onPullFailed(status)
  }
}
