// Recovers the WAL: reads its segments, chooses the snapshot to start from, and collects the entries after it.
//
// The rules are those of etcd's server/storage/wal/wal.go:
// - A later entry replaces an earlier one with its index, and drops everything after that.
// - The last hard state wins, and the metadata must be the same in every segment.
// - A snapshot is valid once its record is in the log and its index is committed.
//
// The start is the newest valid snapshot with a good `.snap` file. Without one, the log is replayed from its first
// entry. If that was purged, the start is the newest snapshot record that holds a conf state (from etcd 3.5 on), with
// no membership data. A restore's record is a start even without its file, because no entry holds the restored keys.
// So is a record whose term differs from that of the entry at its index, as after the jump of a forced cluster.
//
// A store that lost its newest batches needs an earlier start. Then only snapshots up to its applied index count, and
// all entries after them must exist. If they do not, the newest snapshot is chosen after all.
//
// A checkpoint is a snapshot file without a record. It is valid once the log has a committed entry with its index and
// term.
//
// To save memory, entries up to a snapshot that will probably be the start are dropped while reading. If its file turns
// out to be broken, the log is read again without it.

import { copyBytes, EMPTY_BYTES, equalBytes, index, type Index, type Term } from '../../base/index.ts'
import type { FileSystem, LogHardState, Logger, LogSnapshot, RecoveredLog } from '../../env/index.ts'
import { messageOf, raftpb, walpb } from '../../proto/index.ts'
import { listSnapFiles, loadSnapFile, snapFileName, type SnapFileName } from '../snap/snap-directory.ts'
import { MalformedRecord, WalCorrupt } from '../format/errors.ts'
import { EntrySpans } from './entry-spans.ts'
import { RecordType, type RecordVisitor } from './frame.ts'
import {
  decodeEntry,
  decodeHardState,
  decodeMetadata,
  EMPTY_HARD_STATE,
  rethrowAsMalformedRecord,
  type Metadata,
  type SnapshotRecord,
} from '../format/messages.ts'
import { type SegmentName, segmentsFrom } from '../format/segment-name.ts'
import { readSegment } from './segment-reader.ts'
import { encodeV2Store } from '../snap/v2-store.ts'
import { membersOfChange } from './survey.ts'

/** Remains of a torn write, from `offset` of the last segment on. */
export interface TornTail {
  readonly path: string
  readonly offset: number
  readonly reason: string
}

export interface Recovery {
  readonly log: RecoveredLog<raftpb.Entry>
  /** The encoded metadata record, which every new segment repeats unchanged. */
  readonly metadata: Uint8Array
  /** Index of the last entry, or of the snapshot if that is higher. */
  readonly lastIndex: Index
  /** End of the valid records in the last segment, and the running CRC there. */
  readonly endOffset: number
  readonly crc: number
  readonly spans: EntrySpans
  readonly tail: TornTail | undefined
}

/**
 * Recovers a log from `segments`, starting at a snapshot or at `checkpoint`. It prefers a start at or below `startMax`,
 * but falls back to a later one, so the caller must check the result.
 * @throws WalCorrupt
 */
export const recover = async (
  fs: FileSystem,
  directory: string,
  segments: readonly SegmentName[],
  snapDirectory: string,
  logger: Logger,
  startMax: number = Infinity,
  checkpoint?: SnapFileName,
): Promise<Recovery> => {
  let files = await listSnapFiles(fs, snapDirectory)
  if (checkpoint !== undefined) files.push(checkpoint)
  for (;;) {
    const scan = new Scan(files, startMax)
    const end = await readAll(fs, directory, segments, scan)
    const lastPath = `${directory}/${segments.at(-1)!.name}`
    const start = scan.start()
    const snapshot = start === undefined ? undefined : await loadStart(fs, snapDirectory, start, logger)
    if (snapshot === 'broken') {
      files = files.filter((file) => file !== start?.file)
      continue
    }
    if (!scan.isWholeBehind(snapshot?.index ?? 0)) return recover(fs, directory, segments, snapDirectory, logger)
    const log = scan.finish(lastPath, snapshot, start)
    const lastIndex = log.entries.at(-1)?.index ?? log.snapshot?.index ?? index(0)
    const tail = end.torn === undefined ? undefined : { path: lastPath, offset: end.offset, reason: end.torn }
    return { log, metadata: scan.metadata!, lastIndex, endOffset: end.offset, crc: end.crc, spans: scan.spans, tail }
  }
}

