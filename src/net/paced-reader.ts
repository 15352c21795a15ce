// Reads sockets within the scheduler's time for requests. Otherwise a turn would serve every socket that has bytes, and
// grow with the number of clients, while the event loop accepts only one connection in it.

import type { Readable } from 'node:stream'
import { type Clock, type Scheduler, type TaskQueue, schedulerOf } from '../env/index.js'

export class PacedReader {
  readonly #scheduler: Scheduler
  /** One task for each paused socket. */
  readonly #tasks: TaskQueue

  constructor(clock: Clock) {
    this.#scheduler = schedulerOf(clock)
    this.#tasks = this.#scheduler.queue('request')
  }

  /**
   * Returns a listener for the 'data' of `socket`. A chunk that has to wait goes back into the paused socket, so its end
   * waits too. The owner may pause the socket only within `onChunk`.
   */
  listener(socket: Readable, onChunk: (chunk: Buffer) => void): (chunk: Buffer) => void {
    const scheduler = this.#scheduler
    let state: 'reading' | 'waiting' | 'due' = 'reading'
    const readOn = (): void => {
      state = 'due'
      // `read` emits the chunk at once, within this slice.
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
