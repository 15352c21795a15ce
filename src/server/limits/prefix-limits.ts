// Limits the live keys, the bytes and the writes per second below key prefixes. A write is checked before it is
// proposed, against the applied state, so other writes that are still in flight are not counted.

import { type Key, TextMap, keyOf } from '../../base/index.ts'
import type { PrefixMeter, Steps, Store } from '../../core/mvcc/index.ts'
import type { Clock, Status } from '../../env/index.ts'
import { type etcdserverpb, keyValueBytes, leaseBytesOf, allTxnOperations } from '../../proto/index.ts'
import { KubernetesWrites } from './kubernetes-writes.ts'
import { Limit } from './limit.ts'
import { PrefixAllowance } from './prefix-allowance.ts'
import { type PrefixRule, WRITE_RATE } from './rules.ts'
import { WriteRate } from './write-rate.ts'

export type MeteredStore = Pick<Store, 'revision' | 'meterPrefixes' | 'meterOf' | 'stateOf'>

/** Number of puts that are checked before yielding to other work. */
const STEP = 128

interface SizeLimit {
  readonly resource: 'bytes' | 'keys'
  readonly limit: Limit
  readonly allowance: PrefixAllowance
}

interface RateLimit {
  readonly limit: Limit
  readonly rate: WriteRate
}

/** The keys, bytes and writes that one request adds below one prefix. */
interface Demand {
  keys: number
  bytes: number
  writes: number
}

type Met = readonly [SizeLimit | RateLimit, Demand]

/** Checks the permissions of a request's caller, and returns the denial, if any. */
export type Authorize = () => Steps<Status | undefined>

export class PrefixLimits {
  readonly limits: Limit[] = []
  readonly #store: MeteredStore
  readonly #clock: Clock
  readonly #kubernetes: KubernetesWrites
  readonly #meters = new Map<string, PrefixMeter>()
  /** For each prefix, the limits that must see each write: sizes with a hard level, and all rates. */
  readonly #checked = new Map<PrefixMeter, (SizeLimit | RateLimit)[]>()

  /** Makes the store count the keys and bytes below the prefixes of `rules`, instead of any earlier prefixes. */
  constructor(store: MeteredStore, clock: Clock, rules: readonly PrefixRule[]) {
    this.#store = store
    this.#clock = clock
    this.#kubernetes = new KubernetesWrites(clock.monotonicMs())
    const meters = store.meterPrefixes(rules.map(({ prefix }) => prefix))
    const amounts = {
      bytes: (key: Key) => store.stateOf(key)?.sizeBytes ?? 0,
      keys: (key: Key) => Number(store.stateOf(key) !== undefined),
    }
    for (const { name, prefix, limits } of rules) {
      const meter = meters.get(prefix)!
      const check = (one: SizeLimit | RateLimit) => this.#checked.set(meter, [...(this.#checked.get(meter) ?? []), one])
      this.#meters.set(name, meter)
      for (const [resource, levels] of limits) {
        let limit: Limit
        if (resource === WRITE_RATE) {
          const rate = new WriteRate(levels.hard, clock.monotonicMs())
          limit = new Limit(name, resource, levels, () => rate.measured)
          check({ limit, rate })
        } else {
          limit = new Limit(name, resource, levels, () => meter[resource])
          if (levels.hard < Infinity)
            check({ resource, limit, allowance: new PrefixAllowance(resource, levels.hard, amounts[resource]) })
        }
        this.limits.push(limit)
      }
    }
  }

  /** Names of the rules whose prefix has no keys. Omits prefixes that the store is still counting. */
  get unmatched(): string[] {
    return [...this.#meters].flatMap(([name, { keys, uncounted, end }]) =>
      keys === 0 && uncounted === end ? name : [],
    )
  }

