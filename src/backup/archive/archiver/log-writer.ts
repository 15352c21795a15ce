// Writes records to the logs of one archiver. Records that arrive during an append, or within the interval between two
// appends, are appended together.

import { concatBytes, errorText, type LeaseId } from '../../../base/index.ts'
import { type Clock, type Logger, pause } from '../../../env/index.ts'
import { encodeLeases } from '../lease-log.ts'
import { logName } from '../names.ts'
import { encodeRecord, encodeStartRecord, RecordKind } from '../records.ts'
import type { ArchiveStore, ArchiveWriter } from '../store.ts'
import type { ArchiverMetrics } from './metrics.ts'

/** Back-pressure: adding a record waits while more than this many bytes are unwritten. */
const PENDING_BYTES_MAX = 32 * 1024 * 1024
/** With this many unwritten bytes, an append starts without waiting for the sync interval. */
const APPEND_BYTES = 4 * 1024 * 1024
const RETRY_MS = 1000
const CATCH_UP_INTERVAL_MS = 5000
/** Shortest interval between two log lines about the same failure. */
const COMPLAIN_EVERY_MS = 30_000

export interface LogWriterOptions {
  readonly store: ArchiveStore
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: ArchiverMetrics
  readonly writer: string
  /** Interval between two appends, each of which makes its records durable. */
  readonly syncIntervalMs: number
  /**
   * True until the archive has caught up once. A long sync interval is shortened during that time, because members
   * could not tell it from a lagging backup.
   */
  readonly isCatchingUp?: () => boolean
  /**
   * After the abort nothing waits for the store: changes that cannot be written are requested from the cluster again
   * after the next start.
   */
  readonly signal: AbortSignal
  /** Called when everything up to `revision` is durable; `log` has the last record. */
  onDurable(revision: number, log: StoredLog): void
}

export interface StoredLog {
  readonly name: string
  readonly timeline: string
}

/** Position at which a watch starts: its events belong to `timeline`, and follow revision `after`. */
interface WatchStart {
  readonly timeline: string
  readonly cluster: string
  readonly after: number
}

interface Pending {
  readonly bytes: Uint8Array
  /** Set if this record is the start of a watch. If the watch has another timeline, a new log file begins. */
  readonly start: WatchStart | undefined
  /** Revision up to which the log is complete with this record. */
  readonly complete: number
  /** Whether the log file may end after this record. A file must not end between two fragments of one revision. */
  readonly isWhole: boolean
}

interface OpenLog {
  readonly name: string
  readonly start: WatchStart
  readonly writer: ArchiveWriter
  readonly sinceMs: number
  sizeBytes: number
  /** The log has had its last append. */
  isOver: boolean
}

export class LogWriter {
  readonly #options: LogWriterOptions
  #pending: Pending[] = []
  #pendingBytes = 0
  #log: OpenLog | undefined
  #complete = 0
  #leases: ReadonlyMap<LeaseId, number> | undefined
  #leasesMs = 0
  /** Whether a log file may end after the last added record, and after the last written one (`Pending.isWhole`). */
  #isAddedWhole = true
  #isWrittenWhole = true
  #written = 0
  #stored: StoredLog | undefined
  /** Revision after which the latest watch began, counting only watches that began with no record unwritten. */
  #begunAfter = 0
  /** The archiver has stopped before the store took all records. */
  #isGivenUp = false
  #running: Promise<void> | undefined
  /** Resolvers of the calls that wait because more than `PENDING_BYTES_MAX` is unwritten. */
  #waiting: (() => void)[] = []
  #complainedMs = -Infinity

