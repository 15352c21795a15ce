// Exact totals of the live keys below chosen prefixes, which every write keeps up to date.
//
// A new meter counts the index in steps, while writes go on. Invariant: its totals are those of its keys below
// `uncounted` (prefix-meters.test.ts). A change of such a key adjusts them at once; any other change is seen when the
// count gets there.

import { type Key, prefixEnd } from '../../../base/index.ts'
import type { KeyIndex } from './key-index.ts'
import type { KeyRecord } from './key-record.ts'
import type { Steps } from '../slices.ts'

const STEP_KEYS = 512

export class PrefixMeter {
  readonly prefix: Key
  readonly end: Key
  keys = 0
  /** Size of the encoded KeyValues. */
  bytes = 0
  /** First key that is not counted yet. Until it is `end`, the totals are too low. */
  uncounted: Key
  /** The nearest enclosing meter, such as that of `/a/` for `/a/b/`. */
  parent: PrefixMeter | undefined = undefined

  constructor(prefix: Key) {
    this.prefix = this.uncounted = prefix
    this.end = prefixEnd(prefix)
  }
}

export class PrefixMeters {
  /** Meters by ascending prefix. */
  #meters: readonly PrefixMeter[] = []

  /** Chooses the prefixes. Meters of prefixes that stay keep their totals; new ones need `countSteps`. */
  choose(prefixes: readonly Key[]): ReadonlyMap<Key, PrefixMeter> {
    const before = new Map(this.#meters.map((meter) => [meter.prefix, meter]))
    this.#meters = [...new Set(prefixes)].sort().map((prefix) => before.get(prefix) ?? new PrefixMeter(prefix))
    for (const [i, meter] of this.#meters.entries()) meter.parent = enclosing(this.#meters[i - 1], meter.prefix)
    return new Map(this.#meters.map((meter) => [meter.prefix, meter]))
  }

  get isEmpty(): boolean {
    return this.#meters.length === 0
  }

  /** Returns the meter with the longest prefix of `key`. Follow `parent` for the other meters that cover `key`. */
  innermost(key: Key): PrefixMeter | undefined {
    const meters = this.#meters
    let [lo, hi] = [0, meters.length]
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      if (meters[mid]!.prefix <= key) lo = mid + 1
      else hi = mid
    }
    return lo === 0 ? undefined : enclosing(meters[lo - 1], key)
  }

  /** Records a change of the index. A size of 0 means that the key does not exist. */
  note(key: Key, bytesBefore: number, bytesAfter: number): void {
    for (let meter = this.innermost(key); meter !== undefined; meter = meter.parent) {
      if (key >= meter.uncounted) continue
      meter.keys += Math.sign(bytesAfter) - Math.sign(bytesBefore)
      meter.bytes += bytesAfter - bytesBefore
    }
  }

  /** Forgets all totals, because the index was replaced. */
  restart(): void {
    for (const meter of this.#meters) Object.assign(meter, { keys: 0, bytes: 0, uncounted: meter.prefix })
  }

  /** Counts until all meters are complete, or `index` returns none. Several of these may run at once. */
  *countSteps(index: () => KeyIndex | undefined): Steps<void> {
    for (let current = index(); current !== undefined; current = index()) {
      const meter = this.#meters.find(({ uncounted, end }) => uncounted !== end)
      if (meter === undefined) return
      const count = ({ liveBytes }: KeyRecord): void => {
        meter.keys += Math.sign(liveBytes)
        meter.bytes += liveBytes
      }
      meter.uncounted = current.walk(meter.uncounted, meter.end, STEP_KEYS, count) ?? meter.end
      yield
    }
  }
}

/** Returns the first of `meter` and its parents whose prefix `key` has. */
function enclosing(meter: PrefixMeter | undefined, key: Key): PrefixMeter | undefined {
  while (meter !== undefined && !key.startsWith(meter.prefix)) meter = meter.parent
  return meter
}
