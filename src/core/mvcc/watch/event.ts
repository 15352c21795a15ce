// Encoding of events. Each event is encoded once for all its watchers.
//
//   mvccpb.Event    08 01            type = DELETE; absent for PUT
//                   12 len KeyValue  kv
//                   1a len KeyValue  prev_kv; absent when there is none

import { invariant, putVarint, varintSize } from '../../../base/index.js'
import { createRevisionOf } from '../../../proto/index.js'
import type { RetainedHistory } from './retained-history.js'
import { type Change, COLD } from './source.js'

const TAG_TYPE = 0x08
const TYPE_DELETE = 1
const TAG_KV = 0x12
const TAG_PREV_KV = 0x1a

/**
 * Builds an encoded mvccpb.Event from encoded KeyValues. Small events are allocated from Node.js's Buffer pool. Set
 * `isKept` for an event that may live long: it then gets its own memory, because it would otherwise keep a whole slab
 * of the pool alive, which no limit counts.
 */
export const encodeEvent = (
  kind: 'put' | 'delete',
  kv: Uint8Array,
  prevKv: Uint8Array | undefined,
  isKept = false,
): Uint8Array => {
  const prevSize = prevKv === undefined ? 0 : 1 + varintSize(prevKv.length) + prevKv.length
  const sizeBytes = (kind === 'delete' ? 2 : 0) + 1 + varintSize(kv.length) + kv.length + prevSize
  const bytes = isKept ? new Uint8Array(sizeBytes) : Buffer.allocUnsafe(sizeBytes)
  let at = 0
  if (kind === 'delete') {
    bytes[at++] = TAG_TYPE
    bytes[at++] = TYPE_DELETE
  }
  bytes[at++] = TAG_KV
  at = putVarint(bytes, at, kv.length)
  bytes.set(kv, at)
  at += kv.length
  if (prevKv !== undefined) {
    bytes[at++] = TAG_PREV_KV
    at = putVarint(bytes, at, prevKv.length)
    bytes.set(prevKv, at)
  }
  return bytes
}

/** One change with its encoded forms, which are created on demand. */
export class SharedEvent {
  readonly change: Change
  readonly #isKept: boolean
  #plain: Uint8Array | undefined = undefined
  #withPrev: Uint8Array | undefined = undefined
  #plainList: Uint8Array[] | undefined = undefined
  #withPrevList: Uint8Array[] | undefined = undefined

  constructor(change: Change, isKept = false) {
    this.#isKept = isKept
    this.change = change
  }

  get lacksPrevious(): boolean {
    return this.#withPrev === undefined
  }

  /**
   * Loads the key's previous value for `prev_kv`. Returns false if it must be fetched from the disk first. If it was
   * compacted, the event has none, as in etcd.
   */
  loadPrevious(history: RetainedHistory): boolean {
    if (this.#withPrev !== undefined) return true
    const { change } = this
    const previous = this.#isCreation() || change.main <= history.floor ? undefined : history.source.tryPrevious(change)
    if (previous === COLD) return false
    this.setPrevious(previous)
    return true
  }

  setPrevious(previous: Uint8Array | undefined): void {
    const { kind, kv } = this.change
    this.#withPrev =
      previous === undefined || this.#isCreation() ? this.#encodePlain() : encodeEvent(kind, kv, previous, this.#isKept)
  }

  /** Returns the encoded event, which must not be modified. With `prevKv`, load or set the previous value first. */
  bytes(prevKv: boolean): Uint8Array {
    if (!prevKv) return this.#encodePlain()
    invariant(this.#withPrev !== undefined, 'the previous value is loaded')
    return this.#withPrev
  }

  /** Returns an array with only this event. All its watchers share that array, so it must not be modified. */
  list(prevKv: boolean): Uint8Array[] {
    if (prevKv) return (this.#withPrevList ??= [this.bytes(true)])
    return (this.#plainList ??= [this.bytes(false)])
  }

  #encodePlain(): Uint8Array {
    return (this.#plain ??= encodeEvent(this.change.kind, this.change.kv, undefined, this.#isKept))
  }

  /**
   * Reports whether this revision created the key. Its event then has no `prev_kv`, even if the same transaction
   * deleted the key before.
   */
  #isCreation(): boolean {
    const { kind, main, kv } = this.change
    return kind === 'put' && createRevisionOf(kv) === main
  }
}
