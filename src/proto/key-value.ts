// Reads encoded mvccpb.KeyValue messages in place. They are stored, cached and sent as bytes, and most readers need
// only one number or the key, so decoding them into objects would be wasted.
//
//   field            tag   form
//   key              0a    length, bytes
//   create_revision  10    varint
//   mod_revision     18    varint
//   version          20    varint
//   value            2a    length, bytes
//   lease            30    varint, two's complement
//
// Written in this order, without zeros and empty fields (equal bytes on all members make their hashes equal). Read in
// any order, last one wins. Readers throw only MalformedMessage for invalid bytes; a reader of a single field checks
// the others only as far as needed to skip them.

import {
  EMPTY_BYTES,
  type Key,
  keyFromByteRange,
  type LeaseId,
  NO_LEASE,
  putVarint,
  varintSize,
} from '../base/index.ts'
import { type KeyValue, KeyValueCodec } from './generated/mvccpb.ts'
import { highWord, lowWord, splitInt64 } from './int64.ts'
import { Reader } from './reader.ts'

const KEY = 0x0a
const CREATE_REVISION = 0x10
const MOD_REVISION = 0x18
const VERSION = 0x20
const VALUE = 0x2a
const LEASE = 0x30

/** Nesting limit for skipping unknown protobuf groups. A KeyValue normally has none. */
const DEPTH = 16

const anyMemory = (sizeBytes: number): Buffer => Buffer.allocUnsafe(sizeBytes)

/**
 * All fields of one encoded KeyValue as numbers and positions, replaced by each `load`: a loop over many pairs needs
 * one view and allocates nothing per pair.
 */
export class KeyValueView {
  /** Borrowed from the caller of `load`. */
  bytes: Uint8Array = EMPTY_BYTES
  keyStart = 0
  keyEnd = 0
  createRevision = 0
  modRevision = 0
  version = 0
  valueStart = 0
  valueEnd = 0
  lease: LeaseId = NO_LEASE
  readonly #reader = new Reader(EMPTY_BYTES, 0, 0, 0)

  /**
   * Reads `bytes[start, end)`.
   * @throws MalformedMessage; the view must not be used then.
   */
  load(bytes: Uint8Array, start = 0, end = bytes.length): this {
    this.bytes = bytes
    this.keyStart = this.keyEnd = this.valueStart = this.valueEnd = start
    this.createRevision = this.modRevision = this.version = 0
    this.lease = NO_LEASE
    const r = this.#reader
    r.reset(bytes, start, end, DEPTH)
    while (r.pos < end) {
      const tag = r.tag(end)
      switch (tag) {
        case KEY:
          this.keyEnd = r.stop(end)
          this.keyStart = r.pos
          r.pos = this.keyEnd
          break
        case CREATE_REVISION:
          this.createRevision = r.int53(end)
          break
        case MOD_REVISION:
          this.modRevision = r.int53(end)
          break
        case VERSION:
          this.version = r.int53(end)
          break
        case VALUE:
          this.valueEnd = r.stop(end)
          this.valueStart = r.pos
          r.pos = this.valueEnd
          break
        case LEASE:
          this.lease = r.int64(end) as LeaseId
          break
        default:
          r.skip(tag, end)
      }
    }
    return this
  }

  /** Returns the key in its in-memory form. */
  key(): Key {
    return keyFromByteRange(this.bytes, this.keyStart, this.keyEnd)
  }

  keyBytes(): Uint8Array {
    return this.bytes.subarray(this.keyStart, this.keyEnd)
  }

  valueBytes(): Uint8Array {
    return this.bytes.subarray(this.valueStart, this.valueEnd)
  }
}

/** Returns the position after the last occurrence of the tag `wanted`, or -1. Other fields are skipped unchecked. */
const lastField = (wanted: number, r: Reader, end: number): number => {
  let found = -1
  while (r.pos < end) {
    const tag = r.tag(end)
    if (tag === wanted) found = r.pos
    r.skip(tag, end)
  }
  return found
}

const varintField = (wanted: number, bytes: Uint8Array, start: number, end: number): number => {
  const r = new Reader(bytes, start, end, DEPTH)
  const found = lastField(wanted, r, end)
  if (found < 0) return 0
  r.pos = found
  return r.int53(end)
}

export const createRevisionOf = (bytes: Uint8Array, start = 0, end = bytes.length): number =>
  varintField(CREATE_REVISION, bytes, start, end)

export const modRevisionOf = (bytes: Uint8Array, start = 0, end = bytes.length): number =>
  varintField(MOD_REVISION, bytes, start, end)

export const leaseOf = (bytes: Uint8Array, start = 0, end = bytes.length): LeaseId => {
  const r = new Reader(bytes, start, end, DEPTH)
  const found = lastField(LEASE, r, end)
  if (found < 0) return NO_LEASE
  r.pos = found
  return r.int64(end) as LeaseId
}

/** Returns the key of an encoded KeyValue, in its in-memory form. */
export const keyOfKeyValue = (bytes: Uint8Array, start = 0, end = bytes.length): Key => {
  const r = new Reader(bytes, start, end, DEPTH)
  const found = lastField(KEY, r, end)
  if (found < 0) return '' as Key
  r.pos = found
  const stop = r.stop(end)
  return keyFromByteRange(bytes, r.pos, stop)
}

