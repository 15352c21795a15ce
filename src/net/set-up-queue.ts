// Spreads the set-up of connections over turns of the event loop. A TLS handshake takes about a millisecond, so
// thousands of clients that connect at once would otherwise stop Raft's heartbeats for seconds.

import type { Readable } from 'node:stream'
import { CONNECT_BUDGET_MS, type Clock, type TaskQueue, schedulerOf } from '../env/index.ts'

/**
 * A client that has waited this long and has closed its side is assumed to have given up, and is dropped. After a
 * shorter wait, what it has sent is still processed.
 */
const LONG_WAIT_MS = 1000

export class ConnectionSetupQueue {
  readonly #clock: Clock
  readonly #tasks: TaskQueue
  /** Pending set-ups, oldest first; at most one for each open connection. */
  readonly #steps = new Set<() => void>()
  #isDue = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#tasks = schedulerOf(clock).queue('request')
  }

  /** Queues `setUp`. It is skipped if the connection closes, or its client gives up, while it waits. */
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
    this.#tasks.soon(() => process.nextTick(() => this.#runUntil(this.#clock.monotonicMs() + CONNECT_BUDGET_MS)))
  }

  #runUntil(endMs: number): void {
    const [step] = this.#steps
    this.#isDue = step !== undefined
    if (step === undefined) return
    this.#steps.delete(step)
    step()
    // Node.js runs the handshake in the next tick, unseen by the scheduler. So check the time ourselves, after that
    // tick.
    process.nextTick(() => (this.#clock.monotonicMs() < endMs ? this.#runUntil(endMs) : this.#schedule()))
  }
}

/**
 * Tells whether the client has closed its side, even if unread bytes remain. Only a private field of Node.js shows
 * that; if the field is missing, the result is false.
 */
const hasReceivedEnd = (socket: Readable): boolean =>
  (socket as { _readableState?: { ended?: boolean } })._readableState?.ended === true
