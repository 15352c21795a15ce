// Lets a call wait, for up to a second, until this member has applied all entries that it knows to be committed.

import type { StateMachine } from '../../core/apply/index.ts'
import { type Index, RingQueue } from '../../base/index.ts'
import type { Clock } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import type { ReadWaiter } from '../api.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'

/** The time limit of etcd's lease calls. */
const LIMIT_MS = 1000

interface IndexWait {
  readonly index: Index
  readonly startedMs: number
  readonly waiter: ReadWaiter
}

export interface AppliedWaitsOptions {
  readonly clock: Clock
  readonly driver: { readonly node: Pick<RaftDriver['node'], 'committed'> }
  readonly machine: Pick<StateMachine, 'appliedIndex'>
}

/**
 * The commit index and the time only grow, so the oldest wait is the first to complete and the first to expire. The
 * callers bound the number of waits: one per stream or call.
 */
export class AppliedWaits {
  readonly #options: AppliedWaitsOptions
  readonly #waits = new RingQueue<IndexWait>()
  #closed = false

  constructor(options: AppliedWaitsOptions) {
    this.#options = options
  }

  /**
   * Calls back, possibly at once, when everything committed at the time of the call is applied. Fails after a second.
   */
  wait(waiter: ReadWaiter): void {
    if (this.#closed) return waiter.onFailed(errors.stopped)
    const index = this.#options.driver.node.committed
    if (index <= this.#options.machine.appliedIndex) return waiter.onReady()
    this.#waits.push({ index, startedMs: this.#options.clock.monotonicMs(), waiter })
  }

  onApplied(applied: Index): void {
    for (let head = this.#waits.peek(); head !== undefined && head.index <= applied; head = this.#waits.peek()) {
      this.#waits.shift()
      head.waiter.onReady()
    }
  }

  tick(nowMs: number): void {
    for (let head = this.#waits.peek(); head !== undefined; head = this.#waits.peek()) {
      if (nowMs - head.startedMs < LIMIT_MS) return
      this.#waits.shift()
      head.waiter.onFailed(errors.timeoutWaitAppliedIndex)
    }
  }

  close(): void {
    this.#closed = true
    for (const { waiter } of this.#waits.drain()) waiter.onFailed(errors.stopped)
  }
}
