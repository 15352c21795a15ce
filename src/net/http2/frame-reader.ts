// Splits a byte stream into frames. A frame that is complete within a chunk is passed on in place; only frames across
// chunk boundaries are copied. The exception is an unpadded DATA frame of the largest size. It is part of a message
// that its reader joins anyway, so each of its pieces is passed on in place, as a DATA frame of its own.

import { copyLent, type LentBytes } from '../../base/index.ts'
import { Flag, FRAME_HEAD_BYTES, FrameType, readUint31 } from './protocol.ts'

/** Internal flag on all but the last piece of a DATA frame that is passed on in pieces. It never occurs on the wire. */
export const PARTIAL_FRAME_FLAG = 0x100

/** `Bytes` is the type of the chunks: `LentBytes`, or `Buffer` if payloads may be kept. */
export interface FrameSink<Bytes extends LentBytes> {
  /** Receives a frame with the read-only payload `bytes[start, end)`. Returning false stops the reader permanently. */
  readonly onFrame: (
    type: number,
    flags: number,
    id: number,
    bytes: Bytes | Buffer,
    start: number,
    end: number,
  ) => boolean
  /** Called when a frame head announces more than the allowed size; the reader stops. */
  onOversizeFrame(): void
}

export class FrameReader<Bytes extends LentBytes = Buffer> {
  readonly #sink: FrameSink<Bytes>
  readonly #frameBytesMax: number
  /** Beginning of an incomplete frame; first sized for the frame head, then for the frame. */
  #partial: Buffer | undefined
  #partialBytes = 0
  /** Bytes that are missing of a DATA frame that is passed on in pieces. `#partial` then holds only its head. */
  #missingBytes = 0
  #stopped = false

  constructor(sink: FrameSink<Bytes>, frameBytesMax: number) {
    this.#sink = sink
    this.#frameBytesMax = frameBytesMax
  }

  stop(): void {
    this.#stopped = true
    this.#partial = undefined
  }

  /** Parses `chunk` from `pos` on. */
  read(chunk: Bytes, pos: number): void {
    while (this.#partial !== undefined && pos < chunk.length) pos = this.#fill(this.#partial, chunk, pos)
    const { length } = chunk
    while (!this.#stopped && length - pos >= FRAME_HEAD_BYTES) {
      const sizeBytes = (chunk[pos]! << 16) | (chunk[pos + 1]! << 8) | chunk[pos + 2]!
      if (sizeBytes > this.#frameBytesMax) {
        this.#oversize()
        return
      }
      const start = pos + FRAME_HEAD_BYTES
      const end = start + sizeBytes
      if (end > length) break
      if (!this.#sink.onFrame(chunk[pos + 3]!, chunk[pos + 4]!, readUint31(chunk, pos + 5), chunk, start, end)) {
        this.stop()
        return
      }
      pos = end
    }
    while (!this.#stopped && pos < length) pos = this.#fill(this.#partial ?? this.#begin(), chunk, pos)
  }

  #begin(): Buffer {
    this.#partialBytes = 0
    return (this.#partial = Buffer.allocUnsafeSlow(FRAME_HEAD_BYTES))
  }

  #fill(partial: Buffer, chunk: Bytes, pos: number): number {
    if (this.#missingBytes > 0) return this.#passPiece(partial, chunk, pos)
    const taken = Math.min(partial.length - this.#partialBytes, chunk.length - pos)
    copyLent(chunk, pos, pos + taken, partial, this.#partialBytes)
    this.#partialBytes += taken
    if (this.#partialBytes < partial.length) return pos + taken
    const sizeBytes = (partial[0]! << 16) | (partial[1]! << 8) | partial[2]!
    if (partial.length === FRAME_HEAD_BYTES && sizeBytes > 0) {
      if (sizeBytes > this.#frameBytesMax) {
        this.#oversize()
        return chunk.length
      }
      if (sizeBytes === this.#frameBytesMax && partial[3] === FrameType.data && (partial[4]! & Flag.padded) === 0) {
        this.#missingBytes = sizeBytes
        return pos + taken
      }
      const whole = Buffer.allocUnsafeSlow(FRAME_HEAD_BYTES + sizeBytes)
      partial.copy(whole)
      this.#partial = whole
      return pos + taken
    }
    this.#partial = undefined
    const id = readUint31(partial, 5)
    if (!this.#sink.onFrame(partial[3]!, partial[4]!, id, partial, FRAME_HEAD_BYTES, partial.length)) {
      this.stop()
      return chunk.length
    }
    return pos + taken
  }

  /**
   * Passes on the next piece of a DATA frame. Only the last piece gets the frame's flags, which may include END_STREAM.
   */
  #passPiece(head: Buffer, chunk: Bytes, pos: number): number {
    const end = Math.min(pos + this.#missingBytes, chunk.length)
    this.#missingBytes -= end - pos
    const isLast = this.#missingBytes === 0
    if (isLast) this.#partial = undefined
    const flags = isLast ? head[4]! : PARTIAL_FRAME_FLAG
    if (!this.#sink.onFrame(FrameType.data, flags, readUint31(head, 5), chunk, pos, end)) this.stop()
    return end
  }

  #oversize(): void {
    this.stop()
    this.#sink.onOversizeFrame()
  }
}
