// Shares one key between calls with the same lease in the same queue. When one call gives up, the others keep the key.
// The last one removes it, unless one of them acquired the lock or leadership with it. A later call enters anew, since
// its write comes after the removal in the log. If the removal failed, the call finds the key and uses it, and the
// removal is not retried.
//
// This covers the calls of one member; withdrawals.ts handles calls through other members.

import { type Key, keyOf } from '../../base/index.js'
import type { LeftKey, Withdrawals } from './withdrawals.js'

interface KeyUse {
  /** Whether a call acquired the lock or leadership with the key, which its client then releases. */
  isGranted: boolean
  calls: number
  /** Ends a call; `left` is the key that it leaves behind. Resolves when other calls need not know of it any more. */
  end(left: LeftKey | undefined): Promise<void>
}

export class KeysInUse {
  readonly #uses = new Map<Key, KeyUse>()
  readonly #withdrawals: Withdrawals

  constructor(withdrawals: Withdrawals) {
    this.#withdrawals = withdrawals
  }

  /** Registers a call; `end` must be called once for each. */
  begin(key: Uint8Array): KeyUse {
    const name = keyOf(key)
    const use: KeyUse = this.#uses.get(name) ?? {
      isGranted: false,
      calls: 0,
      end: (left) => this.#end(name, use, left),
    }
    this.#uses.set(name, use)
    use.calls++
    return use
  }

  async #end(name: Key, use: KeyUse, left: LeftKey | undefined): Promise<void> {
    if (--use.calls > 0) return
    this.#uses.delete(name)
    if (left === undefined || use.isGranted) return
    await this.#withdrawals.withdraw(left, () => this.#uses.has(name))
  }
}
