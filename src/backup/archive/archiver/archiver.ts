// Archives a cluster continuously and survives failures of both the cluster and the store.
//
//   following   a watch through one member; when it ends, through the next one
//   gap         the archive cannot be continued: a new timeline begins at the cluster's current revision, with a
//               full snapshot
//
// A timeline whose newest state needs a lost log, or a key that the archiver no longer has, counts as a gap.
//
// Full snapshots and the removal of old files run concurrently with the watch, and depend only on its position.

import { createHash } from 'node:crypto'
import { resolve } from 'node:path'
import type { ArchiverReport } from '../../../api/status/index.ts'
import type { Endpoint, Endpoints } from '../../../client/index.ts'
import { type Clock, type LabelledMetrics, type Logger, pause } from '../../../env/index.ts'
import type { ArchiveStore } from '../store.ts'
import { ClockJumpDetector } from './clock-jump.ts'
import { takeFullSnapshots } from './fulls.ts'
import { SameClusterCheck, Unproven } from './same-cluster-check.ts'
import { ArchiveKeyCheck } from './key-check.ts'
import { ArchiveLag } from './lag.ts'
import { LeasePoll } from './lease-poll.ts'
import { MissingLogCheck } from './log-check.ts'
import { LogWriter, type StoredLog } from './log-writer.ts'
import { type ArchiverMetrics, archiverMetrics } from './metrics.ts'
import { PlainCheck, type PlainCheckOptions } from './plain-check.ts'
import { prune } from './prune.ts'
import { type ArchiveResumePoint, findResumePoint } from './resume.ts'
import { type ArchivePosition, ArchiverSession, type AuthState, ArchiveGapError } from './session.ts'

export interface ArchiverOptions {
  readonly store: ArchiveStore
  /** The store encrypts what it writes. */
  readonly encrypts: boolean
  /** Given unless the store encrypts, or the operator has chosen plain text. */
  readonly plainCheck?: PlainCheckOptions | undefined
  /** Called at the start if the archive has files, and after each full snapshot. */
  readonly onFiles?: () => void
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: LabelledMetrics
  /** ID of this archiver in file names: eight hexadecimal digits, new for each run. */
  readonly writer: string
  readonly newTimeline: () => string
  /** Separate connections for the watch and for full snapshots. The archiver closes them. */
  readonly endpoints: { readonly watch: Endpoints; readonly fulls: Endpoints }
  readonly fullEveryMs: number
  /** Retention: how far back the archive must stay restorable. 0 keeps all files. */
  readonly keepMs: number
  readonly syncIntervalMs: number
  readonly leaseIntervalMs: number
}

/** Delay before a new timeline begins, after the previous one could not be continued. */
const GAP_PAUSE_MS = 100
/** Longest pause between two sessions. The archiver retries without end. */
const RETRY_MAX_MS = 5_000
const REPORT_EVERY_MS = 60_000
/** The archiver is unhealthy when its lag exceeds the sync interval by more than this. */
const LAG_MAX_MS = 60_000
/** Longest wait for a slow or hanging store at shutdown. */
const STOP_MAX_MS = 5_000
/** Longest waits before that: for the cluster's auth state, and for a snapshot with it. Kubernetes kills after 30 s. */
const STOP_ASK_MAX_MS = 3_000
const STOP_SNAPSHOT_MAX_MS = 20_000

export class Archiver {
  readonly #options: ArchiverOptions
  /** Name of the archive in `quorate status`. */
  readonly #id: string
  readonly #stopping = new AbortController()
  readonly #metrics: ArchiverMetrics
  readonly #lag: ArchiveLag
  readonly #log: LogWriter
  readonly #logCheck: MissingLogCheck
  readonly #clockJump: ClockJumpDetector
  readonly #clusterCheck: SameClusterCheck
  readonly #keyCheck: ArchiveKeyCheck | undefined
  readonly #plainCheck: PlainCheck | undefined
  /** Timeline that must not be continued, and the reason. */
  #locked: { readonly timeline: string; readonly reason: string } | undefined
  /** Aborts the current `ArchiverSession`. The archiver then starts another, unless it is stopping. */
  #session = new AbortController()
  #position: ArchivePosition | undefined
  /** Newest session that has followed the cluster. */
  #following: ArchiverSession | undefined
  #auth: AuthState | undefined
  /** Auth state in the newest snapshot; until that is known, the first one that the cluster has reported. */
  #archivedAuth: AuthState | undefined
  /** Set while a stop waits for a snapshot; called after each one. */
  #onArchived: (() => void) | undefined
  /** Client URLs that the cluster has reported. */
  #memberUrls: readonly string[] = []
  #running: Promise<unknown> | undefined
  #closed: Promise<void> | undefined

