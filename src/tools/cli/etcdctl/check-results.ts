// Rate limiting for `check perf`, and the PASS and FAIL lines of both checks, with etcdctl's texts and thresholds.

/** The throughput must exceed this fraction of the workload's target rate. */
const RATE_SHARE_MIN = 0.9
const SLOWEST_SECONDS_MAX = 0.5
const DEVIATION_SECONDS_MAX = 0.1

/** Spaces requests evenly. After a stall, up to `burst` missed requests go out at once, as etcdctl queues that many. */
export class RequestRateLimiter {
  readonly #intervalMs: number
  readonly #burstMs: number
  #nextMs: number

  constructor(perSecond: number, burst: number, startMs: number) {
    this.#intervalMs = 1000 / perSecond
    this.#burstMs = burst * this.#intervalMs
    this.#nextMs = startMs
  }

  /** Returns the time of the next request, which may have passed. */
  next(nowMs: number): number {
    const atMs = Math.max(this.#nextMs, nowMs - this.#burstMs)
    this.#nextMs = atMs + this.#intervalMs
    return atMs
  }
}

/** Collects the latency statistics and errors of requests, without storing each sample. */
export class PerfCheckStats {
  readonly #errors = new Map<string, number>()
  #count = 0
  #slowest = 0
  #mean = 0
  /** Sum of the squared deviations, by Welford's method. */
  #squares = 0

  add(seconds: number): void {
    const deviation = seconds - this.#mean
    this.#mean += deviation / ++this.#count
    this.#squares += deviation * (seconds - this.#mean)
    this.#slowest = Math.max(this.#slowest, seconds)
  }

  addError(text: string): void {
    this.#errors.set(text, (this.#errors.get(text) ?? 0) + 1)
  }

  /** Returns no lines if no request has failed. */
  errorLines(): string[] {
    const lines = [...this.#errors].map(([text, count]) => `FAIL: ERROR(${text}) -> ${count}`)
    return lines.length === 0 ? [] : ['FAIL: too many errors', ...lines]
  }

  /** Judges a run of `seconds` that should have made `perSecond` requests a second. */
  verdict(perSecond: number, seconds: number): { readonly lines: string[]; readonly isPassed: boolean } {
    const rate = this.#count / seconds
    const deviation = Math.sqrt(this.#squares / this.#count)
    const [writes, slowest, spread] = [Math.trunc(rate) + 1, this.#slowest.toFixed(6), deviation.toFixed(6)]
    const lines = [
      ...this.errorLines(),
      rate / perSecond <= RATE_SHARE_MIN
        ? `FAIL: Throughput too low: ${writes} writes/s`
        : `PASS: Throughput is ${writes} writes/s`,
      this.#slowest > SLOWEST_SECONDS_MAX
        ? `Slowest request took too long: ${slowest}s`
        : `PASS: Slowest request took ${slowest}s`,
      deviation > DEVIATION_SECONDS_MAX ? `Stddev too high: ${spread}s` : `PASS: Stddev is ${spread}s`,
    ]
    const isPassed = lines.every((line) => line.startsWith('PASS'))
    return { lines: [...lines, isPassed ? 'PASS' : 'FAIL'], isPassed }
  }
}
