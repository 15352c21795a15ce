/**
 * Runs jobs in order, and makes their one producer wait while they hold too many bytes. No job runs after a failure.
 */
export class BoundedJobQueue {
  readonly #bytesMax: number
  readonly #failure = new AbortController()
  #bytes = 0
  /** End of the last job. Never rejects. */
  #last = Promise.resolve()
  #onProgress: (() => void) | undefined

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Aborts with the error of a job. */
  get failed(): AbortSignal {
    return this.#failure.signal
  }

  /**
   * Queues a job that holds `bytes`. Resolves when there is room for more.
   * @throws the error of a job
   */
  async add(bytes: number, job: () => Promise<void>): Promise<void> {
    this.#bytes += bytes
    this.#last = this.#last.then(async () => {
      if (!this.failed.aborted) await job().catch((error: unknown) => this.#failure.abort(error))
      this.#bytes -= bytes
      this.#onProgress?.()
    })
    while (this.#bytes > this.#bytesMax) await new Promise<void>((resolve) => (this.#onProgress = resolve))
    this.failed.throwIfAborted()
  }

  /**
   * Resolves when all jobs have run.
   * @throws the error of a job
   */
  async drain(): Promise<void> {
    await this.#last
    this.failed.throwIfAborted()
  }
}
