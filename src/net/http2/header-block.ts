// A header block split over several frames.

import { keepLent, type LentBytes } from '../../base/index.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { Http2Error, Flag } from './protocol.ts'

export class HeaderBlock {
  readonly id: number
  /** Flags of the HEADERS frame. */
  readonly flags: number
  /** Monotonic time at which the HEADERS frame arrived. */
  readonly startedMs: number
  readonly #parts: Buffer[] = []
  #sizeBytes = 0

  constructor(id: number, flags: number, startedMs: number) {
    this.id = id
    this.flags = flags
    this.startedMs = startedMs
  }

  /** Adds a copy of `bytes[start, end)`. Returns false if the block is too long or has too many pieces. */
  add(bytes: LentBytes, start: number, end: number): boolean {
    this.#parts.push(keepLent(bytes, start, end))
    this.#sizeBytes += end - start
    return this.#sizeBytes <= HTTP2_LIMITS.headerBlockBytes && this.#parts.length <= HTTP2_LIMITS.continuationFrames + 1
  }

  whole(): Buffer {
    return Buffer.concat(this.#parts, this.#sizeBytes)
  }
}

/**
 * Strips padding and priority from a HEADERS frame `bytes[start, end)`. A number is the code of an error:
 * PROTOCOL_ERROR for more padding than bytes, and FRAME_SIZE_ERROR for a frame that lacks its fixed fields.
 */
export function headerFragment(
  flags: number,
  bytes: LentBytes,
  start: number,
  end: number,
): { readonly start: number; readonly end: number } | Http2Error {
  let paddingBytes = 0
  if ((flags & Flag.padded) !== 0) {
    if (start === end) return Http2Error.frameSizeError
    paddingBytes = bytes[start]!
    start++
  }
  if ((flags & Flag.priority) !== 0) {
    if (end - start < PRIORITY_BYTES) return Http2Error.frameSizeError
    start += PRIORITY_BYTES
  }
  if (start + paddingBytes > end) return Http2Error.protocolError
  return { start, end: end - paddingBytes }
}

/** Size of dependency (4 bytes) and weight. */
const PRIORITY_BYTES = 5
