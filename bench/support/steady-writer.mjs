// Writes at a steady rate. Latencies count from the time at which a write was due.
import { PUT, bytesAt, putRequest } from './requests.mjs'

const WRITE_KEYS = 10_000
const TURN_MS = 5
/**
 * Maximum of writes waiting for a response. Beyond it the rate cannot be held, and further writes are skipped and
 * counted.
 */
const WAITING_MAX = 20_000

const percentile = (samples, share) => samples[Math.min(samples.length - 1, Math.floor(samples.length * share))] ?? 0

/**
 * Puts values of `valueBytes` on `WRITE_KEYS` keys, `rate` a second, until it is closed; closes its clients as well.
 */
export class SteadyWriter {
  #clients
  #rate
  #valueBytes
  #timer
  #startedMs = performance.now()
  #sent = 0
  #waiting = 0
  #samples = []
  #leftOut = 0
  #failed = 0

  constructor(clients, rate, valueBytes = 256) {
    this.#clients = clients
    this.#rate = rate
    this.#valueBytes = valueBytes
    this.#timer = setInterval(() => this.#turn(), TURN_MS)
  }

  /** Returns the latencies since the last call. */
  take() {
    const samples = this.#samples.sort((a, b) => a - b)
    const [p50Ms, p99Ms, maxMs] = [0.5, 0.99, 1].map((share) => Number(percentile(samples, share).toFixed(1)))
    const taken = { writes: samples.length, leftOut: this.#leftOut, failed: this.#failed, p50Ms, p99Ms, maxMs }
    this.#samples = []
    this.#leftOut = 0
    this.#failed = 0
    return taken
  }

  /** Number of writes without a response yet. */
  get waiting() {
    return this.#waiting
  }

  /** Sends no more writes. */
  stop() {
    clearInterval(this.#timer)
  }

  close() {
    this.stop()
    for (const client of this.#clients) client.close()
  }

  #turn() {
    const due = Math.floor(((performance.now() - this.#startedMs) / 1000) * this.#rate)
    for (; this.#sent < due; this.#sent++) {
      if (this.#waiting >= WAITING_MAX) this.#leftOut++
      else void this.#write(this.#sent)
    }
  }

  async #write(i) {
    const dueMs = this.#startedMs + (i / this.#rate) * 1000
    const client = this.#clients[i % this.#clients.length]
    this.#waiting++
    try {
      await client.call(PUT, putRequest(Buffer.from(`/steady/${i % WRITE_KEYS}`), bytesAt(i, this.#valueBytes)))
      this.#samples.push(performance.now() - dueMs)
    } catch {
      this.#failed++
    } finally {
      this.#waiting--
    }
  }
}
