import { Code, type Status } from '../../env/index.js'
import type { Levels } from './rules.js'

/** A limit counts as reached for this long after a refusal, since a client may back off. */
export const REACHED_MS = 60_000

/** One resource of one rule. */
export class Limit {
  readonly rule: string
  readonly resource: string
  readonly levels: Levels
  /** Returns the amount in use now. */
  readonly used: () => number
  /** Number of refused requests. */
  refused = 0
  /** Whether the hard level is used up or refuses requests, as of the last `update`. */
  isReached = false
  /** Amount in use at a refusal since the last `update`. */
  #usedAtRefusal: number | undefined
  #lastRefusal = { atMs: -Infinity, used: 0 }
  /** It names neither the prefix nor its size, which the client may have no permission to know. */
  readonly #refusal: Status

  constructor(rule: string, resource: string, levels: Levels, used: () => number) {
    this.rule = rule
    this.resource = resource
    this.levels = levels
    this.used = used
    const message = `etcdserver: limit "${rule}" exceeded: at most ${levels.hard} ${resource.replaceAll('-', ' ')}`
    this.#refusal = { code: Code.resourceExhausted, message }
  }

  get isRate(): boolean {
    return this.resource.endsWith('-per-second')
  }

  refuse(): Status {
    this.refused++
    this.#usedAtRefusal = this.used()
    return this.#refusal
  }

  /** A refusal for a size stops counting as soon as keys are deleted. */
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
