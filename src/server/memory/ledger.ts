// Lends each byte of a memory limit once.
//
// Every holder has an account with a floor, which nobody else gets, and a ceiling. Between the two it draws on the
// memory that the others leave. The holder's own count of its bytes is its entry, so it releases memory by counting
// down, and no second count can go astray. It asks `fits` or `bytesMax` in the turn in which it takes more.
//
// A holder that cannot wait also claims memory before it needs it. A claim keeps out the lower ranks, which then drain.
// Caches get what nobody holds or has claimed, and shrink in the call that needs their memory.
//
// Invariant: if every holder asks first, the floors and all bytes above them add up to the limit at most
// (memory-budget.test.ts).
//
// Rejected: fixed shares that add up to the limit. Most are idle at any time, and the key index would lose over half.

import type { Allowance } from '../../env/index.js'

/** Ranks, by what a holder does without memory. */
export const Rank = {
  /** Its work waits. */
  waits: 0,
  /** It refuses a request, which a client may repeat. */
  refuses: 1,
  /** It refuses keys or clients: the capacity that an operator plans with. */
  stays: 2,
} as const
export type Rank = (typeof Rank)[keyof typeof Rank]

export interface AccountTerms {
  readonly rank: Rank
  /** Changes with the limit. */
  floorBytes: number
  readonly ceilingBytes: () => number
  /** Called often: it must not visit connections or keys. */
  readonly heldBytes: () => number
}

export interface Caches {
  readonly floorBytes: () => number
  readonly ceilingBytes: () => number
  /** Evicts what is beyond `sizeBytes`, and keeps to that limit. */
  readonly resize: (sizeBytes: number) => void
}

export class Ledger {
  readonly #limitBytes: () => number
  readonly #caches: Caches
  readonly #onAsked: () => void
  readonly #accounts: Account[] = []
  /** Limit of the caches. They count as full. */
  #cacheBytes: number

  /** `limitBytes`: memory of all accounts and the caches. `onAsked` is called before memory above a floor is lent. */
  constructor(limitBytes: () => number, caches: Caches, onAsked: () => void) {
    this.#onAsked = onAsked
    this.#limitBytes = limitBytes
    this.#caches = caches
    this.#cacheBytes = caches.ceilingBytes()
  }

  get cacheBytes(): number {
    return this.#cacheBytes
  }

  /** Memory that is neither held nor a floor; negative while holders that cannot ask have taken too much. */
  get freeBytes(): number {
    return this.#leftBytes(Rank.stays) - this.#cacheBytes
  }

  /** Memory that is neither held, a floor nor claimed, with the caches at their ceiling. Can be negative. */
  get unclaimedBytes(): number {
    return this.#leftBytes(Rank.waits) - this.#caches.ceilingBytes()
  }

  open(terms: AccountTerms): Account {
    const account = new Account(this, terms)
    this.#accounts.push(account)
    return account
  }

  /** Gives the caches what nobody holds or has claimed. */
  balance(): void {
    this.#resizeCaches(this.#leftBytes(Rank.waits))
  }

  /** Returns the most that `account` can hold beside the others. The caches make room for `wantedBytes` of it. */
  roomFor(account: Account, wantedBytes: number): number {
    const leftBytes = this.#leftBytes(account.terms.rank, account)
    const roomBytes = leftBytes - this.#caches.floorBytes()
    const forCaches = leftBytes - Math.max(wantedBytes, account.terms.floorBytes)
    if (forCaches < this.#cacheBytes) this.#resizeCaches(forCaches)
    this.#onAsked()
    return roomBytes
  }

  /** Returns what the accounts but `except` leave to a holder of `rank`. */
  #leftBytes(rank: Rank, except?: Account): number {
    let leftBytes = this.#limitBytes()
    for (const account of this.#accounts) {
      if (account === except) continue
      const { terms, claimedBytes } = account
      leftBytes -= Math.max(terms.floorBytes, terms.heldBytes(), terms.rank > rank ? claimedBytes : 0)
    }
    return leftBytes
  }

  #resizeCaches(sizeBytes: number): void {
    const { floorBytes, ceilingBytes, resize } = this.#caches
    const cacheBytes = Math.min(Math.max(sizeBytes, floorBytes()), ceilingBytes())
    if (cacheBytes === this.#cacheBytes) return
    this.#cacheBytes = cacheBytes
    resize(cacheBytes)
  }
}

export class Account implements Allowance {
  readonly terms: AccountTerms
  readonly #ledger: Ledger
  #claimedBytes = 0

  constructor(ledger: Ledger, terms: AccountTerms) {
    this.#ledger = ledger
    this.terms = terms
  }

  get claimedBytes(): number {
    return this.#claimedBytes
  }

  /** The most that the holder may hold now, for one that learns a size only after it has taken the memory. */
  get bytesMax(): number {
    const { floorBytes, ceilingBytes, heldBytes } = this.terms
    return Math.min(ceilingBytes(), Math.max(floorBytes, this.#ledger.roomFor(this, heldBytes())))
  }

  fits(addedBytes: number): boolean {
    const { floorBytes, ceilingBytes, heldBytes } = this.terms
    const sizeBytes = heldBytes() + addedBytes
    if (sizeBytes <= floorBytes) return true
    return sizeBytes <= ceilingBytes() && sizeBytes <= this.#ledger.roomFor(this, sizeBytes)
  }

  isFree(addedBytes: number): boolean {
    return addedBytes <= this.#ledger.unclaimedBytes
  }

  /** Keeps lower ranks out of `sizeBytes`, which include what the holder has. Replaces the previous claim. */
  claim(sizeBytes: number): void {
    this.#claimedBytes = Math.min(sizeBytes, this.terms.ceilingBytes())
  }

  release(): void {
    this.#claimedBytes = 0
  }
}
