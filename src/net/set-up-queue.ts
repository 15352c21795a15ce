// Spreads the set-up of connections over turns. A TLS handshake takes about a millisecond, so a crowd that connects at
// once would otherwise stop heartbeats for seconds.

import type { Readable } from 'node:stream'
import { CONNECT_MS, type Clock, type TaskQueue, schedulerOf } from '../env/index.js'

/** A client that has ended its side after such a wait has given up. Earlier, its bytes still get their verdict. */
const LONG_WAIT_MS = 1000

export class SetUpQueue {
  readonly #clock: Clock
  readonly #tasks: TaskQueue
  /** Oldest first; at most one for each open connection. */
  readonly #steps = new Set<() => void>()
  #isDue = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#tasks = schedulerOf(clock).queue('request')
  }

  /** Calls `setUp` in a later slice, unless the connection has closed or its client has given up by then. */
  add(socket: Readable, setUp: () => void): void {
    const lateMs = this.#clock.monotonicMs() + LONG_WAIT_MS
    const forget = (): void => void this.#steps.delete(step)
    const step = (): void => {
      socket.off('close', forget)
      if (this.#clock.monotonicMs() >= lateMs && hasReceivedEnd(socket)) socket.destroy()
      if (!socket.destroyed) setUp()
    }
    socket.once('close', forget)
    this.#steps.add(step)
    if (!this.#isDue) this.#schedule()
  }

  #schedule(): void {
    this.#isDue = true
    this.#tasks.soon(() => process.nextTick(() => this.#runUntil(this.#clock.monotonicMs() + CONNECT_MS)))
  }

  #runUntil(endMs: number): void {
    const [step] = this.#steps
    this.#isDue = step !== undefined
    if (step === undefined) return
    this.#steps.delete(step)
    step()
    // Node.js does the work of a handshake in the next tick, where the scheduler cannot count it.
    process.nextTick(() => (this.#clock.monotonicMs() < endMs ? this.#runUntil(endMs) : this.#schedule()))
  }
}

/** No public property shows an end behind unread bytes. Without this one, every client counts as present. */
const hasReceivedEnd = (socket: Readable): boolean =>
  (socket as { _readableState?: { ended?: boolean } })._readableState?.ended === true
