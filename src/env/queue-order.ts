// Decides from which end a queue of waiting calls is served.
//
// Normally the oldest call goes first. But under overload the oldest call's client is about to time out, so all work
// would be wasted. Each call whose client left during the work therefore lets some of the newest calls go first, until
// the queue is empty. Ordering by deadline would not work: a deadline arrives late on a busy connection, and many
// clients send none.

/** Number of calls that are served newest first for each call whose work was wasted. */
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
