// Shows a store to its hub with all the freedom of `WatchSource`: short slices, cold values and late fetches. A store
// takes that freedom only with much data on a slow disk.

import { COLD, type HistoryReader, type WatchSource } from '#src/core/mvcc/watch/source.ts'
import type { SeededRandom } from '../../../base.ts'

export class UnevenSource implements WatchSource {
  readonly #store: WatchSource
  readonly #random: SeededRandom
  readonly #wait: () => Promise<void>
  readonly #sliceMax: number
  readonly #fetchMax: number
  readonly #coldRowPercent: number
  readonly #coldValuePercent: number

  /** `wait` delays a fetch. */
  constructor(store: WatchSource, random: SeededRandom, wait: () => Promise<void>) {
    this.#store = store
    this.#random = random
    this.#wait = wait
    this.#sliceMax = random.pick([3, 20, 10_000])
    this.#fetchMax = random.pick([3, 10_000])
    this.#coldRowPercent = random.pick([0, 20, 50])
    this.#coldValuePercent = random.pick([0, 20, 100])
  }

  get revision(): number {
    return this.#store.revision
  }

  get compactRevision(): number {
    return this.#store.compactRevision
  }

  readonly pinHistory: WatchSource['pinHistory'] = (...args) => this.#store.pinHistory(...args)

  readonly tryPrevious: WatchSource['tryPrevious'] = (change) => {
    const kv = this.#store.tryPrevious(change)
    return kv !== undefined && this.#random.chance(this.#coldValuePercent) ? COLD : kv
  }

  readonly fetchPrevious: WatchSource['fetchPrevious'] = (changes) =>
    this.#store.fetchPrevious(changes.slice(0, 1 + this.#random.below(this.#fetchMax))).finally(this.#wait)

  history(...args: Parameters<WatchSource['history']>): HistoryReader {
    const { below, chance } = this.#random
    const reader = this.#store.history(...args)
    return {
      next: (limit) => {
        if (chance(this.#coldRowPercent)) return chance(20) ? [] : this.#wait()
        return reader.next(Math.min(limit, 1 + below(this.#sliceMax)))
      },
    }
  }
}
