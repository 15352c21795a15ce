// A consistent view of the store for reads that span event-loop turns, such as a large response to a slow client. It
// pins its revisions against compaction, and is revoked when that pin expires (read-pins.ts).

import type { TaskQueue } from '../../../env/index.ts'
import { IndexReader } from './index-reader.ts'
import type { KeyIndex } from '../keys/key-index.ts'
import { PairEncoder } from './pair-encoder.ts'
import type { RangeQuery } from './range.ts'
import { RangeRead } from './range-read.ts'
import type { ExpiryCause, Pin, PinHolder, ReadPins } from './read-pins.ts'
import type { RevisionLog } from '../log/revision-log.ts'
import { RevisionView } from './revision-view.ts'
import type { Steps } from '../slices.ts'

export type RevokeCause = ExpiryCause | 'canceled'

export interface ViewHolder extends Pick<PinHolder, 'idleMs'> {
  /** Whether the reads are no longer needed. Checked between their steps. */
  readonly canceled: boolean
  /** Called at most once, when the view is released by anything but `release`. */
  onRevoked(cause: RevokeCause): void
}

export interface ViewParts {
  readonly index: KeyIndex
  readonly log: RevisionLog
  readonly runner: TaskQueue
  readonly pins: ReadPins
  readonly counts: { ranges: number }
}

export class PinnedView implements PinHolder {
  /** Revisions of the store when the view was made. */
  readonly revision: number
  readonly compactRevision: number
  readonly #parts: ViewParts
  readonly #holder: ViewHolder
  readonly #pin: Pin
  #isReleased = false

  /** Called by the store. `oldest` is the oldest revision that can be read. */
  constructor(parts: ViewParts, revision: number, compactRevision: number, oldest: number, holder: ViewHolder) {
    this.revision = revision
    this.compactRevision = compactRevision
    this.#parts = parts
    this.#holder = holder
    this.#pin = parts.pins.pin(oldest, this)
  }

  get idleMs(): number | undefined {
    return this.#holder.idleMs
  }

  /** Returns the state at `revision`, for compares. */
  newest(): RevisionView {
    const { index, log, counts } = this.#parts
    return new RevisionView(index, log, this.revision, counts, log.rows.longFetches)
  }

  /** Returns the key index as of `revision`. */
  index(): IndexReader {
    return new IndexReader(this.#parts.index, this.revision)
  }

  /** Begins a range read. The query's revision must lie between the pinned one and `revision`. */
  range(query: RangeQuery): RangeRead {
    const { index, log } = this.#parts
    return new RangeRead(index, log, query, query.revision > 0 ? query.revision : this.revision)
  }

  /** Returns an encoder for the pairs of `read`. `tag` is the protobuf tag of their field in the response. */
  encoder(read: RangeRead, tag: number): PairEncoder {
    return new PairEncoder(read, tag, this.#parts.log.answerBlocks)
  }

  /** Like `TaskQueue.run`. Once the view is released, the steps end at their next pause and `done` is not called. */
  run<T>(steps: Steps<T>, done: (result: T) => void): void {
    this.#parts.runner.run(this.#whileHeld(steps, done), ignore)
  }

  /** Like `run`, but schedules the steps with `TaskQueue.runLong`. */
  runLong<T>(steps: Steps<T>, done: (result: T) => void): void {
    this.#parts.runner.runLong(this.#whileHeld(steps, done), ignore)
  }

  /** Releases the pin, and ends running steps at their next pause. Idempotent. */
  release(): void {
    this.#isReleased = true
    this.#parts.pins.release(this.#pin)
  }

  onExpired(cause: ExpiryCause): void {
    this.#revoke(cause)
  }

  #revoke(cause: RevokeCause): void {
    if (this.#isReleased) return
    this.release()
    this.#holder.onRevoked(cause)
  }

  *#whileHeld<T>(steps: Steps<T | undefined>, done: (result: T) => void): Steps<void> {
    try {
      while (!this.#isReleased) {
        const step = steps.next()
        if (step.done === true) return done(step.value as T)
        yield step.value
        if (this.#holder.canceled) this.#revoke('canceled')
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
