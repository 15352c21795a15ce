// Reads segments once, chooses the start snapshot, and collects the entries after it.
//
// Rules (as in etcd's server/storage/wal/wal.go): a later record overrides its own index and drops everything after it;
// the last hard state wins; metadata is the same in every segment; a snapshot is valid once it was committed and its
// record is in the log. The start is the newest such snapshot whose `.snap` file is good. Without one the log is
// replayed from its first entry, or, when that was purged, from the newest snapshot record that has the conf state
// itself (from 3.5 on), with no membership data. The record of a restore is a start even without its file: no entry
// holds the restored keys.
//
// A store that lost its newest batches needs an earlier start: then only snapshots up to its applied index are valid,
// and all entries after them must exist. Otherwise the start is the newest one again.
//
// A checkpoint has no record. It is valid like a snapshot once the log has an entry with its index and term, and that
// entry is committed.
//
// To save memory, entries up to a snapshot that will probably be the start are dropped while reading. If its file turns
// out to be broken, the log is read again without it.

import { copyBytes, EMPTY_BYTES, equalBytes, index, type Index, type Term } from '../../base/index.js'
import type { FileSystem, LogHardState, Logger, LogSnapshot, RecoveredLog } from '../../env/index.js'
import { messageOf, raftpb, walpb } from '../../proto/index.js'
import { listSnapFiles, loadSnapFile, snapFileName, type SnapFileName } from '../snap/snap-directory.js'
import { MalformedRecord, WalCorrupt } from '../format/errors.js'
import { EntrySpans } from './entry-spans.js'
import { RecordType, type RecordVisitor } from './frame.js'
import {
  decodeEntry,
  decodeHardState,
  decodeMetadata,
  EMPTY_HARD_STATE,
  lenient,
  type Metadata,
  type SnapshotRecord,
} from '../format/messages.js'
import { type SegmentName, segmentsFrom } from '../format/segment-name.js'
import { readSegment } from './segment-reader.js'
import { encodeV2Store } from '../snap/v2-store.js'
import { membersOfChange } from './survey.js'

/** Remains of a torn write, from `offset` of the last segment on. */
export interface TornTail {
  readonly path: string
  readonly offset: number
  readonly reason: string
}

export interface Recovery {
  readonly log: RecoveredLog<raftpb.Entry>
  /** Encoded, to be repeated unchanged in later segments. */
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
 * Recovers a log; `startMax` is the highest index at which the start should be, and the caller checks the result.
 * `checkpoint` may be the start too.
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
 * Like `recover`, without reading the segments that end before the start: they are kept for operators and for a store
 * that loses its end. Reads all segments when the newest `.snap` file or checkpoint turns out not to be the start.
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
  // A broken checkpoint has another name by now.
  return recover(fs, directory, segments, snapDirectory, logger, startMax, await checkpoint())
}

const readAll = async (fs: FileSystem, directory: string, segments: readonly SegmentName[], scan: Scan) => {
  let end = { offset: 0, crc: 0, torn: undefined as string | undefined }
  for (const segment of segments) {
    const path = `${directory}/${segment.name}`
    const isLast = segment === segments.at(-1)
    scan.beginSegment(segment)
    end = await readSegment(fs, path, isLast, end.crc, scan)
    // The head was durable before the segment got its name, so no crash can have removed it.
    if (!scan.sawMetadata) throw new WalCorrupt(path, 'no metadata record', end.offset)
  }
  return end
}

interface Start {
  readonly record: SnapshotRecord
  readonly file: SnapFileName | undefined
  /**
   * A leader sent this snapshot in place of entries: the entries after its index, read before the record,
   * are void.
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
  // The record of etcd 3.4 has no conf state.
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
        this.#addSnapshot(lenient(() => walpb.SnapshotCodec.decode(bytes, start, end)))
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

  /** Returns the newest usable start; undefined means the first entry. */
  start(): Start | undefined {
    const max = Math.min(this.#hardState.commit, this.#startMax)
    const committed = this.#snapshots.filter(({ record }) => record.index > 0 && record.index <= max)
    const withFile = committed.findLast(({ file }) => file !== undefined)
    // If the newest file was deleted, an older one may lack the entries that follow it.
    if (withFile !== undefined && withFile.record.index >= this.#floor) return withFile
    if (this.#floor > 0) return committed.findLast(({ record }) => (record.confState?.voters.length ?? 0) > 0)
    const restore = committed.findLast(({ record }) => this.#isRestore(record))
    return restore && { ...restore, changes: this.#entries.slice(0, restore.record.index) }
  }

  /**
   * Tells whether the entries after `base` lead to the end of the log. A received snapshot among them stands for
   * entries that this log never had, or had from a leader that did not commit them. Always true when any start will do.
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
   * Checks the collected entries against the start.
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
   * Drops entries with a smaller term than the snapshot before them, which a received snapshot replaced: nothing in the
   * log has overwritten them yet, but no leader can have committed them.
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
    this.#identity ??= lenient(() => decodeMetadata(raw))
  }
}
