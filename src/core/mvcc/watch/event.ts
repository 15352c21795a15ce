// Encoding of events. Each event is encoded once for all its watchers.
//
//   mvccpb.Event    08 01            type = DELETE; absent for PUT
//                   12 len KeyValue  kv
//                   1a len KeyValue  prev_kv; absent when there is none

import { invariant, putVarint, varintSize, type LentBytes } from '../../../base/index.ts'
import type { BufferAllocator } from '../../../env/index.ts'
import { createRevisionOf } from '../../../proto/index.ts'
import { kvBytesOf, NewPut } from '../change.ts'
import type { RetainedHistory } from './retained-history.ts'
import { type Change, COLD } from './source.ts'

const TAG_TYPE = 0x08
const TYPE_DELETE = 1
const TAG_KV = 0x12
const TAG_PREV_KV = 0x1a

/** Memory for an event that is soon dropped. A small one comes from Node.js's Buffer pool. */
export const briefEventMemory: BufferAllocator = (sizeBytes) => Buffer.allocUnsafe(sizeBytes)
/** Memory for an event that may live long. In the pool, it would keep a whole slab alive, which no limit counts. */
export const keptEventMemory: BufferAllocator = (sizeBytes) => new Uint8Array(sizeBytes)

/** Builds the encoded mvccpb.Event of a change. */
export const encodeEvent = (
  change: Pick<Change, 'kind' | 'kv'>,
  prevKv: LentBytes | undefined,
  allocate = briefEventMemory,
): Uint8Array => {
  const { kind } = change
  const kvBytes = kvBytesOf(change)
  const prevSize = prevKv === undefined ? 0 : 1 + varintSize(prevKv.length) + prevKv.length
  const sizeBytes = (kind === 'delete' ? 2 : 0) + 1 + varintSize(kvBytes) + kvBytes + prevSize
  const bytes = allocate(sizeBytes)
  let at = 0
  if (kind === 'delete') {
    bytes[at++] = TAG_TYPE
    bytes[at++] = TYPE_DELETE
  }
  bytes[at++] = TAG_KV
  at = putVarint(bytes, at, kvBytes)
  if (change instanceof NewPut) change.putKv(bytes, at)
  else bytes.set(change.kv, at)
  at += kvBytes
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
  readonly #allocate: BufferAllocator
  #plain: Uint8Array | undefined = undefined
  #withPrev: Uint8Array | undefined = undefined

  constructor(change: Change, allocate: BufferAllocator) {
    this.#allocate = allocate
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

  setPrevious(previous: LentBytes | undefined): void {
    this.#withPrev =
      previous === undefined || this.#isCreation()
        ? this.#encodePlain()
        : encodeEvent(this.change, previous, this.#allocate)
  }

  /** Returns the encoded event, which must not be modified. With `prevKv`, load or set the previous value first. */
  bytes(prevKv: boolean): Uint8Array {
    if (!prevKv) return this.#encodePlain()
    invariant(this.#withPrev !== undefined, 'the previous value is loaded')
    return this.#withPrev
  }

  #encodePlain(): Uint8Array {
    return (this.#plain ??= encodeEvent(this.change, undefined, this.#allocate))
  }

  /**
   * Reports whether this revision created the key. Its event then has no `prev_kv`, even if the same transaction
   * deleted the key before.
   */
  #isCreation(): boolean {
    const { change } = this
    if (change.kind === 'delete') return false
    return (change instanceof NewPut ? change.create : createRevisionOf(change.kv)) === change.main
  }
}
