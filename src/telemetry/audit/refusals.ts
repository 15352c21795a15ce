// Limits the audit lines for refused calls. Anybody can cause them, and a flood would rotate the real history away.
//
// Refusals spend an allowance of bytes. It starts full, and grows with the other lines and slowly with time. So their
// lines take at most
//
//   a quarter of a file  +  a quarter of the size of the other lines  +  one file in 30 days
//
// The allowance is split in halves for callers with and without a login, so that anonymous callers cannot crowd out the
// refusals of users. A refusal that is not logged is counted in a metric, and in a summary line once a minute.
//
// Rejected: a limit on lines per second. Even ten a second rotate the default files away within a week.

import type { Counter, Timer } from '../../env/index.ts'
import type { LineQueue, QueueEnvironment } from './line-queue.ts'
import { AUDIT_REFUSALS_CALL, jsonFieldText } from './line.ts'

const REPORT_MS = 60_000
const MONTH_MS = 30 * 24 * 3600_000

/** The byte budget of one group of callers: those with a login, or those without. */
class Allowance {
  /** Remaining bytes; negative after a line that was larger than the rest. */
  leftBytes = 0
  /** Value of `#earnedBytes` at the last use. */
  earnedBytes = -Infinity
}

export class RefusalLogLimiter {
  readonly #lines: LineQueue
  readonly #fileBytes: number
  readonly #env: QueueEnvironment
  readonly #omittedTotal: Counter
  readonly #ofUsers = new Allowance()
  readonly #ofUnauthenticated = new Allowance()
  /** Total size of the lines for refusals, including the summary lines. */
  #spentBytes = 0
  /** Number of unlogged refusals since the last summary line, and the time of the first. */
  #omitted = 0
  #since = ''
  #timer: Timer | undefined

  /** `fileBytes` is the size at which the log rotates. */
  constructor(lines: LineQueue, fileBytes: number, env: QueueEnvironment) {
    this.#lines = lines
    this.#fileBytes = fileBytes
    this.#env = env
    this.#omittedTotal = env.metrics.counter(
      'quorate_audit_omitted_refusals_total',
      'Refused calls that got no audit line because of their limit.',
    )
  }

  /** Calls `write` to log a refusal if the budget allows it. Otherwise only counts the refusal. */
  admit(isUnauthenticated: boolean, write: () => void): void {
    const allowance = isUnauthenticated ? this.#ofUnauthenticated : this.#ofUsers
    const earnedBytes = this.#earnedBytes()
    allowance.leftBytes = Math.min(this.#fileBytes / 8, allowance.leftBytes + earnedBytes - allowance.earnedBytes)
    allowance.earnedBytes = earnedBytes
    if (allowance.leftBytes > 0 && !this.#lines.isCrowded) return this.#spend(allowance, write)
    this.#omittedTotal.inc()
    if (this.#omitted++ > 0) return
    const { clock } = this.#env
    this.#since = new Date(clock.wallMs()).toISOString()
    this.#timer = clock.after(REPORT_MS, () => this.report())
  }

  /** Writes the summary line with the number of unlogged refusals, if there are any, and cancels its timer. */
  report(): void {
    this.#timer?.cancel()
    if (this.#omitted === 0) return
    this.#spend(this.#ofUnauthenticated, () => {
      this.#lines
        .begin()
        .text(
          jsonFieldText('call', AUDIT_REFUSALS_CALL) +
            jsonFieldText('omitted', this.#omitted) +
            jsonFieldText('since', this.#since),
        )
      this.#lines.end()
    })
    this.#omitted = 0
  }

  /** Running total of the bytes credited to each `Allowance`, for other lines written and for elapsed time. */
  #earnedBytes(): number {
    return (this.#lines.totalBytes - this.#spentBytes) / 8 + (this.#lines.nowMs / MONTH_MS) * (this.#fileBytes / 2)
  }

  #spend(allowance: Allowance, write: () => void): void {
    const before = this.#lines.totalBytes
    write()
    const sizeBytes = this.#lines.totalBytes - before
    allowance.leftBytes -= sizeBytes
    this.#spentBytes += sizeBytes
  }
}
