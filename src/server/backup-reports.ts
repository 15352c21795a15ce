// Tracks the status reports of the cluster's archivers (`quorate backup run`) in memory, and derives warnings from
// them.
//
// An archiver reports only to the member from which it reads, so members exchange the reports with each other.
// Otherwise a member would warn for ever after the archiver moved to another one, and a rolling restart would lose the
// warning about a dead archiver. The exchange begins with the first report, so it costs nothing without backups.
//
// `quorate backup dismiss` replaces an archive's last report by a tombstone, which spreads like a report. If the report
// were just deleted, the next exchange would bring it back.

import type { BackupListener } from '../api/grpc/index.ts'
import {
  type ArchiverReport,
  type BackupState,
  DISMISSED,
  type MemberProblem,
  ARCHIVER_ALIVE_MS,
  durationText,
  isDismissed,
  memberProblem,
  parseDismissal,
  parseReport,
  reportText,
} from '../api/status/index.ts'
import { type MemberId } from '../base/index.ts'
import { type Clock, Code, PeerUnavailable, type Timer } from '../env/index.ts'
import { messageOf, quoratepeer } from '../proto/index.ts'

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS
const EXCHANGE_MS = 5000
/** Maximum number of tracked archives. Beyond it, the archive with the oldest report is dropped. */
const ARCHIVES_MAX = 8
/**
 * A healthy report overrides later unhealthy ones for this long. So if two archivers report on one archive, and only
 * one of them works, there is no warning.
 */
const HEALTHY_LEAD_MS = 30_000
const SILENT_MS = 5 * MINUTE_MS
/**
 * Grace period before an archiver's failure is reported. It allows for a retry, such as after a restart of a member.
 */
const RETRY_MS = 30_000
/** Grace period for a starting archiver to catch up, and to store or verify a snapshot. */
const START_MS = 10 * MINUTE_MS
/** Time without a report after which an archive is forgotten. It is shorter if another archive has replaced it. */
const FORGET_MS = { alone: 30 * DAY_MS, succeeded: DAY_MS }

const FAILURES: ReadonlyMap<string, string> = new Map([
  ['no_snapshot', 'has no usable full snapshot'],
  ['snapshot_failed', 'cannot store a full snapshot'],
  ['log_failed', 'cannot store changes'],
])

interface BackupReportsParts {
  readonly clock: Clock
  readonly hasLeader: () => boolean
  /** Returns the other members. */
  readonly peers: () => readonly { readonly id: MemberId; readonly isLearner: boolean }[]
  /** @throws PeerUnavailable */
  readonly ask: (id: MemberId, news: quoratepeer.BackupNews) => Promise<quoratepeer.BackupNews>
}

/** Time of a report or snapshot. `BackupNews` in proto/quoratepeer describes the fields here and in `HeardReport`. */
interface Heard {
  readonly stamp: number
  /** Time on this member's monotonic clock. */
  readonly atMs: number
}

interface HeardReport extends Heard, ArchiverReport {
  readonly troubledMs: number
  knownMs: number
  silentMs: number
}

export class BackupReports implements BackupListener {
  readonly #parts: BackupReportsParts
  /** One report for each archive, the newest first. */
  #reports: HeardReport[] = []
  #snapshot: Heard | undefined
  readonly #asked = new Set<MemberId>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(parts: BackupReportsParts) {
    this.#parts = parts
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  onReport(text: string): void {
    const dismissed = parseDismissal(text)
    if (dismissed !== undefined) return this.#dismiss(dismissed)
    const report = parseReport(text)
    if (report === undefined) return
    const now = this.#now()
    // The member measures how long the trouble has lasted. An archiver in a crash loop would always count from zero.
    const last = this.#reports.find(({ archive }) => archive === report.archive)
    const isLasting = last !== undefined && isTroubled(last) && !isDismissed(last) && isTroubled(report)
    const troubledMs = isLasting ? last.troubledMs + now.atMs - last.atMs : 0
    this.#keep({ ...report, ...now, silentMs: 0, troubledMs, knownMs: 0 })
  }

  onSnapshotSent(): void {
    this.#snapshot = this.#now()
    this.#start()
  }

  exchange(news: quoratepeer.BackupNews): quoratepeer.BackupNews {
    this.#learn(news)
    return this.#news()
  }