/**
 * Like `recover`, but skips the segments before the newest `.snap` file or checkpoint. They remain only for operators,
 * and for a store that loses its latest commits. If recovery cannot start from that file, all segments are read.
 */
export const recoverFromSnapshot = async (
  fs: FileSystem,
  directory: string,
  segments: readonly SegmentName[],
  snapDirectory: string,
  logger: Logger,
  startMax: number = Infinity,
): Promise<Recovery> => {
  const isAllowed = ({ index }: SnapFileName): boolean => index <= startMax
  const snap = (await listSnapFiles(fs, snapDirectory)).find(isAllowed)
  const checkpoint = async (): Promise<SnapFileName | undefined> =>
    (await listSnapFiles(fs, snapDirectory, 'checkpoint')).find(isAllowed)
  const newest = await checkpoint()
  const start = newest !== undefined && newest.index > (snap?.index ?? 0) ? newest : snap
  const needed = segmentsFrom(segments, start?.index ?? 0)
  if (needed.length < segments.length) {
    try {
      const recovery = await recover(fs, directory, needed, snapDirectory, logger, startMax, newest)
      const { snapshot } = recovery.log
      const hasFile = await fs.exists(`${snapDirectory}/${start!.name}`)
      if (hasFile && snapshot?.index === start!.index) return recovery
    } catch (error) {
      if (!(error instanceof WalCorrupt)) throw error
    }
  }
  // List the checkpoints again: the attempt above has renamed the newest if it was corrupt.
  return recover(fs, directory, segments, snapDirectory, logger, startMax, await checkpoint())
}

const readAll = async (fs: FileSystem, directory: string, segments: readonly SegmentName[], scan: Scan) => {
  let end = { offset: 0, crc: 0, torn: undefined as string | undefined }
  for (const segment of segments) {
    const path = `${directory}/${segment.name}`
    const isLast = segment === segments.at(-1)
    scan.beginSegment(segment)
    end = await readSegment(fs, path, isLast, end.crc, scan)
    // Missing metadata is corruption, not a torn write: a segment gets its name only after that record is durable.
    if (!scan.sawMetadata) throw new WalCorrupt(path, 'no metadata record', end.offset)
  }
  return end
}

interface Start {
  readonly record: SnapshotRecord
  readonly file: SnapFileName | undefined
  /**
   * Whether the snapshot came from a leader and replaced the log. All entries written before its record are then
   * invalid, even those with higher indexes.
   */
  readonly replaces: boolean
  /** Number of entries read before the record. */
  readonly entriesBefore: number
  /** Entries that add the initial members, for a restore whose file is missing. */
  readonly changes?: readonly raftpb.Entry[]
}

const loadStart = async (
  fs: FileSystem,
  directory: string,
  { record, file, changes }: Start,
  logger: Logger,
): Promise<LogSnapshot | 'broken'> => {
  if (file !== undefined) return (await loadSnapFile(fs, directory, file, logger)) ?? 'broken'
  const { index, term, confState } = record
  logger.warn('snapshot record without usable snap file', { 'snapshot-index': index, 'snapshot-term': term })
  if (changes === undefined) return { index, term, confState: confState!, data: EMPTY_BYTES }
  // Derive the configuration from the entries, because the snapshot record of etcd 3.4 has none.
  const members = changes.flatMap(membersOfChange)
  const initial = messageOf(raftpb.ConfState, { voters: members.map(({ id }) => id) })
  return { index, term, confState: initial, data: encodeV2Store({ members, removed: [], clusterVersion: undefined }) }
}

