// The room beyond a hard limit of bytes or keys, in which Kubernetes deletes and renews (kubernetes-writes.ts).
// The manual calls it the allowance, to tell it from the disk's reserve.
//
// Three rules keep a flood that grows existing keys from taking the room that deletions need:
//
// - The room has three shares. An ordinary update may fill the first, a deletion two, and a renewal all three.
// - Each key has three small shares of its own in the same way, so that a few keys cannot fill the room.
// - A write takes at most a quarter of what is left to it. A flood thus stops while smaller steps still fit, which
//   matters where encryption hides what a write is for.
//
// The reserve counts what this member has granted. A fixed ceiling above the limit would not do: a limit is often set
// far below what a flood has already written.

import { type Key, TextMap } from '../../base/index.js'

/** A share is this part of the limit, and at least `SHARE_MIN`. */
const SHARE_OF_LIMIT = 0.02
export const SHARE_MIN = { bytes: 256 * 1024, keys: 64 }
export const KEY_SHARE = 16 * 1024
/** Keys that can have a grant, for each share. */
export const GRANTS_PER_SHARE = 4096
const STEPS_LEFT_MIN = 4
/** Time after which a granted write has been applied or has failed. */
export const SETTLE_MS = 10_000
/** Grants that one `settle` looks at. */
const SETTLED_MAX = 1024

interface Grant {
  /** Amount of the key before its first grant. */
  readonly base: number
  amount: number
  atMs: number
}

export class Reserve {
  readonly #share: number
  readonly #amountOf: (key: Key) => number
  /** The grant that was settled longest ago comes first. */
  readonly #grants = new TextMap<Key, Grant>()
  #granted = 0

  /** `amountOf` returns what a key counts towards the limit now. */
  constructor(resource: keyof typeof SHARE_MIN, hard: number, amountOf: (key: Key) => number) {
    this.#share = Math.max(SHARE_MIN[resource], hard * SHARE_OF_LIMIT)
    this.#amountOf = amountOf
  }

  /** Reports whether `key` may grow by `growth`. */
  admits(key: Key, growth: number, shares: number): boolean {
    const grant = this.#grants.get(key)
    if (grant === undefined && this.#grants.size >= shares * GRANTS_PER_SHARE) return false
    const needed = this.#neededBy(key, growth)
    const left = Math.min(shares * this.#share - this.#granted, shares * KEY_SHARE - (grant?.amount ?? 0))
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

  /** Takes back the grants of keys that have shrunk or are gone, and of writes that failed. Call it once a second. */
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

  /** Forgets all grants, because the prefix is within its limit again. */
  clear(): void {
    this.#grants.clear()
    this.#granted = 0
  }

  /** A key that shrinks and grows again, as a lease does with its times, needs its grant only once. */
  #neededBy(key: Key, growth: number): number {
    const grant = this.#grants.get(key)
    if (grant === undefined) return growth
    return Math.min(growth, Math.max(0, this.#amountOf(key) + growth - grant.base - grant.amount))
  }
}
