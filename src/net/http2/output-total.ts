// Counts the responses that wait for their clients, on all connections of a server.
//
//   pulled bytes at `shareBytes`   only connections that hold none may pull
//   pulled bytes at `bytesMax`     no connection may pull
//   all bytes at `bytesMax`        streams whose clients read nothing are reset, and their connections start no reads
//
// Watches cannot take it all. The responses of other calls, here named reads, may always have `floorBytes` pulled.

interface Waiter {
  onQueued(): void
}

export class OutputTotal {
  /** Bytes that were pulled from large sources. */
  #pulledBytes = 0
  /** Part of `#pulledBytes` that belongs to reads. */
  #readBytes = 0
  /** Bytes of all other responses. */
  #heldBytes = 0
  readonly #shareBytes: number
  readonly #floorBytes: number
  readonly #bytesMax: () => number
  readonly #waiting = new Set<Waiter>()

  /** `bytesMax` never returns less than `floorBytes`, and is not called below that. */
  constructor(
    shareBytes = Number.POSITIVE_INFINITY,
    bytesMax = (): number => Number.POSITIVE_INFINITY,
    floorBytes = shareBytes,
  ) {
    this.#floorBytes = floorBytes
    this.#shareBytes = shareBytes
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#pulledBytes + this.#heldBytes
  }

  get isShareUsed(): boolean {
    return this.#pulledBytes >= this.#shareBytes || this.stopsPulls
  }

  get stopsPulls(): boolean {
    return this.#reaches(this.#pulledBytes)
  }

  get areReadsBelowFloor(): boolean {
    return this.#readBytes < this.#floorBytes
  }

  get isShort(): boolean {
    return this.#reaches(this.bytes)
  }

  /** Both sizes are changes, and may be negative. */
  add(pulledBytes: number, heldBytes: number, isRead: boolean): void {
    const wereBelowFloor = this.areReadsBelowFloor
    if (isRead) this.#readBytes += pulledBytes
    this.#pulledBytes += pulledBytes
    this.#heldBytes += heldBytes
    if (pulledBytes >= 0) return
    if (!wereBelowFloor && this.areReadsBelowFloor) this.#endWaits()
    else this.callWaiting()
  }

  /** Ends the waits if there is memory. Also called now and then, since other holders may have released some. */
  callWaiting(): void {
    if (this.#waiting.size > 0 && !this.stopsPulls) this.#endWaits()
  }

  /** Calls `onQueued` once `stopsPulls` has ended, or reads have fallen below their floor. */
  wait(waiter: Waiter): void {
    this.#waiting.add(waiter)
  }

  forget(waiter: Waiter): void {
    this.#waiting.delete(waiter)
  }

  #endWaits(): void {
    for (const waiter of this.#waiting) waiter.onQueued()
    this.#waiting.clear()
  }

  #reaches(sizeBytes: number): boolean {
    return sizeBytes >= this.#floorBytes && sizeBytes >= this.#bytesMax()
  }
}