/** Returns a view of the key; shares memory with `bytes`. */
export const keyBytesOf = (bytes: Uint8Array, start = 0, end = bytes.length): Uint8Array => {
  const r = new Reader(bytes, start, end, DEPTH)
  const found = lastField(KEY, r, end)
  if (found < 0) return EMPTY_BYTES
  r.pos = found
  return r.view(end)
}

/** Returns a view of the value; shares memory with `bytes`. */
export const valueOf = (bytes: Uint8Array, start = 0, end = bytes.length): Uint8Array => {
  const r = new Reader(bytes, start, end, DEPTH)
  const found = lastField(VALUE, r, end)
  if (found < 0) return EMPTY_BYTES
  r.pos = found
  return r.view(end)
}

/**
 * Encodes a KeyValue; the counters are 0..2^53-1. The caller owns the result. A small result keeps a shared 8 KiB slab
 * alive, so copy it before caching it for long.
 */
export const encodeKeyValue = (
  key: Key,
  createRevision: number,
  modRevision: number,
  version: number,
  value: Uint8Array,
  lease: LeaseId,
  allocate = anyMemory,
): Uint8Array => {
  const target = allocate(keyValueBytes(key, createRevision, modRevision, version, value.length, lease))
  putKeyValue(target, 0, key, createRevision, modRevision, version, value, lease)
  return target
}

/** Writes the bytes of `encodeKeyValue` to `target` at `start`. */
export const putKeyValue = (
  target: Uint8Array,
  start: number,
  key: Key,
  createRevision: number,
  modRevision: number,
  version: number,
  value: Uint8Array,
  lease: LeaseId,
): void => {
  let pos = putKey(target, start, key)
  pos = putCounter(target, pos, CREATE_REVISION, createRevision)
  pos = putCounter(target, pos, MOD_REVISION, modRevision)
  pos = putCounter(target, pos, VERSION, version)
  if (value.length > 0) {
    target[pos++] = VALUE
    pos = putVarint(target, pos, value.length)
    target.set(value, pos)
    pos += value.length
  }
  if (lease !== NO_LEASE) {
    target[pos++] = LEASE
    putWide(target, pos, lease)
  }
}

/** Returns the size of what `encodeKeyValue` returns. */
export const keyValueBytes = (
  key: Key,
  createRevision: number,
  modRevision: number,
  version: number,
  valueBytes: number,
  lease: LeaseId,
): number => {
  const counters = counterSize(createRevision) + counterSize(modRevision) + counterSize(version)
  return lengthSize(key.length) + counters + lengthSize(valueBytes) + leaseBytesOf(lease)
}

/** Returns the size of a lease's field in a KeyValue: 0 to 11. */
export const leaseBytesOf = (lease: LeaseId): number => (lease === NO_LEASE ? 0 : 1 + wideSize(lease))

/** Encodes the stored form of a deletion: only the key. */
export const encodeTombstone = (key: Key): Uint8Array => encodeDeletion(key, 0)

/** Returns the size of what `encodeTombstone` returns. */
export const tombstoneBytes = (key: Key): number => lengthSize(key.length)

/** Encodes a deletion for its event: the key and the revision of the deletion. */
export const encodeDeletion = (key: Key, modRevision: number): Uint8Array => {
  const target = Buffer.allocUnsafe(lengthSize(key.length) + counterSize(modRevision))
  putCounter(target, putKey(target, 0, key), MOD_REVISION, modRevision)
  return target
}

const lengthSize = (length: number): number => (length === 0 ? 0 : 1 + varintSize(length) + length)
const counterSize = (value: number): number => (value === 0 ? 0 : 1 + varintSize(value))

const wideSize = (value: bigint): number => {
  splitInt64(value)
  const high = highWord()
  return high === 0 ? varintSize(lowWord()) : varintSize32(high)
}

/** Returns the size of a 64-bit varint whose upper half is `high`, not 0. */
const varintSize32 = (high: number): number => (high < 8 ? 5 : Math.ceil((64 - Math.clz32(high)) / 7))

const putKey = (target: Uint8Array, start: number, key: Key): number => {
  const length = key.length
  if (length === 0) return start
  target[start] = KEY
  const pos = putVarint(target, start + 1, length)
  for (let i = 0; i < length; i++) target[pos + i] = key.charCodeAt(i)
  return pos + length
}

const putCounter = (target: Uint8Array, pos: number, tag: number, value: number): number => {
  if (value === 0) return pos
  target[pos] = tag
  return putVarint(target, pos + 1, value)
}

const putWide = (target: Uint8Array, pos: number, value: bigint): void => {
  splitInt64(value)
  let low = lowWord()
  let high = highWord()
  while (high !== 0 || low > 127) {
    target[pos++] = (low & 127) | 128
    low = ((low >>> 7) | (high << 25)) >>> 0
    high >>>= 7
  }
  target[pos] = low
}

export const decodeKeyValue = (bytes: Uint8Array): KeyValue => KeyValueCodec.decode(bytes)
