// The most recently closed streams and how they ended, which decides the handling of late frames (RFC 9113, 5.1).

import { HTTP2_LIMITS } from './limits.ts'

export const StreamEnd = {
  /** The stream is not remembered. */
  unknown: 0,
  /** The peer ended its side or reset the stream, so it has no reason to send more. */
  byPeer: 1,
  /** We reset it: frames that the peer sent before it knew are ignored. */
  resetByUs: 2,
} as const
export type StreamEnd = (typeof StreamEnd)[keyof typeof StreamEnd]

export class ClosedStreams {
  readonly #ids = new Uint32Array(HTTP2_LIMITS.closedStreams)
  readonly #ends = new Uint8Array(HTTP2_LIMITS.closedStreams)
  #pos = 0

  add(id: number, end: StreamEnd): void {
    this.#ids[this.#pos] = id
    this.#ends[this.#pos] = end
    this.#pos = (this.#pos + 1) % HTTP2_LIMITS.closedStreams
  }

  endOf(id: number): StreamEnd {
    const pos = this.#ids.indexOf(id)
    return pos === -1 ? StreamEnd.unknown : (this.#ends[pos] as StreamEnd)
  }
}
