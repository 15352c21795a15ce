// Postpones the pass of a compaction while watchers whose clients are behind still need its history. The compaction is
// over for everybody else: reads below it are refused, its hash is stored, and its caller has the response.
//
// Only one wait runs at a time, however many compactions are postponed. Compactions that arrive during a wait share the
// next one, which is timed from the last of them. So a watcher gets one to two times `COMPACTION_POSTPONE_MS.roomy` to
// catch up.
//
// Rejected: queueing the events instead, as etcd does. The history already has them, once for all watchers and on disk.

import type { Clock, Timer } from '../../../env/index.ts'
import type { ReadPins } from '../read/read-pins.ts'

/**
 * Time that a compaction waits for slow watchers: `roomy` normally, `short` when its space is needed. The short wait
 * lets a reading client finish a burst of events, but ends before blocked writes or `etcdctl defrag` time out.
 */
export const COMPACTION_POSTPONE_MS = { roomy: 300_000, short: 2000 } as const

export class PostponedCompactions {
  /** The newest compaction that was postponed. */
  revision = -1
  readonly #pins: ReadPins
  readonly #clock: Clock
  readonly #onOver: (revision: number) => void
  /** Compactions up to this revision get the short wait, because the space that they free is needed. */
  #needed = -1
  /** Time at which `revision` was postponed. */
  #addedMs = 0
  #wait: { readonly revision: number; readonly startedMs: number } | undefined
  #timer: Timer | undefined

  /** `onOver` is called when nothing below its revision is pinned any more. */
  constructor(pins: ReadPins, clock: Clock, onOver: (revision: number) => void) {
    this.#pins = pins
    this.#clock = clock
    this.#onOver = onOver
  }

  add(revision: number): void {
    this.revision = revision
    this.#addedMs = this.#clock.monotonicMs()
    if (this.#wait === undefined) void this.#run()
  }

  /** Shortens the waits of the compactions up to `revision`, also of those that are postponed later. */
  shorten(revision: number): void {
    if (revision <= this.#needed) return
    this.#needed = revision
    this.#setTimer()
  }

  async #run(): Promise<void> {
    for (let over = -1; over < this.revision;) {
      const { revision } = this
      this.#wait = { revision, startedMs: this.#addedMs }
      this.#setTimer()
      await this.#pins.unpinnedBelow(revision)
      this.#timer?.cancel()
      this.#onOver((over = revision))
    }
    this.#wait = undefined
  }

  #setTimer(): void {
    if (this.#wait === undefined) return
    const { revision, startedMs } = this.#wait
    const endMs = startedMs + (revision <= this.#needed ? COMPACTION_POSTPONE_MS.short : COMPACTION_POSTPONE_MS.roomy)
    this.#timer?.cancel()
    this.#timer = this.#clock.after(Math.max(0, endMs - this.#clock.monotonicMs()), () =>
      this.#pins.expireBelow(revision, 'compaction'),
    )
  }
}
