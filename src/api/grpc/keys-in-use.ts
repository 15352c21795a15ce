// Reference counts for the keys of Lock and Campaign calls on this member. Concurrent calls with the same name and
// lease use the same key, so a call that gives up must not delete it under the others. The last call to end deletes the
// key, unless one of the calls acquired the lock or leadership with it.

import { type Key, TextMap, keyOf } from '../../base/index.ts'
import type { AbandonedLockKey, LockKeyRemover } from './lock-key-remover.ts'

/** Limit of `#grants`. Forgetting a grant is safe: if its holder locks again, the key is written once more. */
const GRANTS_MAX = 10_000

export interface LockKeyUse {
  /** The key's state after the last write by one of these calls; undefined if none of them has written it. */
  written: AbandonedLockKey | undefined
  /** Whether a call acquired the lock or leadership. Deleting the key is then up to the client. */
  isGranted: boolean
  calls: number
}

export class LockKeysInUse {
  readonly #uses = new TextMap<Key, LockKeyUse>()
  /** Mod revisions of the keys with which a call acquired a lock or leadership, oldest first. */
  readonly #grants = new Set<number>()
  readonly #keyRemover: LockKeyRemover

  constructor(keyRemover: LockKeyRemover) {
    this.#keyRemover = keyRemover
  }

  /** Registers a call; `end` must be called once for each. */
  begin(key: Uint8Array): LockKeyUse {
    const name = keyOf(key)
    const use = this.#uses.getOrInsert(name, { written: undefined, isGranted: false, calls: 0 })
    use.calls++
    return use
  }

  grant(use: LockKeyUse): void {
    use.isGranted = true
    if (use.written !== undefined) this.#grants.add(use.written.modRevision)
    if (this.#grants.size > GRANTS_MAX) this.#grants.delete(this.#grants.values().next().value!)
  }

  /** Reports whether this member wrote the key at `modRevision`, and has not withdrawn it. */
  isKept(use: LockKeyUse, modRevision: number): boolean {
    return use.written?.modRevision === modRevision || this.#grants.has(modRevision)
  }

  /** Unregisters a call. If the key has to be deleted, resolves after the first attempt, successful or not. */
  async end(key: Uint8Array, use: LockKeyUse): Promise<void> {
    if (--use.calls > 0) return
    this.#uses.delete(keyOf(key))
    if (use.written !== undefined && !use.isGranted) await this.#keyRemover.withdraw(use.written)
  }
}
