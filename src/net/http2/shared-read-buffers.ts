// Reads sockets with fewer allocations. Node.js allocates 64 KiB for every read and cuts them down to the received
// size: one buffer for each small request, which the collector has to free one by one. The option `onread` of
// `net.Socket` lets it read into a given buffer, but does not exist for accepted sockets; this file sets the same
// fields by hand.

import type { Socket } from 'node:net'
import { copyLent, invariant, type KeepLent, type LentBytes, poison } from '../../base/index.ts'
import { HTTP2_LIMITS } from './limits.ts'

/** Maximum size of one read. */
const READ_BYTES = 64 * 1024

/**
 * Symbols of the fields that `onread` sets. They are internal to Node.js: where they are missing, sockets are read as
 * usual.
 */
const SYMBOLS = ['kBuffer', 'kBufferCb', 'kBufferGen'] as const

type OnRead = (sizeBytes: number, buffer: Buffer) => boolean
type Internals = Record<symbol, unknown> & { readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null }

/** Read buffers shared by the connections of a server. */
export class SharedReadBuffers {
  /** The buffer into which all sockets read. Each read overwrites the one before. */
  readonly #landing = Buffer.allocUnsafeSlow(READ_BYTES)
  #isLent = false
  #memory = Buffer.allocUnsafeSlow(HTTP2_LIMITS.sharedBytes)
  #usedBytes = 0

  /** A small copy keeps a whole block of `sharedBytes` alive. */
  readonly keep: KeepLent = (bytes, start, end) => {
    const copy = this.#take(end - start)
    copyLent(bytes, start, end, copy, 0)
    return copy
  }

  /**
   * Calls `onChunk` with everything that arrives on `socket`, starting with bytes that are already waiting. Pausing,
   * resuming and all events but 'data' work as usual.
   */
  lend(socket: Socket, onChunk: (chunk: LentBytes) => void): void {
    this.#read(socket, onChunk, (chunk) => {
      // Simulated sockets have only 'data' events. Their chunks belong to the writer, so tests poison a copy.
      const loan = poison === undefined ? chunk : Buffer.copyBytesFrom(chunk)
      onChunk(loan)
      poison?.(loan)
    })
  }

  /** Like `lend`, with chunks that are never overwritten. */
  listen(socket: Socket, onChunk: (chunk: Buffer) => void): void {
    this.#read(socket, (chunk) => onChunk(this.keep(chunk, 0, chunk.length)), onChunk)
  }

  /** `onData` gets the bytes that were unshifted, and all bytes of a socket that does not support `readInto`. */
  #read(socket: Socket, onRead: (chunk: LentBytes) => void, onData: (chunk: Buffer) => void): void {
    socket.on('data', onData)
    readInto(socket, this.#landing, (sizeBytes, buffer) => {
      invariant(!this.#isLent, 'no socket is read while the read of another is being parsed')
      this.#isLent = true
      try {
        onRead(buffer.subarray(0, sizeBytes))
      } finally {
        this.#isLent = false
      }
      poison?.(buffer, 0, sizeBytes)
      return true
    })
    socket.resume()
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
