import type { Key } from '../../base/index.js'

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
