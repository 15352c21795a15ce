// Scans a change log to find which revisions it holds, when they arrived, and which bytes are corrupt.
//
// A server sends a large revision in several watch responses (fragments). In archives of releases up to 0.6.0, a new
// log may begin between two of them. Only the end of the earlier log shows such a split revision; `readRevisionRun`
// joins it.

import { EMPTY_BYTES } from '../../base/index.ts'
import { etcdserverpb, MalformedMessage, modRevisionOf, mvccpb } from '../../proto/index.ts'
import { decodeLeases, type LeaseListing } from './lease-log.ts'
import {
  decodeStartRecord,
  isCorruption,
  type LogItem,
  type LogSource,
  readRecords,
  RecordKind,
  type CorruptBytes,
} from './records.ts'
import { type KeyChange, RevisionJoiner } from './revisions.ts'

/** Revisions `(after, to]` without a gap. */
export interface RevisionRun {
  readonly after: number
  to: number
  /** Position of the record at which reading starts. */
  readonly position: number
}

/** Maps a time to a revision: at `timeMs`, the archiver had received every revision up to `revision`. */
export interface RevisionAtTime {
  readonly timeMs: number
  readonly revision: number
}

/** Longest time between two records of a running archiver. For an idle cluster it writes one about every 10 s. */
export const RECORD_INTERVAL_MAX_MS = 15_000

/**
 * A period in which the archiver followed the cluster without interruption: its records are at most
 * `RECORD_INTERVAL_MAX_MS` apart. A start record does not count, since it has the revision of the archive, which the
 * cluster may have passed long ago.
 */
export interface CoveredPeriod {
  readonly first: RevisionAtTime
  last: RevisionAtTime
}

/**
 * A corrupt range of at least this size is assumed to have held a fragment of a revision. Only the size can tell, since
 * a corrupt record header or encryption hides the record's kind. Servers cut fragments at 512 KiB or more. A smaller
 * loss, such as a lease record, must not prevent a restore.
 */
const FRAGMENT_BYTES_MIN = 256 * 1024

/**
 * Where a log ends: between revisions (`whole`), inside one (`open`), or inside one with a corrupt fragment (`broken`).
 */
type LogEnding = 'whole' | 'open' | 'broken'

export interface LogScan {
  readonly runs: readonly RevisionRun[]
  /** Where the log ends; undefined if it has neither new events nor a second start record. */
  readonly ending: LogEnding | undefined
  /** First and last pair of time and revision. The others, up to one per event, are left to `readRevisionTimes`. */
  readonly firstMark: RevisionAtTime | undefined
  readonly lastMark: RevisionAtTime | undefined
  readonly periods: readonly CoveredPeriod[]
  readonly listings: readonly LeaseListing[]
  readonly corruptions: readonly CorruptBytes[]
  readonly events: number
  readonly cluster: string | undefined
  /** Checksum of the events of the last complete revision. */
  readonly digest: number | undefined
  readonly firstMs: number | undefined
  readonly lastMs: number | undefined
}

/** Scans the whole log and skips unreadable parts. */
export const scanLog = async (source: LogSource): Promise<LogScan> => {
  const scanner = new LogScanner()
  for await (const items of readRecords(source)) for (const item of items) scanner.take(item)
  return scanner
}

/** Yields the log's pairs of time and revision. Neither ever decreases, even if the archiver's clock was set back. */
export async function* readRevisionTimes(
  source: LogSource,
): AsyncGenerator<readonly RevisionAtTime[], void, undefined> {
  let marks: RevisionAtTime[] = []
  const scanner = new LogScanner((mark) => marks.push(mark))
  for await (const items of readRecords(source)) {
    for (const item of items) scanner.take(item)
    yield marks
    marks = []
  }
}

/**
 * Changes of the revisions `(after, to]` of a run, in slices, oldest first. `earlier` are the logs in which the first
 * of these revisions begins, if it is split.
 */
export async function* readRevisionRun(
  source: LogSource,
  { position }: RevisionRun,
  after: number,
  to: number,
  earlier: AsyncIterable<{ readonly reader: LogSource }> | readonly never[],
): AsyncGenerator<readonly KeyChange[], void, undefined> {
  const scanner = new LogScanner()
  for await (const { reader } of earlier) {
    for await (const items of readRecords(reader)) for (const item of items) scanner.take(item)
  }
  let reached = after
  for await (const items of readRecords(source, position)) {
    const slice: KeyChange[] = []
    const take = (changes: readonly KeyChange[]): void => {
      if (changes[0]!.main !== reached + 1 || reached >= to) return
      reached++
      for (const change of changes) slice.push(change)
    }
    for (const item of items) scanner.take(item, take)
    if (slice.length > 0) yield slice
    if (reached >= to) return
  }
  throw new Error(`${source.path}: ends at revision ${reached}, and had more when it was read before`)
}

const revisionOf = (event: Uint8Array): number => modRevisionOf(mvccpb.EventCodec.decode(event).kv ?? EMPTY_BYTES)

