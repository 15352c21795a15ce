// The write side of the log: each batch takes one write and at most one sync; segments are rotated between batches.

import { type Index, formatMs, invariant, errorText } from '../../base/index.js'
import {
  WalFailed,
  type Clock,
  type FileHandle,
  type FileLock,
  type FileSystem,
  type LogEntry,
  type Logger,
  type LogHardState,
  type LogSnapshot,
  type LogStorage,
  type NeededFile,
} from '../../env/index.js'
import {
  neededSnapFiles,
  purgeSnapFiles,
  removeCheckpoints,
  saveSnapFile,
  snapFileName,
} from '../snap/snap-directory.js'
import type { EntrySpans } from './entry-spans.js'
import { RecordType } from './frame.js'
import { encodeSnapshotRecord, isEmptyHardState } from '../format/messages.js'
import { NextSegment } from './next-segment.js'
import { RecordBuffer } from './record-buffer.js'
import { type SegmentName, preparedSegmentName, segmentName, segmentsFrom, segmentsOf } from '../format/segment-name.js'
import { SealedEntries } from './sealed-entries.js'
import { removeSegments } from './segment-removal.js'

/** etcd's value, which is not 64 MiB. */
export const SEGMENT_BYTES = 64_000_000
/**
 * A larger batch is built and written in pieces of about this size, with one sync at the end: building a piece takes a
 * few milliseconds, and the loop is free while it is written.
 */
const PIECE_BYTES = 1024 * 1024
/**
 * Maximum of buffered records that need no sync (commit-only states) and wait for the next durable write; beyond it
 * they are written and synced.
 */
const UNWRITTEN_BYTES_MAX = 64 * 1024
const SLOW_SYNC_MS = 1000
/** Number of steps in which an unneeded segment is removed. */
const REMOVED_PIECES = 64
/** Share of its size at which a segment ends on a tight disk: only whole segments can be removed. */
const TIGHT_SHARE = 1 / 16

export interface WalOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
  /** Called after every durable write with its duration and the bytes written since the last call. */
  readonly onSync?: (durationMs: number, writtenBytes: number) => void
  /** Default: 64,000,000. A multiple of 8. */
  readonly segmentBytes?: number
  /** Reports a lack of disk space. Segments are then short, and no zeros are written ahead. */
  readonly isTight?: () => boolean
}

/** A segment locked by this process. */
export interface LockedSegment extends SegmentName {
  readonly lock: FileLock
  /** Final size, if this process has ended the segment. */
  sizeBytes?: number
}

/** State of `Wal` at the end of a log, which is durable. */
export interface WalState {
  readonly fs: FileSystem
  readonly directory: string
  readonly snapDirectory: string
  readonly metadata: Uint8Array
  /** Segments, oldest first; `file` is open on the last one. */
  readonly segments: readonly LockedSegment[]
  readonly file: FileHandle
  readonly offset: number
  readonly crc: number
  readonly hardState: LogHardState
  readonly lastIndex: Index
  readonly spans: EntrySpans
  /** The snapshot from which recovery started; undefined for a checkpoint. */
  readonly snapshot: LogSnapshot | undefined
  readonly checkpoint: LogSnapshot | undefined
}

/** The content of one call. */
interface Work {
  readonly entries: readonly LogEntry[]
  readonly hardState: LogHardState | undefined
  readonly snapshot: LogSnapshot | undefined
  /** The snapshot replaces the log: its file is written first, then its record, then the rest. */
  readonly replaces: boolean
  readonly mustSync: boolean
}

