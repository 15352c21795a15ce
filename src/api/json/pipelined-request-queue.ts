// Serves pipelined requests of a connection one after the other, so that a read sees the write before it.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { GATEWAY_LIMITS } from './limits.ts'

export class PipelinedRequestQueue {
  /** Number of requests that wait, by connection. */
  readonly #waiting = new WeakMap<IncomingMessage['socket'], number>()

  /**
   * Calls `serve` once the responses before `response` are complete, unless the connection closes first. A connection
   * with too many waiting requests is closed.
   *
   * Node.js gives a response its socket when its turn comes. Until then the response does not report the end of the
   * connection, so a call that began earlier would never be canceled.
   */
  run({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
    if (socket.destroyed) return
    if (response.socket !== null) return serve()
    const waiting = (this.#waiting.get(socket) ?? 0) + 1
    if (waiting > GATEWAY_LIMITS.pipelinedRequests) return void socket.destroy()
    this.#waiting.set(socket, waiting)
    response.once('socket', () => {
      this.#waiting.set(socket, this.#waiting.get(socket)! - 1)
      if (!socket.destroyed) serve()
    })
  }
}
