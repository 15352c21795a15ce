import { Code, type Status } from '../../env/index.js'
import type { Levels } from './rules.js'

/** One resource of one rule. */
export class Limit {
  readonly rule: string
  readonly resource: string
  readonly levels: Levels
  /** Returns the amount in use now. */
  readonly used: () => number
  /** Number of refused requests. */
  refused = 0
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

  refuse(): Status {
    this.refused++
    return this.#refusal
  }
}