  constructor(options: LogWriterOptions) {
    this.#options = options
    options.signal.addEventListener('abort', () => this.#wake())
  }

  /** Adds the record that marks the start of a watch, whose events follow revision `start.after`. */
  begin(start: WatchStart): Promise<void> {
    this.#complete = start.after
    // With nothing left to write, revisions up to `after` are archived or were lost earlier: they are not `missing`.
    if (this.#pending.length === 0 && this.#running === undefined) this.#begunAfter = start.after
    return this.#add(this.#startRecord(start), { start, isWhole: true })
  }

  /**
   * Adds a watch response as the server sent it, and resolves when the buffer can take more. `complete` is the newest
   * revision of which all events have been added, including this response.
   */
  events(response: Uint8Array, timeMs: number, complete: number, isWhole: boolean): Promise<void> {
    this.#complete = complete
    return this.#add(encodeRecord(RecordKind.events, timeMs, response), { isWhole })
  }

  /** Adds an encoded record without events, such as a list of leases. */
  note(record: Uint8Array): Promise<void> {
    return this.#add(record, { isWhole: this.#isAddedWhole })
  }

  /** Sets the list of leases that is written at the start of each new log. The caller must not change the map. */
  setLeases(leases: ReadonlyMap<LeaseId, number>, listedMs: number): void {
    this.#leases = leases
    this.#leasesMs = listedMs
  }

  /** Revisions `(after, to]` that were received and are not durable yet; undefined if there are none. */
  get missing(): { readonly after: number; readonly to: number } | undefined {
    const after = Math.max(this.#written, this.#begunAfter)
    return this.#complete > after ? { after, to: this.#complete } : undefined
  }

  /** Timeline of the newest log in the store. */
  get storedTimeline(): string | undefined {
    return this.#stored?.timeline
  }

  /** Waits for the last append and closes the log. Call it after `signal` has aborted and all records were added. */
  async close(): Promise<void> {
    await this.#running
    await this.#log?.writer.close()
    this.#log = undefined
    await this.#options.store.idle?.()
  }

  #startRecord({ cluster, after }: WatchStart): Uint8Array {
    return encodeRecord(
      RecordKind.start,
      this.#options.clock.wallMs(),
      encodeStartRecord({ format: 1, cluster, after }),
    )
  }

  async #add(bytes: Uint8Array, { start, isWhole }: { start?: WatchStart; isWhole: boolean }): Promise<void> {
    if (this.#isGivenUp) return
    this.#isAddedWhole = isWhole
    this.#pending.push({ bytes, start, complete: this.#complete, isWhole })
    this.#pendingBytes += bytes.length
    this.#running ??= this.#run()
    while (this.#pendingBytes > PENDING_BYTES_MAX && !this.#options.signal.aborted) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
  }

  async #run(): Promise<void> {
    try {
      await this.#writePending()
    } finally {
      // Reset in the same turn as the last check for pending records, so that none is left behind.
      this.#running = undefined
    }
  }

  async #writePending(): Promise<void> {
    const { clock, syncIntervalMs, isCatchingUp, metrics, onDurable, store, signal } = this.#options
    while (this.#pending.length > 0) {
      const intervalMs = Math.min(syncIntervalMs, isCatchingUp?.() === true ? CATCH_UP_INTERVAL_MS : Infinity)
      const pauseMs = Math.max(intervalMs, store.appendPauseMs)
      // The start of the first log is written at once, because full snapshots wait for it.
      if (this.#log !== undefined && this.#pendingBytes < APPEND_BYTES) await pause(clock, pauseMs, signal)
      const batch = this.#nextBatch()
      const bytes = concatBytes(batch.map((record) => record.bytes))
      const last = batch.at(-1)!
      const { start } = batch[0]!
      const hasEvents = last.complete > this.#written || !last.isWhole
      const fillsLog = hasEvents && start === undefined && last.isWhole && bytes.length >= store.logBytesMax
      const isWritten = (await this.#maybeRenewLog(hasEvents, start)) && (await this.#append(bytes, start, fillsLog))
      this.#pendingBytes -= bytes.length
      this.#wake()
      if (!isWritten) {
        // Drop all later records too. Written after the lost batch, they would leave a hole in the log's history.
        this.#isGivenUp = true
        this.#pending = []
        return
      }
      metrics.bytes.inc(bytes.length)
      this.#isWrittenWhole = last.isWhole
      this.#written = last.complete
      onDurable(last.complete, this.#stored!)
    }
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  /** Takes the pending records for one append. The batch ends where a new log file may have to begin. */
  #nextBatch(): Pending[] {
    // The log ends inside a revision, so it cannot be closed, however old it is. The start record of a new watch
    // discards that revision. Write this record alone, so that a new log can begin before further events.
    if (!this.#isWrittenWhole && this.#pending[0]!.start !== undefined) return this.#pending.splice(0, 1)
    const timeline = this.#pending[0]!.start?.timeline ?? this.#log?.start.timeline
    const end = this.#pending.findIndex(({ start }, i) => i > 0 && start !== undefined && start.timeline !== timeline)
    return this.#pending.splice(0, end < 0 ? this.#pending.length : end)
  }

  /** Retries until the bytes are durable. Returns false if the archiver stops before that. */
  async #append(bytes: Uint8Array, start: WatchStart | undefined, endsLog = false): Promise<boolean> {
    const { clock, logger, metrics, store, signal } = this.#options
    for (;;) {
      const isLast = signal.aborted
      try {
        const log = await this.#logFor(start)
        await log.writer.append(bytes, endsLog)
        log.isOver = endsLog
        log.sizeBytes += bytes.length
        this.#stored = { name: log.name, timeline: log.start.timeline }
        if (this.#complainedMs > -Infinity) logger.info('backup: writing again', { place: store.location })
        this.#complainedMs = -Infinity
        metrics.health.set('log_failed', undefined)
        return true
      } catch (error) {
        metrics.writeErrors.inc()
        metrics.health.set('log_failed', `cannot store changes: ${errorText(error)}`)
        if (clock.monotonicMs() - this.#complainedMs >= COMPLAIN_EVERY_MS) {
          this.#complainedMs = clock.monotonicMs()
          logger.error('backup: cannot write, trying again', { place: store.location, error })
        }
        if (isLast) return false
        await pause(clock, RETRY_MS, signal)
      }
    }
  }

  /** Returns the open log, or a new one if the records belong to another timeline. */
  async #logFor(start: WatchStart | undefined): Promise<OpenLog> {
    const open = this.#log
    if (open !== undefined && (start === undefined || start.timeline === open.start.timeline)) return open
    if (start === undefined) throw new RangeError('records before the first watch')
    if (open !== undefined) {
      await open.writer.close()
      this.#log = undefined
    }
    return this.#openLog(start)
  }

  async #openLog(start: WatchStart): Promise<OpenLog> {
    const { store, clock, writer } = this.#options
    const sinceMs = clock.wallMs()
    const name = logName(start.after, sinceMs, start.timeline, writer)
    const file = await store.create(name)
    this.#log = { name, start, writer: file, sinceMs, sizeBytes: 0, isOver: false }
    return this.#log
  }

  /**
   * Starts a new log when the current one is large or old enough. This happens before events are written, not after, so
   * that no log holds events much younger than the time in its name, by which readers look for them. Returns false
   * if the archiver stops before the new log is durable.
   */
  async #maybeRenewLog(hasEvents: boolean, next: WatchStart | undefined): Promise<boolean> {
    const { store, clock } = this.#options
    const log = this.#log
    if (log === undefined || !this.#isWrittenWhole || !(hasEvents || log.isOver)) return true
    if (next !== undefined && next.timeline !== log.start.timeline) return true
    const ageMs = clock.wallMs() - log.sinceMs
    // A negative age means that the clock was set back. Renew then too, since the time in the log's name is wrong.
    if (log.sizeBytes < store.logBytesMax && ageMs >= 0 && ageMs < store.logAgeMaxMs) return true
    const start = { ...log.start, after: this.#written }
    const first = [this.#startRecord(start)]
    if (this.#leases !== undefined) {
      first.push(encodeRecord(RecordKind.leases, this.#leasesMs, encodeLeases(this.#leasesMs, this.#leases)))
    }
    await log.writer.close()
    this.#log = undefined
    return this.#append(concatBytes(first), start)
  }
}
