/** A token bucket that holds one second's worth. */
export class TokenBucket {
  /** Negative after a request that took more than was there. */
  tokens: number
  /** Requests since the owner last measured, refused ones included. */
  requests = 0
  readonly #perSecond: number
  #filledMs: number

  constructor(perSecond: number, nowMs: number) {
    this.tokens = this.#perSecond = perSecond
    this.#filledMs = nowMs
  }

  fill(nowMs: number): this {
    const rate = this.#perSecond
    if (rate < Infinity) this.tokens = Math.min(rate, this.tokens + (rate * (nowMs - this.#filledMs)) / 1000)
    this.#filledMs = nowMs
    return this
  }
}
