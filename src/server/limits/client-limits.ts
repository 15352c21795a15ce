// Limits of the requests per second of clients. Each client of a rule has a token bucket that holds one second's worth.
// A client is one combination of the fields that the rule names, over all its connections to this member.

import type { CallLimiter, Clock } from '../../env/index.js'
import { type ClientMethod, etcdserverpb, operationsOf } from '../../proto/index.js'
import { type ClientName, clientNameOf } from '../../telemetry/activity/index.js'
import { Limit } from './limit.js'
import { type ClientRule, RATE } from './rules.js'

/** Active clients that one rule tells apart. Further ones share a bucket until idle ones are forgotten. */
export const CLIENTS_MAX = 4096
const OTHERS = '*'
/** A shorter period, as after a reload, would exaggerate a burst. */
const MEASURED_MS_MIN = 900

/** All other calls pass: deletions, renewals, logins and administration. */
const LIMITED: ReadonlySet<string> = new Set<ClientMethod>([
  ...(['Range', 'RangeStream', 'Put', 'Txn', 'Watch', 'LeaseGrant', 'LeaseTimeToLive', 'LeaseLeases'] as const),
  ...(['Lock', 'Campaign', 'Proclaim', 'Leader', 'Observe', 'Usage', 'Keys', 'History'] as const),
])

class Bucket {
  tokens: number
  filledMs: number
  /** Requests since the last `measure`, refused ones included. */
  requests = 0

  constructor(tokens: number, nowMs: number) {
    this.tokens = tokens
    this.filledMs = nowMs
  }
}

class RuleBuckets {
  readonly limit: Limit
  /** Rate of the busiest client at the last `measure`, and the values of its fields. */
  busiest = { rate: 0, client: '' }
  readonly #rule: ClientRule
  readonly #buckets = new Map<string, Bucket>()

  constructor(rule: ClientRule) {
    this.#rule = rule
    this.limit = new Limit(rule.name, RATE, rule.rate, () => this.busiest.rate)
  }

  /** Counts a request, and returns the filled bucket of its client; undefined if the rule does not apply. */
  count(client: ClientName, nowMs: number): Bucket | undefined {
    const { patterns, rate } = this.#rule
    let id = ''
    for (const [field, pattern] of patterns) {
      const text = client[field]
      if (pattern.endsWith('*') ? text === '' || !text.startsWith(pattern.slice(0, -1)) : text !== pattern)
        return undefined
      id += id === '' ? `${field}=${text}` : `\n${field}=${text}`
    }
    if (this.#buckets.size >= CLIENTS_MAX && !this.#buckets.has(id)) id = OTHERS
    let bucket = this.#buckets.get(id)
    if (bucket === undefined) this.#buckets.set(id, (bucket = new Bucket(rate.hard, nowMs)))
    if (rate.hard < Infinity)
      bucket.tokens = Math.min(rate.hard, bucket.tokens + (rate.hard * (nowMs - bucket.filledMs)) / 1000)
    bucket.filledMs = nowMs
    bucket.requests++
    return bucket
  }

  measure(periodMs: number): void {
    this.busiest = { rate: 0, client: '' }
    for (const [client, bucket] of this.#buckets) {
      const rate = Math.round((bucket.requests * 1000) / periodMs)
      if (rate > this.busiest.rate) this.busiest = { rate, client }
      // After a second without a request the bucket is as full as a new one.
      if (bucket.requests === 0) this.#buckets.delete(client)
      bucket.requests = 0
    }
  }
}

export class ClientLimits {
  readonly #clock: Clock
  readonly #rules: readonly RuleBuckets[]
  #measuredMs: number

  constructor(clock: Clock, rules: readonly ClientRule[]) {
    this.#clock = clock
    this.#rules = rules.map((rule) => new RuleBuckets(rule))
    this.#measuredMs = clock.monotonicMs()
  }

  get limits(): readonly Limit[] {
    return this.#rules.map(({ limit }) => limit)
  }

  /** A refused request takes no token of any rule. */
  readonly check: CallLimiter = ({ method }, request, call, caller) => {
    if (this.#rules.length === 0 || caller.kind === 'member' || !LIMITED.has(method) || onlyDeletes(request))
      return undefined
    const client = clientNameOf(call, caller)
    const nowMs = this.#clock.monotonicMs()
    const buckets = this.#rules.map((rule) => rule.count(client, nowMs))
    const empty = buckets.findIndex((bucket) => bucket !== undefined && bucket.tokens < 1)
    if (empty >= 0) return this.#rules[empty]!.limit.refuse()
    for (const bucket of buckets) if (bucket !== undefined) bucket.tokens--
    return undefined
  }

  /** Updates the rates, and forgets idle clients. Call it once a second. */
  measure(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#measuredMs < MEASURED_MS_MIN) return
    for (const rule of this.#rules) rule.measure(nowMs - this.#measuredMs)
    this.#measuredMs = nowMs
  }

  /** Names the busiest client of a limit; undefined for a limit of a prefix. */
  busiestOf(limit: Limit): string | undefined {
    return this.#rules.find((rule) => rule.limit === limit)?.busiest.client.replaceAll('\n', ' ')
  }
}

function onlyDeletes(request: unknown): boolean {
  if (!(request instanceof etcdserverpb.TxnRequest)) return false
  const operations = operationsOf(request)
  return operations.some((op) => op.requestDeleteRange) && !operations.some((op) => op.requestPut)
}
