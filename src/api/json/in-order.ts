// Serves pipelined requests of a connection one after the other, so that a read sees the write before it.

import type { IncomingMessage, ServerResponse } from 'node:http'

interface Pipeline {
  /** The most recent response. */
  last: ServerResponse
  waiting: number
}

export class InOrder {
  readonly #pipelines = new WeakMap<IncomingMessage['socket'], Pipeline>()
  readonly #waitingMax: number

  /** `waitingMax` is the maximum per connection. Beyond it the connection is closed. */
  constructor(waitingMax: number) {
    this.#waitingMax = waitingMax
  }

  /** Calls `serve` once the responses before `response` are complete, unless the connection closes first. */
  run({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
    const pipeline = this.#pipelines.get(socket)
    if (pipeline === undefined || isComplete(pipeline.last)) {
      this.#pipelines.set(socket, { last: response, waiting: 0 })
      serve()
      return
    }
    const before = pipeline.last
    pipeline.last = response
    pipeline.waiting++
    if (pipeline.waiting > this.#waitingMax) {
      socket.destroy()
      return
    }
    before.once('close', () => {
      pipeline.waiting--
      if (!socket.destroyed) serve()
    })
  }
}

const isComplete = (response: ServerResponse): boolean => response.writableFinished || response.destroyed
