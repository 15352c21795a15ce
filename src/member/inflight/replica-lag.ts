// Measures the lag of a read replica: the time since its state was last known to have been complete.
//
// The replica asks for a read index several times a second. Once it has applied that index, it has every write that was
// acknowledged before it asked. The lag is an upper bound, needs no clock of another machine, and grows by itself when
// no answers come.
//
// Rejected: the commit index of heartbeats. It is capped at the replica's own log, says nothing about its time in
// transit, and also comes from a leader that was replaced.

import { type Index, RingQueue } from '../../base/index.ts'
import type { Clock } from '../../env/index.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'
import { decodeContext, encodeContext } from './read-barrier.ts'
import type { RequestIds } from './request-ids.ts'

export const MEASURE_LAG_MS = 200
/** Maximum of requests for a read index without an answer; the oldest is forgotten. */
const ASKED_MAX = 64
/** Maximum of answers that wait for the state machine; later ones are dropped, which overstates the lag. */
const CONFIRMED_MAX = 4096

export interface ReplicaLagOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly ids: Pick<RequestIds, 'next'>
  readonly driver: Pick<RaftDriver, 'readIndex'>
  readonly machine: { readonly appliedIndex: Index }
}

export class ReplicaLag {
  readonly #options: ReplicaLagOptions
  /** Start time of each request without an answer, oldest first. */
  readonly #asked = new Map<bigint, number>()
  readonly #confirmed = new RingQueue<{ readonly index: Index; readonly askedMs: number }>()
  #completeMs = -Infinity

  constructor(options: ReplicaLagOptions) {
    this.#options = options
  }

  /** The lag; Infinity until the first read index is confirmed and applied. */
  get ms(): number {
    this.#takeApplied()
    return this.#options.clock.monotonicMs() - this.#completeMs
  }

  measure(): void {
    const { clock, driver, ids } = this.#options
    const id = ids.next()
    if (this.#asked.size >= ASKED_MAX) this.#asked.delete(this.#asked.keys().next().value!)
    this.#asked.set(id, clock.monotonicMs())
    driver.readIndex(encodeContext(id))
  }

  /** Handles a read index from Raft. Answers to requests that `measure` did not make are ignored. */
  onReadIndex(context: Uint8Array, index: Index): void {
    const id = decodeContext(context)
    if (id === undefined) return
    const askedMs = this.#asked.get(id)
    if (askedMs === undefined) return
    this.#asked.delete(id)
    this.#takeApplied()
    if (this.#confirmed.length < CONFIRMED_MAX) this.#confirmed.push({ index, askedMs })
  }

  #takeApplied(): void {
    const { appliedIndex } = this.#options.machine
    while ((this.#confirmed.peek()?.index ?? Infinity) <= appliedIndex) {
      this.#completeMs = Math.max(this.#completeMs, this.#confirmed.shift()!.askedMs)
    }
  }
}
