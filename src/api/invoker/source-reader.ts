// The consumer's side of a `MessageSource`: keeps the pulled bytes until they are taken, and closes the source once.

import { EMPTY_BYTES, type LentBytes, RingQueue } from '../../base/index.js'
import { Code, type MessageSink, type MessageSource, type Status } from '../../env/index.js'

/** Receives the answer to each pull, possibly before `pull` returns; nothing after `close`. */
export interface PullListener {
  onPulled(): void
  /** The source is closed already. */
  onPullFailed(status: Status): void
}

const TOO_LONG: Status = { code: Code.internal, message: 'response is longer than announced' }

export class SourceReader implements MessageSink {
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
  readonly #pieces = new RingQueue<LentBytes>(4)
  /** Bytes of the first piece that were taken. */
  #offset = 0
  #prefix: Uint8Array

  /** Owns `source`. `prefix` (frozen) becomes ready together with the first bytes of the source. */
  constructor(source: MessageSource, listener: PullListener, prefix: Uint8Array = EMPTY_BYTES) {
    this.sizeBytes = this.leftBytes = prefix.length + source.sizeBytes
    this.isInMemory = source.isInMemory === true
    this.#source = source
    this.#listener = listener
    this.#prefix = prefix
  }

  /**
   * Allowed while no pull is unanswered and `readyBytes < leftBytes`. False if the source needs another turn.
   */
  pull(): boolean {
    const before = this.readyBytes
    this.isPulling = true
    if (this.#source?.sizeBytes === 0) this.onPieces([EMPTY_BYTES])
    else this.#source?.pull(this)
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
    source?.close()
  }

  onPieces(pieces: readonly LentBytes[]): void {
    if (!this.isPulling) return
    for (const piece of pieces) {
      this.#add(this.#prefix)
      this.#prefix = EMPTY_BYTES
      this.#add(piece)
    }
    if (this.readyBytes > this.leftBytes) return this.onFailure(TOO_LONG)
    this.isPulling = false
    if (this.readyBytes === this.leftBytes) this.close()
    this.#listener.onPulled()
  }

  onFailure(status: Status): void {
    if (!this.isPulling) return
    this.close()
    this.#listener.onPullFailed(status)
  }

  #add(piece: LentBytes): void {
    if (piece.length === 0) return
    this.#pieces.push(piece)
    this.readyBytes += piece.length
  }
}
