// Limits the lines of refused calls. Anybody can cause them, and rotation would delete the history to make room.
//
// Refusals spend an allowance of bytes. It starts full, and grows with the other lines and slowly with time. So their
// lines take at most
//
//   a quarter of a file  +  a quarter of the size of the other lines  +  one file in 30 days
//
// Callers without a login have a half of their own, so that they cannot hide the refusals of users. A refusal without
// a line is counted in a metric, and once a minute in a line.
//
// Rejected: a number of lines per second. Ten of them rotate the default files away within a week.

import type { Counter, Timer } from '../../env/index.js'
import type { LineQueue, QueueEnvironment } from './line-queue.js'
import { REFUSALS, field } from './line.js'

const REPORT_MS = 60_000
const MONTH_MS = 30 * 24 * 3600_000

/** One half of the allowance. */
class Allowance {
  /** Remaining bytes; negative after a line that was larger than the rest. */
  leftBytes = 0
  /** Value of `#earnedBytes` at the last use. */
  earnedBytes = -Infinity
}

export class Refusals {
  readonly #lines: LineQueue
  readonly #fileBytes: number
  readonly #env: QueueEnvironment
  readonly #omittedTotal: Counter
  readonly #ofUsers = new Allowance()
  readonly #ofUnauthenticated = new Allowance()
  /** Size of all lines of refusals and of their counts. */
  #spentBytes = 0
  /** Refusals that no line has counted yet, and the time of the first. */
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

  /** Calls `write`, which makes the line of a refusal, or counts the refusal instead. */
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

  /** Writes the count of the refusals that have no line, if there are any. Leaves no timer. */
  report(): void {
    this.#timer?.cancel()
    if (this.#omitted === 0) return
    this.#spend(this.#ofUnauthenticated, () => {
      this.#lines.begin().text(field('call', REFUSALS) + field('omitted', this.#omitted) + field('since', this.#since))
      this.#lines.end()
    })
    this.#omitted = 0
  }

  /** Growth of each half since the start. */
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
