// Applies the edge (env/edge.ts) to Node's sockets and HTTP messages, whose listeners are spread over many files.

import type { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import type { Edge } from '../env/index.js'
import type { RequestListener } from './grpc-server.js'
import { addressOf } from './remote.js'

/**
 * Closes `socket` if one of its listeners throws. Those of 'close' stay unguarded: they give back the connection's
 * memory and its place among the open ones, which would be lost for good if one were skipped.
 */
export function guardSocket(edge: Edge, socket: Duplex & Parameters<typeof addressOf>[0]): void {
  guardEvents(socket, (error, event) => {
    if (event === 'close') throw error
    edge.contain(error, addressOf(socket))
    socket.destroy()
  })
}

/**
 * Returns a listener that closes the connection if `listener` throws, or later a listener of the request or response.
 * Promises and timers are out of its sight; handlers pass their failures to `failRequest` of `api/http/`.
 */
export const guardRequests =
  (edge: Edge, listener: RequestListener): RequestListener =>
  (request, response) => {
    const { socket } = request
    const fail = (error: unknown): void => {
      edge.contain(error, addressOf(socket))
      socket.destroy()
    }
    guardEvents(request, fail)
    guardEvents(response, fail)
    try {
      listener(request, response)
    } catch (error) {
      fail(error)
    }
  }

/** Passes the exceptions of all listeners of `emitter` to `fail`, and an 'error' for which it has no listener. */
export function guardEvents(
  emitter: EventEmitter,
  fail: (error: unknown, event: string | symbol, args: unknown[]) => void,
): void {
  const emit = emitter.emit.bind(emitter)
  emitter.emit = (event: string | symbol, ...args: unknown[]): boolean => {
    try {
      return emit(event, ...args)
    } catch (error) {
      fail(error, event, args)
      return true
    }
  }
}
