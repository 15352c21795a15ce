// Limits of the live keys and bytes below prefixes. They are decided before the proposal, against the applied state:
// writes that are on their way through the log are not counted yet.

import { type Key, keyOf } from '../../base/index.js'
import type { PrefixMeter, Steps, Store } from '../../core/mvcc/index.js'
import type { Status } from '../../env/index.js'
import { type etcdserverpb, keyValueBytes, leaseBytesOf, operationsOf } from '../../proto/index.js'
import { Limit } from './limit.js'
import type { PrefixRule } from './rules.js'

export type MeteredStore = Pick<Store, 'revision' | 'meterPrefixes' | 'meterOf' | 'stateOf'>

/** Puts that are checked between two chances to pause. */
const STEP = 128

export class PrefixLimits {
  readonly limits: readonly Limit[]
  readonly #store: MeteredStore
  readonly #hardLimits = new Map<PrefixMeter, Limit[]>()

  /** Replaces the store's meters with those of `rules`. */
  constructor(store: MeteredStore, rules: readonly PrefixRule[]) {
    this.#store = store
    const meters = store.meterPrefixes(rules.map(({ prefix }) => prefix))
    this.limits = rules.flatMap(({ name, prefix, limits }) =>
      limits.map(([resource, levels]) => {
        const meter = meters.get(prefix)!
        const limit = new Limit(name, resource, levels, () => meter[resource])
        if (levels.hard < Infinity) this.#hardLimits.set(meter, [...(this.#hardLimits.get(meter) ?? []), limit])
        return limit
      }),
    )
  }

  /** Returns the check of a client's request, which ends with its refusal or undefined; undefined if none is needed. */
  admit({ put, txn }: etcdserverpb.InternalRaftRequest): Steps<Status | undefined> | undefined {
    if (this.#hardLimits.size === 0) return undefined
    if (put !== undefined) return this.#store.meterOf(keyOf(put.key)) && this.#checkSteps([put])
    return txn && this.#checkSteps(operationsOf(txn).flatMap((op) => op.requestPut ?? []))
  }

  /** Refuses only growth, so that a full prefix can still be updated and shrunk. A key counts once in all branches. */
  *#checkSteps(puts: readonly etcdserverpb.PutRequest[]): Steps<Status | undefined> {
    const growths = new Map<PrefixMeter, { keys: number; bytes: number }>()
    const counted = new Map<Key, number>()
    for (const [i, put] of puts.entries()) {
      if (i % STEP === STEP - 1) yield
      const key = keyOf(put.key)
      const innermost = this.#store.meterOf(key)
      if (innermost === undefined) continue
      const { isNew, bytes } = this.#growthOf(key, put)
      const before = counted.get(key)
      if (bytes <= (before ?? 0)) continue
      counted.set(key, bytes)
      for (let meter: PrefixMeter | undefined = innermost; meter !== undefined; meter = meter.parent) {
        const growth = growths.get(meter) ?? { keys: 0, bytes: 0 }
        growths.set(meter, growth)
        if (isNew && before === undefined) growth.keys++
        growth.bytes += bytes - (before ?? 0)
      }
    }
    for (const [meter, growth] of growths) {
      for (const limit of this.#hardLimits.get(meter) ?? []) {
        const amount = limit.resource === 'keys' ? growth.keys : growth.bytes
        if (amount > 0 && limit.used() + amount > limit.levels.hard) return limit.refuse()
      }
    }
    return undefined
  }

  /** Revisions and versions take a byte more now and then. That is left out, or it would refuse an equal value. */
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
