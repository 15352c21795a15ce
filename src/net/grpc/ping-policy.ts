// Limits the pings of a client, counted like grpc-go's keepalive enforcement.

const STRIKES_MAX = 2
/** Minimum interval between pings of a connection without open calls. */
const IDLE_INTERVAL_MS = 2 * 3_600_000
/** Minimum interval when none is configured. */
const DEFAULT_INTERVAL_MS = 5 * 60_000

export class PingPolicy {
  readonly #intervalMs: number
  #lastPingMs = Number.NEGATIVE_INFINITY
  #strikes = 0
  #sentSincePing = false

  /** Zero or a negative interval does not disable the policy: it means the default of five minutes. */
  constructor(minIntervalMs: number) {
    this.#intervalMs = minIntervalMs > 0 ? minIntervalMs : DEFAULT_INTERVAL_MS
  }

  /** Resets the strikes after headers or data were sent, since the client then has a reason to ping. */
  onSent(): void {
    this.#sentSincePing = true
  }

  /** Returns true when the connection must end (GOAWAY, ENHANCE_YOUR_CALM, `too_many_pings`). */
  onPing(nowMs: number, openCalls: number): boolean {
    const sinceLastMs = nowMs - this.#lastPingMs
    this.#lastPingMs = nowMs
    if (this.#sentSincePing) {
      this.#sentSincePing = false
      this.#strikes = 0
      return false
    }
    if (sinceLastMs < (openCalls === 0 ? IDLE_INTERVAL_MS : this.#intervalMs)) this.#strikes++
    return this.#strikes > STRIKES_MAX
  }
}
