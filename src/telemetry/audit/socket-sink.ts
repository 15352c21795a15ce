// Sends the audit log to a reader that listens on a socket. A write is taken whole or fails, so each connection begins
// with a whole line.

import { type Socket, connect } from 'node:net'
import type { Clock } from '../../env/index.ts'
import { withTcpProbes } from '../../host/index.ts'
import type { AuditSink } from './line-queue.ts'

export type SinkAddress = { readonly path: string } | { readonly host: string; readonly port: number }

/** Timeout of a dial, which is then retried like a failed write. */
const CONNECT_MS = 5000

export class SocketSink implements AuditSink {
  readonly #address: SinkAddress
  readonly #clock: Clock
  #socket: Socket | undefined

  constructor(address: SinkAddress, clock: Clock) {
    this.#address = address
    this.#clock = clock
  }

  /**
   * Writes only the first block, so that few lines are repeated after a failure. That is not slower: a socket with
   * buffer space accepts the next block in the same event-loop turn.
   */
  write(blocks: readonly Uint8Array[]): Promise<number> {
    const bytes = blocks[0]!
    const socket = this.#socket?.writable === true ? this.#socket : this.#connect()
    return new Promise((resolve, reject) => {
      socket.write(bytes, (error) => {
        // Also checks `destroyed`, since a write that is cut off by the connection's end may report no error.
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
    // Errors need no handling here: they also reach the callback in `write`.
    for (const event of ['connect', 'error', 'close']) socket.on(event, () => timer.cancel())
    // `resume` keeps reading the socket, so that a disconnect by the other side is noticed.
    return withTcpProbes(socket).resume().unref()
  }
}
