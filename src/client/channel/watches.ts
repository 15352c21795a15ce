// The watches of a client. A watch behaves as if it had a stream to itself, although most of them share one.
//
//   shared by a stream   remedy
//   order of requests    every request is sent at once, and a write waits for the watches that were opened before it
//   flow control         a watch that fills the stream, or whose reader is slow, moves to its own (`watch.ts`)
//   progress             the session removes what blocks it (`watch-session.ts`)
//
// Rejected: a stream for every watch. Servers and proxies limit the streams of a connection, and calls need them too.

import { onAbort } from '../link/signals.js'
import { type SessionChannel, WatchSession } from './watch-session.js'

/** Longest time for which a new watch holds writes back. */
const HOLD_MS = 2_000
/** Part of the streams of a connection that single watches may take. */
const OWN_SHARE = 1 / 4
/** Own streams above which only a slow reader gets one, and no longer a watch that is merely busy. */
const BUSY_STREAMS_MAX = 16

/** A watch that is not confirmed yet, or a write behind one. */
interface Waiter {
  readonly isWrite: boolean
  /** Ends the wait. Idempotent. */
  readonly end: () => void
}

export class Watches {
  readonly shared: WatchSession
  readonly #channel: SessionChannel
  readonly #streamsMax: () => number
  readonly #own = new Set<WatchSession>()
  /** In the order of the calls. Invariant: the first one is a watch. */
  readonly #waiters = new Set<Waiter>()

  constructor(channel: SessionChannel, streamsMax: () => number) {
    this.#channel = channel
    this.#streamsMax = streamsMax
    this.shared = new WatchSession(channel)
  }

  /** Holds later writes back until the returned function is called. */
  holdWrites(): () => void {
    return this.#wait(HOLD_MS)
  }

  /** Runs `write` after the watches that are being opened, at the latest after `limitMs` or when `signal` aborts. */
  afterOpened<T>(write: (waitedMs: number) => Promise<T>, limitMs: number, signal?: AbortSignal): Promise<T> {
    if (this.#waiters.size === 0 || signal?.aborted === true) return write(0)
    const { clock } = this.#channel
    const startMs = clock.monotonicMs()
    return new Promise((resolve) => this.#wait(limitMs, () => resolve(write(clock.monotonicMs() - startMs)), signal))
  }

  /** Returns a session for one watch, which must `release` it; undefined if no stream can be spared. */
  separate(isSlow: boolean): WatchSession | undefined {
    if (this.#own.size + 1 > Math.min(this.#streamsMax() * OWN_SHARE, isSlow ? Infinity : BUSY_STREAMS_MAX)) return
    const session = new WatchSession(this.#channel)
    this.#own.add(session)
    return session
  }

  release(session: WatchSession): void {
    this.#own.delete(session)
  }

  /** See `WatchSession.catchUp`. */
  async catchUp(revision: number): Promise<void> {
    await Promise.all([this.shared, ...this.#own].map((session) => session.catchUp(revision)))
  }

  /** Writes are sent synchronously, so that no later one overtakes them. */
  #wait(limitMs: number, send?: () => void, signal?: AbortSignal): () => void {
    const waiters = this.#waiters
    const end = (): void => {
      if (!waiters.delete(waiter)) return
      timer.cancel()
      unlisten()
      if (send !== undefined) return send()
      for (const next of waiters) {
        if (!next.isWrite) break
        next.end()
      }
    }
    const waiter = { isWrite: send !== undefined, end }
    const [timer, unlisten] = [this.#channel.clock.after(limitMs, end), onAbort([signal], end)]
    waiters.add(waiter)
    return end
  }
}
