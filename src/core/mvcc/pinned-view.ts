// The store as of one turn, for reads that last longer: as long as a client takes to read a large response. A view
// holds back compactions while its client keeps reading and space is not short, and the state that a snapshot replaces
// for a limited time. Then it is revoked.

import type { Clock, Timer, TaskQueue } from '../../env/index.js'
import { IndexReader } from './index-reader.js'
import type { KeyIndex } from './key-index.js'
import { PairEncoder } from './pair-encoder.js'
import type { RangeQuery } from './range.js'
import { RangeRead } from './range-read.js'
import type { ReadPins } from './read-pins.js'
import type { RevisionLog } from './revision-log.js'
import { RevisionView } from './revision-view.js'
import type { Steps } from './slices.js'

export type RevokeCause = 'compaction' | 'snapshot' | 'close' | 'canceled'

/** Time for which an idle view may hold back a compaction, and any view the end of a snapshot's installation. */
export const COMPACTION_GRACE_MS = 10_000
export const SNAPSHOT_GRACE_MS = 5000

export interface ViewHolder {
  /** Whether the reads are no longer needed. Checked between their steps. */
  readonly canceled: boolean
  /** Time for which the client has taken nothing of a response that is being sent. Undefined without such a response. */
  readonly idleMs?: number | undefined
  /** Called at most once, when the view is released by anything but `release`. */
  onRevoked(cause: RevokeCause): void
}

export interface ViewParts {
  readonly index: KeyIndex
  readonly log: RevisionLog
  readonly runner: TaskQueue
  readonly pins: ReadPins
  readonly compactor: { readonly isHurried: boolean }
  readonly clock: Clock
  readonly counts: { ranges: number }
  /** All views of the store that are not released. */
  readonly views: Set<PinnedView>
}

export class PinnedView {
  /** Revisions of the store when the view was made. */
  readonly revision: number
  readonly compactRevision: number
  /** Oldest revision that can be read. */
  readonly oldest: number
  readonly #parts: ViewParts
  readonly #holder: ViewHolder
  #isReleased = false
  /** At most one timer for each cause. */
  #timers: Map<RevokeCause, Timer> | undefined

  /** Called by the store. */
  constructor(parts: ViewParts, revision: number, compactRevision: number, oldest: number, holder: ViewHolder) {
    this.revision = revision
    this.compactRevision = compactRevision
    this.oldest = oldest
    this.#parts = parts
    this.#holder = holder
    parts.pins.pin(oldest)
    parts.views.add(this)
  }

  /** Returns the state at `revision`, for compares. */
  newest(): RevisionView {
    return new RevisionView(this.#parts.index, this.#parts.log, this.revision, this.#parts.counts)
  }

  /** Returns the key index as of `revision`. */
  index(): IndexReader {
    return new IndexReader(this.#parts.index, this.revision)
  }

  /** The query's revision lies between `oldest` and `revision`. */
  range(query: RangeQuery): RangeRead {
    const { index, log } = this.#parts
    return new RangeRead(index, log, query, query.revision > 0 ? query.revision : this.revision)
  }

  /** `tag` is that of the response's field. */
  encoder(read: RangeRead, tag: number): PairEncoder {
    return new PairEncoder(read, tag, this.#parts.log.answerBlocks)
  }

  /** Like `TaskQueue.run`. Once the view is released, the steps end at their next pause and `done` is not called. */
  run<T>(steps: Steps<T>, done: (result: T) => void): void {
    this.#parts.runner.run(this.#whileHeld(steps, done), ignore)
  }

  /** Like `run`, by `TaskQueue.runLong`. */
  runLong<T>(steps: Steps<T>, done: (result: T) => void): void {
    this.#parts.runner.runLong(this.#whileHeld(steps, done), ignore)
  }

  /** Idempotent. */
  release(): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#timers?.forEach((timer) => timer.cancel())
    this.#parts.views.delete(this)
    this.#parts.pins.unpin(this.oldest)
  }

  revoke(cause: RevokeCause): void {
    if (this.#isReleased) return
    this.release()
    this.#holder.onRevoked(cause)
  }

  /**
   * Revokes the view after `delayMs`, unless it is released by then. A compaction that is not hurried waits until it is
   * idle as long.
   */
  revokeAfter(delayMs: number, cause: RevokeCause): void {
    this.#timers ??= new Map()
    if (this.#timers.has(cause)) return
    const timers = this.#timers
    const check = (): void => {
      const mayWait = cause === 'compaction' && !this.#parts.compactor.isHurried
      const leftMs = mayWait ? delayMs - (this.#holder.idleMs ?? delayMs) : 0
      if (leftMs > 0) timers.set(cause, this.#parts.clock.after(Math.ceil(leftMs), check))
      else this.revoke(cause)
    }
    timers.set(cause, this.#parts.clock.after(delayMs, check))
  }

  *#whileHeld<T>(steps: Steps<T | undefined>, done: (result: T) => void): Steps<void> {
    try {
      while (!this.#isReleased) {
        const step = steps.next()
        if (step.done === true) return done(step.value as T)
        yield step.value
        if (this.#holder.canceled) this.revoke('canceled')
      }
    } catch (error) {
      this.release()
      throw error
    } finally {
      steps.return(undefined)
    }
  }
}

const ignore = (): void => undefined
