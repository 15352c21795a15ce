/** A token bucket that holds one second's worth, unless `most` says otherwise. */
export class TokenBucket {
  /** Negative after a request that took more than was there. */
  tokens: number
  /** Requests since the owner last measured, refused ones included. */
  requests = 0
  readonly #perSecond: number
  readonly #most: number
  #filledMs: number

  constructor(perSecond: number, nowMs: number, most = perSecond) {
    this.tokens = this.#most = most
    this.#perSecond = perSecond
    this.#filledMs = nowMs
  }

  fill(nowMs: number): this {
    const rate = this.#perSecond
    if (rate < Infinity) this.tokens = Math.min(this.#most, this.tokens + (rate * (nowMs - this.#filledMs)) / 1000)
    this.#filledMs = nowMs
    return this
  }
}
