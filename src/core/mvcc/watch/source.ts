// The interface between watch hub and store. The store implements it; the hub uses nothing else of it.

import type { Key } from '../../../base/index.js'
import type { PinHolder } from '../read/read-pins.js'

/** One change of one key. The record and its bytes are frozen: many watchers share them. */
export interface Change {
  readonly key: Key
  readonly kind: 'put' | 'delete'
  /** Revision of the change: the same for all changes of one transaction. */
  readonly main: number
  /** Position inside the revision, from 0, in the order of the operations. */
  readonly sub: number
  /** Encoded mvccpb.KeyValue in the form of an event: for a delete only `key` and `mod_revision`. */
  readonly kv: Uint8Array
}

export type ChangedKey = Pick<Change, 'key' | 'main'>

export type KeyFilter = (key: Key) => boolean

/** Stands for a value that must be fetched from the disk. */
export const COLD = Symbol('cold')

/**
 * Reads are valid from the compact revision on, or from the lowest pinned revision if that is lower. The caller checks
 * this; a read that has begun is not affected by a compaction.
 */
export interface WatchSource {
  /** Newest revision; at least 1. `history` can read everything up to it that is not compacted. */
  readonly revision: number
  /** Revision of the last compaction; 0 or negative when there was none. Never above `revision`. */
  readonly compactRevision: number
  /**
   * Returns the encoded mvccpb.KeyValue of the key before the change's revision, valid until the next read; undefined
   * without one.
   */
  tryPrevious(change: ChangedKey): Uint8Array | undefined | typeof COLD
  /**
   * Like `tryPrevious`, but reads from the disk. Returns results for the beginning of `changes`: for at least one, and
   * for as many as may be fetched together. The results are frozen.
   */
  fetchPrevious(changes: readonly ChangedKey[]): Promise<(Uint8Array | undefined)[]>
  /**
   * Opens a reader of all changes from (`from`, `sub`) to the end of revision `to`, in order. `to` is never above
   * `revision`. At the compact revision itself a tombstone still counts as a change. The changes of keys that
   * `isWanted` refuses may have an empty `kv`.
   */
  history(from: number, to: number, sub?: number, isWanted?: KeyFilter): HistoryReader
  /**
   * Makes compactions above `revision`, which is valid for reads, wait until the returned function is called. `holder`
   * learns when one has waited too long.
   */
  pinHistory(revision: number, holder: PinHolder): () => void
}

/** A cursor over the history. It needs no closing: the hub drops it when it has read enough. */
export interface HistoryReader {
  /**
   * Returns the next changes, `limit` at most; may be empty, may end inside a revision. Undefined after the last. A
   * promise when rows must be fetched: call again when it has resolved. The array is owned by the caller.
   */
  next(limit: number): readonly Change[] | Promise<void> | undefined
}