  /**
   * Checks a client's write. Returns undefined if there is nothing to check, or else steps that end with an error
   * status, or with undefined to admit it. A refused write uses up neither a rate limit nor an allowance. A write
   * without permission is not counted at all.
   */
  admit({ put, txn }: etcdserverpb.InternalRaftRequest, authorize: Authorize): Steps<Status | undefined> | undefined {
    if (this.#checked.size === 0) return undefined
    if (put !== undefined) return this.#store.meterOf(keyOf(put.key)) && this.#checkSteps([put], authorize)
    const puts = allTxnOperations(txn).flatMap((op) => op.requestPut ?? [])
    return puts.length === 0 ? undefined : this.#checkSteps(puts, authorize)
  }

  /** Updates the measured rates, and frees allowance that is no longer used. Call it once a second. */
  measure(periodMs: number): void {
    for (const one of [...this.#checked.values()].flat()) {
      if ('rate' in one) one.rate.measure(periodMs)
      else if (one.limit.used() < one.limit.levels.hard) one.allowance.clear()
      else one.allowance.settle(this.#clock.monotonicMs())
    }
  }

  /**
   * Checks the puts of one request. A key that several branches of a transaction put counts once, with its largest
   * growth.
   */
  *#checkSteps(puts: readonly etcdserverpb.PutRequest[], authorize: Authorize): Steps<Status | undefined> {
    const demands = new Map<PrefixMeter, Demand>()
    const counted = new TextMap<Key, number>()
    for (const [i, put] of puts.entries()) {
      if (i % STEP === STEP - 1) yield
      const key = keyOf(put.key)
      const innermost = this.#store.meterOf(key)
      if (innermost === undefined) continue
      const { isNew, bytes } = this.#growthOf(key, put)
      const before = counted.get(key)
      const more = Math.max(0, bytes - (before ?? 0))
      counted.set(key, (before ?? 0) + more)
      for (let meter: PrefixMeter | undefined = innermost; meter !== undefined; meter = meter.parent) {
        const demand = demands.getOrInsert(meter, { keys: 0, bytes: 0, writes: 0 })
        if (before === undefined) demand.writes++
        if (before === undefined && isNew) demand.keys++
        demand.bytes += more
      }
    }
    const met: Met[] = []
    for (const [meter, demand] of demands)
      for (const one of this.#checked.get(meter) ?? [])
        if ('rate' in one || this.#exceeds(one, demand)) met.push([one, demand])
    if (met.length === 0) return undefined
    const denial = yield* authorize()
    if (denial === undefined) return this.#decide(met, puts)
    // This member's roles may be stale, so a denial is normally left to the apply step. But a write beyond a limit is
    // denied here: if the apply step permitted it, it would bypass the limit.
    return met.some(([one, demand]) => this.#exceeds(one, demand)) ? denial : undefined
  }

  /**
   * Tells whether a write would exceed a hard limit. Only growth counts, so a full prefix can be updated and shrunk.
   */
  #exceeds(one: SizeLimit | RateLimit, demand: Demand): boolean {
    if ('rate' in one) return !one.rate.hasRoom(this.#clock.monotonicMs())
    return demand[one.resource] > 0 && one.limit.used() + demand[one.resource] > one.limit.levels.hard
  }

  #decide(met: readonly Met[], puts: readonly etcdserverpb.PutRequest[]): Status | undefined {
    const takes: (() => void)[] = []
    const exceeded: Met[] = []
    for (const [one, demand] of met) {
      if ('rate' in one) one.rate.offer(demand.writes)
      if (this.#exceeds(one, demand)) exceeded.push([one, demand])
      else if ('rate' in one) takes.push(() => one.rate.take(demand.writes))
    }
    const nowMs = this.#clock.monotonicMs()
    if (exceeded.length > 0) {
      // Some writes of Kubernetes may exceed the limit. Those always have exactly one put.
      const key = keyOf(puts[0]!.key)
      const isNew = this.#store.stateOf(key) === undefined
      const purpose = puts.length === 1 ? this.#kubernetes.purposeOf(key, puts[0]!.value, isNew, nowMs) : undefined
      for (const [one, demand] of exceeded) {
        if (purpose === undefined) return one.limit.refuse()
        if ('rate' in one) {
          if (!one.rate.admitsBeyond(key, purpose, nowMs)) return one.limit.refuse()
          takes.push(() => one.rate.takeBeyond(key, purpose))
        } else {
          if (!one.allowance.admits(key, demand[one.resource], purpose.shares)) return one.limit.refuse()
          takes.push(() => one.allowance.take(key, demand[one.resource], nowMs))
        }
      }
    }
    for (const take of takes) take()
    return undefined
  }

  /**
   * Computes how much a put would add. Ignores that a key's encoded revision and version sometimes grow by a byte,
   * since a full prefix would otherwise refuse a value of the same size.
   */
  #growthOf(key: Key, put: etcdserverpb.PutRequest): { readonly isNew: boolean; readonly bytes: number } {
    const { value, lease, ignoreValue, ignoreLease } = put
    const old = this.#store.stateOf(key)
    const next = this.#store.revision + 1
    if (old === undefined) return { isNew: true, bytes: keyValueBytes(key, next, next, 1, value.length, lease) }
    const newBytes = keyValueBytes(key, old.create, old.mod, old.version, value.length, lease) - leaseBytesOf(lease)
    const leaseBytes = ignoreLease || old.leaseBytes > 0 ? 0 : leaseBytesOf(lease)
    return { isNew: false, bytes: (ignoreValue ? 0 : newBytes - (old.sizeBytes - old.leaseBytes)) + leaseBytes }
  }
}
