// Puts that etcd loses, so that hashes and database files can leave them out.
//
// One transaction at revision 4 deletes `k` with an open end and puts it again: rows 4.0 (tombstone) and 4.1. A
// compaction at exactly 4 keeps one revision of each key that is not newer; etcd takes the tombstone and removes 4.1,
// though its index still has it. Here the key stays. Its row counts in no hash and no database file from that
// compaction on, until the key is put again and a later compaction removes the row. New transactions of this kind are
// refused (api/grpc/txn-conflicts.ts), but logs of etcd may have them.

import { concatBytes } from '../../../base/index.ts'
import { REVISION_KEY_BYTES, readMainRevision, revisionKey, readSubRevision } from '../revision-key.ts'

/** Key in the bucket `meta` of the lost puts, as revision keys one after the other. */
export const LOST_PUTS_KEY = Buffer.from('lostPuts')

export class RevisionSet {
  /** Sub revisions by main revision; never empty. */
  readonly byMain = new Map<number, Set<number>>()

  has(main: number, sub: number): boolean {
    return this.byMain.size > 0 && this.byMain.get(main)?.has(sub) === true
  }

  add(main: number, sub: number): void {
    this.byMain.set(main, (this.byMain.get(main) ?? new Set<number>()).add(sub))
  }
}

export class LostPuts {
  /**
   * Puts whose transaction first deleted the same key. They become lost if a compaction hits exactly their revision.
   */
  readonly #exposed = new RevisionSet()
  readonly #lost = new RevisionSet()

  get isEmpty(): boolean {
    return this.#lost.byMain.size === 0
  }

  has(main: number, sub: number): boolean {
    return this.#lost.has(main, sub)
  }

  /** Reports whether any lost put has a main revision from `first` to `last`, both included. */
  hasBetween(first: number, last: number): boolean {
    if (this.isEmpty) return false
    for (const main of this.#lost.byMain.keys()) if (first <= main && main <= last) return true
    return false
  }

  /** Notes a put of a key that its own transaction has deleted before. */
  expose(main: number, sub: number): void {
    this.#exposed.add(main, sub)
  }

  /** Marks the puts that etcd loses in a compaction at `at`. Returns true if there are new ones. */
  compact(at: number): boolean {
    const exposed = this.#exposed.byMain
    const subs = [...(exposed.get(at) ?? [])].filter((sub) => !this.has(at, sub))
    for (const sub of subs) this.#lost.add(at, sub)
    for (const main of exposed.keys()) if (main <= at) exposed.delete(main)
    return subs.length > 0
  }

  /** Forgets the lost puts up to `at` that a compaction has removed: all not in `stored`. True if there were any. */
  forget(at: number, stored: RevisionSet): boolean {
    let hasForgotten = false
    for (const [main, subs] of this.#lost.byMain) {
      if (main > at) continue
      for (const sub of subs) if (!stored.has(main, sub)) hasForgotten = subs.delete(sub)
      if (subs.size === 0) this.#lost.byMain.delete(main)
    }
    return hasForgotten
  }

  /** Encodes the value of the row `LOST_PUTS_KEY`. Without lost puts it returns undefined, which deletes the row. */
  encode(): Uint8Array | undefined {
    const keys = [...this.#lost.byMain].flatMap(([main, subs]) => [...subs].map((sub) => revisionKey(main, sub)))
    return keys.length === 0 ? undefined : concatBytes(keys)
  }

  load(value: Uint8Array | undefined): void {
    for (let at = 0; value !== undefined && at + REVISION_KEY_BYTES <= value.length; at += REVISION_KEY_BYTES)
      this.#lost.add(readMainRevision(value, at), readSubRevision(value, at))
  }
}
