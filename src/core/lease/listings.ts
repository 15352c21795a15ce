// Copies the keys of a map in steps, as of the moment of the call, while the map changes. A map iterates in order of
// insertion, and each entry has a number that rises in that order. So a copy stops at the first entry that is newer
// than itself, and takes an entry at once that is deleted before the copy has reached it.

/** Entries per step. */
const STEP = 512

interface Listing {
  readonly map: ReadonlyMap<unknown, unknown>
  /** Entries with a number in (`reached`, `end`) are still missing. */
  reached: number
  readonly end: number
  readonly keys: unknown[]
}

export class Listings {
  /** Bounded by the requests in progress. */
  readonly #running = new Set<Listing>()

  /** Must be called for each entry that leaves a map. */
  onDeleted(map: ReadonlyMap<unknown, unknown>, key: unknown, number: number): void {
    if (this.#running.size === 0) return
    for (const listing of this.#running) {
      if (listing.map === map && number > listing.reached && number < listing.end) listing.keys.push(key)
    }
  }

  /** `end` is above the numbers of all entries so far, and at most that of any later one. */
  *copySteps<K, V>(
    map: ReadonlyMap<K, V>,
    numberOf: (value: V) => number,
    end: number,
  ): Generator<undefined, K[], undefined> {
    const keys: K[] = []
    const listing: Listing = { map, reached: -1, end, keys }
    this.#running.add(listing)
    try {
      for (const [key, value] of map) {
        listing.reached = numberOf(value)
        if (listing.reached >= end) break
        if (keys.push(key) % STEP === 0) yield
      }
    } finally {
      this.#running.delete(listing)
    }
    return keys
  }
}
