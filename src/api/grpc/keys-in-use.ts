// Shares one key between the calls of this member that have the same lease in the same queue. When one call gives up,
// the others keep the key. The last one withdraws it, unless one of them acquired the lock or leadership with it.

import { type Key, TextMap, keyOf } from '../../base/index.js'
import type { LeftKey, Withdrawals } from './withdrawals.js'

/** Maximum of remembered grants. Forgetting one costs a write if its holder asks again. */
const GRANTS_MAX = 10_000

export interface KeyUse {
  /** The key as these calls last wrote it; undefined when they have not. */
  written: LeftKey | undefined
  /** Whether a call acquired the lock or leadership with the key, which its client then releases. */
  isGranted: boolean
  calls: number
}

export class KeysInUse {
  readonly #uses = new TextMap<Key, KeyUse>()
  /** Mod revisions of granted keys, oldest first. */
  readonly #grants = new Set<number>()
  readonly #withdrawals: Withdrawals

  constructor(withdrawals: Withdrawals) {
    this.#withdrawals = withdrawals
  }

  /** Registers a call; `end` must be called once for each. */
  begin(key: Uint8Array): KeyUse {
    const name = keyOf(key)
    const use = this.#uses.get(name) ?? { written: undefined, isGranted: false, calls: 0 }
    this.#uses.set(name, use)
    use.calls++
    return use
  }

  grant(use: KeyUse): void {
    use.isGranted = true
    if (use.written !== undefined) this.#grants.add(use.written.modRevision)
    if (this.#grants.size > GRANTS_MAX) this.#grants.delete(this.#grants.values().next().value!)
  }

  /** Reports whether this member wrote the key at `modRevision`, and has not withdrawn it. */
  isKept(use: KeyUse, modRevision: number): boolean {
    return use.written?.modRevision === modRevision || this.#grants.has(modRevision)
  }

  /** Ends a call. Resolves when the key is removed, if it has to be, or the first attempt has failed. */
  async end(key: Uint8Array, use: KeyUse): Promise<void> {
    if (--use.calls > 0) return
    this.#uses.delete(keyOf(key))
    if (use.written !== undefined && !use.isGranted) await this.#withdrawals.withdraw(use.written)
  }
}
