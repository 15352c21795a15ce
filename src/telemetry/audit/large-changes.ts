// Changes of one revision that are too many, or whose keys are too long, to log in one event-loop turn. They are read
// back from the store's history in batches, as fast as the audit output accepts their lines.

import type { StoredChange, Steps, Store } from '../../core/mvcc/index.ts'

const SLICE_CHANGES = 256

/** Protects the revision from compaction. The owner must call either `run` or `release` to end that. */
export class LargeChanges {
  readonly revision: number
  readonly release: () => void
  readonly #store: Store
  /** One reader for each pass. Both are opened now, so that they still work if a snapshot replaces the store. */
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
