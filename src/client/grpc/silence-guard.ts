// Detects a dead connection by the absence of bytes, as grpc-go does. grpc-js waits for the acknowledgement of its ping
// alone, which on a slow link arrives behind megabytes of a response.

import type { Clock, Timer } from '../../env/index.js'

interface GuardedSocket {
  readonly bytesRead: number
  /** Closes the connection, and so fails its calls. */
  destroy(): void
}

export interface GuardedChannel {
  readonly sockets: readonly GuardedSocket[]
}

type Silences = ReadonlyMap<GuardedSocket, readonly [bytesRead: number, silentMs: number]>

const CHECK_MS = 500

export class SilenceGuard {
  readonly #channel: GuardedChannel
  readonly #clock: Pick<Clock, 'after'>
  readonly #limitMs: number
  #calls = 0
  #timer: Timer | undefined

  /** `limitMs` must be longer than the interval of the pings. */
  constructor(channel: GuardedChannel, clock: Pick<Clock, 'after'>, limitMs: number) {
    this.#channel = channel
    this.#clock = clock
    this.#limitMs = limitMs
  }

  /** Called when a call begins; pings are sent only while there are some. */
  enter(): void {
    if (this.#calls++ === 0) this.#check()
  }

  leave(): void {
    if (--this.#calls === 0) this.close()
  }

  /** Stops checking for the calls that are open. */
  close(): void {
    this.#timer?.cancel()
  }

  /** Counts checks instead of time, so that a stall of this process is no silence. */
  #check(before?: Silences): void {
    const silences: Silences = new Map(
      this.#channel.sockets.map((socket) => {
        const [bytesRead, earlierMs = 0] = before?.get(socket) ?? []
        const silentMs = socket.bytesRead === bytesRead ? earlierMs + CHECK_MS : 0
        if (silentMs >= this.#limitMs) socket.destroy()
        return [socket, [socket.bytesRead, silentMs]]
      }),
    )
    this.#timer = this.#clock.after(CHECK_MS, () => this.#check(silences))
  }
}
