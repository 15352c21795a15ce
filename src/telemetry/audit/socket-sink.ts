// Sends the audit log to a reader that listens on a socket. A write is taken whole or fails, so each connection begins
// with a whole line.

import { type Socket, connect } from 'node:net'
import type { Clock } from '../../env/index.js'
import { withTcpProbes } from '../../host/index.js'
import type { Sink } from './line-queue.js'

export type SinkAddress = { readonly path: string } | { readonly host: string; readonly port: number }

/** Timeout of a dial, which is then retried like a failed write. */
const CONNECT_MS = 5000

export class SocketSink implements Sink {
  readonly #address: SinkAddress
  readonly #clock: Clock
  #socket: Socket | undefined

  constructor(address: SinkAddress, clock: Clock) {
    this.#address = address
    this.#clock = clock
  }

  /** Takes one block: a socket with room takes the next within the same turn, and a failure repeats few lines. */
  write(blocks: readonly Uint8Array[]): Promise<number> {
    const bytes = blocks[0]!
    const socket = this.#socket?.writable === true ? this.#socket : this.#connect()
    return new Promise((resolve, reject) => {
      socket.write(bytes, (error) => {
        // A write that the end of the connection cuts short may report no error.
        if (error || socket.destroyed) reject(socket.errored ?? error ?? new Error('the connection was closed'))
        else resolve(bytes.length)
      })
    })
  }

  async close(): Promise<void> {
    this.#socket?.destroy()
  }

  #connect(): Socket {
    this.#socket?.destroy()
    const socket = (this.#socket = connect(this.#address))
    const timer = this.#clock.after(CONNECT_MS, () => socket.destroy(new Error('connecting timed out')))
    // Errors reach the callback of the write.
    for (const event of ['connect', 'error', 'close']) socket.on(event, () => timer.cancel())
    // Reading reveals a reader that has left.
    return withTcpProbes(socket).resume().unref()
  }
}
