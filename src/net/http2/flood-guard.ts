// Limits the rate of frames that cost the server more than the client. Both counters are token buckets, which forget
// old events, so a connection may live forever.
//
// A flood of resets starts work without waiting for any of it. So two kinds of cancellations are free: one for each
// response, which ends every `KeepAliveOnce` of Go's client, and those of calls that have waited, as at a deadline.
//
// Idle frames also belong to calls that succeed: window updates, and the END_STREAM that grpc-js sends after the
// response. Those of a whole batch of calls can arrive in a row, so each useful frame pays for one idle frame.

import { HTTP2_LIMITS } from './limits.js'

export class FloodGuard {
  #idleTokens: number = HTTP2_LIMITS.idleFrames
  #resetTokens: number = HTTP2_LIMITS.resetBurst
  /** Responses that no cancellation has been set against. */
  #responses = 0
  #refilledMs: number

  constructor(nowMs: number) {
    this.#refilledMs = nowMs
  }

  /** Called when bytes arrive: credits the time until now. */
  onArrival(nowMs: number): void {
    const seconds = (nowMs - this.#refilledMs) / 1000
    const { idleFrames, idleFramesPerSecond, resetBurst, resetsPerSecond } = HTTP2_LIMITS
    this.#refilledMs = nowMs
    if (this.#idleTokens < idleFrames) {
      this.#idleTokens = Math.min(this.#idleTokens + seconds * idleFramesPerSecond, idleFrames)
    }
    this.#resetTokens = Math.min(this.#resetTokens + seconds * resetsPerSecond, resetBurst)
  }

  /** Called when a request, a part of one, or a response is transferred: the connection is useful. */
  onUse(): void {
    this.#idleTokens = Math.min(Math.max(this.#idleTokens + 1, HTTP2_LIMITS.idleFrames), HTTP2_LIMITS.earnedIdleFrames)
  }

  /** Counts a useless frame. False when there were too many lately. */
  onIdleFrame(): boolean {
    return --this.#idleTokens >= 0
  }

  /** Called when a stream gets its response headers. */
  onResponse(): void {
    if (this.#responses < HTTP2_LIMITS.openStreams) this.#responses++
  }

  /** Returns the cost of the client's reset of a stream that is open since `openedMs`, or is already closed. */
  cancelCost(openedMs = Infinity): number {
    if (this.#refilledMs - openedMs >= HTTP2_LIMITS.rapidResetMs) return 0
    if (this.#responses === 0) return 1
    this.#responses--
    return 0
  }

  /** Counts a reset stream with `cost`. False when there were too many lately. */
  onReset(cost: number): boolean {
    this.#resetTokens -= cost
    return this.#resetTokens >= 0
  }
}
