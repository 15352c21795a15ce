// Calls of the clients in a chaos run: each has to end in its time, and may fail only as the manual says.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { type ErrorCode, EtcdError } from '#src/index.ts'

export const TIMEOUT_MS = 4_000
/** Part of the timeout by which a call may be late: a lock that was not acquired has to leave the queue. */
const LATE_MAX = 0.5
/** Turns of the event loop between the timeout and the end of a call. */
const TURNS = 5
const EXPECTED: readonly ErrorCode[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED']

export class Calls {
  readonly report: (problem: string) => void
  readonly #timeoutMs: number
  /** Calls in flight, with their start times. */
  readonly #open = new Map<object, readonly [name: string, startMs: number]>()
  /** Time that this process, or the machine, was too busy for its timers. */
  readonly #lag = monitorEventLoopDelay()
  /** Calls that succeeded, by name. */
  readonly succeeded: Record<string, number> = {}
  ended = 0
  failed = 0
  /** Events that watches and maps have delivered. */
  events = 0
  slowest: readonly [name: string, tookMs: number] = ['', 0]

  /** `timeoutMs`: that of the clients. */
  constructor(report: (problem: string) => void, timeoutMs: number) {
    this.report = report
    this.#timeoutMs = timeoutMs
    this.#lag.enable()
  }

  /** Returns undefined after a failure that is not the client's fault. */
  async try<T>(name: string, run: () => Promise<T>, others: readonly ErrorCode[] = []): Promise<T | undefined> {
    const id = {}
    this.#open.set(id, [name, performance.now()])
    try {
      const result = await run()
      if (result !== undefined) this.succeeded[name] = (this.succeeded[name] ?? 0) + 1
      return result
    } catch (error) {
      this.failed++
      const isExpected = error instanceof EtcdError && [...EXPECTED, ...others].includes(error.code)
      if (!isExpected) this.report(`${name} failed: ${error instanceof Error ? error.stack : String(error)}`)
      return undefined
    } finally {
      this.ended++
      this.#check(id)
      this.#open.delete(id)
    }
  }

  /** Reports calls that should have ended. */
  checkOpen(): void {
    for (const id of this.#open.keys()) this.#check(id)
    this.#lag.reset()
  }

  close(): void {
    this.#lag.disable()
  }

  #check(id: object): void {
    const [name, startMs] = this.#open.get(id)!
    const tookMs = Math.round(performance.now() - startMs)
    if (tookMs > this.slowest[1]) this.slowest = [name, tookMs]
    if (tookMs > this.#timeoutMs * (1 + LATE_MAX) + (TURNS * this.#lag.max) / 1e6)
      this.report(`${name} took ${tookMs} ms, its timeout is ${this.#timeoutMs}`)
  }
}
