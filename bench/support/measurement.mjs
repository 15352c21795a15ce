// Measurement of one row: responses, latencies and the generator's own CPU time, without the warm-up.
import { setTimeout as delay } from 'node:timers/promises'

const SAMPLES_MAX = 1_000_000
const HUNG_MS = 120_000

const round = (value) => Math.round(value * 1000) / 1000

export class Measurement {
  /** Whether loads should continue. */
  running = true
  done = 0
  errors = 0
  #measuring = false
  #samples = new Float64Array(SAMPLES_MAX)
  #sampleCount = 0
  /** One latency in this many is kept; doubled when there are too many samples. */
  #stride = 1
  #strideLeft = 1

  /** Records `count` responses or events that arrived `ms` after their request. */
  note(ms, isError = false) {
    if (!this.#measuring) return
    this.done++
    if (isError) this.errors++
    if (--this.#strideLeft > 0) return
    this.#strideLeft = this.#stride
    this.#samples[this.#sampleCount++] = ms
    if (this.#sampleCount === SAMPLES_MAX) this.#thinOut()
  }

  /**
   * Measures the running load for `seconds`, after a warm-up of `warmupSeconds`. `probe.begin()` and `probe.end()` are
   * called around the measured part. Result: { calls, errors, rate, p50Ms, p99Ms, maxMs, loadCpuUs } and the result of
   * `probe.end`.
   */
  async take(seconds, warmupSeconds, probe) {
    await delay(warmupSeconds * 1000)
    await probe?.begin()
    const cpu = process.cpuUsage()
    const startMs = performance.now()
    this.#measuring = true
    await delay(seconds * 1000)
    // A short measurement on a busy machine may have seen no response yet.
    while (seconds > 0 && this.done === 0 && performance.now() - startMs < HUNG_MS) await delay(10)
    this.#measuring = false
    const elapsedMs = performance.now() - startMs
    const { user, system } = process.cpuUsage(cpu)
    const seen = await probe?.end()
    this.running = false
    const samples = this.#samples.subarray(0, this.#sampleCount).sort()
    const at = (share) => round(samples[Math.min(samples.length - 1, Math.floor(samples.length * share))] ?? 0)
    return {
      calls: this.done,
      errors: this.errors,
      rate: (this.done * 1000) / elapsedMs,
      p50Ms: at(0.5),
      p99Ms: at(0.99),
      maxMs: at(1),
      loadCpuSeconds: (user + system) / 1e6,
      ...seen,
    }
  }

  #thinOut() {
    for (let i = 0; i < SAMPLES_MAX / 2; i++) this.#samples[i] = this.#samples[2 * i]
    this.#sampleCount = SAMPLES_MAX / 2
    this.#stride *= 2
  }
}
