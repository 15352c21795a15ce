// Limits the writes per second below a prefix, for all clients together.
//
// Beyond the limit, Kubernetes may still delete objects and renew Leases (kubernetes-writes.ts), a few times a second
// for each key. Writes whose purpose is uncertain also need a token from an extra bucket, so a flood of them is limited
// too.

import { TokenBucket, TextMap } from '../../base/index.ts'

import type { Key } from '../../base/index.ts'
import type { KubernetesWritePurpose } from './kubernetes-writes.ts'

/** Writes per key and second that may exceed the rate limit. It is also the minimum rate of the extra token buckets. */
export const KEY_WRITES_MAX = 10
/**
 * Number of different keys that may exceed the rate limit in a second, to be multiplied by
 * `KubernetesWritePurpose.shares`.
 */
const KEYS_PER_SHARE = 4096

export class WriteRate {
  /** Writes per second at the last `measure`, refused ones included. */
  measured = 0
  readonly #bucket: TokenBucket
  /** Extra token buckets for writes beyond the limit whose purpose is uncertain, by `KubernetesWritePurpose.shares`. */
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

  /** Reports whether a request may pass. One token is enough: further writes of the request overdraw the bucket. */
  hasRoom(nowMs: number): boolean {
    return this.#bucket.fill(nowMs).tokens >= 1
  }

  take(writes: number): void {
    this.#bucket.tokens -= writes
  }

  admitsBeyond(key: Key, { shares, isVital }: KubernetesWritePurpose, nowMs: number): boolean {
    const writes = this.#writesBeyond.get(key)
    if (writes === undefined ? this.#writesBeyond.size >= shares * KEYS_PER_SHARE : writes >= KEY_WRITES_MAX)
      return false
    return isVital === 'maybe' ? this.#spares[shares]!.fill(nowMs).tokens >= 1 : isVital === 'yes'
  }

  takeBeyond(key: Key, { shares, isVital }: KubernetesWritePurpose): void {
    this.#writesBeyond.set(key, (this.#writesBeyond.get(key) ?? 0) + 1)
    if (isVital === 'maybe') this.#spares[shares]!.tokens--
  }

  measure(periodMs: number): void {
    this.measured = Math.round((this.#bucket.requests * 1000) / periodMs)
    this.#bucket.requests = 0
    this.#writesBeyond.clear()
  }
}
