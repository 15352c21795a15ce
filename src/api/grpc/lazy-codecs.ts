// Codecs of the KV service's responses. A response with lazy pairs (proto/lazy-response.ts) is sent from a source.

import { invariant, type LentBytes } from '../../base/index.js'
import type { Codec, MessageSink, MessageSource, Status } from '../../env/index.js'
import { isLazy, type KvResponse, type LazyPairs, partsOf, type ResponseParts, sizeOf } from '../../proto/index.js'

/** Adds `source` to a generated codec. */
export const lazyCodec = <T extends KvResponse>(codec: Codec<T>): Codec<T> => ({
  decode: (bytes, start, end) => codec.decode(bytes, start, end),
  encode: (message) => codec.encode(message),
  source: (message) => (isLazy(message) ? new ResponseSource(partsOf(message)) : undefined),
})

/** Encoded parts that one pull delivers at most, besides a block of pairs. */
const PULL_PARTS = 1024

class ResponseSource implements MessageSource, MessageSink {
  readonly sizeBytes: number
  /** The parts that were not begun, last one first. */
  readonly #rest: ResponseParts
  #pairs: LazyPairs | undefined
  #pairBytesLeft = 0
  /** Receiver of the pull in progress, and the pieces for it so far. */
  #sink: MessageSink | undefined
  #pieces: LentBytes[] = []

  constructor(parts: ResponseParts) {
    this.sizeBytes = sizeOf(parts)
    this.#rest = parts.reverse()
  }

  pull(sink: MessageSink): void {
    this.#sink = sink
    if (this.#pairs === undefined) this.#advance()
    if (this.#pairs === undefined) this.#deliver()
    else this.#pairs.pull(this)
  }

  onPieces(pieces: readonly LentBytes[]): void {
    for (const piece of pieces) {
      this.#pieces.push(piece)
      this.#pairBytesLeft -= piece.length
    }
    invariant(this.#pairBytesLeft >= 0, 'pairs have the size that they announced')
    if (this.#pairBytesLeft === 0) {
      this.#pairs?.close()
      this.#pairs = undefined
      this.#advance()
    }
    this.#deliver()
  }

  onFailure(status: Status): void {
    this.#sink?.onFailure(status)
  }

  close(): void {
    this.#sink = undefined
    this.#pairs?.close()
    for (const part of this.#rest.splice(0)) if (!(part instanceof Uint8Array)) part.close()
  }

  /** Takes the encoded parts up to the next lazy pairs. */
  #advance(): void {
    while (this.#rest.length > 0 && this.#pairs === undefined && this.#pieces.length < PULL_PARTS) {
      const part = this.#rest.pop()!
      if (part instanceof Uint8Array) {
        if (part.length > 0) this.#pieces.push(part)
      } else {
        this.#pairs = part
        this.#pairBytesLeft = part.sizeBytes
      }
    }
  }

  #deliver(): void {
    const [sink, pieces] = [this.#sink, this.#pieces]
    this.#sink = undefined
    this.#pieces = []
    sink?.onPieces(pieces)
  }
}
