// Detects a dead connection by the absence of bytes, as grpc-go does. grpc-js waits for the acknowledgement of its ping
// alone, which on a slow link arrives behind megabytes of a response.

import type { Clock, Timer } from '../../env/index.js'

export interface GuardedConnection {
  /** Number of bytes so far. */
  readonly received: number
  /** Closes the connection, and so fails its calls. */
  cut(): void
}

const CHECK_MS = 500

export class SilenceGuard {
  readonly #connection: GuardedConnection
  readonly #clock: Pick<Clock, 'after'>
  readonly #limitMs: number
  #calls = 0
  #timer: Timer | undefined

  /** `limitMs` must be longer than the interval of the pings. */
  constructor(connection: GuardedConnection, clock: Pick<Clock, 'after'>, limitMs: number) {
    this.#connection = connection
    this.#clock = clock
    this.#limitMs = limitMs
  }

  /** Called when a call begins; pings are sent only while there are some. */
  enter(): void {
    if (this.#calls++ === 0) this.#checkLater(this.#connection.received, 0)
  }

  leave(): void {
    if (--this.#calls === 0) this.close()
  }

  /** Stops checking for the calls that are open. */
  close(): void {
    this.#timer?.cancel()
  }

  /** Counts checks instead of time, so that a stall of this process is no silence. */
  #checkLater(before: number, silentMs: number): void {
    this.#timer = this.#clock.after(CHECK_MS, () => {
      const { received } = this.#connection
      const totalMs = received === before ? silentMs + CHECK_MS : 0
      if (totalMs >= this.#limitMs) this.#connection.cut()
      this.#checkLater(received, totalMs >= this.#limitMs ? 0 : totalMs)
    })
  }
}
