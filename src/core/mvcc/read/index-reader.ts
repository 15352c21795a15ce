// Answers the Inspect service from the key index alone: sizes, lists of keys, and the revisions of a key.

import { type Key, bytesOfKey, nextLevelLength, prefixEnd } from '../../../base/index.ts'
import { messageOf, quoratepb, tombstoneBytes } from '../../../proto/index.ts'
import { CHUNK_ENTRY_BYTES } from '../log/chunk.ts'
import { type KeyIndex, nextKey } from '../keys/key-index.ts'
import { type KeyRecord, KeyState } from '../keys/key-record.ts'
import { LEASE_BYTES_END } from '../keys/revision-chains.ts'
import { REVISION_KEY_BYTES, TOMBSTONE_KEY_BYTES } from '../revision-key.ts'
import type { Steps } from '../slices.ts'
import { Usage, type UsageReport } from './usage-report.ts'

/** The keys of [lo, hi); `hi` may be OPEN_END. */
export interface KeyInterval {
  readonly lo: Key
  readonly hi: Key
}

export interface KeyListing extends Pick<quoratepb.KeysRequest, 'folded' | 'deleted' | 'deletedOnly' | 'recreated'> {
  readonly prefix: Key
  readonly limit: number
}

/** A step ends after this many keys, or after this many revisions. A long key counts as several revisions. */
const STEP_KEYS = 256
const STEP_REVISIONS = 1024
const KEY_BYTES_PER_REVISION = 256
/** A response ends once its keys total this many bytes. */
const PAGE_BYTES = 256 * 1024

/** Reads the index as of one revision. The caller must keep compactions from removing that revision meanwhile. */
export class IndexReader {
  readonly #index: KeyIndex
  readonly #revision: number

  constructor(index: KeyIndex, revision: number) {
    this.#index = index
    this.#revision = revision
  }

  /** Adds the keys of `intervals`, which ascend, to `report`. */
  *usageSteps(intervals: readonly KeyInterval[], report: UsageReport): Steps<void> {
    const tally = new Tally(this.#revision, report)
    for (const { lo, hi } of intervals) {
      for (let from: Key | undefined = lo; from !== undefined && from < hi;) {
        const next: Key | undefined = this.#index.walk(from, hi, STEP_KEYS, tally.visitKey)
        from = tally.isPaused ? nextKey(tally.key) : next
        do {
          yield
        } while (tally.resume(this.#index))
      }
    }
  }

  /** Returns the first page of the keys of `intervals`, which ascend and lie within the prefix. */
  *keysSteps(intervals: readonly KeyInterval[], listing: KeyListing): Steps<quoratepb.KeysResponse> {
    const page = new quoratepb.KeysResponse()
    let pageBytes = 0
    let from = '' as Key
    for (const { lo, hi } of intervals) {
      for (from = from < lo ? lo : from; from < hi; yield) {
        const found = this.#firstListed(from, hi, listing)
        if (found.entry === undefined) {
          if (found.key === undefined) break
          from = found.key
          continue
        }
        const { key, entry } = found
        if (page.entries.length === listing.limit || pageBytes >= PAGE_BYTES) {
          page.next = bytesOfKey(key)
          return page
        }
        const level = key.slice(0, listing.folded ? nextLevelLength(key, listing.prefix.length) : 0) as Key
        const listed = level === '' ? entry : messageOf(quoratepb.KeyEntry, { isPrefix: true })
        listed.key = bytesOfKey(level || key)
        page.entries.push(listed)
        pageBytes += listed.key.length
        from = level === '' ? nextKey(key) : prefixEnd(level)
      }
    }
    return page
  }

  /** Returns the newest `limit` revisions of `key` up to `newest` that can still be read. */
  history(key: Key, newest: number, limit: number, compactRevision: number): quoratepb.HistoryResponse {
    const response = new quoratepb.HistoryResponse()
    const { revisions } = response
    // The index may still have revisions that a running compaction will remove. So of those up to the compact revision,
    // show only the newest put, which survives.
    if (newest < compactRevision) return this.#oldestOnly(key, newest, compactRevision)
    this.#index.get(key)?.visitBefore(Math.min(newest, this.#revision), Infinity, (revision, _sub, sizes) => {
      if (sizes === 0 && revision < compactRevision) return false
      // Of several changes in one transaction, reads see only the last.
      if (revisions.at(-1)?.revision === revision) return true
      if ((response.more = revisions.length === limit)) return false
      const found = { revision, deleted: sizes === 0, sizeBytes: sizeOf(sizes) }
      revisions.push(messageOf(quoratepb.KeyRevision, found))
      return revision > compactRevision
    })
    return response
  }

  #oldestOnly(key: Key, newest: number, compactRevision: number): quoratepb.HistoryResponse {
    const response = this.history(key, compactRevision, 1, compactRevision)
    response.revisions = response.revisions.filter(({ revision }) => revision <= newest)
    return response
  }

