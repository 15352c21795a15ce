// The allowance: the amount by which a prefix may exceed its hard limit of bytes or keys, so that Kubernetes can still
// delete objects and renew Leases (kubernetes-writes.ts).
//
// Three rules keep a flood of growing updates from using up the allowance that deletions need:
//
// - The allowance has three equal shares. An ordinary update may fill one, a deletion two, and a renewal all three.
// - Each key has a small cap, divided in the same way, so that a few keys cannot take the whole allowance.
// - A write may take at most a quarter of what is still available to it. So a flood of large writes stops while small
//   ones still fit. That matters if the values are encrypted, and the purpose of a write is unknown.
//
// The allowance counts the growth that this member has granted. A fixed ceiling above the limit would not work, because
// operators often set a limit far below what a flood has already written.

import { type Key, TextMap } from '../../base/index.ts'

/** Size of each third of the allowance, as a fraction of the hard limit. `ALLOWANCE_SHARE_MIN` is its minimum. */
const SHARE_OF_LIMIT = 0.02
export const ALLOWANCE_SHARE_MIN = { bytes: 256 * 1024, keys: 64 }
export const ALLOWANCE_SHARE_PER_KEY = 16 * 1024
/** Maximum number of keys that may use each third of the allowance. */
export const GRANTS_PER_SHARE = 4096
const STEPS_LEFT_MIN = 4
/** Time after which an admitted write can be assumed to have been applied, or to have failed. */
export const SETTLE_MS = 10_000
/** Maximum number of keys that one call of `settle` checks, which bounds its work. */
const SETTLED_MAX = 1024

interface Grant {
  /** The key's usage, in bytes or keys, before it first grew beyond the limit. */
  readonly base: number
  amount: number
  atMs: number
}

export class PrefixAllowance {
  readonly #share: number
  readonly #amountOf: (key: Key) => number
  /** Allowance in use, by key. The key that `settle` has checked longest ago comes first. */
  readonly #grants = new TextMap<Key, Grant>()
  #granted = 0

  /** `amountOf` returns what a key counts towards the limit now. */
  constructor(resource: keyof typeof ALLOWANCE_SHARE_MIN, hard: number, amountOf: (key: Key) => number) {
    this.#share = Math.max(ALLOWANCE_SHARE_MIN[resource], hard * SHARE_OF_LIMIT)
    this.#amountOf = amountOf
  }

  /** Reports whether `key` may grow by `growth`, for a write that may use `shares` thirds of the allowance. */
  admits(key: Key, growth: number, shares: number): boolean {
    const grant = this.#grants.get(key)
    if (grant === undefined && this.#grants.size >= shares * GRANTS_PER_SHARE) return false
    const needed = this.#neededBy(key, growth)
    const left = Math.min(shares * this.#share - this.#granted, shares * ALLOWANCE_SHARE_PER_KEY - (grant?.amount ?? 0))
    return needed === 0 || needed * STEPS_LEFT_MIN <= left
  }

  take(key: Key, growth: number, nowMs: number): void {
    const needed = this.#neededBy(key, growth)
    const grant = this.#grants.get(key) ?? { base: this.#amountOf(key), amount: 0, atMs: nowMs }
    this.#grants.set(key, grant)
    this.#granted += needed
    grant.amount += needed
    grant.atMs = nowMs
  }

  /** Frees the allowance of keys that have shrunk or are gone, and of writes that failed. Call it once a second. */
  settle(nowMs: number): void {
    let left = Math.min(SETTLED_MAX, this.#grants.size)
    for (const [key, grant] of this.#grants) {
      if (left-- === 0) return
      if (nowMs - grant.atMs >= SETTLE_MS) {
        const amount = Math.min(grant.amount, Math.max(0, this.#amountOf(key) - grant.base))
        this.#granted -= grant.amount - amount
        grant.amount = amount
      }
      this.#grants.delete(key)
      if (grant.amount > 0) this.#grants.set(key, grant)
    }
  }

  /** Frees the whole allowance. Call it when the prefix is within its limit again. */
  clear(): void {
    this.#grants.clear()
    this.#granted = 0
  }

  /**
   * Returns the further allowance that `key` needs to grow by `growth`. A key that shrinks and grows back, as a Lease
   * does with its timestamps, is charged only once.
   */
  #neededBy(key: Key, growth: number): number {
    const grant = this.#grants.get(key)
    if (grant === undefined) return growth
    return Math.min(growth, Math.max(0, this.#amountOf(key) + growth - grant.base - grant.amount))
  }
}
