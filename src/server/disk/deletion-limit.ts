// Refuses a deletion of a range whose tombstones do not fit on the disk: applying it would end the member, and again at
// each replay.
//
// A complete reserve holds the tombstones of all keys, and then nothing is checked. It is incomplete on a disk that
// filled under a release without that part, or that another program filled before the reserve was written.

import { keyOf } from '../../base/index.js'
import { type Steps, type Store, rangeEnd } from '../../core/mvcc/index.js'
import { Code, type DiskSizes, type Status, roomFor } from '../../env/index.js'
import { type etcdserverpb, operationsOf } from '../../proto/index.js'

/** Keys that one request may always delete, so that an operator can make room. */
const DELETABLE_MIN = 100

interface StoreDisk {
  readonly data: DiskSizes & { readonly path: string }
  readonly tombstoneGrowth: number
}

type Tombstones = Pick<Store, 'tombstoneBytes' | 'tombstoneSteps' | 'pendingBytes' | 'writingBytes'>

export class DeletionLimit {
  readonly #space: StoreDisk
  readonly #store: Tombstones

  constructor(space: StoreDisk, store: Tombstones) {
    this.#space = space
    this.#store = store
  }

  /** Returns the check of a request, which ends with its refusal or undefined. Returns undefined if none is needed. */
  check({ deleteRange, txn }: etcdserverpb.InternalRaftRequest): Steps<Status | undefined> | undefined {
    if (deleteRange === undefined && txn === undefined) return undefined
    const { data, tombstoneGrowth } = this.#space
    if (this.#store.tombstoneBytes * tombstoneGrowth <= roomFor('deletion', data)) return undefined
    const ranges = [deleteRange, ...operationsOf(txn).map((op) => op.requestDeleteRange)]
      .filter((range) => range !== undefined)
      .filter((range) => range.rangeEnd.length > 0)
    return ranges.length === 0 ? undefined : this.#checkSteps(ranges)
  }

  *#checkSteps(ranges: readonly etcdserverpb.DeleteRangeRequest[]): Steps<Status | undefined> {
    const { data, tombstoneGrowth } = this.#space
    const store = this.#store
    const unflushedBytes = (store.pendingBytes + store.writingBytes) * tombstoneGrowth
    const roomBytes = Math.max(0, Math.floor(roomFor('deletion', data) - unflushedBytes))
    const keys = { all: 0, fitting: 0, advised: 0 }
    let bytes = 0
    for (const range of ranges) {
      yield* store.tombstoneSteps(keyOf(range.key), rangeEnd(range.rangeEnd)!, (rowBytes) => {
        bytes += rowBytes * tombstoneGrowth
        keys.all++
        if (bytes <= roomBytes) keys.fitting++
        // The room changes a little until the next attempt.
        if (bytes <= roomBytes / 2) keys.advised++
      })
    }
    if (keys.all <= Math.max(keys.fitting, DELETABLE_MIN)) return undefined
    const cause = `no disk space to delete ${keys.all} keys at once: ${data.path} has ${roomBytes} bytes for their tombstones`
    const remedy = `delete at most ${Math.max(keys.advised, DELETABLE_MIN)} keys, compact, defragment, and repeat`
    return { code: Code.resourceExhausted, message: `etcdserver: ${cause}; ${remedy}` }
  }
}