  /**
   * Searches one step's worth of keys for the first that `listing` includes. If there is none, the result has no
   * `entry`, and `key` is where to continue, or undefined at the end.
   */
  #firstListed(
    from: Key,
    hi: Key,
    listing: KeyListing,
  ): { key: Key; entry: quoratepb.KeyEntry } | { key: Key | undefined; entry?: undefined } {
    let found: { key: Key; entry: quoratepb.KeyEntry } | undefined
    const visit = (record: KeyRecord): void => {
      const entry = found === undefined ? this.#entryOf(record, listing) : undefined
      if (entry !== undefined) found = { key: record.key, entry }
    }
    // Try a single key first, since the very next key usually matches.
    let next = this.#index.walk(from, hi, 1, visit)
    if (found === undefined && next !== undefined && next < hi) next = this.#index.walk(next, hi, STEP_KEYS, visit)
    return found ?? { key: next }
  }

  /** Returns the entry of a key without its name; undefined if it is not listed. */
  #entryOf(record: KeyRecord, { deleted, deletedOnly, recreated }: KeyListing): quoratepb.KeyEntry | undefined {
    const deletedRevision = recreated ? this.#deletionBeforeCreation(record) : 0
    let entry: quoratepb.KeyEntry | undefined
    record.visitBefore(this.#revision, Infinity, (modRevision, _sub, sizes) => {
      if (entry === undefined && (sizes === 0 ? !deleted && !deletedOnly : deletedOnly && deletedRevision === 0))
        return false
      const isNewest = entry === undefined
      entry ??= messageOf(quoratepb.KeyEntry, { modRevision, deleted: sizes === 0, deletedRevision })
      entry.sizeBytes = sizeOf(sizes)
      return isNewest && sizes === 0
    })
    return entry
  }

  /** Returns the revision of the last deletion of a key that exists; 0 without one, or if the key does not exist. */
  #deletionBeforeCreation(record: KeyRecord): number {
    if (record.deletedAt === 0) return 0
    const state = new KeyState()
    if (!record.lookup(this.#revision, state)) return 0
    let found = 0
    record.visitBefore(state.create, 0, (revision, _sub, sizes) => {
      if (sizes === 0) found = revision
      return false
    })
    return found
  }
}

const sizeOf = (sizes: number): number => Math.floor(sizes / LEASE_BYTES_END)

/** Sums up the revisions of one key after the other, and pauses within a key when the step's budget is spent. */
class Tally {
  isPaused = false
  readonly #revision: number
  readonly #report: UsageReport
  readonly #usage = new Usage('' as Key)
  #budget = STEP_REVISIONS
  /** The last revision that was counted. */
  #main = 0
  #sub = 0

  constructor(revision: number, report: UsageReport) {
    this.#revision = revision
    this.#report = report
  }

  get key(): Key {
    return this.#usage.name
  }

  /** Counts the revisions of one key. Does nothing while paused; the caller visits the skipped keys again. */
  readonly visitKey = (record: KeyRecord): void => {
    if (this.isPaused) return
    const { key } = record
    this.#usage.reset(key)
    this.#budget -= Math.floor(key.length / KEY_BYTES_PER_REVISION)
    this.#endKey(record.visitBefore(this.#revision, Infinity, this.#visitRevision))
  }

  /** Begins a step, and continues the key at which it paused. Returns whether that key needs another step. */
  resume(index: KeyIndex): boolean {
    this.#budget = STEP_REVISIONS
    if (this.isPaused)
      this.#endKey(index.get(this.key)?.visitBefore(this.#main, this.#sub, this.#visitRevision) ?? true)
    return this.isPaused
  }

  #endKey(isComplete: boolean): void {
    this.isPaused = !isComplete
    if (isComplete && this.#usage.revisions > 0) this.#report.add(this.#usage)
  }

  readonly #visitRevision = (main: number, sub: number, sizes: number): boolean => {
    const usage = this.#usage
    if (usage.revisions++ === 0 && sizes > 0) {
      usage.keys = 1
      usage.liveBytes = sizeOf(sizes)
      usage.leasedKeys = sizes % LEASE_BYTES_END > 0 ? 1 : 0
    } else {
      const sizeBytes = sizes > 0 ? sizeOf(sizes) : tombstoneBytes(usage.name)
      const rowBytes = sizeBytes + CHUNK_ENTRY_BYTES + (sizes > 0 ? REVISION_KEY_BYTES : TOMBSTONE_KEY_BYTES)
      usage.historyBytes += sizeBytes
      // A compaction keeps the tombstones of its own revision.
      if (sizes > 0 || main < this.#revision) this.#report.reclaimableBytes += rowBytes
    }
    this.#main = main
    this.#sub = sub
    return --this.#budget > 0
  }
}
