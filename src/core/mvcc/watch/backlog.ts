// Counts the bytes that wait for watch clients: unsent responses, collected events, and encoded large revisions.
//
// At the limit nothing is dropped and no client waits for another. Every stream and response becomes small instead, and
// the events wait in the history.

/** Size of a response, and of a stream's unsent responses, while the backlog is at its limit. */
export const SMALL_BYTES = 32 * 1024

export class Backlog {
  readonly bytesMax: number
  bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get isFull(): boolean {
    return this.bytes >= this.bytesMax
  }

  /** Returns the size that a response may have now, if it may have `roomyBytes` below the limit. */
  allow(roomyBytes: number): number {
    return this.isFull ? Math.min(roomyBytes, SMALL_BYTES) : roomyBytes
  }
}