  get state(): BackupState {
    const seconds = (ms: number): number => Math.floor(ms / 1000)
    const archives = this.#reports.map((report) => ({
      id: report.archive,
      reportAgeSeconds: seconds(this.#ageMs(report)),
      ...(report.lagMs !== undefined && { lagSeconds: seconds(this.#ageMs(report) + report.lagMs) }),
      reasons: report.reasons,
    }))
    archives.sort((a, b) => (a.id < b.id ? -1 : 1))
    return { archives, ...(this.#snapshot && { snapshotAgeSeconds: seconds(this.#ageMs(this.#snapshot)) }) }
  }

  get problems(): MemberProblem[] {
    return this.#reports.flatMap((report) =>
      [problemOf(report, this.#ageMs(report)), leakOf(report, this.#ageMs(report))].filter(
        (problem) => problem !== undefined,
      ),
    )
  }

  #dismiss(archive: string): void {
    const last = this.#reports.find((report) => report.archive === archive)
    if (last === undefined || isDismissed(last) || this.#ageMs(last) < ARCHIVER_ALIVE_MS) return
    // Date the dismissal just late enough to override the last report. If it had the current time, a partitioned member
    // would also dismiss the later reports that it has missed.
    const heard = { stamp: this.#now().stamp, atMs: last.atMs + ARCHIVER_ALIVE_MS }
    this.#keep({ archive, lagMs: undefined, reasons: [DISMISSED], ...heard, silentMs: 0, troubledMs: 0, knownMs: 0 })
  }

  #now(): Heard {
    const { clock } = this.#parts
    return { stamp: Math.floor(clock.wallMs()), atMs: clock.monotonicMs() }
  }

  #ageMs({ atMs }: Heard): number {
    return Math.round(this.#parts.clock.monotonicMs() - atMs)
  }

  #keep(report: HeardReport): void {
    const last = this.#reports.find(({ archive }) => archive === report.archive)
    if (last !== undefined) {
      // Keep the earliest time at which the archive was seen. The newer report may come from a restarted member, to
      // which the archive is new.
      const firstMs = Math.min(last.atMs - last.knownMs, report.atMs - report.knownMs)
      for (const each of [last, report]) each.knownMs = each.atMs - firstMs
      if (rankOf(report) < rankOf(last)) return
    }
    this.#reports = [report, ...this.#reports.filter((other) => other !== last)].sort((a, b) => b.atMs - a.atMs)
    this.#forget()
    this.#start()
  }

  #forget(): void {
    this.#reports = this.#reports.filter(
      (report, i, all) =>
        i < ARCHIVES_MAX && this.#ageMs(report) < FORGET_MS.alone && !all.some((other) => succeeds(other, report)),
    )
  }

  #learn({ archives, snapshotStamp, snapshotAgeMs }: quoratepeer.BackupNews): void {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const { report: text, stamp, ageMs, silentMs, troubledMs, knownMs } of archives.slice(0, ARCHIVES_MAX)) {
      const report = parseReport(text)
      if (report === undefined) continue
      const known = this.#reports.find((own) => own.archive === report.archive && own.stamp === stamp)
      if (known !== undefined) known.knownMs = Math.max(known.knownMs, knownMs)
      else this.#keep({ ...report, stamp, atMs: nowMs - ageMs, silentMs, troubledMs, knownMs })
    }
    const { stamp, atMs = -Infinity } = this.#snapshot ?? {}
    if (snapshotStamp === 0 || snapshotStamp === stamp || nowMs - snapshotAgeMs < atMs) return
    this.#snapshot = { stamp: snapshotStamp, atMs: nowMs - snapshotAgeMs }
    this.#start()
  }

  #news(): quoratepeer.BackupNews {
    const archives = this.#reports.map((report) =>
      messageOf(quoratepeer.ArchiveNews, {
        report: reportText(report),
        stamp: report.stamp,
        ageMs: this.#ageMs(report),
        silentMs: report.silentMs,
        troubledMs: Math.round(report.troubledMs),
        knownMs: Math.round(report.knownMs),
      }),
    )
    const snapshot = this.#snapshot && {
      snapshotStamp: this.#snapshot.stamp,
      snapshotAgeMs: this.#ageMs(this.#snapshot),
    }
    return messageOf(quoratepeer.BackupNews, { archives, ...snapshot })
  }

  #start(): void {
    if (!this.#isClosed) this.#timer ??= this.#parts.clock.every(EXCHANGE_MS, () => this.#tick())
  }

  #tick(): void {
    this.#forget()
    // Count silence only while an archiver could report: not without a leader, and in ticks, which leaves out the time
    // for which this process was suspended.
    if (this.#parts.hasLeader()) for (const report of this.#reports) report.silentMs += EXCHANGE_MS
    for (const { id, isLearner } of this.#parts.peers()) if (!this.#asked.has(id)) void this.#ask(id, isLearner)
  }

  /** Exchanges reports with one member. Never rejects: the next tick tries again. */
  async #ask(id: MemberId, isLearner: boolean): Promise<void> {
    this.#asked.add(id)
    try {
      this.#learn(await this.#parts.ask(id, this.#news()))
    } catch (error) {
      // A voter that runs etcd passes on no reports. The archiver may be connected to that voter,
      // so its silence does not mean that it is down.
      const mayHide = !isLearner && error instanceof PeerUnavailable && error.code === Code.unimplemented
      if (mayHide) for (const report of this.#reports) report.silentMs = 0
    } finally {
      this.#asked.delete(id)
    }
  }
}

