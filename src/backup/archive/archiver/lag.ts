// Lag of the archive behind the cluster. It is measured against revisions that the cluster reports from time to time,
// so that a watch that is silent by mistake shows up.

export class ArchiveLag {
  #durable = 0
  /** Newest known revision of the cluster. */
  #head = 0
  /** Reported revisions that the archive has not reached, with the times of the requests. */
  #ahead: { readonly revision: number; readonly askedMs: number }[] = []
  /** Latest time at which the archive is known to have been complete. */
  #caughtUpMs: number | undefined
  readonly #startMs: number

  constructor(nowMs: number) {
    this.#startMs = nowMs
  }

  get revisions(): number {
    return Math.max(0, this.#head - this.#durable)
  }

  /** Whether the archive has been up to date once in this run. Until then, `behindMs` counts from the run's start. */
  get hasCaughtUp(): boolean {
    return this.#caughtUpMs !== undefined
  }

  /** Returns how many milliseconds of changes would be lost, at most, if the cluster were lost now. */
  behindMs(nowMs: number): number {
    return Math.max(0, nowMs - (this.#caughtUpMs ?? this.#startMs))
  }

  /** Forgets the reported revisions, and measures a timeline that is stored up to revision `durable`. */
  restart(durable: number): void {
    this.#durable = durable
    this.#head = durable
    this.#ahead = []
  }

  /** Records that the cluster reported `revision` in response to a request that was sent at `askedMs`. */
  head(revision: number, askedMs: number): void {
    this.#head = Math.max(this.#head, revision)
    if (revision <= this.#durable) {
      this.#caughtUpMs = askedMs
      this.#ahead = []
      return
    }
    // Bound the list. The oldest sample stays, and dropping the second one barely changes the measured lag.
    if (this.#ahead.length >= 60) this.#ahead.splice(1, 1)
    this.#ahead.push({ revision, askedMs })
  }

  durable(revision: number): void {
    this.#durable = Math.max(this.#durable, revision)
    while (this.#ahead[0] !== undefined && this.#ahead[0].revision <= this.#durable) {
      this.#caughtUpMs = this.#ahead.shift()!.askedMs
    }
  }
}
