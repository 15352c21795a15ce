/** Runs asynchronous jobs one at a time, in order. A job that fails does not stop later ones. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve()

  /** Starts `job` once all earlier jobs have ended, and never before this call returns. */
  run<T>(job: () => T | Promise<T>): Promise<T> {
    const done = this.#last.then(job)
    this.#last = done.catch(() => undefined)
    return done
  }

  /** Resolves when the jobs queued so far have ended. Never rejects. */
  idle(): Promise<unknown> {
    return this.#last
  }
}
