import type { Status } from '../../env/index.ts'
import { limitExceeded } from '../../proto/index.ts'
import type { LimitLevels } from './rules.ts'

/** A limit counts as reached for this long after a refusal, since a client may back off. */
export const REACHED_MS = 60_000

/** State of one limit: the soft and hard level that one rule sets for one resource, such as bytes or keys. */
export class Limit {
  readonly rule: string
  readonly resource: string
  readonly levels: LimitLevels
  /** Returns the amount in use now. */
  readonly used: () => number
  /** Number of refused requests. */
  refused = 0
  /** Whether the hard limit is used up or has recently refused requests, as of the last `update`. */
  isReached = false
  /** Amount in use at a refusal since the last `update`. */
  #usedAtRefusal: number | undefined
  #lastRefusal = { atMs: -Infinity, used: 0 }
  /**
   * Error for refused requests. It omits the prefix and its current size, which the client may not be allowed to know.
   */
  readonly #refusal: Status

  constructor(rule: string, resource: string, levels: LimitLevels, used: () => number) {
    this.rule = rule
    this.resource = resource
    this.levels = levels
    this.used = used
    this.#refusal = limitExceeded(rule, { hard: levels.hard, resource })
  }

  get isRate(): boolean {
    return this.resource.endsWith('-per-second')
  }

  refuse(): Status {
    this.refused++
    this.#usedAtRefusal = this.used()
    return this.#refusal
  }

  /** Recomputes `isReached`. For a size limit, a recent refusal no longer counts once the usage has fallen. */
  update(nowMs: number): void {
    const used = this.used()
    const isRefusing = this.#usedAtRefusal !== undefined
    if (isRefusing) this.#lastRefusal = { atMs: nowMs, used: this.#usedAtRefusal! }
    this.#usedAtRefusal = undefined
    const isRecent = nowMs - this.#lastRefusal.atMs < REACHED_MS
    const isFull = used > 0 && used >= this.levels.hard
    this.isReached = this.isRate ? isRecent : isRefusing || isFull || (isRecent && used >= this.#lastRefusal.used)
  }
}
