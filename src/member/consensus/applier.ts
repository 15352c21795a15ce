// Applies committed entries in order, in slices. Small entries are applied within the call that brings them. A large
// one continues in later turns, and the entries after it wait here; consensus bounds their size.

import type { StateMachine } from '../../core/apply/index.js'
import { RingQueue } from '../../base/index.js'
import { type Clock, type TaskQueue, schedulerOf } from '../../env/index.js'
import { type Steps, awaitSteps } from '../../core/mvcc/index.js'
import type { raftpb } from '../../proto/index.js'

export interface ApplierListener {
  /** Returns a wait while unflushed changes exceed their memory. It never rejects. */
  waitForStore?(): Promise<void> | undefined
  /** Called before the first entry of a batch. */
  onBatch(entries: readonly raftpb.Entry[]): void
  /** Called after each entry, before the next one begins: the state is that of the applied index. */
  onEntryApplied(): void
  /** Called with applied entries, each once and in order: after a batch, and before an entry of it continues later. */
  onApplied(entries: readonly raftpb.Entry[]): void
  /** Called when a slice of a later turn fails. Failures of the first slice are thrown by `enqueue`. */
  onFailure(error: unknown): void
}

export class Applier {
  readonly #machine: Pick<StateMachine, 'apply'>
  readonly #listener: ApplierListener
  readonly #runner: TaskQueue
  readonly #batches = new RingQueue<readonly raftpb.Entry[]>()
  /** Whether a batch is being applied. Stays true after a failure, so that nothing more is applied. */
  #isRunning = false
  #isClosed = false
  #isWaiting = false

  constructor(machine: Pick<StateMachine, 'apply'>, clock: Clock, listener: ApplierListener) {
    this.#machine = machine
    this.#listener = listener
    this.#runner = schedulerOf(clock).queue('request', { onFailure: (error) => listener.onFailure(error) })
  }

  /** Whether entries wait for the store. */
  get isWaiting(): boolean {
    return this.#isWaiting
  }

  enqueue(entries: readonly raftpb.Entry[]): void {
    this.#batches.push(entries)
    if (this.#isRunning) return
    this.#isRunning = true
    this.#runner.run(this.#steps())
  }

  /** Resolves when no entry is left. */
  idle(): Promise<void> {
    return this.#runner.idle()
  }

  /** Finishes the entry in progress. The next start finds the later ones in the log. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.idle()
  }

  *#steps(): Steps<void> {
    const listener = this.#listener
    for (let entries = this.#batches.shift(); entries !== undefined; entries = this.#batches.shift()) {
      const wait = listener.waitForStore?.()
      if (wait !== undefined) yield* this.#waitSteps(wait)
      listener.onBatch(entries)
      let reported = 0
      for (let i = 0; i < entries.length; i++) {
        if (this.#isClosed) return
        const rest = this.#machine.apply(entries[i]!)
        if (rest !== undefined) {
          if (reported < i) listener.onApplied(entries.slice(reported, i))
          reported = i
          yield* rest
        }
        listener.onEntryApplied()
        if (i + 1 === entries.length) break
        yield
        // A small entry that is applied in steps can write much, as the deletion of a range does.
        const relief = rest === undefined ? undefined : listener.waitForStore?.()
        if (relief === undefined) continue
        listener.onApplied(entries.slice(reported, i + 1))
        reported = i + 1
        yield* this.#waitSteps(relief)
      }
      listener.onApplied(reported === 0 ? entries : entries.slice(reported))
      if (this.#batches.length > 0) yield
    }
    this.#isRunning = false
  }

  *#waitSteps(wait: Promise<void>): Steps<void> {
    this.#isWaiting = true
    yield* awaitSteps(wait)
    this.#isWaiting = false
  }
}