  constructor(options: ArchiverOptions) {
    const { store, clock, logger, metrics, writer, syncIntervalMs } = options
    this.#options = options
    this.#id = archiveId(store.location)
    this.#metrics = archiverMetrics(metrics)
    this.#clockJump = new ClockJumpDetector(clock)
    this.#lag = new ArchiveLag(clock.wallMs())
    const onDurable = (revision: number, log: StoredLog): void => {
      this.#logCheck.noteDurable(revision, log)
      this.#lag.durable(revision)
      this.#metrics.revision.set(revision)
    }
    const { signal } = this.#stopping
    this.#clusterCheck = new SameClusterCheck(clock, signal)
    this.#log = new LogWriter({
      store,
      clock,
      logger,
      metrics: this.#metrics,
      writer,
      syncIntervalMs,
      isCatchingUp: () => !this.#lag.hasCaughtUp,
      signal,
      onDurable,
    })
    const onLocked = (timeline: string, reason: string): void => {
      this.#locked = { timeline, reason }
      if (this.#position?.timeline === timeline) this.#session.abort()
    }
    const onLost = (timeline: string, reason: string): void => {
      if (this.#position?.timeline === timeline) onLocked(timeline, reason)
    }
    this.#logCheck = new MissingLogCheck({ store, clock, logger, signal, onLost })
    this.#keyCheck = options.encrypts
      ? new ArchiveKeyCheck({ store, clock, logger, metrics, signal, onLocked })
      : undefined
    const onPlain = (problem: string): void => {
      this.#metrics.health.set('unencrypted', problem)
      logger.error('backup: the archive continues in plain text', { place: store.location, problem })
    }
    this.#plainCheck = options.plainCheck && new PlainCheck(options.plainCheck, onPlain)
    metrics.gaugeFrom(
      'quorate_backup_lag_seconds',
      'Time of changes that are not in the archive yet.',
      () => this.#lag.behindMs(clock.wallMs()) / 1000,
    )
    metrics.gaugeFrom(
      'quorate_backup_lag_revisions',
      'Revisions of the cluster that are not in the archive yet.',
      () => this.#lag.revisions,
    )
  }

  /**
   * Reads the end of the archive and continues from there.
   * @throws when the archive cannot be read
   */
  async open(): Promise<void> {
    const resumed = await findResumePoint(this.#options.store, this.#options.encrypts)
    if (resumed.hasFiles) {
      this.#plainCheck?.noteExists()
      this.#options.onFiles?.()
    }
    const checks = this.#keyCheck?.run(() => (this.#position ?? resumed.position)?.timeline)
    this.#running = Promise.all([
      this.#runSessions(resumed),
      this.#takeFulls(),
      this.#report(),
      checks,
      this.#logCheck.run(resumed.logs ?? []),
    ])
  }

  /** Reasons why the backup does not work now; empty if it does. */
  get problems(): string[] {
    const { problems } = this.#metrics.health
    const behindMs = this.#lag.behindMs(this.#options.clock.wallMs())
    if (!this.#isTooFar(behindMs)) return problems
    return [...problems, `changes of the last ${Math.round(behindMs / 1000)} s may be missing from the archive`]
  }

  #isTooFar(behindMs: number): boolean {
    return behindMs > this.#options.syncIntervalMs + LAG_MAX_MS
  }

  #state(): ArchiverReport {
    const behindMs = this.#lag.behindMs(this.#options.clock.wallMs())
    const reasons = [...this.#metrics.health.reasons, ...(this.#isTooFar(behindMs) ? ['behind'] : [])]
    return { archive: this.#id, lagMs: this.#lag.hasCaughtUp ? behindMs : undefined, reasons }
  }

  /** Schedules a check of the archive after the encryption keys were reloaded. `isAnyGone`: a key was removed. */
  noteKeys(isAnyGone: boolean): void {
    this.#keyCheck?.noteKeys(isAnyGone)
  }

  /** Writes changed users and the received events, and waits for the store only for a limited time. Idempotent. */
  close(): Promise<void> {
    return (this.#closed ??= this.#close())
  }

  async #close(): Promise<void> {
    await this.#saveAuth()
    this.#stopping.abort()
    this.#session.abort()
    for (const endpoints of Object.values(this.#options.endpoints)) endpoints.close()
    const { logger, store } = this.#options
    if (!(await this.#endsWithin(STOP_MAX_MS, this.#end()))) {
      logger.warn('backup: the store does not answer, stopping without it', { place: store.location })
    }
    const missing = this.#log.missing
    if (missing === undefined) return
    logger.warn('backup: the last changes are not stored; the next run asks the cluster for them', {
      place: store.location,
      'stored-revision': missing.after,
      'received-revision': missing.to,
    })
  }

  /** Waits for a snapshot if users, roles or authentication have changed. The watch goes on meanwhile. */
  async #saveAuth(): Promise<void> {
    if (this.#following === undefined) return
    const isReached = await this.#endsWithin(STOP_ASK_MAX_MS, this.#following.askAuth()).catch(() => false)
    // Later changes do not count, or a busy cluster would delay every stop.
    const wanted = this.#auth
    const isArchived = (): boolean =>
      wanted === undefined ||
      (this.#archivedAuth!.revision >= wanted.revision &&
        (wanted.isEnabled === undefined || this.#archivedAuth!.isEnabled === wanted.isEnabled))
    if (isReached && !isArchived()) {
      const archived = new Promise<void>((resolve) => (this.#onArchived = () => isArchived() && resolve()))
      await this.#endsWithin(STOP_SNAPSHOT_MAX_MS, archived)
    }
    if (isArchived()) return
    const { logger, store } = this.#options
    logger.warn('backup: the last changes of users are not stored; the next run saves them', { place: store.location })
  }

  /** Resolves with false if `work` takes longer. It then goes on, and its failure is ignored. */
  async #endsWithin(timeoutMs: number, work: Promise<void>): Promise<boolean> {
    const late = new AbortController()
    try {
      return await Promise.race([
        work.then(() => true),
        pause(this.#options.clock, timeoutMs, late.signal).then(() => false),
      ])
    } finally {
      late.abort()
    }
  }

  async #end(): Promise<void> {
    await this.#running
    await this.#log.close()
  }

  async #runSessions({ position, gap, leases: known }: ArchiveResumePoint): Promise<void> {
    const { clock, logger, leaseIntervalMs, newTimeline, endpoints } = this.#options
    const { signal } = this.#stopping
    const leases = new LeasePoll(clock, this.#log, known)
    let isFollowing = false
    const isLocked = (): boolean => position !== undefined && position.timeline === this.#locked?.timeline
    if (position !== undefined) this.#lag.restart(position.revisions.complete)
    if (gap !== undefined) this.#reportGap(gap)
    const runSession = async (member: Endpoint): Promise<void> => {
      this.#session = new AbortController()
      if (isLocked()) throw new ArchiveGapError(this.#locked!.reason)
      const session = new ArchiverSession({
        member,
        clock,
        metrics: this.#metrics,
        log: this.#log,
        leases,
        lag: this.#lag,
        leaseIntervalMs,
        plainCheck: this.#plainCheck,
        position,
        newTimeline,
        signal: this.#session.signal,
        report: () => this.#state(),
        onPosition: (reached) => {
          const { timeline: span, revisions } = reached
          logger.info('backup: following', {
            endpoint: member.url,
            span,
            revision: revisions.complete,
            archive: this.#id,
          })
          position = this.#position = reached
          this.#following = session
          this.#plainCheck?.noteExists()
          isFollowing = true
          this.#metrics.health.set('unproven_member', undefined)
          if (isLocked()) this.#session.abort()
        },
        onMembers: (urls) => this.#learn(urls),
        onAuth: (auth) => {
          this.#auth = auth
          this.#archivedAuth ??= auth
        },
      })
      await session.run()
      if (isLocked()) throw new ArchiveGapError(this.#locked!.reason)
    }
    /** Follows the cluster through one member. A gap is not that member's fault, so it also serves the new timeline. */
    const followAt = async (endpoint: Endpoint): Promise<void> => {
      const member = await this.#clusterCheck.admit(endpoint, position)
      while (!signal.aborted) {
        try {
          await runSession(member)
        } catch (error) {
          if (signal.aborted || !(error instanceof ArchiveGapError || isLocked())) throw error
          this.#reportGap(error instanceof ArchiveGapError ? error.message : this.#locked!.reason)
          position = this.#position = undefined
          if (member.isGiven) this.#clusterCheck.restart()
          await pause(clock, GAP_PAUSE_MS, signal)
        }
      }
    }
    const onLost = (error: unknown, endpoint = endpoints.watch.urls.join()): void => {
      const message = isFollowing
        ? 'backup: lost the cluster, trying the next member'
        : 'backup: cannot follow the cluster, trying again'
      logger.warn(message, { endpoint, error })
      if (error instanceof Unproven) this.#metrics.health.set('unproven_member', error.message)
      isFollowing = false
    }
    try {
      const following = { signal, isPatient: true, retries: () => true, onLost, pauseMaxMs: RETRY_MAX_MS }
      await endpoints.watch.follow(followAt, following)
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  /** Adds the members' advertised URLs to the endpoints, so that the backup survives the replacement of all members. */
  #learn(urls: readonly string[]): void {
    if (urls.length === 0 || urls.join() === this.#memberUrls.join()) return
    this.#memberUrls = urls
    for (const endpoints of Object.values(this.#options.endpoints)) endpoints.learn(urls)
    this.#options.logger.info('backup: members', { endpoints: urls })
  }

  #reportGap(reason: string): void {
    this.#metrics.gaps.inc()
    this.#options.logger.warn('backup: gap in the archive, closing it with a full snapshot', { reason })
  }

  #takeFulls(): Promise<void> {
    const { store, clock, logger, fullEveryMs, endpoints } = this.#options
    return takeFullSnapshots({
      store,
      clock,
      logger,
      metrics: this.#metrics,
      everyMs: fullEveryMs,
      endpoints: endpoints.fulls,
      clusterCheck: this.#clusterCheck,
      position: () => this.#position,
      storedTimeline: () => this.#log.storedTimeline,
      auth: () => this.#auth,
      onArchived: (auth) => {
        this.#archivedAuth = auth
        this.#onArchived?.()
      },
      isStopping: () => this.#onArchived !== undefined,
      prune: () => this.#prune(),
      onSaved: () => {
        this.#keyCheck?.noteFull()
        this.#options.onFiles?.()
      },
      signal: this.#stopping.signal,
    })
  }

  async #prune(): Promise<void> {
    const { store, clock, logger, keepMs } = this.#options
    if (keepMs === 0) return
    if (this.#clockJump.isFresh()) {
      logger.warn('backup: the clock was set ahead; old files stay until the next full snapshot')
      return
    }
    const { signal } = this.#stopping
    try {
      await prune({ store, logger, nowMs: clock.wallMs(), keepMs, currentTimeline: this.#position?.timeline, signal })
    } catch (error) {
      if (!signal.aborted) logger.warn('backup: cannot remove old files', { place: store.location, error })
    }
  }

  async #report(): Promise<void> {
    const { clock, logger, store } = this.#options
    for (;;) {
      await pause(clock, REPORT_EVERY_MS, this.#stopping.signal)
      if (this.#stopping.signal.aborted) return
      const { problems } = this
      if (problems.length > 0) logger.error('backup: not healthy', { place: store.location, problems })
      logger.info('backup: archive', {
        place: store.location,
        revision: this.#position?.revisions.complete ?? 0,
        'lag-revisions': this.#lag.revisions,
        'lag-seconds': Math.round(this.#lag.behindMs(clock.wallMs())) / 1000,
      })
    }
  }
}

/**
 * Hashes the location to a short ID. It is normalized first, so a relative path or a trailing slash gives the same ID.
 */
function archiveId(location: string): string {
  const place = location.includes('://') ? location.replace(/\/+$/, '') : resolve(location)
  return createHash('sha256').update(place).digest('hex').slice(0, 8)
}
