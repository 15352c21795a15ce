// Checksums for operators and for tests of clusters.

import { type Clock, type Histogram, type Metrics, exponentialBuckets } from '../../env/index.js'
import { type Store, hashBackend } from '../../core/mvcc/index.js'
import { errors } from '../../proto/index.js'
import type { HashKvResponse } from '../api.js'
import type { BackendCommitter } from './backend-committer.js'

export class Hashes {
  readonly #clock: Clock
  readonly #store: Store
  readonly #committer: Pick<BackendCommitter, 'capture'>
  readonly #hashSeconds: Histogram
  readonly #hashKvSeconds: Histogram

  constructor(options: { clock: Clock; store: Store; committer: Pick<BackendCommitter, 'capture'>; metrics: Metrics }) {
    this.#clock = options.clock
    this.#store = options.store
    this.#committer = options.committer
    const histogram = (name: string, help: string): Histogram =>
      options.metrics.histogram(name, help, exponentialBuckets(0.01, 2, 15))
    this.#hashSeconds = histogram('etcd_mvcc_hash_duration_seconds', 'Time to hash the store.')
    this.#hashKvSeconds = histogram('etcd_mvcc_hash_rev_duration_seconds', 'Time to hash the store at a revision.')
  }

  /** Hashes the state at one applied entry, after the compactions requested so far. Writes continue meanwhile. */
  async ofBackend(): Promise<number> {
    const startedMs = this.#clock.monotonicMs()
    await this.#store.compacted()
    const { view } = await this.#committer.capture()
    const hash = await hashBackend(view, this.#clock).finally(() => view.close())
    this.#hashSeconds.observe((this.#clock.monotonicMs() - startedMs) / 1000)
    return hash
  }

  async ofKeys(revision: number): Promise<HashKvResponse> {
    const startedMs = this.#clock.monotonicMs()
    const outcome = await this.#store.hashKv(revision)
    switch (outcome.kind) {
      case 'compacted':
        return { kind: 'refused', status: errors.compacted }
      case 'future':
        return { kind: 'refused', status: errors.futureRevision }
      case 'ok':
        this.#hashKvSeconds.observe((this.#clock.monotonicMs() - startedMs) / 1000)
        return { ...outcome, revision: outcome.currentRevision }
    }
  }
}
