/** A token bucket for rate limits. Its capacity is `most`, by default the tokens of one second. */
export class TokenBucket {
  /** Tokens available. Negative after a request that took more than the bucket had. */
  tokens: number
  /** Counter with which the bucket's user measures the request rate. It includes refused requests. */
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
