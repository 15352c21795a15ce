// Interface of the ordered store under the state machine. Buckets have etcd's names (etcd's
// server/storage/schema/bucket.go).

import type { FileOwner } from './file-system.js'

export type Bucket =
  'alarm' | 'auth' | 'authRoles' | 'authUsers' | 'cluster' | 'key' | 'lease' | 'members' | 'members_removed' | 'meta'

/** All buckets in byte order of their names. */
export const BUCKETS: readonly Bucket[] = [
  'alarm',
  'auth',
  'authRoles',
  'authUsers',
  'cluster',
  'key',
  'lease',
  'members',
  'members_removed',
  'meta',
]

export interface BackendRow {
  readonly bucket: Bucket
  readonly key: Uint8Array
  /** New value of the row; undefined deletes it. */
  readonly value: Uint8Array | undefined
}

/** Collects the changes of one batch; a later change of a row replaces an earlier one. Arguments become frozen. */
export interface RowSink {
  put(bucket: Bucket, key: Uint8Array, value: Uint8Array): void
  delete(bucket: Bucket, key: Uint8Array): void
}

/** Rows to read in order: a backend as of each call, or a view of one. */
export interface RowSource {
  /**
   * Yields the rows of `[lo, hi)` in key order (`hi` undefined: to the end of the bucket), in slices of about
   * `sliceBytes` each. Rows are owned.
   */
  scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined, sliceBytes?: number): AsyncIterable<BackendSlice>
  /**
   * Yields the hint (core/mvcc/log/hint.ts) of each row of the bucket `key`, in key order, without reading the rows.
   * Absent where none are stored.
   */
  hints?(): AsyncIterable<readonly Uint8Array[]>
}

/** A consistent view of all rows, unaffected by later writes. Replaced rows use disk space until it is closed. */
export interface BackendView extends RowSource {
  /** Closes the view; scans in progress end with an error. Idempotent. */
  close(): Promise<void>
}

/** Allocates memory with arbitrary content. */
export type TakeBytes = (sizeBytes: number) => Uint8Array

export interface Backend extends RowSource, FileOwner {
  /** Like that of `RowSource`. Rows may lie in memory from `take`, which is no longer written once the scan has ended. */
  scan(
    bucket: Bucket,
    lo: Uint8Array,
    hi: Uint8Array | undefined,
    sliceBytes?: number,
    take?: TakeBytes,
  ): AsyncIterable<BackendSlice>
  /**
   * Reads one row as of the last completed write, and blocks meanwhile. The result is owned, unless `scratch` is given:
   * then it may be a view of it.
   * @throws StoreFileCorrupt
   */
  get(bucket: Bucket, key: Uint8Array, scratch?: Uint8Array): Uint8Array | undefined
  /**
   * Reads one row of the bucket `key` as of the last write completed before the call, without blocking. The result is
   * owned; with `mayShare` it may keep the memory of rows that were read with it. Absent where `get` never waits for a
   * disk.
   * @throws StoreFileCorrupt
   */
  fetch?(key: Uint8Array, mayShare?: boolean): Promise<Uint8Array | undefined>
  /**
   * Returns the address of the value of a row of the bucket `key`, as of the last completed write: byte i of the value
   * is at this number plus i. Undefined when it has none. Present together with `readAt`.
   */
  addressOf?(key: Uint8Array): number | undefined
  /**
   * Fills `target` from an address on, and blocks meanwhile. Nothing is checked: the caller needs a checksum of its own.
   * False when the bytes are no longer there, since rows move. Absent where a row can only be read whole.
   * @throws StoreFileCorrupt
   */
  readAt?(address: number, target: Uint8Array): boolean
  /** Opens a view of all rows, while no write is in flight. Created in this turn; the caller closes it. */
  view(): BackendView
  /**
   * Writes one atomic batch; calls may overlap and are written in call order, later rows win over earlier ones of the
   * same batch. When it resolves, the batch is durable (docs/internals/storage.md) and its rows are no longer read, so
   * their memory may be reused. After a failed write every later one fails.
   */
  write(rows: readonly BackendRow[]): Promise<void>
  /** Makes all completed writes final: no repair of a corrupt or missing end returns to a state before them. */
  sync(): Promise<void>
  /**
   * Returns the space of deleted rows to the file system without blocking reads or writes. Afterwards no file holds a
   * row that was deleted or replaced before the call, except for open views.
   * @throws Error when the disk has no room for the next step; the backend stays usable
   */
  reclaim(): Promise<void>
  /** Returns the bytes that optional work may write before it asks again; 0 on a tight disk. Absent without a disk. */
  spareBytes?(): Promise<number>
  /**
   * Returns the bytes that a defragmentation may write before it asks again. On a tight disk it first gives back the
   * space of the rows that were replaced. Absent without a disk.
   * @throws like `reclaim`
   */
  makeRoom?(): Promise<number>
  close(): Promise<void>
}

/** Calls `fetch` where the backend has it. */
export const fetchRow = async (backend: Backend, key: Uint8Array, mayShare = false): Promise<Uint8Array | undefined> =>
  backend.fetch === undefined ? backend.get('key', key) : backend.fetch(key, mayShare)

/** Thrown when files of a store are corrupt, and their content is needed. Nothing was changed. */
export class StoreFileCorrupt extends Error {
  override readonly name = 'StoreFileCorrupt'
  /** `reason` describes the corruption in `file`, and its offset. */
  constructor(file: string, reason: string) {
    super(`${file}: ${reason}`)
  }
}

/** A member has two directories for a store: one is in use, the other receives the state of a snapshot. */
export const STORE_DIRECTORIES = ['store', 'store.next'] as const
export type StoreDirectory = (typeof STORE_DIRECTORIES)[number]

export interface BackendDirectories {
  /** Returns the directories that exist. */
  list(): Promise<readonly StoreDirectory[]>
  /**
   * Opens a store, which is created if missing; durable when it resolves. The caller closes the backend. It has the
   * state after one of its batches: the last one, unless the end was corrupt.
   * @throws StoreFileCorrupt
   */
  open(directory: StoreDirectory): Promise<Backend>
  /** Makes the names of the store's files durable, so that another store may be removed for it. */
  sync(directory: StoreDirectory): Promise<void>
  /** Keeps a corrupt store under another name, replacing one that was kept before. The store must be closed. */
  setAside(directory: StoreDirectory): Promise<void>
  /** Removes a store and its content; does nothing when it is missing. The store must be closed. */
  remove(directory: StoreDirectory): Promise<void>
}

export type BackendSlice = readonly { readonly key: Uint8Array; readonly value: Uint8Array }[]
