// The watches of a client. A watch behaves as if it had a stream to itself, although most of them share one.
//
//   shared by a stream   remedy
//   order of requests    every request is sent at once, and a write waits for the watches that were opened before it
//   flow control         a watch that fills the stream, or whose reader is slow, moves to its own (`watch.ts`)
//   progress             the session removes what blocks it (`watch-session.ts`)
//
// Rejected: a stream for every watch. Servers and proxies limit the streams of a connection, and calls need them too.

import { onAbort } from '../link/signals.ts'
import { type SessionChannel, WatchSession } from './watch-session.ts'

/** Longest time for which writes wait for the server to confirm a new watch. */
const HOLD_MS = 2_000
/** Fraction of a connection's stream limit that may be used for streams dedicated to one watch. */
const OWN_SHARE = 1 / 4
/**
 * Once this many dedicated streams exist, a watch gets one only if its reader is slow, not just for having many events.
 */
const BUSY_STREAMS_MAX = 16

/** A watch that the server has not confirmed yet, or a write that waits for such a watch. */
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
  /** Unconfirmed watches and waiting writes, in call order. Invariant: the first one is a watch. */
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

  /** Requests progress on all streams, so that a compaction up to `revision` ends no watch. */
  async catchUp(revision: number): Promise<void> {
    await Promise.all([this.shared, ...this.#own].map((session) => session.catchUp(revision)))
  }

  /**
   * Queues a watch or, with `send`, a write, and returns the function that ends its wait. A write is sent synchronously
   * when its wait ends, so that no later write overtakes it.
   */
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