/** State of reading a log. */
class Scan implements RecordVisitor {
  metadata: Uint8Array | undefined
  sawMetadata = false
  readonly spans = new EntrySpans()
  /** Position of the current record. */
  #segment: SegmentName | undefined
  #offset = 0
  #crc = 0
  readonly #files: ReadonlyMap<string, SnapFileName>
  readonly #checkpoint: SnapFileName | undefined
  readonly #startMax: number
  readonly #snapshots: Start[] = []
  #identity: Metadata | undefined
  #hardState: LogHardState = EMPTY_HARD_STATE
  /** Entries from `#floor + 1` on, without gap. */
  #entries: raftpb.Entry[] = []
  #floor = 0
  /** Entries up to here are not needed: a committed snapshot with a file covers them. */
  #prunedTo = 0
  #entriesRead = 0

  constructor(files: readonly SnapFileName[], startMax: number) {
    this.#files = new Map(files.map((file) => [file.name, file]))
    this.#checkpoint = files.find(({ kind }) => kind === 'checkpoint')
    this.#startMax = startMax
  }

  beginSegment(segment: SegmentName): void {
    this.#segment = segment
    this.sawMetadata = false
  }

  locate(offset: number, crc: number): void {
    this.#offset = offset
    this.#crc = crc
  }

  visit(type: number, bytes: Uint8Array, start: number, end: number): void {
    switch (type) {
      case RecordType.entry:
        this.#addEntry(decodeEntry(bytes, start, end))
        break
      case RecordType.state:
        this.#hardState = decodeHardState(bytes, start, end)
        this.#prune()
        break
      case RecordType.snapshot:
        this.#addSnapshot(rethrowAsMalformedRecord(() => walpb.SnapshotCodec.decode(bytes, start, end)))
        break
      case RecordType.metadata:
        this.#addMetadata(copyBytes(bytes.subarray(start, end)))
        break
      case RecordType.crc:
        break
      default:
        throw new MalformedRecord(`unexpected record type ${type}`)
    }
  }

