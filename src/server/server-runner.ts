// Keeps a member running in one process: the program's, an embedding program's or a simulated one. A member that cannot
// hold two key indexes closes to install a snapshot, and is opened again here.

import type { ServerConfig } from './config/index.js'
import type { ServerEnvironment } from './environment.js'
import { Server } from './server.js'

export interface RunnerHost {
  /** Returns the environment of the next server. Nothing in it may keep an earlier server in memory. */
  environment(config: ServerConfig): Omit<ServerEnvironment, 'onReopen'>
  /** A server has closed by itself, and the next one opens. `opened` settles like `Server.open`. */
  onReopen(opened: Promise<void>): void
}

export class ServerRunner {
  /** Settings of every open. They hold no order that may be carried out only once. */
  config: ServerConfig
  readonly #host: RunnerHost
  /**
   * Orders for the first open. A cluster that is forced again loses the members that have joined it, and their writes.
   * Orders with an ID need not be here: the member records them.
   */
  #orders: Pick<ServerConfig, 'forceNewCluster'> | undefined
  #server: Server | undefined
  #closed = Promise.resolve()

  constructor(config: ServerConfig, host: RunnerHost) {
    this.config = { ...config, forceNewCluster: false }
    this.#orders = { forceNewCluster: config.forceNewCluster }
    this.#host = host
  }

  /** The server that is open or opens; undefined before `open`, after `close`, and after a failed start. */
  get server(): Server | undefined {
    return this.#server
  }

  /** Like `Server.open`. It may be called again after `close` or a failure, which keeps the orders. */
  async open(signal?: AbortSignal): Promise<void> {
    const config = { ...this.config, ...this.#orders }
    const server: Server = new Server(config, {
      ...this.#host.environment(config),
      signal,
      onReopen: () => {
        this.#orders = undefined
        if (this.#server === server) this.#host.onReopen(this.open())
      },
    })
    this.#server = server
    try {
      await server.open()
    } catch (error) {
      if (this.#server === server) this.#server = undefined
      throw error
    }
    if (server.isServing) this.#orders = undefined
  }

  /** Closes the server for good, also one that is about to reopen. Idempotent. */
  close(): Promise<void> {
    this.#closed = this.#server?.close() ?? this.#closed
    this.#server = undefined
    return this.#closed
  }
}
