// Cuts the response of one range into messages, between its pairs. Lazy pairs are pulled as the messages are asked for.

import { concatBytes, type LentBytes, RingQueue } from '../../base/index.js'
import type { MessageSink, Status } from '../../env/index.js'
import { etcdserverpb, type LazyPairs, lazyPairsOf } from '../../proto/index.js'

/** Receives one call for each `next`, at once or later. */
export interface PartListener {
  /** Only the last part has more than pairs. */
  onPart(part: etcdserverpb.RangeResponse, isLast: boolean): void
  /** The next part is not complete yet: call `next` again in a later turn. */
  onPause(): void
  onFailed(status: Status): void
}

export class RangeParts implements MessageSink {
  readonly #whole: etcdserverpb.RangeResponse
  readonly #targetBytes: number
  readonly #listener: PartListener
  readonly #pairs: LazyPairs | undefined
  /** Bytes of the lazy pairs that were not pulled yet. */
  #leftBytes: number
  /** KeyValues that were not sent yet, and their size. */
  readonly #kvs = new RingQueue<Uint8Array>(16)
  #kvBytes = 0
  /** The beginning of the next pair, and how many bytes it lacks at least. */
  #begun: LentBytes[] = []
  #lackingBytes = 0

  /** `whole` is given away. Parts have at least `targetBytes`, except the last one. */
  constructor(whole: etcdserverpb.RangeResponse, targetBytes: number, listener: PartListener) {
    this.#whole = whole
    this.#targetBytes = targetBytes
    this.#listener = listener
    this.#pairs = lazyPairsOf(whole)
    this.#leftBytes = this.#pairs?.sizeBytes ?? 0
    for (const kv of whole.kvs) this.#add(kv)
  }

  next(): void {
    if (this.#leftBytes > 0 && this.#kvBytes < this.#targetBytes) return this.#pairs!.pull(this)
    const part = new etcdserverpb.RangeResponse()
    const keptBytes = Math.max(0, this.#kvBytes - this.#targetBytes)
    while (this.#kvBytes > keptBytes) {
      part.kvs.push(this.#kvs.shift()!)
      this.#kvBytes -= part.kvs.at(-1)!.length
    }
    const isLast = this.#leftBytes === 0 && this.#kvBytes === 0
    const { header, more, count } = this.#whole
    this.#listener.onPart(isLast ? Object.assign(part, { header, more, count }) : part, isLast)
  }

  close(): void {
    this.#pairs?.close()
  }

  onPieces(pieces: readonly LentBytes[]): void {
    for (const piece of pieces) {
      this.#begun.push(piece)
      this.#leftBytes -= piece.length
      this.#lackingBytes -= piece.length
    }
    if (this.#lackingBytes <= 0) this.#parse()
    if (this.#leftBytes === 0) this.close()
    this.#listener.onPause()
  }

  onFailure(status: Status): void {
    this.#listener.onFailed(status)
  }

  /** Takes the complete pairs out of the pulled bytes. */
  #parse(): void {
    const bytes = concatBytes(this.#begun)
    for (const piece of this.#begun) piece.release?.()
    let start = 0
    for (;;) {
      // A tag of one byte, then the length.
      let pos = start + 1
      let length = 0
      let isCut = true
      for (let weight = 1; isCut && pos < bytes.length; weight *= 128) {
        length += (bytes[pos]! & 127) * weight
        isCut = bytes[pos++]! > 127
      }
      this.#lackingBytes = isCut ? 1 : pos + length - bytes.length
      if (this.#lackingBytes > 0) break
      this.#add(bytes.subarray(pos, (start = pos + length)))
    }
    this.#begun = [bytes.subarray(start)]
  }

  #add(kv: Uint8Array): void {
    this.#kvs.push(kv)
    this.#kvBytes += kv.length
  }
}
