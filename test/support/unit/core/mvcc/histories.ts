// Random histories for the tests of index-reader.ts and prefix-meters.ts: a store, and beside it a plain list of changes.

import { type Key, type LeaseId, NO_LEASE, prefixEnd } from '#src/base/index.ts'
import type { SeededRandom } from '../../base.ts'
import { encodeKeyValue, encodeTombstone } from '#src/proto/index.ts'
import type { Store } from '#src/core/mvcc/store.ts'
import { MemoryBackend, commit, deleteRange, openStore, sweep } from '../mvcc.ts'
import type { WriteTxn } from '#src/core/mvcc/write-txn.ts'

export interface PlainChange {
  readonly key: Key
  readonly revision: number
  readonly deleted: boolean
  readonly sizeBytes: number
  readonly leased: boolean
  readonly create: number
  readonly version: number
}

const PARTS = ['/', '/', 'a', 'b', 'c/', 'dd/', '\0', '\xff']

export class RandomHistory {
  readonly backend = new MemoryBackend()
  store!: Store
  /** The changes that no compaction has removed, oldest first. */
  changes: PlainChange[] = []
  readonly #random: SeededRandom
  readonly #live = new Map<Key, PlainChange>()

  private constructor(random: SeededRandom) {
    this.#random = random
  }

  static async open(random: SeededRandom): Promise<RandomHistory> {
    const history = new RandomHistory(random)
    history.store = await openStore(history.backend)
    return history
  }

  get live(): readonly PlainChange[] {
    return [...this.#live.values()]
  }

  text(partsMin: number, partsMax: number): Key {
    const length = partsMin + this.#random.below(partsMax - partsMin + 1)
    return Array.from({ length }, () => this.#random.pick(PARTS)).join('') as Key
  }

  put(txn: WriteTxn, key: Key): void {
    const random = this.#random
    const value = new Uint8Array(random.chance(5) ? random.below(3000) : random.below(40))
    const lease = random.chance(25) ? (BigInt(1 + random.below(1e6)) as LeaseId) : NO_LEASE
    txn.put(key, value, lease)
    const { revision } = txn
    const { create = revision, version = 0 } = this.#live.get(key) ?? {}
    const sizeBytes = encodeKeyValue(key, create, revision, version + 1, value, lease).length
    const change = {
      key,
      revision,
      deleted: false,
      sizeBytes,
      leased: lease !== NO_LEASE,
      create,
      version: version + 1,
    }
    this.changes.push(change)
    this.#live.set(key, change)
  }

  /** Puts a few different keys, or deletes a prefix. */
  write(): void {
    const txn = this.store.beginWrite()
    if (this.#random.chance(85)) {
      const keys = Array.from({ length: 1 + this.#random.below(6) }, () => this.text(1, 5))
      for (const key of new Set(keys)) this.put(txn, key)
    } else {
      const prefix = this.text(2, 4)
      for (const key of deleteRange(txn, prefix, prefixEnd(prefix))) {
        const sizeBytes = encodeTombstone(key).length
        this.changes.push({
          key,
          revision: txn.revision,
          deleted: true,
          sizeBytes,
          leased: false,
          create: 0,
          version: 0,
        })
        this.#live.delete(key)
      }
    }
    txn.end()
  }

  async compact(at: number): Promise<void> {
    await sweep(this.store, this.backend, this.store.compact(at).swept)
    const newest = new Map(this.changes.filter(({ revision }) => revision <= at).map((change) => [change.key, change]))
    this.changes = this.changes.filter(
      (change) => change.revision >= at || (newest.get(change.key) === change && !change.deleted),
    )
  }

  /** Returns another store with the same rows. */
  async copy(): Promise<Store> {
    await commit(this.store, this.backend)
    return openStore(this.backend)
  }

  /** Writes, with a compaction now and then. */
  async advance(writes: number): Promise<void> {
    for (let i = 0; i < writes; i++) this.write()
    const { revision, compactRevision } = this.store
    const from = Math.max(1, compactRevision + 1)
    if (this.#random.chance(40) && from <= revision) await this.compact(from + this.#random.below(revision - from + 1))
  }
}
