// Serves pipelined requests of a connection one after the other, so that a read sees the write before it.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { GATEWAY_LIMITS } from './limits.js'

interface Pipeline {
  /** The most recent response. */
  last: ServerResponse
  waiting: number
}

export class InOrder {
  readonly #pipelines = new WeakMap<IncomingMessage['socket'], Pipeline>()

  /**
   * Calls `serve` once the responses before `response` are complete, unless the connection closes first. A connection
   * with too many waiting requests is closed.
   */
  run({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
    // A response holds its request, which an idle connection must not keep.
    response.on('close', () => {
      if (this.#pipelines.get(socket)?.last === response) this.#pipelines.delete(socket)
    })
    const pipeline = this.#pipelines.get(socket)
    if (pipeline === undefined || isComplete(pipeline.last)) {
      this.#pipelines.set(socket, { last: response, waiting: 0 })
      serve()
      return
    }
    const before = pipeline.last
    pipeline.last = response
    pipeline.waiting++
    if (pipeline.waiting > GATEWAY_LIMITS.pipelinedRequests) {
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