const isHealthy = ({ lagMs, reasons }: ArchiverReport): boolean => lagMs !== undefined && reasons.length === 0

/** Plain text does not count: it can last for weeks, and would use up the grace period of the next failure. */
const isTroubled = ({ lagMs, reasons }: ArchiverReport): boolean =>
  lagMs === undefined || reasons.some((reason) => reason !== 'unencrypted')

/**
 * Tells whether the archive `next` has replaced the archive `silent`. It has not if both were written side by side for
 * a day: then both are wanted, such as a local and a remote one.
 */
function succeeds(next: HeardReport, silent: HeardReport): boolean {
  if (isDismissed(next)) return false
  const aloneMs = next.atMs - silent.atMs
  return aloneMs >= FORGET_MS.succeeded && Math.min(silent.knownMs, next.knownMs - aloneMs) < DAY_MS
}

const rankOf = (report: HeardReport): number => report.atMs + (isHealthy(report) ? HEALTHY_LEAD_MS : 0)

/** Needs no grace period, since no retry gives an archiver keys. An archiver that has fallen silent leaks no more. */
function leakOf({ archive, reasons }: HeardReport, ageMs: number): MemberProblem | undefined {
  if (!reasons.includes('unencrypted') || ageMs >= SILENT_MS) return undefined
  const remedy = 'restart it with --quorate-encryption-keys, or with --allow-unencrypted'
  return memberProblem('backup-unencrypted', `the archiver of archive ${archive} writes plain text; ${remedy}`)
}

function problemOf(
  { archive, lagMs, reasons, silentMs, troubledMs }: HeardReport,
  ageMs: number,
): MemberProblem | undefined {
  if (isDismissed({ reasons })) return undefined
  const who = `the archiver of archive ${archive}`
  if (silentMs >= SILENT_MS)
    return memberProblem(
      'backup-silent',
      `${who} has not reported for ${durationText(ageMs)}; start it or read its log, ` +
        `or run "quorate backup dismiss ${archive}" if it is retired`,
    )
  // Reports could not reach this member for a long time, so the archiver may have recovered since this one.
  if (ageMs - silentMs > SILENT_MS) return undefined
  const failures = reasons
    .filter((reason) => reason !== 'behind' && reason !== 'unencrypted')
    .filter((reason) => troubledMs >= (reason === 'no_snapshot' ? START_MS : RETRY_MS))
    .map((reason) => FAILURES.get(reason) ?? `reports ${reason}`)
  if (failures.length > 0) return memberProblem('backup-failing', `${who} ${failures.join(' and ')}; read its log`)
  const isBehind = reasons.includes('behind') ? troubledMs >= RETRY_MS : lagMs === undefined && troubledMs >= START_MS
  if (!isBehind) return undefined
  return memberProblem('backup-behind', `${who} does not keep up with the changes; check its log, disk and network`)
}
