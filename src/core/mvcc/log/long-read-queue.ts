// Lets one long read fetch rows at a time, in order of arrival, so that a get does not wait behind all their rows.

export class LongReadQueue {
  /** Resolves when the last read in line has left; undefined when there is none. */
  #last: Promise<void> | undefined

  /**
   * Joins the queue. The read may fetch once `ready` resolves, or at once if that is undefined. It must then call
   * `leave`, which is idempotent.
   */
  enter(): { readonly ready: Promise<void> | undefined; readonly leave: () => void } {
    const ready = this.#last
    let resolve: () => void
    const left = (this.#last = new Promise<void>((done) => (resolve = done)))
    const leave = (): void => {
      if (this.#last === left) this.#last = undefined
      resolve()
    }
    return { ready, leave }
  }
}
