// The terms of the entries that have left memory. A leader needs them to send such entries from storage.

import { type Index, type Term, index as toIndex } from '../../base/index.ts'

/** A position in the log. */
export interface LogPosition {
  readonly index: Index
  readonly term: Term
}

/** Maximum number of terms to remember. Beyond it, the oldest is forgotten. */
const TERMS_MAX = 1024

export class PastTerms {
  /** The first known position of each term, oldest first. */
  readonly #starts: LogPosition[]

  /** `origin` is the position before the first entry of a log, as it was recovered or received. */
  constructor(origin: LogPosition) {
    this.#starts = [origin]
  }

  /** Records the term of an entry that leaves memory. Calls must come in log order. */
  note(index: Index, term: Term): void {
    if (term !== this.#starts.at(-1)!.term && this.#starts.push({ index, term }) > TERMS_MAX) this.#starts.shift()
  }

  /** Returns the term of an entry that has left memory; undefined when it is too old. */
  at(index: Index): Term | undefined {
    return this.#starts.findLast((start) => start.index <= index)?.term
  }

  /** Like `RaftLog.agreementAtOrBelow`: lowers `from` past the entries that are known to have a term above `term`. */
  agreementAtOrBelow(from: Index, term: Term): Index {
    const later = this.#starts.find((start) => start.term > term)
    return later === undefined ? from : toIndex(Math.max(0, Math.min(from, later.index - 1)))
  }
}
