// Limits clients' requests per second, with a token bucket for each rule and client that holds one second's worth. A
// rule identifies a client by the fields that it names, such as user or address, across all connections to this member.

import { TokenBucket, TextMap, type IpNetwork, networkContains } from '../../base/index.ts'
import type { CallLimiter, Clock } from '../../env/index.ts'
import { etcdserverpb, methodKindOf, allTxnOperations } from '../../proto/index.ts'
import { type ClientName, clientNameOf } from '../../telemetry/activity/index.ts'
import { Limit } from './limit.ts'
import { type ClientRule, REQUEST_RATE } from './rules.ts'

/** Maximum of token buckets for one rule. Further clients share one bucket until those of idle clients are dropped. */
export const CLIENTS_MAX = 4096
const OTHERS = '*'

class RuleBuckets {
  readonly limit: Limit
  /** Rate of the busiest client at the last `measure`, and the values of its fields. */
  busiest = { rate: 0, client: '' }
  hasMatched = false
  readonly #rule: ClientRule
  readonly #buckets = new TextMap<string, TokenBucket>()

  constructor(rule: ClientRule) {
    this.#rule = rule
    this.limit = new Limit(rule.name, REQUEST_RATE, rule.rate, () => this.busiest.rate)
  }

  /**
   * Counts a request, and returns its client's token bucket, refilled; undefined if the rule does not match the client.
   */
  count(client: ClientName, nowMs: number): TokenBucket | undefined {
    const { patterns, rate } = this.#rule
    let id = ''
    for (const [field, pattern] of patterns) {
      const text = client[field]
      if (!matches(pattern, text)) return undefined
      id += id === '' ? `${field}=${text}` : `\n${field}=${text}`
    }
    if (this.#buckets.size >= CLIENTS_MAX && !this.#buckets.has(id)) id = OTHERS
    let bucket = this.#buckets.get(id)
    if (bucket === undefined) this.#buckets.set(id, (bucket = new TokenBucket(rate.hard, nowMs)))
    this.hasMatched = true
    bucket.fill(nowMs).requests++
    return bucket
  }

  measure(periodMs: number): void {
    this.busiest = { rate: 0, client: '' }
    for (const [client, bucket] of this.#buckets) {
      const rate = Math.round((bucket.requests * 1000) / periodMs)
      if (rate > this.busiest.rate) this.busiest = { rate, client }
      // Drop the bucket of an idle client. After a second without a request, it is as full as a new one.
      if (bucket.requests === 0) this.#buckets.delete(client)
      bucket.requests = 0
    }
  }
}

export class ClientLimits {
  readonly #clock: Clock
  readonly #rules: readonly RuleBuckets[]

  constructor(clock: Clock, rules: readonly ClientRule[]) {
    this.#clock = clock
    this.#rules = rules.map((rule) => new RuleBuckets(rule))
  }

  get limits(): readonly Limit[] {
    return this.#rules.map(({ limit }) => limit)
  }

  /** Names of the rules that no client has matched. */
  get unmatched(): string[] {
    return this.#rules.flatMap(({ hasMatched, limit }) => (hasMatched ? [] : limit.rule))
  }

  /** Admits or refuses a call. It takes tokens only if all matching rules admit it. */
  readonly check: CallLimiter = ({ service, method }, request, call, caller) => {
    if (this.#rules.length === 0 || caller.kind === 'member') return undefined
    if (methodKindOf(service, method).isLimited !== true || onlyDeletes(request)) return undefined
    const client = clientNameOf(call, caller)
    const nowMs = this.#clock.monotonicMs()
    const buckets = this.#rules.map((rule) => rule.count(client, nowMs))
    const empty = buckets.findIndex((bucket) => bucket !== undefined && bucket.tokens < 1)
    if (empty >= 0) return this.#rules[empty]!.limit.refuse()
    for (const bucket of buckets) if (bucket !== undefined) bucket.tokens--
    return undefined
  }

  /** Updates the rates, and forgets idle clients. Call it once a second. */
  measure(periodMs: number): void {
    for (const rule of this.#rules) rule.measure(periodMs)
  }

  /** Names the busiest client of a limit; undefined for a limit of a prefix. */
  busiestOf(limit: Limit): string | undefined {
    return this.#rules.find((rule) => rule.limit === limit)?.busiest.client.replaceAll('\n', ' ')
  }
}

function matches(pattern: string | IpNetwork, text: string): boolean {
  if (typeof pattern !== 'string') return networkContains(pattern, text)
  return pattern.endsWith('*') ? text !== '' && text.startsWith(pattern.slice(0, -1)) : text === pattern
}

function onlyDeletes(request: unknown): boolean {
  if (!(request instanceof etcdserverpb.TxnRequest)) return false
  const operations = allTxnOperations(request)
  return operations.some((op) => op.requestDeleteRange) && !operations.some((op) => op.requestPut)
}
