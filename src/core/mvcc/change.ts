import type { Key, LeaseId } from '../../base/index.ts'
import { encodeKeyValue, putKeyValue } from '../../proto/index.ts'

/** One change of one key, in the form that watches receive. Frozen. */
export class StoredChange {
  readonly key: Key
  readonly kind: 'put' | 'delete'
  readonly main: number
  readonly sub: number
  /** Encoded mvccpb.KeyValue in event form: complete for a put, only key and mod_revision for a deletion. */
  readonly kv: Uint8Array
  /** Create revision of the key after a put, 0 for a deletion. */
  readonly create: number

  constructor(key: Key, kind: 'put' | 'delete', main: number, sub: number, kv: Uint8Array, create: number) {
    this.key = key
    this.kind = kind
    this.main = main
    this.sub = sub
    this.kv = kv
    this.create = create
  }
}

/**
 * A put as its transaction reports it. The encoded KeyValue is in the log's tail, whose memory is soon used again. So
 * this holds the fields instead, and a listener may keep it. Most never need `kv`.
 */
export class NewPut implements StoredChange {
  readonly key: Key
  readonly kind = 'put'
  readonly main: number
  readonly sub: number
  readonly create: number
  /** Size of `kv`. */
  readonly kvBytes: number
  readonly #version: number
  readonly #value: Uint8Array
  readonly #lease: LeaseId

  /** `value` is frozen. */
  constructor(
    key: Key,
    main: number,
    sub: number,
    create: number,
    version: number,
    value: Uint8Array,
    lease: LeaseId,
    kvBytes: number,
  ) {
    this.key = key
    this.main = main
    this.sub = sub
    this.create = create
    this.kvBytes = kvBytes
    this.#version = version
    this.#value = value
    this.#lease = lease
  }

  /** Encodes the KeyValue anew, in memory of its own. */
  get kv(): Uint8Array {
    return encodeKeyValue(this.key, this.create, this.main, this.#version, this.#value, this.#lease)
  }

  /** Writes the bytes of `kv` to `target` at `pos`. */
  putKv(target: Uint8Array, pos: number): void {
    putKeyValue(target, pos, this.key, this.create, this.main, this.#version, this.#value, this.#lease)
  }
}

/** Returns the size of a change's `kv`, without encoding it. */
export const kvBytesOf = (change: Pick<StoredChange, 'kv'>): number =>
  change instanceof NewPut ? change.kvBytes : change.kv.length
