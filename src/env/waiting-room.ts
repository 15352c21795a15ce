// Counts the memory of calls that wait in a queue, so that the queue needs no maximum length.

/** Granted without asking, so that a member full of watchers still lets a thousand calls wait. */
const FLOOR_BYTES = 8 * 1024 * 1024

export class WaitingRoom {
  readonly #hasRoom: () => boolean
  #heldBytes = 0

  /** `hasRoom` asks the ledger, which reads `heldBytes`. */
  constructor(hasRoom = (): boolean => true) {
    this.#hasRoom = hasRoom
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Reports whether another call may wait. */
  hasRoom(): boolean {
    return this.#heldBytes < FLOOR_BYTES || this.#hasRoom()
  }

  enter(sizeBytes: number): void {
    this.#heldBytes += sizeBytes
  }

  leave(sizeBytes: number): void {
    this.#heldBytes -= sizeBytes
  }
}

/** Estimated memory of a waiting call, from its stream to its place in the queue, without the request's own bytes. */
export const WAITING_CALL_BYTES = 6 * 1024
