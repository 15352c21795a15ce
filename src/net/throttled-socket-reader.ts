// Limits the time that one turn of the event loop spends on reading sockets. Otherwise turns would grow with the number
// of clients, and new clients would starve, because Node.js accepts only one connection per turn.

import type { Readable } from 'node:stream'
import { type Clock, type Scheduler, type TaskQueue, schedulerOf } from '../env/index.ts'

export class ThrottledSocketReader {
  readonly #scheduler: Scheduler
  /** One task for each paused socket. */
  readonly #tasks: TaskQueue

  constructor(clock: Clock) {
    this.#scheduler = schedulerOf(clock)
    this.#tasks = this.#scheduler.queue('request')
  }

  /**
   * Returns a 'data' listener for `socket` that calls `onChunk` when the scheduler has time. A delayed chunk is put
   * back into the paused socket, so that 'end' cannot overtake it. The owner may pause the socket only within
   * `onChunk`.
   */
  listener(socket: Readable, onChunk: (chunk: Buffer) => void): (chunk: Buffer) => void {
    const scheduler = this.#scheduler
    let state: 'reading' | 'waiting' | 'due' = 'reading'
    const readOn = (): void => {
      state = 'due'
      // `read` emits the chunk synchronously, so that handling it counts against this task's time.
      if (!socket.destroyed) socket.resume().read()
    }
    return (chunk) => {
      if (state === 'due' || (state === 'reading' && this.#tasks.size === 0 && scheduler.leftMs > 0)) {
        state = 'reading'
        const deadlineMs = scheduler.deadline()
        onChunk(chunk)
        return void scheduler.hasTime(deadlineMs)
      }
      socket.pause().unshift(chunk)
      if (state === 'reading') this.#tasks.soon(readOn)
      state = 'waiting'
    }
  }
}
