// Copies the keys of a map in steps while the map changes. The copy holds the keys as of its start.
//
// A map iterates in insertion order, and each entry has a sequence number that rises in that order. So the copy stops
// at the first entry that was added after its start. If an entry is deleted before the copy has reached it, `onDeleted`
// adds its key to the copy.

/** Entries per step. */
const STEP = 512

interface Listing {
  readonly map: ReadonlyMap<unknown, unknown>
  /** Entries with a sequence number between `reached` and `end`, both exclusive, have not been copied yet. */
  reached: number
  readonly end: number
  readonly keys: unknown[]
}

export class MapKeyCopier {
  /** The copies in progress. Each belongs to a running request, which bounds their number. */
  readonly #running = new Set<Listing>()

  /** Must be called for each entry that leaves a map. */
  onDeleted(map: ReadonlyMap<unknown, unknown>, key: unknown, number: number): void {
    if (this.#running.size === 0) return
    for (const listing of this.#running) {
      if (listing.map === map && number > listing.reached && number < listing.end) listing.keys.push(key)
    }
  }

  /** Copies the keys of `map`. `end` is the next sequence number: existing entries are below it, later ones are not. */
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
