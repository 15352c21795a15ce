// The entries that have left a member's memory and are still on its disk. Reads end late, in any order, and may fail.

import { index as toIndex, NO_INDEX } from '#src/base/index.ts'
import type { Index, Term } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import type { EntryRead } from '#src/core/raft/index.ts'
import { Entry } from '#src/core/raft/pb.ts'
import type { SimOptions } from './options.ts'

const FAILURES = ['empty', 'with a gap', 'of another term'] as const

export interface ReadResult {
  readonly kind: 'intact' | (typeof FAILURES)[number]
  readonly entries: readonly Entry[]
}

export class StoredLog {
  readonly #random: SeededRandom
  readonly #options: SimOptions
  /** By index. Those from before a restart or a snapshot stay, although the node no longer knows their terms. */
  readonly #entries: Entry[] = []
  /** Index of the newest entry that was removed or could not be read. */
  #lost = NO_INDEX

  constructor(random: SeededRandom, options: SimOptions) {
    this.#random = random
    this.#options = options
  }

  keep(entries: readonly Entry[]): void {
    for (const entry of entries) this.#entries[entry.index] = entry
  }

  loseUpTo(index: Index): void {
    if (index > this.#lost) this.#lost = index
  }

  serves(prev: Index, isCatchingUp: boolean): boolean {
    return prev >= this.#lost && (isCatchingUp || this.#entries.length - 1 - prev <= this.#options.storedLagMax)
  }

  /** Returns the first entries from `lo` on. Beyond `hi` a file may hold entries that a later record replaces. */
  read({ lo, hi }: EntryRead, mayFail: boolean): ReadResult {
    const random = this.#random
    const fails = mayFail && random.fraction() < this.#options.failedReads
    const kind = fails ? random.pick(FAILURES) : 'intact'
    if (kind === 'empty' || lo <= this.#lost) return { kind: 'empty', entries: [] }
    const end = lo + random.pick([1, 2, 5, 100])
    const entries = this.#entries.slice(lo, Math.min(end, hi))
    const i = random.below(entries.length)
    if (end > hi) entries.push(foreignEntry(hi, entries.at(-1)!.term))
    const { index, term } = entries[i]!
    if (kind === 'with a gap') entries[i] = foreignEntry(index + 1, term)
    if (kind === 'of another term') entries[i] = foreignEntry(index, term + random.pick([-1, 1]))
    return { kind, entries }
  }
}

const foreignEntry = (index: number, term: number): Entry =>
  Object.assign(new Entry(), { index: toIndex(index), term: term as Term, data: Buffer.from('foreign') })
