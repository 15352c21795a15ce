// One write transaction of the store (store.ts): all changes of one applied entry. They share one main revision, and
// are numbered by sub revisions from 0.
//
// There is no write buffer. Each change goes straight into the key index and the revision log, under a revision that
// the store has not published yet. So a large deletion can pause between steps, and other readers still see all of it
// or nothing. For example, in a store at revision 7 with the keys b and c:
//
//   call            adds                  this transaction reads at   others read at
//   beginWrite                            7                           7
//   put a           put 8.0               8                           7
//   delete [b, d)   tombstones 8.1, 8.2   8                           7
//   end                                                               8
//
// A transaction that changes nothing creates no revision.

import { invariant, type Key, type LeaseId } from '../../base/index.ts'
import { encodeDeletion, encodeKeyValue, encodeTombstone, leaseBytesOf } from '../../proto/index.ts'
import { NewPut, StoredChange } from './change.ts'
import { type KeyIndex, OPEN_END } from './keys/key-index.ts'
import { type KeyRecord, KeyState } from './keys/key-record.ts'
import type { PrefixMeters } from './keys/prefix-meters.ts'
import type { RevisionLog } from './log/revision-log.ts'
import type { Steps } from './slices.ts'

/** Initial list of changes, shared by all transactions to save an allocation. Never modified. */
const NO_CHANGES: StoredChange[] = []
/** Most changes that are collected for the listeners. They read a larger transaction from the history instead. */
const KEPT_CHANGES_MAX = 1024
/** A step of a deletion ends after this many index records, or after keys of this size. */
const DELETE_STEP = 128
const DELETE_STEP_BYTES = 64 * 1024

/** A write transaction cannot be rolled back, so the caller must check everything before the first change. */
export class WriteTxn {
  /** The store's revision when the transaction began. */
  readonly beginRevision: number
  readonly #index: KeyIndex
  readonly #log: RevisionLog
  readonly #meters: PrefixMeters
  readonly #onEnd: (revision: number, changes: readonly StoredChange[] | undefined) => void
  #changes: StoredChange[] | undefined = NO_CHANGES
  #changeCount = 0
  /** Number of operations so far, for the metrics. */
  puts = 0
  putBytes = 0
  deletes = 0
  reads = 0
  #ended = false

  /** Only for `Store.beginWrite`. `onEnd` publishes the revision when the transaction ends. */
  constructor(
    index: KeyIndex,
    log: RevisionLog,
    meters: PrefixMeters,
    beginRevision: number,
    onEnd: (revision: number, changes: readonly StoredChange[] | undefined) => void,
  ) {
    this.#index = index
    this.#log = log
    this.#meters = meters
    this.beginRevision = beginRevision
    this.#onEnd = onEnd
  }

  /** Revision that the transaction's reads see: one above `beginRevision` after its first change. */
  get revision(): number {
    return this.#changeCount === 0 ? this.beginRevision : this.beginRevision + 1
  }

  /** Number of changes so far, which is the sub revision of the next one. */
  get changeCount(): number {
    return this.#changeCount
  }

  /** Writes a key; `value` is frozen, since the change for the listeners refers to it. */
  put(key: Key, value: Uint8Array, lease: LeaseId): void {
    invariant(!this.#ended, 'put after the end of the transaction')
    this.puts++
    this.putBytes += key.length + value.length
    const main = this.beginRevision + 1
    const sub = this.#changeCount++
    const bytesBefore = this.#meters.isEmpty ? 0 : (this.#index.get(key)?.liveBytes ?? 0)
    const record = this.#index.put(key, main, sub)
    const { create, version } = record
    const kv = encodeKeyValue(key, create, main, version, value, lease, this.#log.takeKeyValue)
    record.setSizes(kv.length, leaseBytesOf(lease))
    this.#meters.note(key, bytesBefore, kv.length)
    this.#log.append(main, sub, false, kv)
    if (this.#keepsChanges()) this.#note(new NewPut(key, main, sub, create, version, value, lease, kv.length))
  }

  /** Deletes a key; false when it does not exist. */
  deleteKey(key: Key): boolean {
    invariant(!this.#ended, 'delete after the end of the transaction')
    this.deletes++
    const record = this.#index.get(key)
    if (record?.live !== true) return false
    this.#delete(record)
    return true
  }

  /** Deletes the key (`end` undefined) or every key of [key, end), ascending; returns their number. */
  *deleteSteps(key: Key, end: Key | undefined, onDeleted: (key: Key) => void): Steps<number> {
    if (end === undefined) {
      if (!this.deleteKey(key)) return 0
      onDeleted(key)
      return 1
    }
    invariant(!this.#ended, 'delete after the end of the transaction')
    this.deletes++
    const before = this.#changeCount
    let bytes = 0
    let skipped: Key | undefined
    const visit = (record: KeyRecord): void => {
      if (!record.live) return
      const name = record.key
      if (bytes >= DELETE_STEP_BYTES) return void (skipped ??= name)
      bytes += name.length
      this.#delete(record)
      onDeleted(name)
    }
    for (let from: Key | undefined = key; from !== undefined && (end === OPEN_END || from < end);) {
      bytes = 0
      skipped = undefined
      const next = this.#index.walk(from, end, DELETE_STEP, visit)
      from = skipped ?? next
      yield
    }
    return this.#changeCount - before
  }

  /** Returns the live KeyValue, with the transaction's own changes; frozen. */
  *kvSteps(key: Key): Steps<Uint8Array | undefined> {
    const state = new KeyState()
    if (!this.#index.lookup(key, this.revision, state)) return undefined
    return (yield* this.#log.readSteps([state.mod], [state.sub]))[0]
  }

  /** Ends the transaction and makes its changes visible. Returns the revision of the store. */
  end(): number {
    invariant(!this.#ended, 'transaction ended twice')
    this.#ended = true
    const { revision } = this
    this.#onEnd(revision, this.#changes)
    return revision
  }

  #delete(record: KeyRecord): void {
    const { key } = record
    const main = this.beginRevision + 1
    const sub = this.#changeCount++
    this.#meters.note(key, record.liveBytes, 0)
    this.#index.tombstone(record, main, sub)
    this.#log.append(main, sub, true, encodeTombstone(key))
    if (this.#keepsChanges()) this.#note(new StoredChange(key, 'delete', main, sub, encodeDeletion(key, main), 0))
  }

  #keepsChanges(): boolean {
    if (this.#changeCount > KEPT_CHANGES_MAX) this.#changes = undefined
    return this.#changes !== undefined
  }

  /**
   * Collects a change for the listeners. The first one gets an array of length 1: most transactions have no more, and
   * `push` on an empty array would allocate 17 slots.
   */
  #note(change: StoredChange): void {
    if (this.#changes === NO_CHANGES) this.#changes = [change]
    else this.#changes?.push(change)
  }
}
