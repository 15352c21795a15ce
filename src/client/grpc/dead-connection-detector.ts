// Detects a dead connection by the absence of bytes, as grpc-go does. grpc-js waits for the acknowledgement of its ping
// alone, which on a slow link arrives behind megabytes of a response.

import type { Clock, Timer } from '../../env/index.ts'

interface GuardedSocket {
  readonly bytesRead: number
  readonly destroyed: boolean
  /** Closes the connection, and so fails its calls. */
  destroy(): void
}

export interface GuardedChannel {
  readonly sockets: readonly GuardedSocket[]
}

/** Connection that a new one has replaced, and that stays open for its calls. */
export interface ReplacedConnection {
  readonly socket: GuardedSocket
  /** Total size of the open calls' requests. They may still be in transit, which delays a ping sent after them. */
  readonly requestBytes: number
  ping(): void
}

type Silences = ReadonlyMap<GuardedSocket, readonly [bytesRead: number, silentMs: number]>

const CHECK_MS = 500
/** Timeout of a ping on a replaced connection. The time to send its requests at `SLOWEST_BYTES_PER_MS` is added. */
const REPLACED_PING_MS = 6_000
const SLOWEST_BYTES_PER_MS = 4

/**
 * Closes a replaced connection if the server accepts a new one, but sends no byte on the old one despite a ping. A
 * server that was merely paused answers on both, so its calls survive.
 *
 * This function does not dial; it waits for the next call or probe to do so. A dial to a host that has vanished would
 * keep the process alive until the client closes.
 */
export function closeIfDead(old: ReplacedConnection, isConnected: () => boolean, clock: Pick<Clock, 'after'>): void {
  const { socket, requestBytes } = old
  const awaitNew = (): void => {
    if (socket.destroyed) return
    if (!isConnected()) return void clock.after(CHECK_MS, awaitNew)
    old.ping()
    awaitByte(socket.bytesRead, REPLACED_PING_MS + requestBytes / SLOWEST_BYTES_PER_MS)
  }
  const awaitByte = (bytesRead: number, leftMs: number): void => {
    if (socket.destroyed || socket.bytesRead !== bytesRead) return
    if (leftMs < CHECK_MS) socket.destroy()
    else clock.after(CHECK_MS, () => awaitByte(bytesRead, leftMs - CHECK_MS))
  }
  awaitNew()
}

export class DeadConnectionDetector {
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

  /** Called when a call begins. Silence is checked only while calls are open, since pings are sent only then. */
  enter(): void {
    if (this.#calls++ === 0) this.#check()
  }

  leave(): void {
    if (--this.#calls === 0) this.close()
  }

  /** Stops the checks, even if calls are still open. */
  close(): void {
    this.#timer?.cancel()
  }

  /** Closes silent sockets. Counts checks instead of time, so that a stall of this process is not taken for silence. */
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
