// Archives in memory for unit tests: logs whose revision r arrives at hour r, and snapshots without content.

import { concatBytes, EMPTY_BYTES, keyOf, NO_LEASE } from '#src/base/index.ts'
import { encodeKeyValue, etcdserverpb, mvccpb } from '#src/proto/index.ts'
import { memorySource } from '#src/storage/index.ts'
import { fullSnapshotName, logName } from '#src/backup/archive/names.ts'
import { encodeRecord, encodeSeenRevision, encodeStartRecord, RecordKind } from '#src/backup/archive/records.ts'
import type { ArchiveFile, ArchiveReader, ArchiveStore, ArchiveWriter } from '#src/backup/archive/store.ts'
import { bucketOf } from '#src/backup/snapshot/index.ts'
import { History } from './history.ts'

export const HOUR_MS = 3_600_000
const START_MS = 1_000 * HOUR_MS

export const timeOf = (revision: number): number => START_MS + revision * HOUR_MS

/** Record of a revision that changes one key. */
export const putRecord = (revision: number, timeMs: number, value = 'v'): Uint8Array => {
  const event = new mvccpb.Event()
  event.kv = encodeKeyValue(keyOf(Buffer.from('k')), 2, revision, 1, Buffer.from(value), NO_LEASE)
  const response = new etcdserverpb.WatchResponse()
  response.events = [mvccpb.EventCodec.encode(event)]
  return encodeRecord(RecordKind.events, timeMs, etcdserverpb.WatchResponseCodec.encode(response))
}

export class TestingArchive implements ArchiveStore {
  readonly location = 'memory'
  readonly logBytesMax = 1e6
  readonly logAgeMaxMs = HOUR_MS
  readonly appendPauseMs = 0
  readonly aheadBytesMax = 0
  readonly #files = new Map<string, Uint8Array>()

  full(timeline: string, revision: number, timeMs = timeOf(revision)): void {
    this.#files.set(fullSnapshotName(revision, timeMs, timeline), EMPTY_BYTES)
  }

  /** Adds a snapshot with content. */
  async soundFull(timeline: string, revision: number, timeMs = timeOf(revision), hasAuth = false): Promise<void> {
    const history = new History()
    while (history.revision < revision) history.put(['k'], NO_LEASE)
    const auth = bucketOf('auth', [{ key: Buffer.from('authEnabled'), value: Uint8Array.of(Number(hasAuth)) }])
    this.#files.set(fullSnapshotName(revision, timeMs, timeline), await history.snapshot(revision, undefined, [auth]))
  }

  /** `shiftMs` delays the log. */
  log(timeline: string, writer: string, after: number, to: number, shiftMs = 0): void {
    const at = (revision: number): number => timeOf(revision) + shiftMs
    const records = [encodeRecord(RecordKind.start, at(after), encodeStartRecord({ format: 1, cluster: 'c', after }))]
    for (let revision = after + 1; revision <= to; revision++) records.push(putRecord(revision, at(revision)))
    this.#files.set(logName(after, at(after), timeline, writer), concatBytes(records))
  }

  /** Adds a log from words such as `start@0 put@5 seen@15`: records, and their seconds after hour 0. */
  scriptedLog(timeline: string, writer: string, after: number, script: string): void {
    const words = script.split(' ')
    const at = (word: string): number => START_MS + 1000 * Number(word.split('@')[1])
    let revision = after
    const records = words.map((word) => {
      if (word.startsWith('put')) return putRecord(++revision, at(word))
      if (word.startsWith('seen')) return encodeRecord(RecordKind.seen, at(word), encodeSeenRevision(revision))
      return encodeRecord(RecordKind.start, at(word), encodeStartRecord({ format: 1, cluster: 'c', after: revision }))
    })
    this.#files.set(logName(after, at(words[0]!), timeline, writer), concatBytes(records))
  }

  /** Adds bytes to a file, which need not exist. */
  append(name: string, bytes: Uint8Array): void {
    this.#files.set(name, concatBytes([this.#files.get(name) ?? EMPTY_BYTES, bytes]))
  }

  /** Replaces the content of the newest log of a writer. */
  change(writer: string, change: (bytes: Buffer) => Uint8Array): void {
    const name = [...this.#files.keys()].findLast((name) => name.endsWith(`${writer}.events`))!
    this.#files.set(name, change(Buffer.from(this.#files.get(name)!)))
  }

  async list(): Promise<ArchiveFile[]> {
    return [...this.#files].map(([name, { length }]) => ({ name, sizeBytes: length }))
  }

  async open(name: string): Promise<ArchiveReader> {
    const bytes = this.#files.get(name)
    if (bytes === undefined) throw new Error(`${name}: no such file`)
    return { ...memorySource(name, bytes), close: async () => undefined }
  }

  create(): Promise<ArchiveWriter> {
    return Promise.reject(new Error('read only'))
  }

  save(): Promise<string> {
    return Promise.reject(new Error('read only'))
  }

  async remove(name: string): Promise<void> {
    this.#files.delete(name)
  }
}
