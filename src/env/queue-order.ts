// Decides from which end a queue of waiting calls is served.
//
// The oldest call goes first. Under overload its caller is about to give up, so that all work would be wasted. Each call
// whose work was wasted therefore lets some of the newest go first, until the queue is empty. Ordering by deadline
// would not do: a deadline arrives late on a busy connection, and many clients send none.

/** Calls that go first for each one that was wasted. */
const NEWEST_FIRST = 16

export class QueueOrder {
  #newestFirst = 0

  get isNewestFirst(): boolean {
    return this.#newestFirst > 0
  }

  /** Reports that a caller has left after its call had begun. */
  onWasted(): void {
    this.#newestFirst += NEWEST_FIRST
  }

  /** Reports that a call begins, and how many still wait. */
  onServed(waiting: number): void {
    this.#newestFirst = waiting === 0 ? 0 : Math.max(0, this.#newestFirst - 1)
  }
}
