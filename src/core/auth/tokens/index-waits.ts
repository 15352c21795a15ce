// Requests that wait until the state machine has applied an index.

interface Wait {
  readonly index: number
  /** Called with false when the wait was given up, or everything closed. */
  readonly settle: (isApplied: boolean) => void
}

export class IndexWaits {
  readonly #waitsMax: number
  /** Highest index first, so the next wait to settle is the last. */
  readonly #waits: Wait[] = []
  #appliedIndex = 0

  constructor(waitsMax: number) {
    this.#waitsMax = waitsMax
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get size(): number {
    return this.#waits.length
  }

  applied(index: number): void {
    this.#appliedIndex = index
    const waits = this.#waits
    while (waits.length > 0 && waits[waits.length - 1]!.index <= index) waits.pop()!.settle(true)
  }

  /**
   * Resolves with true once `index` is applied; with false when too many wait, `gaveUp` aborts or everything closes.
   */
  wait(index: number, gaveUp: AbortSignal | undefined): Promise<boolean> {
    if (this.#waits.length >= this.#waitsMax || gaveUp?.aborted === true) return Promise.resolve(false)
    return new Promise((resolve) => {
      const wait: Wait = {
        index,
        settle: (isApplied) => {
          gaveUp?.removeEventListener('abort', onGivenUp)
          resolve(isApplied)
        },
      }
      const onGivenUp = (): void => {
        this.#waits.splice(this.#waits.indexOf(wait), 1)
        wait.settle(false)
      }
      gaveUp?.addEventListener('abort', onGivenUp)
      this.#waits.splice(this.#placeOf(index), 0, wait)
    })
  }

  close(): void {
    for (const wait of this.#waits.splice(0)) wait.settle(false)
  }

  /** Returns the position after all waits for a higher index. */
  #placeOf(index: number): number {
    let [low, high] = [0, this.#waits.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#waits[middle]!.index > index) low = middle + 1
      else high = middle
    }
    return low
  }
}
