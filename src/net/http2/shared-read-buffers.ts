// Reads sockets with fewer allocations. Node.js allocates 64 KiB for every read and cuts them down to the received
// size: one buffer for each small request, which the collector has to free one by one. The option `onread` of
// `net.Socket` lets it read into a given buffer, but does not exist for accepted sockets; this file sets the same
// fields by hand.

import type { Socket } from 'node:net'
import { poison } from '../../base/index.js'
import { HTTP2_LIMITS } from './limits.js'

/** Maximum size of one read. */
const READ_BYTES = 64 * 1024

/**
 * Symbols of the fields that `onread` sets in Node.js 20. They are internal: where they are missing, sockets are read
 * as usual.
 */
const SYMBOLS = ['kBuffer', 'kBufferCb', 'kBufferGen'] as const

type OnRead = (sizeBytes: number, buffer: Buffer) => boolean
type Internals = Record<symbol, unknown> & { readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null }

/** Read buffers shared by the connections of a server. */
export class SharedReadBuffers {
  /** The buffer into which all sockets read. Each read is copied out of it before the next one. */
  readonly #landing = Buffer.allocUnsafeSlow(READ_BYTES)
  #memory = Buffer.allocUnsafeSlow(HTTP2_LIMITS.sharedBytes)
  #usedBytes = 0

  /**
   * Calls `onChunk` with everything that arrives on `socket`, starting with bytes that are already waiting. Chunks are
   * never overwritten, but a small one keeps a whole block of `sharedBytes` alive. Pausing, resuming and all events but
   * 'data' work as usual.
   */
  listen(socket: Socket, onChunk: (chunk: Buffer) => void): void {
    // With `readInto`, 'data' events only bring bytes that were unshifted.
    socket.on('data', onChunk)
    readInto(socket, this.#landing, (sizeBytes, buffer) => {
      onChunk(this.#keep(buffer, sizeBytes))
      return true
    })
    socket.resume()
  }

  #keep(buffer: Buffer, sizeBytes: number): Buffer {
    const chunk = this.#take(sizeBytes)
    buffer.copy(chunk, 0, 0, sizeBytes)
    poison?.(buffer, 0, sizeBytes)
    return chunk
  }

  #take(sizeBytes: number): Buffer {
    if (sizeBytes > HTTP2_LIMITS.sharedBytes / 2) return Buffer.allocUnsafeSlow(sizeBytes)
    if (sizeBytes > HTTP2_LIMITS.sharedBytes - this.#usedBytes) {
      this.#memory = Buffer.allocUnsafeSlow(HTTP2_LIMITS.sharedBytes)
      this.#usedBytes = 0
    }
    const from = this.#usedBytes
    this.#usedBytes = from + sizeBytes
    return this.#memory.subarray(from, this.#usedBytes)
  }
}

/** Makes `socket` read into `buffer`, if it supports that. */
const readInto = (socket: Socket, buffer: Buffer, onRead: OnRead): void => {
  const internals = socket as unknown as Internals
  const own = Object.getOwnPropertySymbols(socket)
  const [kBuffer, kBufferCb, kBufferGen] = SYMBOLS.map((name) => own.find(({ description }) => description === name))
  const handle = internals._handle
  if (kBuffer === undefined || kBufferCb === undefined || kBufferGen === undefined) return
  if (typeof handle?.useUserBuffer !== 'function') return
  internals[kBuffer] = buffer
  internals[kBufferCb] = onRead
  internals[kBufferGen] = null
  handle.useUserBuffer(buffer)
}
