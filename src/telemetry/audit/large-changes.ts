// The changes of a revision that are too many, or whose keys are too long, to be listed in one turn. They are read from
// the store's history in slices, as fast as the output takes their lines.

import type { StoredChange, Steps, Store } from '../../core/mvcc/index.js'

const SLICE_CHANGES = 256

/** Keeps the revision from being compacted until `run` or `release` is called, one of which must be. */
export class LargeChanges {
  readonly revision: number
  readonly release: () => void
  readonly #store: Store
  /** Opened at once, so that they stay with this state when a snapshot replaces it. */
  readonly #readers: ReturnType<Store['history']>[]

  constructor(store: Store, revision: number) {
    this.revision = revision
    this.#store = store
    this.release = store.pinHistory(revision - 1)
    this.#readers = [store.history(revision, revision), store.history(revision, revision)]
  }

  /** Runs `steps`, which may call `read` twice, and releases the revision. A closing store waits for them. */
  run(steps: Steps<void>): Promise<void> {
    return this.#store.runSliced(steps).finally(this.release)
  }

  /** Passes all changes to `visit`, some at a time. */
  *read(visit: (changes: readonly StoredChange[]) => Steps<void> | undefined): Steps<void> {
    const reader = this.#readers.pop()!
    for (let slice = reader.next(SLICE_CHANGES); slice !== undefined; slice = reader.next(SLICE_CHANGES)) {
      if (slice instanceof Promise) yield slice
      else yield* visit(slice) ?? []
      yield
    }
  }
}
