// Writes frames outside of stream bodies: in the order of the calls, without flow control.

import { copyLent, type LentBytes } from '../../base/index.ts'
import { HTTP2_LIMITS } from './limits.ts'
import type { Output } from './output.ts'
import { type Http2Error, FRAME_HEAD_BYTES, Flag, FrameType, writeFrameHead, writeUint32 } from './protocol.ts'

/** Payload of the pings with which grpc-go measures the bandwidth-delay product. */
const GO_PROBE = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7)

export class ControlFrames {
  /** Arrival time of the grpc-go bandwidth ping whose acknowledgement is being delayed; see `pongOrHold`. */
  #probedMs: number | undefined
  readonly #output: Output
  readonly #onWritten: () => void

  /** `onWritten` is called after each frame, so that the turn's output is flushed. */
  constructor(output: Output, onWritten: () => void) {
    this.#output = output
    this.#onWritten = onWritten
  }

  /** Copies an already encoded frame to the output. */
  raw(frame: Uint8Array): void {
    const pos = this.#output.reserve(frame.length)
    this.#output.chunk.set(frame, pos)
    this.#onWritten()
  }

  rstStream(id: number, code: Http2Error): void {
    const pos = this.#begin(FrameType.rstStream, 0, id, 4)
    writeUint32(this.#output.chunk, pos, code)
  }

  /** Grants `bytes` of credit to the stream `id`, or to the connection if `id` is 0. */
  windowUpdate(id: number, bytes: number): void {
    const pos = this.#begin(FrameType.windowUpdate, 0, id, 4)
    writeUint32(this.#output.chunk, pos, bytes)
  }

  settingsAck(): void {
    this.#begin(FrameType.settings, Flag.ack, 0, 0)
  }

  /** Sends a PING with `mark` in the last four bytes of its payload. */
  ping(mark: number): void {
    const pos = this.#begin(FrameType.ping, 0, 0, 8)
    writeUint32(this.#output.chunk, pos, 0)
    writeUint32(this.#output.chunk, pos + 4, mark)
  }

  /** Acknowledges a ping with its payload `bytes[start, start + 8)`. */
  pong(bytes: LentBytes, start: number): void {
    const pos = this.#begin(FrameType.ping, Flag.ack, 0, 8)
    copyLent(bytes, start, start + 8, this.#output.chunk, pos)
  }

  /**
   * Like `pong`, but delays the acknowledgement of grpc-go's bandwidth ping ("probe") until `releaseProbe`. That client
   * pings after each response unless a ping is outstanding, which would double the server's reads and writes. The delay
   * is harmless: the ping has no deadline, and the client's windows only grow faster.
   */
  pongOrHold(bytes: LentBytes, start: number, nowMs: number): void {
    if (this.#probedMs === undefined && GO_PROBE.every((byte, i) => byte === bytes[start + i])) this.#probedMs = nowMs
    else this.pong(bytes, start)
  }

  get isHoldingProbe(): boolean {
    return this.#probedMs !== undefined
  }

  /** Acknowledges the delayed bandwidth ping, if it has waited for at least `probeHoldMs`. */
  releaseProbe(nowMs: number): void {
    if (this.#probedMs === undefined || nowMs - this.#probedMs < HTTP2_LIMITS.probeHoldMs) return
    this.#probedMs = undefined
    this.pong(GO_PROBE, 0)
  }

  /** Sends GOAWAY, with `text` (ASCII) as its debug data. */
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