interface Job extends Work {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

const SETTLED = Promise.resolve()

/** Reports whether a batch fits in one piece and has no snapshots. */
const isPlain = (batch: readonly Job[]): boolean => {
  let bytes = 0
  for (const { entries, snapshot } of batch) {
    if (snapshot !== undefined) return false
    for (const { data } of entries) bytes += data.length
  }
  return bytes < PIECE_BYTES
}

/**
 * Callers bound the number of waiting jobs: each awaits its promise, and consensus limits the proposals in flight.
 *
 * Invariant: `#records` holds exactly the bytes that follow in the file at `#flushedTo`; they are not written yet. A
 * state that only moves the commit index waits there for the next durable write: a write of its own would be a trip
 * through the thread pool for data that may be lost anyway. So does the sync mark (tail.ts), which is added only when
 * all bytes before it are durable.
 */
export class Wal implements LogStorage {
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #snapDirectory: string
  readonly #metadata: Uint8Array
  readonly #options: WalOptions
  readonly #segmentBytes: number
  readonly #records: RecordBuffer
  /** Encrypts the entries; undefined in a plain log. */
  readonly #sealed: SealedEntries | undefined
  readonly #spans: EntrySpans
  /** End of the last durable batch. */
  readonly #durable: { sequence: number; offset: number }
  #keptAfter: Index | undefined
  #segments: LockedSegment[]
  #file: FileHandle
  #next: NextSegment
  /** File offset of the first byte in `#records`. */
  #flushedTo: number
  /** The segment may have zeros written ahead. One that began on a tight disk has none. */
  #mayHaveZeros: boolean
  #bytesSinceSync = 0
  #lastSyncBytes = 0
  /** The last hard state written, and the last one accepted for writing. */
  #hardState: LogHardState
  #acceptedState: LogHardState
  /** The last index written, and the last one accepted, which names the next segment and bounds the next entry. */
  #lastIndex: number
  #acceptedIndex: number
  /**
   * The snapshot from which a recovery would start. There may be newer files: those of received snapshots whose records
   * a crash cut off.
   */
  #snapshot: LogSnapshot | undefined
  #checkpoint: LogSnapshot | undefined
  /** Index of the last snapshot record that this process has accepted for writing. */
  #acceptedSnapshot = 0

  #waiting: Job[] = []
  /** Jobs of the write in progress; empty during a rotation. */
  #batch: readonly Job[] = []
  #isDriving = false
  #onIdle: (() => void) | undefined
  #syncStartedMs = 0
  #failure: WalFailed | undefined
  #closing: Promise<void> | undefined

  constructor(state: WalState, options: WalOptions) {
    this.#fs = state.fs
    this.#directory = state.directory
    this.#snapDirectory = state.snapDirectory
    this.#metadata = state.metadata
    this.#options = options
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES
    this.#records = new RecordBuffer(state.crc)
    this.#records.addCrc()
    this.#sealed = state.fs.sealer && new SealedEntries(state.fs.sealer, this.#records)
    this.#segments = [...state.segments]
    this.#spans = state.spans
    this.#durable = { sequence: state.segments.at(-1)!.sequence, offset: state.offset }
    this.#file = state.file
    this.#flushedTo = state.offset
    this.#mayHaveZeros = options.isTight?.() !== true
    this.#hardState = this.#acceptedState = state.hardState
    this.#lastIndex = this.#acceptedIndex = state.lastIndex
    this.#snapshot = state.snapshot
    this.#checkpoint = state.checkpoint
    this.#next = this.#prepareNext()
  }

  /** An empty call keeps its place in the order of calls: its promise settles after those before it. */
  append(hardState: LogHardState | undefined, entries: readonly LogEntry[], savesCommit = false): Promise<void> {
    const state = hardState === undefined || isEmptyHardState(hardState) ? undefined : hardState
    let mustSync = savesCommit || entries.length > 0
    if (state !== undefined) {
      mustSync ||= state.term !== this.#acceptedState.term || state.vote !== this.#acceptedState.vote
    }
    const isForLater = !mustSync && !this.#isDriving && this.#records.length <= UNWRITTEN_BYTES_MAX
    if (isForLater) return this.#refusal() ?? this.#keepForLater(state)
    return this.#submit({ hardState: state, entries, snapshot: undefined, replaces: false, mustSync })
  }

