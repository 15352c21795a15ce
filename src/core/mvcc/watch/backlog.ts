// Counts the bytes that wait for watch clients: unsent responses, collected events, and encoded large revisions.
//
// At `bytesMax` nothing is dropped and no client waits for another. Every stream and response becomes small instead, and
// the events wait in the history. One event cannot be made smaller, so large ones borrow memory. When that is used up
// too, their streams wait in order of arrival, and those whose clients read nothing are ended.
//
// A stream that keeps up passes that queue with one event at a time. All such events share a reserve of
// `outputFloorBytes` beyond the limit. Rejected: one event for every empty stream. Thousands may stall at once.

/** Size of a response, and of a stream's unsent responses, while the backlog is at its limit. */
export const SMALL_BYTES = 32 * 1024

/** Memory that watchers may use now. */
export interface WatchMemory {
  /** Lowest value that `outputBytesMax` can return. Needed only if that may be below `Backlog.bytesMax`. */
  readonly outputFloorBytes?: number
  /** Returns the most bytes that the backlog may hold now, including the memory that it can borrow from the ledger. */
  outputBytesMax(): number
  hasRoomFor(kind: 'watcher'): boolean
}

export interface Claimant {
  /** Whether it has all its events. The reserve may have served it while it waited. */
  readonly isSynced: boolean
  /** Called when a stream that `Backlog.claim` has refused may try again. */
  onTurn(): void
}

export class Backlog {
  readonly bytesMax: number
  bytes = 0
  /** Size of the events that use the reserve. They count in `bytes` too. */
  passingBytes = 0
  readonly #memory: WatchMemory | undefined
  /** Streams that wait for memory, oldest first, with the size of their event. */
  readonly #waiting = new Map<Claimant, number>()
  /** Streams that `callWaiting` has woken. Their next `claim` goes before the streams that still wait. */
  readonly #called = new Set<Claimant>()

  constructor(bytesMax: number, memory?: WatchMemory) {
    this.bytesMax = bytesMax
    this.#memory = memory
  }

  get isFull(): boolean {
    if (this.bytes >= this.bytesMax) return true
    return this.bytes >= (this.#memory?.outputFloorBytes ?? Infinity) && this.#roomBytes() <= 0
  }

  /**
   * Whether a large response may keep its scan of the history open between two blocks (large-response.ts). That only
   * saves time, so it is allowed only while the backlog holds less than half of `outputBytesMax`.
   */
  get allowsReadAhead(): boolean {
    return this.bytes < this.#roomBytes()
  }

  /** Unused part of the reserve. */
  get reserveBytes(): number {
    return (this.#memory?.outputFloorBytes ?? 0) - this.passingBytes
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /**
   * Returns the size that a response may have now: `roomyBytes`, but at most `SMALL_BYTES` while the backlog is full.
   */
  allow(roomyBytes: number): number {
    return this.isFull ? Math.min(roomyBytes, SMALL_BYTES) : roomyBytes
  }

  /** Reports whether there is memory for an event of this size. If not, the stream's `onTurn` is called later. */
  claim(stream: Claimant, sizeBytes: number): boolean {
    if (sizeBytes <= SMALL_BYTES || !this.isFull) return true
    if (this.#roomBytes() > 0 && (this.#called.delete(stream) || this.#waiting.size === 0)) return true
    this.#waiting.set(stream, sizeBytes)
    return false
  }

  /** Serves the oldest waiting streams, as far as their events fit. */
  callWaiting(): void {
    if (this.#waiting.size === 0) return
    let roomBytes = this.#roomBytes()
    for (const [stream, sizeBytes] of this.#waiting) {
      if (roomBytes <= 0) return
      if (!stream.isSynced) roomBytes -= sizeBytes
      this.#waiting.delete(stream)
      this.#called.add(stream)
      stream.onTurn()
    }
  }

  forget(stream: Claimant): void {
    this.#waiting.delete(stream)
    this.#called.delete(stream)
  }

  #roomBytes(): number {
    return (this.#memory?.outputBytesMax() ?? Infinity) - this.bytes + this.passingBytes
  }
}