class LogScanner implements LogScan {
  readonly runs: RevisionRun[] = []
  ending: LogEnding | undefined
  firstMark: RevisionAtTime | undefined
  lastMark: RevisionAtTime | undefined
  readonly periods: CoveredPeriod[] = []
  readonly listings: LeaseListing[] = []
  readonly corruptions: CorruptBytes[] = []
  events = 0
  cluster: string | undefined
  firstMs: number | undefined
  lastMs: number | undefined
  readonly #onMark: ((mark: RevisionAtTime) => void) | undefined
  #revisions: RevisionJoiner | undefined

  constructor(onMark?: (mark: RevisionAtTime) => void) {
    this.#onMark = onMark
  }

  get digest(): number | undefined {
    return this.#revisions?.digest
  }

  take(item: LogItem, done?: (changes: readonly KeyChange[]) => void): void {
    if (isCorruption(item)) {
      this.corruptions.push(item)
      // The lost record may have held events, even the first part of the revision that continues after it.
      if (item.kind === undefined || item.kind === RecordKind.events || item.kind === RecordKind.start) {
        this.#lose(item.kind === RecordKind.events || item.isCut || item.sizeBytes >= FRAGMENT_BYTES_MIN)
      }
      return
    }
    const { kind, timeMs, payload, position } = item
    this.firstMs ??= timeMs
    this.lastMs = timeMs
    try {
      switch (kind) {
        case RecordKind.start:
          this.#start(item.payload, position, timeMs)
          break
        case RecordKind.events:
          this.#take(payload, position, timeMs, done)
          break
        case RecordKind.seen:
          if (this.#revisions !== undefined) this.#follow(this.#mark(timeMs, this.#revisions.complete))
          break
        case RecordKind.leases:
        case RecordKind.leaseChanges: {
          const listing = decodeLeases(payload, timeMs, kind === RecordKind.leases)
          if (listing === undefined) throw new MalformedMessage('no list of leases')
          this.listings.push(listing)
        }
      }
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
      this.corruptions.push({ position, sizeBytes: payload.length, kind, isCut: false })
      this.#lose(kind === RecordKind.events)
    }
  }

  #lose(mayBeFragment: boolean): void {
    this.#revisions = undefined
    if (mayBeFragment || this.ending === 'open') this.ending = 'broken'
  }

  #start(payload: Uint8Array, position: number, timeMs: number): void {
    const start = decodeStartRecord(payload)
    if (start === undefined) throw new MalformedMessage('invalid start record')
    this.cluster = start.cluster
    // Only a start record inside a log means a new watch. The one at position 0 continues the previous log's watch.
    if (position > 0) {
      this.#revisions?.restart()
      this.ending = 'whole'
    }
    if (this.#revisions?.complete !== start.after) {
      this.#revisions = new RevisionJoiner(start.after)
      this.runs.push({ after: start.after, to: start.after, position })
    }
    this.#mark(timeMs, start.after)
  }

  #take(payload: Uint8Array, position: number, timeMs: number, done?: (changes: readonly KeyChange[]) => void): void {
    const { events, fragment } = etcdserverpb.WatchResponseCodec.decode(payload)
    this.events += events.length
    const [first] = events
    if (first === undefined) return
    if (this.#revisions === undefined) {
      // After corruption this revision may lack its beginning; later ones are complete.
      const after = revisionOf(first)
      this.#revisions = new RevisionJoiner(after)
      this.runs.push({ after, to: after, position })
      this.ending = 'broken'
    } else if (this.ending === undefined && revisionOf(first) === this.#revisions.complete + 2) {
      // The log skips its first revision. That is no gap if it was split, with all its events in the previous log.
      const after = this.#revisions.complete + 1
      this.#revisions = new RevisionJoiner(after)
      this.runs.push({ ...this.runs.pop()!, after })
    }
    // Skip the events that a new watch repeated. The archiver has verified them, and the log may hold only some.
    const { complete } = this.#revisions
    const firstNew = events.findIndex((event) => revisionOf(event) > complete)
    const joined = this.#revisions.take(firstNew < 0 ? [] : events.slice(firstNew), fragment, done)
    if (!fragment) this.ending = 'whole'
    else if (firstNew >= 0) this.ending = 'open'
    this.runs.at(-1)!.to = this.#revisions.complete
    const mark = this.#mark(timeMs, this.#revisions.complete)
    // After a fragment, `mark` still has the previous revision, so it does not show that the archiver was current.
    if (!fragment) this.#follow(mark)
    if (joined !== 'ok') throw new MalformedMessage(`revisions do not follow each other: ${joined}`)
  }

  #mark(timeMs: number, revision: number): RevisionAtTime {
    const last = this.lastMark
    const mark = { timeMs: Math.max(timeMs, last?.timeMs ?? 0), revision: Math.max(revision, last?.revision ?? 0) }
    this.firstMark ??= mark
    this.lastMark = mark
    this.#onMark?.(mark)
    return mark
  }

  #follow(mark: RevisionAtTime): void {
    const period = this.periods.at(-1)
    if (period !== undefined && mark.timeMs - period.last.timeMs <= RECORD_INTERVAL_MAX_MS) period.last = mark
    else this.periods.push({ first: mark, last: mark })
  }
}
