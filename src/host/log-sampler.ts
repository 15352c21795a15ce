// Limits repeated log lines, like etcd: a flood of one message must not fill disks or slow down the server.

/** Each second, the `FIRST` lines with the same level and message are written, and then one in every `THEREAFTER`. */
const FIRST = 100
const THEREAFTER = 100
const WINDOW_MS = 1_000
/** Maximum of different messages counted per second; further ones share a counter. */
const MESSAGES_MAX = 4_096

export class LogSampler {
  readonly #counts = new Map<string, number>()
  #windowEndMs = 0

  /** Reports whether the line may be written; `nowMs` never decreases. */
  admit(level: string, message: string, nowMs: number): boolean {
    if (nowMs >= this.#windowEndMs) {
      this.#counts.clear()
      this.#windowEndMs = nowMs + WINDOW_MS
    }
    const name = `${level} ${message}`
    const key = this.#counts.has(name) || this.#counts.size < MESSAGES_MAX ? name : ''
    const count = (this.#counts.get(key) ?? 0) + 1
    this.#counts.set(key, count)
    return count <= FIRST || (count - FIRST) % THEREAFTER === 0
  }
}
