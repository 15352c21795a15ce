// Catches exceptions in the event listeners of sockets and HTTP messages, so that a bug there closes one connection
// instead of stopping the process (env/edge.ts). It wraps `emit`, because the listeners are spread over many files.

import type { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import type { Edge } from '../env/index.ts'
import type { RequestListener } from './grpc-server.ts'
import { remoteAddressText } from './remote.ts'

/**
 * Closes `socket` if one of its listeners throws. An exception in a 'close' listener is not caught: the remaining
 * listeners would be skipped, and the connection would count against the memory and connection limits forever.
 */
export function guardSocket(edge: Edge, socket: Duplex & Parameters<typeof remoteAddressText>[0]): void {
  guardEvents(socket, (error, event) => {
    if (event === 'close') throw error
    edge.contain(error, remoteAddressText(socket))
    socket.destroy()
  })
}

/**
 * Wraps `listener` so that an exception closes the connection, also one from an event listener of the request or
 * response. It cannot catch exceptions in promises and timers: handlers pass those to `failRequest` of `api/http/`.
 */
export const guardRequests =
  (edge: Edge, listener: RequestListener): RequestListener =>
  (request, response) => {
    const { socket } = request
    const fail = (error: unknown): void => {
      edge.contain(error, remoteAddressText(socket))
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

/** Calls `fail` when a listener of `emitter` throws, or when an 'error' event has no listener. */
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
