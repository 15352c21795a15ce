// Simple model of the store: a list of all changes ever made, replayed for every query.

import { crc32c } from '@node-rs/crc32'
import { compareBytes, type Key, type LeaseId } from '#src/base/index.ts'
import { encodeKeyValue, encodeTombstone } from '#src/proto/index.ts'
import { type RangeQuery, SortOrder, SortTarget } from '#src/core/mvcc/read/range.ts'
import { writeRevisionKey } from '#src/core/mvcc/revision-key.ts'
import type { RangeOutcome } from '../mvcc.ts'

export interface ModelChange {
  readonly key: Key
  readonly main: number
  readonly sub: number
  readonly create: number
  readonly version: number
  readonly lease: LeaseId
  /** Value that was put; undefined for a deletion. */
  readonly value: Uint8Array | undefined
  /** A put of a key that its own transaction has deleted before. */
  readonly isReborn: boolean
}

export class Model {
  changes: ModelChange[] = []
  revision = 1
  compactRevision = -1
  /** Revisions of all compactions. */
  compactions: number[] = []

  /** Returns the newest change of every key with main <= at, deletions included. */
  latest(at: number): Map<Key, ModelChange> {
    const latest = new Map<Key, ModelChange>()
    for (const change of this.changes) if (change.main <= at) latest.set(change.key, change)
    return latest
  }

  /** Returns the live keys at a revision, in key order. */
  live(at: number): ModelChange[] {
    const alive = [...this.latest(at).values()].filter((change) => change.value !== undefined)
    return alive.sort((a, b) => (a.key < b.key ? -1 : 1))
  }

  inRange(at: number, key: Key, end: Key | undefined): ModelChange[] {
    if (end !== undefined) return this.live(at).filter((change) => change.key >= key && change.key < end)
    const last = this.changes.findLast((change) => change.main <= at && change.key === key)
    return last?.value === undefined ? [] : [last]
  }

  put(main: number, sub: number, key: Key, value: Uint8Array, lease: LeaseId): void {
    const before = this.changes.findLast((change) => change.key === key)
    const alive = before?.value !== undefined
    const create = alive ? before.create : main
    const version = alive ? before.version + 1 : 1
    const isReborn = before?.main === main && (!alive || before.isReborn)
    this.changes.push({ key, main, sub, create, version, lease, value, isReborn })
  }

  delete(main: number, sub: number, key: Key): void {
    this.changes.push({
      key,
      main,
      sub,
      create: 0,
      version: 0,
      lease: 0n as LeaseId,
      value: undefined,
      isReborn: false,
    })
  }

  /** `at` is the revision used for a query at revision <= 0; `revision` is the one in the answer. */
  range(query: RangeQuery, at = this.revision, revision = this.revision): RangeOutcome {
    if (query.revision > this.revision) return { kind: 'future' }
    if (query.revision > 0 && query.revision < this.compactRevision) return { kind: 'compacted' }
    const found = this.inRange(query.revision > 0 ? query.revision : at, query.key, query.end)
    const count = found.length
    if (query.countOnly) return { kind: 'ok', revision, count, more: false, kvs: [] }
    let kvs = found
    if (query.filters) {
      kvs = kvs.filter(
        ({ main, create }) =>
          (query.minMod === 0 || main >= query.minMod) &&
          (query.maxMod === 0 || main <= query.maxMod) &&
          (query.minCreate === 0 || create >= query.minCreate) &&
          (query.maxCreate === 0 || create <= query.maxCreate),
      )
    }
    const sign = query.order === SortOrder.descend ? -1 : 1
    kvs = kvs.toSorted((a, b) => sign * compareBy(query, a, b))
    const more = query.limit > 0 && kvs.length > query.limit
    if (more) kvs = kvs.slice(0, query.limit)
    return { kind: 'ok', revision, count, more, kvs: kvs.map((change) => answer(query, change)) }
  }

  /** Returns the changes at or below `at` that a compaction at `at` keeps. */
  available(at: number): Set<ModelChange> {
    const latest = this.latest(at)
    return new Set(
      this.changes.filter(
        (change) =>
          change.main <= at && (change.value === undefined ? change.main === at : latest.get(change.key) === change),
      ),
    )
  }

  /** Returns every remaining change after a compaction. */
  rows(compactRevision = this.compactRevision): ModelChange[] {
    const available = this.available(compactRevision)
    return this.changes.filter((change) => change.main > compactRevision || available.has(change))
  }

  /** Returns the rows of etcd's bucket `key`. */
  etcdRows(): { key: Uint8Array; value: Uint8Array }[] {
    return this.#rowsIn(this.compactRevision, false).map((row) => ({ key: storedKey(row), value: storedValue(row) }))
  }

  /** `isWhole` counts the puts that etcd loses. */
  hashKv(at: number, isWhole: boolean): number {
    const kept = new Set(this.live(at))
    return hash(this.#rowsIn(this.compactRevision, isWhole), at, this.compactRevision, kept)
  }

  /** Returns the hash of a compaction at `at`; `previous` is the compact revision before it. */
  compactionHash(at: number, previous: number, isWhole: boolean): number {
    return hash(this.#rowsIn(previous, isWhole), at, previous, this.available(at))
  }

  #rowsIn(compactRevision: number, isWhole: boolean): ModelChange[] {
    const isLost = ({ main, isReborn }: ModelChange): boolean =>
      isReborn && main <= compactRevision && this.compactions.includes(main)
    return this.rows(compactRevision).filter((row) => isWhole || !isLost(row))
  }
}

const hash = (
  rows: readonly ModelChange[],
  at: number,
  compactRevision: number,
  keep: ReadonlySet<ModelChange>,
): number => {
  let crc = crc32c('key')
  for (const row of rows) {
    if (row.main > at) continue
    if (row.main <= compactRevision && keep.size > 0 && !keep.has(row)) continue
    if (row.main === compactRevision && row.value === undefined) continue
    crc = crc32c(storedValue(row), crc32c(storedKey(row), crc))
  }
  return crc
}

const storedKey = ({ main, sub, value }: ModelChange): Uint8Array => {
  const bytes = new Uint8Array(value === undefined ? 18 : 17)
  writeRevisionKey(bytes, 0, main, sub, value === undefined)
  return bytes
}

const storedValues = new WeakMap<ModelChange, Uint8Array>()

export function storedValue(change: ModelChange): Uint8Array {
  if (!storedValues.has(change)) storedValues.set(change, encode(change))
  return storedValues.get(change)!
}

const encode = ({ key, create, main, version, value, lease }: ModelChange): Uint8Array =>
  value === undefined ? encodeTombstone(key) : encodeKeyValue(key, create, main, version, value, lease)

const compareBy = ({ target }: RangeQuery, a: ModelChange, b: ModelChange): number => {
  switch (target) {
    case SortTarget.key:
      return a.key < b.key ? -1 : 1
    case SortTarget.version:
      return a.version - b.version
    case SortTarget.create:
      return a.create - b.create
    case SortTarget.mod:
      return a.main - b.main
    case SortTarget.value:
      return compareBytes(a.value!, b.value!)
  }
}

const answer = ({ keysOnly }: RangeQuery, change: ModelChange): Uint8Array => {
  if (!keysOnly) return storedValue(change)
  return encodeKeyValue(change.key, change.create, change.main, change.version, new Uint8Array(0), change.lease)
}