  /** Returns the newest snapshot from which recovery can start; undefined to start from the first entry. */
  start(): Start | undefined {
    const max = Math.min(this.#hardState.commit, this.#startMax)
    const committed = this.#snapshots.filter(({ record }) => record.index > 0 && record.index <= max)
    const withFile = committed.findLast(({ file }) => file !== undefined)
    // A snapshot that contradicts the entry at its index holds changes that no replay gives, even if its file is lost.
    const contradicting = committed.findLast(
      ({ record }) => (this.#entries[record.index - this.#floor - 1]?.term ?? record.term) !== record.term,
    )
    if (contradicting !== undefined && contradicting.record.index > (withFile?.record.index ?? 0)) return contradicting
    // If the newest `.snap` file was deleted, an older one is usable only if the entries after it are still in the log.
    if (withFile !== undefined && withFile.record.index >= this.#floor) return withFile
    if (this.#floor > 0) return committed.findLast(({ record }) => (record.confState?.voters.length ?? 0) > 0)
    const restore = committed.findLast(({ record }) => this.#isRestore(record))
    return restore && { ...restore, changes: this.#entries.slice(0, restore.record.index) }
  }

  /**
   * Tells whether replaying the entries after `base` gives the full state. It does not if a later snapshot was received
   * or restored, since that holds changes which are in no entry of this log. Always true without a `startMax`.
   */
  isWholeBehind(base: number): boolean {
    if (this.#startMax === Infinity) return true
    if (base > this.#startMax || this.#floor > base) return false
    return !this.#snapshots.some(({ record, replaces }) => record.index > base && (replaces || this.#isRestore(record)))
  }

  /**
   * Tells whether a restore wrote this snapshot, right after the entries that add the initial members. It stands for
   * the restored keys, which are in no entry.
   */
  #isRestore({ index, term }: SnapshotRecord): boolean {
    if (this.#identity?.origin === 'empty') return false
    const isChange = ({ type }: raftpb.Entry): boolean => type === raftpb.EntryType.EntryConfChange
    return term === 1 && this.#floor === 0 && this.#entries.slice(0, index).every(isChange)
  }

  /**
   * Validates the entries after the start snapshot, and returns the recovered log.
   * @throws WalCorrupt
   */
  finish(path: string, snapshot: LogSnapshot | undefined, start: Start | undefined): RecoveredLog<raftpb.Entry> {
    const base = snapshot?.index ?? 0
    if (this.#floor > base && this.#entries.length > 0) {
      throw new WalCorrupt(path, `entries ${base + 1} to ${this.#floor} are missing and no snapshot covers them`)
    }
    const isLast = start?.replaces === true && start.entriesBefore === this.#entriesRead
    const behind = isLast ? [] : this.#entries.slice(Math.max(0, base - this.#floor))
    const entries = this.#withoutStale(behind, snapshot?.term)
    for (let i = 1; i < entries.length; i++) {
      const entry = entries[i]!
      if (entry.term < entries[i - 1]!.term) throw new WalCorrupt(path, `term goes back at entry ${entry.index}`)
    }
    const lastIndex = base + entries.length
    const { commit } = this.#hardState
    if (commit > lastIndex)
      throw new WalCorrupt(path, `committed index ${commit} is behind the last entry ${lastIndex}`)
    const log = { ...this.#identity!, hardState: this.#hardState, snapshot, entries }
    return start?.file?.kind === 'checkpoint' ? { ...log, isCheckpoint: true } : log
  }

  /**
   * Drops the entries after a snapshot if they begin with a lower term than the snapshot's. They are left over from the
   * log that a received snapshot replaced: nothing has overwritten them yet, but they cannot have been committed.
   */
  #withoutStale(entries: raftpb.Entry[], snapshotTerm: Term | undefined): raftpb.Entry[] {
    const first = entries[0]
    return first !== undefined && snapshotTerm !== undefined && first.term < snapshotTerm ? [] : entries
  }

  #addEntry(entry: raftpb.Entry): void {
    this.spans.note(entry.index, entry.data.length, this.#segment!, this.#offset, this.#crc)
    if (entry.index <= this.#prunedTo) return
    this.#entriesRead++
    const pos = entry.index - this.#floor - 1
    if (pos < 0 || (this.#entriesRead === 1 && pos > 0)) this.#restartAt(entry.index)
    else if (pos > this.#entries.length) {
      // Only a snapshot from the leader allows a gap before an entry.
      const covered = this.#snapshots.some(({ record }) => record.index + 1 >= entry.index)
      if (!covered) {
        throw new MalformedRecord(`entry ${entry.index} follows entry ${this.#floor + this.#entries.length}`)
      }
      this.#restartAt(entry.index)
    } else this.#entries.length = pos
    this.#entries.push(entry)
    const checkpoint = this.#checkpoint
    if (checkpoint?.index === entry.index && checkpoint.term === entry.term) {
      this.#addSnapshot({ index: entry.index, term: entry.term, confState: undefined }, checkpoint)
    }
  }

  #restartAt(index: number): void {
    this.#entries = []
    this.#floor = index - 1
  }

  #addSnapshot(record: SnapshotRecord, checkpoint?: SnapFileName): void {
    const { index, term } = record
    const pos = index - this.#floor - 1
    const replaces = pos >= 0 && this.#entries[pos]?.term !== term
    const file = checkpoint ?? this.#files.get(snapFileName(term, index))
    // A member's own snapshot may be recorded after one that it received meanwhile: sort by index.
    const at = this.#snapshots.findLastIndex((before) => before.record.index <= index) + 1
    this.#snapshots.splice(at, 0, { record, file, replaces, entriesBefore: this.#entriesRead })
    this.#prune()
  }

  #prune(): void {
    for (let i = this.#snapshots.length - 1; i >= 0; i--) {
      const { record, file } = this.#snapshots[i]!
      if (record.index <= this.#prunedTo) return
      if (record.index > Math.min(this.#hardState.commit, this.#startMax) || file === undefined) continue
      this.#prunedTo = record.index
      if (this.#prunedTo > this.#floor) {
        this.#entries.splice(0, this.#prunedTo - this.#floor)
        this.#floor = this.#prunedTo
      }
      return
    }
  }

  #addMetadata(raw: Uint8Array): void {
    if (this.metadata !== undefined && !equalBytes(this.metadata, raw))
      throw new MalformedRecord('conflicting metadata')
    this.sawMetadata = true
    this.metadata = raw
    this.#identity ??= rethrowAsMalformedRecord(() => decodeMetadata(raw))
  }
}
