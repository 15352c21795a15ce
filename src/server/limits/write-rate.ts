// The writes per second below a prefix, of all clients together.
//
// When the rate is used up, Kubernetes still deletes and renews (kubernetes-writes.ts), a few times a second for each
// key. Writes that only may be such share a second rate, so a flood of them is limited too.

import { TokenBucket, TextMap } from '../../base/index.js'

import type { Key } from '../../base/index.js'
import type { Purpose } from './kubernetes-writes.js'

/** Writes beyond the rate that one key may have between two calls of `measure`; also the least second rate. */
export const KEY_WRITES_MAX = 10
/** Keys that can have such writes, for each share of their purpose. */
const KEYS_PER_SHARE = 4096

export class WriteRate {
  /** Writes per second at the last `measure`, refused ones included. */
  measured = 0
  readonly #bucket: TokenBucket
  /** The second rates, by the shares of the purpose. */
  readonly #spares: Readonly<Record<number, TokenBucket>>
  readonly #writesBeyond = new TextMap<Key, number>()

  constructor(hard: number, nowMs: number) {
    const spare = (): TokenBucket => new TokenBucket(Math.max(hard, KEY_WRITES_MAX), nowMs)
    this.#bucket = new TokenBucket(hard, nowMs)
    this.#spares = { 1: spare(), 2: spare() }
  }

  /** Counts the writes of a request for `measured`. */
  offer(writes: number): void {
    this.#bucket.requests += writes
  }

  /** Reports whether the rate has room for the first write of a request. The others become a debt. */
  hasRoom(nowMs: number): boolean {
    return this.#bucket.fill(nowMs).tokens >= 1
  }

  take(writes: number): void {
    this.#bucket.tokens -= writes
  }

  admitsBeyond(key: Key, { shares, isVital }: Purpose, nowMs: number): boolean {
    const writes = this.#writesBeyond.get(key)
    if (writes === undefined ? this.#writesBeyond.size >= shares * KEYS_PER_SHARE : writes >= KEY_WRITES_MAX)
      return false
    return isVital === 'maybe' ? this.#spares[shares]!.fill(nowMs).tokens >= 1 : isVital === 'yes'
  }

  takeBeyond(key: Key, { shares, isVital }: Purpose): void {
    this.#writesBeyond.set(key, (this.#writesBeyond.get(key) ?? 0) + 1)
    if (isVital === 'maybe') this.#spares[shares]!.tokens--
  }

  measure(periodMs: number): void {
    this.measured = Math.round((this.#bucket.requests * 1000) / periodMs)
    this.#bucket.requests = 0
    this.#writesBeyond.clear()
  }
}
