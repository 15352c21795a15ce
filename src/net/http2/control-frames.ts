// Writes frames outside of stream bodies: in the order of the calls, without flow control.

import { HTTP2_LIMITS } from './limits.js'
import type { Output } from './output.js'
import { type Http2Error, FRAME_HEAD_BYTES, Flag, FrameType, writeFrameHead, writeUint32 } from './protocol.js'

/** Payload of the pings with which grpc-go measures the bandwidth-delay product. */
const GO_PROBE = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7)

export class ControlFrames {
  /** Arrival of a probe that is not acknowledged yet. */
  #probedMs: number | undefined
  readonly #output: Output
  readonly #onWritten: () => void

  /** `onWritten` is called after each frame, so that the turn's output is flushed. */
  constructor(output: Output, onWritten: () => void) {
    this.#output = output
    this.#onWritten = onWritten
  }

  /** Writes a complete frame, which is borrowed. */
  raw(frame: Uint8Array): void {
    const pos = this.#output.reserve(frame.length)
    this.#output.chunk.set(frame, pos)
    this.#onWritten()
  }

  rstStream(id: number, code: Http2Error): void {
    const pos = this.#begin(FrameType.rstStream, 0, id, 4)
    writeUint32(this.#output.chunk, pos, code)
  }

  /** `id` 0 is the connection. */
  windowUpdate(id: number, bytes: number): void {
    const pos = this.#begin(FrameType.windowUpdate, 0, id, 4)
    writeUint32(this.#output.chunk, pos, bytes)
  }

  settingsAck(): void {
    this.#begin(FrameType.settings, Flag.ack, 0, 0)
  }

  /** The payload of a ping is zeros and `mark`. */
  ping(mark: number): void {
    const pos = this.#begin(FrameType.ping, 0, 0, 8)
    writeUint32(this.#output.chunk, pos, 0)
    writeUint32(this.#output.chunk, pos + 4, mark)
  }

  /** Acknowledges a ping with its payload `bytes[start, start + 8)`. */
  pong(bytes: Buffer, start: number): void {
    const pos = this.#begin(FrameType.ping, Flag.ack, 0, 8)
    bytes.copy(this.#output.chunk, pos, start, start + 8)
  }

  /**
   * Like `pong`, but holds back the acknowledgement of grpc-go's probe until `releaseProbe`. That client probes after
   * each response unless a probe is open, which doubles the reads and writes of a server. It sets no deadline, and its
   * windows only grow faster.
   */
  pongOrHold(bytes: Buffer, start: number, nowMs: number): void {
    if (this.#probedMs === undefined && GO_PROBE.compare(bytes, start, start + 8) === 0) this.#probedMs = nowMs
    else this.pong(bytes, start)
  }

  get isHoldingProbe(): boolean {
    return this.#probedMs !== undefined
  }

  /** Acknowledges a probe that has been held for `probeHoldMs`. */
  releaseProbe(nowMs: number): void {
    if (this.#probedMs === undefined || nowMs - this.#probedMs < HTTP2_LIMITS.probeHoldMs) return
    this.#probedMs = undefined
    this.pong(GO_PROBE, 0)
  }

  /** `text` is ASCII. */
  goAway(lastId: number, code: Http2Error, text: string): void {
    const pos = this.#begin(FrameType.goAway, 0, 0, 8 + text.length)
    writeUint32(this.#output.chunk, pos, lastId)
    writeUint32(this.#output.chunk, pos + 4, code)
    this.#output.chunk.write(text, pos + 8, 'latin1')
  }

  /** Writes the frame head and returns the position of the payload. */
  #begin(type: number, flags: number, id: number, sizeBytes: number): number {
    const pos = this.#output.reserve(FRAME_HEAD_BYTES + sizeBytes)
    writeFrameHead(this.#output.chunk, pos, sizeBytes, type, flags, id)
    this.#onWritten()
    return pos + FRAME_HEAD_BYTES
  }
}
