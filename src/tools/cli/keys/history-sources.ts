// The places from which `quorate history` takes changes: a member's key index, or a snapshot file.

import type { SnapshotChange } from '../../../backup/snapshot/index.ts'
import { type Key, TextMap, bytesOfKey, compareBytes, copyBytes } from '../../../base/index.ts'
import { decodeKeyValue, messageOf, type mvccpb, quoratepb } from '../../../proto/index.ts'
import type { ByteSource } from '../../../storage/index.ts'
import type { KeyCommandClient } from './key-command-client.ts'

const { methods } = quoratepb.InspectService
const PAGE_KEYS = 1000
const CALLS_IN_FLIGHT = 32

export interface HistoryQuery {
  readonly key: Uint8Array
  readonly isPrefix: boolean
  /** Newest revision to list; 0 means the store's. */
  readonly revision: number
  /** Number of revisions. One revision may change many keys. */
  readonly limit: number
}

export interface HistoryChange {
  readonly key: Uint8Array
  readonly revision: number
  /** Returns the KeyValue of a put, and undefined for a deletion. */
  read(): Promise<mvccpb.KeyValue | undefined>
  /** Returns the KeyValue that the change replaced, unless that is compacted. */
  readBefore(): Promise<mvccpb.KeyValue | undefined>
}

export interface History {
  /** Newest first, and by key within a revision. */
  readonly changes: readonly HistoryChange[]
  /** Newest revision that the limit left out. */
  readonly olderRevision: number | undefined
  readonly compactRevision: number
}

/** Keeps the items of the newest `count` revisions. */
class Newest<T> {
  readonly #count: number
  readonly #items = new Map<number, T[]>()
  /** Items with a lower revision are ignored, since `count` newer revisions are known already. */
  #floor = 0

  constructor(count: number) {
    this.#count = count
  }

  add(revision: number, item: T): void {
    if (revision < this.#floor) return
    this.#items.getOrInsert(revision, []).push(item)
    if (this.#items.size > 2 * this.#count) this.#trim()
  }

  /** Returns the items of each revision, newest first. */
  groups(): T[][] {
    return this.#trim().map((revision) => this.#items.get(revision)!)
  }

  #trim(): number[] {
    const revisions = [...this.#items.keys()].sort((a, b) => b - a)
    for (const revision of revisions.splice(this.#count)) this.#items.delete(revision)
    this.#floor = revisions[this.#count - 1] ?? 0
    return revisions
  }
}

function historyOf(newest: Newest<HistoryChange>, limit: number, compactRevision: number): History {
  const groups = newest.groups()
  const changes = groups.slice(0, limit).flatMap((group) => group.sort((a, b) => compareBytes(a.key, b.key)))
  return { changes, olderRevision: groups[limit]?.[0]?.revision, compactRevision }
}

/** Finds the changes in the member's index, and reads only the values that are asked for. */
export async function memberHistory(client: KeyCommandClient, query: HistoryQuery): Promise<History> {
  const limit = query.limit + 1
  const newest = new Newest<HistoryChange>(limit)
  let compacted = 0
  const readAt = async (key: Uint8Array, revision: number): Promise<mvccpb.KeyValue | undefined> =>
    (await client.range({ key, revision })).kvs.map(decodeKeyValue)[0]
  const addChanges = async (key: Uint8Array, upTo: number): Promise<void> => {
    const request = messageOf(quoratepb.HistoryRequest, { key, revision: upTo, limit })
    const { revisions, compactRevision } = await client.inspect(methods.history, request)
    compacted = compactRevision
    for (const { revision, deleted } of revisions) {
      newest.add(revision, {
        key,
        revision,
        read: async () => (deleted ? undefined : readAt(key, Math.max(revision, compacted))),
        readBefore: async () => (revision > compacted ? readAt(key, revision - 1) : undefined),
      })
    }
  }
  const addAll = async (keys: readonly Uint8Array[], upTo: number): Promise<void> => {
    for (let i = 0; i < keys.length; i += CALLS_IN_FLIGHT)
      await Promise.all(keys.slice(i, i + CALLS_IN_FLIGHT).map((key) => addChanges(key, upTo)))
  }
  if (!query.isPrefix) await addChanges(query.key, query.revision)
  else {
    // Fetch the history only of keys whose last change is among the newest `limit` revisions. No other can be shown.
    const candidates = new Newest<Uint8Array>(limit)
    const request = messageOf(quoratepb.KeysRequest, { prefix: query.key, deleted: true, limit: PAGE_KEYS })
    let upTo = query.revision
    do {
      const { header, entries, next, compactRevision } = await client.inspect(methods.keys, request)
      upTo ||= header!.revision
      compacted = compactRevision
      const changedLater: Uint8Array[] = []
      for (const { key, modRevision } of entries) {
        if (modRevision > upTo) changedLater.push(copyBytes(key))
        else candidates.add(modRevision, copyBytes(key))
      }
      await addAll(changedLater, upTo)
      request.from = next
    } while (request.from.length > 0)
    await addAll(candidates.groups().flat(), upTo)
  }
  return historyOf(newest, query.limit, compacted)
}

/** Finds the changes in a snapshot file. Their values can be read only while `file` is open. */
export async function fileHistory(file: ByteSource, query: HistoryQuery): Promise<History> {
  const { snapshotHistory } = await import('../../../backup/snapshot/index.ts')
  const newest = new Newest<HistoryChange>(query.limit + 1)
  const last = new TextMap<Key, SnapshotChange>()
  const { compactRevision } = await snapshotHistory(file, query, (change) => {
    const { key, revision } = change
    if (query.revision > 0 && revision > query.revision) return
    const before = last.get(key)
    last.set(key, change)
    newest.add(revision, {
      key: bytesOfKey(key),
      revision,
      read: () => change.read(),
      readBefore: async () => before?.read(),
    })
  })
  return historyOf(newest, query.limit, compactRevision)
}
