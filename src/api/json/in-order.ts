// Serves pipelined requests of a connection one after the other, so that a read sees the write before it.

import type { IncomingMessage, ServerResponse } from 'node:http'

interface Line {
  /** The most recent response. */
  last: ServerResponse
  waiting: number
}

export class InOrder {
  readonly #lines = new WeakMap<IncomingMessage['socket'], Line>()
  readonly #waitingMax: number

  /** `waitingMax` is the maximum per connection. Beyond it the connection is closed. */
  constructor(waitingMax: number) {
    this.#waitingMax = waitingMax
  }

  /**
   * Calls `serve` once the responses before `response` are complete; not at all when the connection ends before that.
   */
  run({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
    const line = this.#lines.get(socket)
    if (line === undefined || isThrough(line.last)) {
      this.#lines.set(socket, { last: response, waiting: 0 })
      serve()
      return
    }
    const before = line.last
    line.last = response
    line.waiting++
    if (line.waiting > this.#waitingMax) {
      socket.destroy()
      return
    }
    before.once('close', () => {
      line.waiting--
      if (!socket.destroyed) serve()
    })
  }
}

const isThrough = (response: ServerResponse): boolean => response.writableFinished || response.destroyed
