// Counts the responses that wait for their clients, on all connections of a server. A large response is produced bit by
// bit ("pulled"), so its memory can be limited by pulling no more:
//
//   pulled bytes at `shareBytes`   only connections that hold none may pull
//   pulled bytes at `bytesMax`     no connection may pull
//   all bytes at `bytesMax`        streams whose clients read nothing are reset, and their connections start no reads
//
// So that watches cannot starve them, all other calls ("reads") may always pull, up to `floorBytes` together.

interface Waiter {
  onQueued(): void
}

export class ResponseMemoryBudget {
  /** Bytes of large responses that have been produced but not sent yet. */
  #pulledBytes = 0
  /** Part of `#pulledBytes` that does not belong to watches. */
  #readBytes = 0
  /** Unsent bytes of responses that are small, or in memory as a whole. */
  #heldBytes = 0
  readonly #shareBytes: number
  readonly #floorBytes: number
  readonly #bytesMax: () => number
  readonly #waiting = new Set<Waiter>()

  /** `bytesMax` returns the current limit, at least `floorBytes`. It is only asked once that many bytes are in use. */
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

  /** Adjusts the totals by these amounts, which may be negative. Wakes waiting connections if memory became free. */
  add(pulledBytes: number, heldBytes: number, isRead: boolean): void {
    const wereBelowFloor = this.areReadsBelowFloor
    if (isRead) this.#readBytes += pulledBytes
    this.#pulledBytes += pulledBytes
    this.#heldBytes += heldBytes
    if (pulledBytes >= 0) return
    if (!wereBelowFloor && this.areReadsBelowFloor) this.#endWaits()
    else this.callWaiting()
  }

  /** Wakes the waiting connections if there is memory. Also called periodically, since `bytesMax` may have risen. */
  callWaiting(): void {
    if (this.#waiting.size > 0 && !this.stopsPulls) this.#endWaits()
  }

  /** Registers a connection that waits for memory. Its `onQueued` is called once, when it may be able to pull again. */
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