  /** Fast path for every second call of a lone put: nothing is waiting, and nothing has to be written. */
  #keepForLater(state: LogHardState | undefined): Promise<void> {
    if (state !== undefined) {
      this.#acceptedState = state
      this.#addHardState(state)
    }
    return SETTLED
  }

  /**
   * Saves a snapshot of entries that are already in this log; `append` calls made before it resolves may come before
   * it. Writes no record after that of a newer snapshot, because etcd 3.7 starts from the last record.
   */
  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    await this.#refusal()
    await saveSnapFile(this.#fs, this.#snapDirectory, snapshot)
    const recorded = snapshot.index < this.#acceptedSnapshot ? undefined : snapshot
    await this.#submit({ hardState: undefined, entries: [], snapshot: recorded, replaces: false, mustSync: true })
    this.#noteSnapshot(snapshot)
  }

  saveCommit(): Promise<void> {
    return this.#submit({ hardState: undefined, entries: [], snapshot: undefined, replaces: false, mustSync: true })
  }

  async saveCheckpoint(snapshot: LogSnapshot): Promise<void> {
    // A checkpoint takes effect when the commit index on disk has reached it.
    await this.saveCommit()
    await saveSnapFile(this.#fs, this.#snapDirectory, snapshot, 'checkpoint')
    this.#checkpoint = snapshot
    await removeCheckpoints(this.#fs, this.#snapDirectory, snapshot.index - 1)
  }

  async install(
    snapshot: LogSnapshot,
    hardState: LogHardState | undefined,
    entries: readonly LogEntry[],
  ): Promise<void> {
    await this.#submit({ hardState, entries, snapshot, replaces: true, mustSync: true })
    this.#noteSnapshot(snapshot)
    await this.release(snapshot.index)
  }

  async release(index: Index): Promise<void> {
    const kept = segmentsFrom(this.#segments, index)
    const released = this.#segments.slice(0, -kept.length)
    this.#segments = kept
    for (const { lock } of released) await lock.release()
  }

  async purge(maxSegments: number, maxSnapshots: number): Promise<void> {
    if (maxSegments > 0) {
      const segments = segmentsOf(await this.#fs.list(this.#directory))
      const surplus = segments.slice(0, Math.max(0, segments.length - maxSegments))
      const kept = this.#keptAfter === undefined ? undefined : this.#spans.sequenceFrom(this.#keptAfter + 1)
      const unneeded = surplus.filter(
        ({ sequence }) => sequence < Math.min(this.#segments[0]!.sequence, kept ?? Infinity),
      )
      this.#spans.dropThrough(unneeded.at(-1)?.sequence ?? -1)
      const names = unneeded.map(({ name }) => name)
      await removeSegments(this.#fs, this.#directory, names, Math.ceil(this.#segmentBytes / REMOVED_PIECES))
      for (const name of names) this.#options.logger.info('purged', { path: `${this.#directory}/${name}` })
    }
    // After a start from a checkpoint, any file may be that of the last record.
    if (this.#snapshot === undefined) return
    await removeCheckpoints(this.#fs, this.#snapDirectory, this.#snapshot.index)
    const needed = snapFileName(this.#snapshot.term, this.#snapshot.index)
    for (const name of await purgeSnapFiles(this.#fs, this.#snapDirectory, maxSnapshots, needed)) {
      this.#options.logger.info('purged', { path: `${this.#snapDirectory}/${name}` })
    }
  }

  keepAfter(index: Index | undefined): void {
    this.#keptAfter = index
  }

  bytesAfter(index: Index): number | undefined {
    return index >= this.#lastIndex ? 0 : this.#spans.bytesFrom(index + 1)
  }

  read(from: Index): Promise<readonly LogEntry[]> {
    return this.#spans.read(this.#fs, this.#directory, from, this.#durable)
  }

  async neededFiles(): Promise<readonly NeededFile[]> {
    const files = segmentsFrom(this.#segments, this.#checkpoint?.index ?? 0).map(({ name, sequence, sizeBytes }) => ({
      path: `${this.#directory}/${name}`,
      sizeBytes: sequence === this.#durable.sequence ? this.#durable.offset : sizeBytes,
      isAppended: sequence === this.#durable.sequence,
    }))
    return [...files, ...neededSnapFiles(this.#fs, this.#snapDirectory, this.#snapshot, this.#checkpoint)]
  }

  /** Writes and syncs everything appended, then closes files and locks. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  #submit(work: Work): Promise<void> {
    const refusal = this.#refusal()
    if (refusal !== undefined) return refusal
    this.#accept(work)
    const { entries, hardState, snapshot, replaces, mustSync } = work
    return new Promise((resolve, reject) => {
      // Set field by field: with a spread each job had a layout of its own, which cost a twentieth of a lone put's
      // time.
      this.#waiting.push({ entries, hardState, snapshot, replaces, mustSync, resolve, reject })
      if (this.#isDriving) return
      this.#isDriving = true
      // Start in a microtask, so that all appends of this turn share one write.
      void SETTLED.then(this.#drive)
    })
  }

  #noteSnapshot(snapshot: LogSnapshot): void {
    if (snapshot.index > (this.#snapshot?.index ?? 0)) this.#snapshot = snapshot
  }

  #refusal(): Promise<void> | undefined {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    return this.#closing === undefined ? undefined : Promise.reject(new WalFailed('the log is closed'))
  }

  #accept({ entries, hardState, snapshot, replaces }: Work): void {
    if (snapshot !== undefined) {
      this.#acceptedSnapshot = snapshot.index
      this.#acceptedIndex = replaces ? snapshot.index : Math.max(this.#acceptedIndex, snapshot.index)
    }
    if (entries.length > 0) {
      const first = entries[0]!.index
      invariant(first >= 1 && first <= this.#acceptedIndex + 1, 'entry % follows entry %', first, this.#acceptedIndex)
      for (let i = 1; i < entries.length; i++) {
        invariant(entries[i]!.index === first + i, 'entry % follows entry %', entries[i]!.index, first + i - 1)
      }
      this.#acceptedIndex = first + entries.length - 1
    }
    if (hardState !== undefined) this.#acceptedState = hardState
  }

  /**
   * Writes batches until nothing is waiting. The usual path consists of preallocated callbacks: asynchronous functions
   * left 3 KB of garbage per write of a lone put, a sixth of a follower's total.
   */
  readonly #drive = (): void => {
    while (this.#waiting.length > 0) {
      this.#batch = this.#waiting
      this.#waiting = []
      let writing: Promise<void> | undefined
      try {
        writing = this.#write(this.#batch)
      } catch (error) {
        this.#fail(error)
        return
      }
      if (writing !== undefined) {
        writing.then(this.#onWritten, this.#onFailed)
        return
      }
      if (!this.#settle()) return
    }
    this.#isDriving = false
    this.#onIdle?.()
  }

  readonly #onWritten = (): void => {
    if (this.#settle()) this.#drive()
  }

  readonly #onFailed = (error: unknown): void => {
    this.#fail(error)
  }

  /** Settles the written batch. False when a rotation follows, which continues by itself. */
  #settle(): boolean {
    const batch = this.#batch
    this.#batch = []
    this.#durable.offset = this.#flushedTo
    for (const job of batch) job.resolve()
    const isTight = this.#options.isTight?.() === true
    if (isTight) this.#next.dropZeros()
    // The rotation also cuts off the zeros of this segment.
    const endBytes = !isTight ? this.#segmentBytes : this.#mayHaveZeros ? 0 : this.#segmentBytes * TIGHT_SHARE
    if (this.#flushedTo + this.#records.length >= endBytes) {
      this.#mayHaveZeros = !isTight
      this.#rotate().then(this.#drive, this.#onFailed)
      return false
    }
    if (!isTight) this.#next.fillAhead(this.#flushedTo, this.#lastSyncBytes)
    return true
  }

  /** Writes a batch; undefined when nothing has to be written now. */
  #write(batch: readonly Job[]): Promise<void> | undefined {
    if (!isPlain(batch)) return this.#writeInSteps(batch)
    let mustSync = false
    for (const job of batch) {
      mustSync ||= job.mustSync
      for (const entry of job.entries) this.#addEntry(entry)
      this.#sealed?.flush()
      if (job.hardState !== undefined) this.#addHardState(job.hardState)
    }
    return mustSync || this.#records.length > UNWRITTEN_BYTES_MAX ? this.#writeDurably(false) : undefined
  }

  /** Writes a batch with snapshots, or larger than one piece. */
  async #writeInSteps(batch: readonly Job[]): Promise<void> {
    let mustSync = false
    let inPieces = false
    for (const job of batch) {
      const { entries, hardState, snapshot } = job
      mustSync ||= job.mustSync
      if (snapshot !== undefined && job.replaces) {
        await this.#beginAt(snapshot, hardState, inPieces)
        inPieces = false
      }
      for (const entry of entries) {
        if (entry.data.length > PIECE_BYTES && this.#sealed === undefined) {
          inPieces = true
          await this.#writeUncopied(entry)
          continue
        }
        this.#addEntry(entry)
        if (this.#records.length < PIECE_BYTES) continue
        inPieces = true
        await this.#writePiece()
      }
      this.#sealed?.flush()
      if (hardState !== undefined) this.#addHardState(hardState)
      if (snapshot !== undefined && !job.replaces) {
        this.#records.addRaw(RecordType.snapshot, encodeSnapshotRecord(snapshot))
        this.#lastIndex = Math.max(this.#lastIndex, snapshot.index)
      }
    }
    if (mustSync || this.#records.length > UNWRITTEN_BYTES_MAX) await this.#writeDurably(inPieces)
  }

  /** Writes the data of a large entry from where it is: a copy would hold up the event loop. */
  async #writeUncopied(entry: LogEntry): Promise<void> {
    this.#noteEntry(entry)
    const padding = this.#records.addEntryHead(entry)
    await this.#writePiece()
    await this.#file.write(entry.data, this.#flushedTo)
    this.#flushedTo += entry.data.length
    this.#bytesSinceSync += entry.data.length
    this.#records.addPadding(padding)
  }

  #addEntry(entry: LogEntry): void {
    this.#noteEntry(entry)
    if (this.#sealed === undefined) this.#records.addEntry(entry)
    else this.#sealed.addEntry(entry)
  }

  /** Called before the record of an entry is added. */
  #noteEntry({ index, data }: LogEntry): void {
    const segment = this.#segments[this.#segments.length - 1]!
    this.#spans.note(index, data.length, segment, this.#flushedTo + this.#records.length, this.#records.crc)
    this.#lastIndex = index
  }

  #addHardState(hardState: LogHardState): void {
    this.#records.addHardState(hardState)
    this.#hardState = hardState
  }

  /**
   * Continues the log after a received snapshot. File and record of the snapshot are durable before anything that needs
   * them. A state that commits exactly the snapshot comes next: wherever a crash cuts the rest, the log is valid.
   */
  async #beginAt(snapshot: LogSnapshot, hardState: LogHardState | undefined, afterPieces: boolean): Promise<void> {
    await saveSnapFile(this.#fs, this.#snapDirectory, snapshot)
    this.#records.addRaw(RecordType.snapshot, encodeSnapshotRecord(snapshot))
    await this.#writeDurably(afterPieces)
    this.#lastIndex = snapshot.index
    this.#hardState = { ...(hardState ?? this.#hardState), commit: snapshot.index }
    this.#records.addHardState(this.#hardState)
  }

  async #writePiece(): Promise<void> {
    await this.#file.write(this.#records.view(), this.#flushedTo)
    this.#bytesSinceSync += this.#records.length
    this.#forgetWritten()
  }

  /** @param afterPieces earlier pieces of the batch are in the file without being durable. */
  #writeDurably(afterPieces: boolean): Promise<void> {
    this.#syncStartedMs = this.#options.clock.monotonicMs()
    this.#bytesSinceSync += this.#records.length
    const file = this.#file
    const written = afterPieces
      ? file.write(this.#records.view(), this.#flushedTo).then(() => file.syncData())
      : file.writeDurably(this.#records.view(), this.#flushedTo)
    return written.then(this.#onDurable)
  }

  readonly #onDurable = (): void => {
    const { clock, onSync, logger } = this.#options
    this.#forgetWritten()
    this.#records.addCrc()
    const tookMs = clock.monotonicMs() - this.#syncStartedMs
    this.#lastSyncBytes = this.#bytesSinceSync
    onSync?.(tookMs, this.#bytesSinceSync)
    this.#bytesSinceSync = 0
    if (tookMs > SLOW_SYNC_MS) logger.warn('slow fdatasync', { took: formatMs(tookMs), 'expected-duration': '1s' })
  }

  #forgetWritten(): void {
    this.#flushedTo += this.#records.length
    this.#records.clear()
  }

  /**
   * Ends the segment and continues in the prepared file, which gets its final name once its head is durable: a segment
   * with a name always has a head.
   */
  async #rotate(): Promise<void> {
    const old = this.#file
    if (this.#records.length > 0) await this.#writePiece()
    await old.truncate(this.#flushedTo)
    await old.syncData()
    this.#segments.at(-1)!.sizeBytes = this.#flushedTo

    const next = this.#next
    this.#file = await next.take()
    await old.close()

    this.#flushedTo = 0
    this.#records.addCrc()
    this.#records.addRaw(RecordType.metadata, this.#metadata)
    if (!isEmptyHardState(this.#hardState)) this.#records.addHardState(this.#hardState)
    await this.#writeDurably(false)
    const sequence = this.#segments.at(-1)!.sequence + 1
    const index = this.#lastIndex + 1
    const name = segmentName(sequence, index)
    const path = `${this.#directory}/${name}`
    await this.#fs.rename(next.path, path)
    await this.#fs.syncDirectory(this.#directory)
    // Lock the file now: lock files are named after it on some systems. The previous segments keep other processes out
    // until then.
    const lock = await this.#fs.lock(path)
    this.#segments.push({ name, sequence, index, lock })
    Object.assign(this.#durable, { sequence, offset: this.#flushedTo })
    this.#next = this.#prepareNext()
    this.#options.logger.info('created a new WAL segment', { path })
  }

  #prepareNext(): NextSegment {
    const nextSequence = this.#segments.at(-1)!.sequence + 1
    return new NextSegment(this.#fs, `${this.#directory}/${preparedSegmentName(nextSequence)}`, this.#segmentBytes)
  }

  #fail(cause: unknown): void {
    const why = errorText(cause)
    this.#failure = new WalFailed(`${this.#directory}: the log failed: ${why}`, cause)
    const doomed = [...this.#batch, ...this.#waiting]
    this.#batch = []
    this.#waiting = []
    this.#isDriving = false
    for (const job of doomed) job.reject(this.#failure)
    this.#onIdle?.()
  }

  async #close(): Promise<void> {
    if (this.#isDriving) await new Promise<void>((resolve) => (this.#onIdle = resolve))
    try {
      if (this.#failure === undefined) {
        if (this.#records.length > 0) await this.#writePiece()
        await this.#file.syncData()
      }
    } finally {
      await this.#giveBack()
    }
  }

  async #giveBack(): Promise<void> {
    const steps = [
      () => this.#next.discard(),
      () => this.#file.close(),
      ...this.#segments.map(
        ({ lock }) =>
          () =>
            lock.release(),
      ),
    ]
    const failures: Error[] = []
    for (const step of steps) await step().catch((error: unknown) => failures.push(error as Error))
    if (failures[0] !== undefined && this.#failure === undefined) throw failures[0]
  }
}
