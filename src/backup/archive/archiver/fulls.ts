// Takes full snapshots: at the start of each timeline, then periodically, and after changes that a watch does not
// report: those of users or roles, and enabling or disabling authentication.

import { errorText } from '../../../base/index.ts'
import type { Endpoint, Endpoints } from '../../../client/index.ts'
import { type Clock, type Logger, pause } from '../../../env/index.ts'
import { verifySnapshotStream } from '../../snapshot/index.ts'
import { etcdserverpb } from '../../../proto/index.ts'
import { type ByteSource, EtcdDatabase, openSnapshot } from '../../../storage/index.ts'
import { type FullSnapshotFile, fullSnapshotName, NAME_TIME_RESOLUTION_MS, timelinesOf } from '../names.ts'
import { stoppableSource } from '../stoppable-source.ts'
import type { ArchiveReader, ArchiveStore } from '../store.ts'
import { AuthSnapshots, type SavedSnapshot } from './auth-snapshots.ts'
import { NO_SNAPSHOT } from './health.ts'
import { type SameClusterCheck, Unproven } from './same-cluster-check.ts'
import type { ArchiverMetrics } from './metrics.ts'
import { type ArchivePosition, type AuthState, readClusterRevision } from './session.ts'

const LOOK_EVERY_MS = 500
/** Interval at which the archive is listed: a lifecycle rule or a person may have removed its snapshot. */
const LIST_EVERY_MS = 300_000
/** Revision of the users and roles in a cluster that never had any. */
const UNUSED_AUTH_REVISION = 1
/** Placeholder for the auth state of a snapshot that cannot be read. It makes a new snapshot due at once. */
const UNREADABLE: AuthState = { revision: -1, isEnabled: undefined }
const RETRY_MIN_MS = 1_000
const RETRY_MAX_MS = 60_000
const REACHED_WITHIN_MS = 60_000
const REACHED_LOOK_MS = 20

export interface FullSnapshotOptions {
  readonly store: ArchiveStore
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: ArchiverMetrics
  readonly everyMs: number
  /** Endpoints with connections apart from those of the watch, so that a snapshot does not delay events. */
  readonly endpoints: Endpoints
  readonly clusterCheck: SameClusterCheck
  /** Position of the watch; undefined before it runs. */
  readonly position: () => ArchivePosition | undefined
  /** Timeline of the newest log in the store. */
  readonly storedTimeline: () => string | undefined
  /** Returns the auth state that a member reported last; undefined before the first report. */
  readonly auth: () => AuthState | undefined
  /** Called when the auth state in the newest snapshot is known, and after each new one. */
  readonly onArchived: (auth: AuthState) => void
  /** True while a stop waits for a snapshot, which then needs no rest before it. */
  readonly isStopping: () => boolean
  /** Frees space before each snapshot. */
  readonly prune: () => Promise<void>
  readonly onSaved: () => void
  readonly signal: AbortSignal
}

/** Takes a full snapshot whenever one is due, until `signal` aborts. */
export const takeFullSnapshots = async (options: FullSnapshotOptions): Promise<void> => {
  const { clock, logger, metrics, position, signal, prune, store, endpoints } = options
  let retryMs = RETRY_MIN_MS
  let timeline = ''
  let dueMs = 0
  let listedMs = -Infinity
  const forAuth = new AuthSnapshots()
  /** Auth state that the newest snapshot contains. */
  let archived: AuthState | undefined
  /**
   * Auth state that was reported last when the newest snapshot completed. This report may be older than the snapshot,
   * so a difference between the two does not mean that authentication was switched since.
   */
  let stale: AuthState | undefined
  for (;;) {
    await pause(clock, LOOK_EVERY_MS, signal)
    if (signal.aborted) return
    const current = position()
    const live = options.auth()
    if (current === undefined) continue
    if (live !== undefined && archived === undefined) {
      archived = await archivedAuth(options, current.timeline, live)
      if (archived !== UNREADABLE) options.onArchived(archived)
      listedMs = -Infinity
    }
    const nowMs = clock.monotonicMs()
    const isSwitched = live !== stale && live?.isEnabled !== undefined && live.isEnabled !== archived?.isEnabled
    const hasChanged = isSwitched || live?.revision !== archived?.revision
    // `auth enable` does not wait: until it is archived, a restore exposes the keys.
    const isUrgent = (isSwitched && live.isEnabled) || options.isStopping()
    const isOutdated = archived === UNREADABLE || (hasChanged && (isUrgent || !forAuth.isResting(nowMs)))
    const isListed = current.timeline === timeline && nowMs < listedMs + LIST_EVERY_MS
    if (isListed && !isOutdated && !isDue(options, dueMs)) continue
    try {
      // Another archiver may have taken a snapshot.
      const fulls = await fullsOf(store, current.timeline)
      timeline = current.timeline
      listedMs = nowMs
      const isRestorable = fulls.length > 0 && archived !== undefined && archived !== UNREADABLE
      metrics.health.set('no_snapshot', isRestorable ? undefined : NO_SNAPSHOT)
      const newestMs = newestMsOf(fulls, clock.wallMs())
      if (isRestorable) metrics.fullTime.set(Math.floor(newestMs / 1000))
      // Always wait until after the time in the newest snapshot's name. Otherwise a new snapshot of the same revision
      // would get the same name.
      dueMs = newestMs === 0 ? 0 : newestMs + (isOutdated ? 1 : options.everyMs)
      if (!isDue(options, dueMs)) {
        metrics.health.set('snapshot_failed', undefined)
        continue
      }
      await prune()
      let unproven = 0
      const startMs = clock.monotonicMs()
      const saved = await endpoints.follow((member) => takeFull(options, member, current), {
        signal,
        retries: (error) => error instanceof Unproven && ++unproven < endpoints.urls.length,
      })
      const { name, isEnabled } = saved
      archived = live && { revision: live.revision, isEnabled }
      stale = options.auth()
      if (archived !== undefined) options.onArchived(archived)
      metrics.fullTime.set(Math.floor(clock.wallMs() / 1000))
      metrics.health.set('no_snapshot', undefined)
      metrics.health.set('snapshot_failed', undefined)
      logger.info('backup: saved a full snapshot', { file: `${store.location}/${name}` })
      options.onSaved()
      retryMs = RETRY_MIN_MS
      if (isOutdated && isRestorable) await thinOut(options, forAuth, saved, startMs)
      else forAuth.noteOther(saved)
    } catch (error) {
      if (signal.aborted) return
      metrics.fullErrors.inc()
      metrics.health.set('snapshot_failed', `cannot store a full snapshot: ${errorText(error)}`)
      logger.error('backup: no full snapshot, trying again', { error, 'retry-in': `${retryMs / 1000}s` })
      await pause(clock, retryMs, signal)
      retryMs = Math.min(RETRY_MAX_MS, retryMs * 2)
    }
  }
}

/** Removes the snapshot that `saved` replaces, if any. */
const thinOut = async (
  { store, clock, logger }: FullSnapshotOptions,
  forAuth: AuthSnapshots,
  saved: SavedSnapshot,
  startMs: number,
): Promise<void> => {
  const replaced = forAuth.note(saved, startMs, clock.monotonicMs())
  try {
    // A clock that was set back can give two snapshots the same name.
    if (replaced !== undefined && replaced !== saved.name) await store.remove(replaced)
  } catch (error) {
    forAuth.noteUnremoved(clock.monotonicMs())
    logger.warn('backup: cannot remove old files', { place: store.location, error })
  }
}

/**
 * Verifies the newest snapshot of a timeline, and returns the auth state in it, or `live` if there is no snapshot. The
 * state is read from the file because the cluster's may have changed while no archiver ran. For example, a new password
 * for the archiver's user always means a restart of the archiver.
 */
const archivedAuth = async (
  { store, logger, signal }: FullSnapshotOptions,
  timelineId: string,
  live: AuthState,
): Promise<AuthState> => {
  let file: ArchiveReader | undefined
  try {
    const newest = (await fullsOf(store, timelineId)).at(-1)
    if (newest === undefined) return live
    file = await stoppableSource(store, signal).open(newest.name)
    const { database, checksum } = await openSnapshot(file)
    if (checksum !== 'good') throw new Error(`${file.path}: its checksum is ${checksum}`)
    const { revision, enabled } = await (await EtcdDatabase.open(database)).auth()
    return { revision: live.revision <= UNUSED_AUTH_REVISION ? live.revision : revision, isEnabled: enabled }
  } catch (error) {
    if (!signal.aborted) logger.warn('backup: cannot read the newest full snapshot, taking another', { error })
    return UNREADABLE
  } finally {
    await file?.close().catch(() => undefined)
  }
}

/** Tells whether `dueMs` has come. A time more than one interval ahead counts too: the clock was set back. */
const isDue = ({ clock, everyMs }: FullSnapshotOptions, dueMs: number): boolean => {
  const waitMs = dueMs - clock.wallMs()
  return waitMs <= 0 || waitMs > everyMs + NAME_TIME_RESOLUTION_MS
}

const fullsOf = async (store: ArchiveStore, timelineId: string): Promise<readonly FullSnapshotFile[]> =>
  timelinesOf(await store.list()).find(({ id }) => id === timelineId)?.fulls ?? []

/** Returns the time of the newest snapshot, or 0. Ignores times in the future, which come from a wrong clock. */
const newestMsOf = (fulls: readonly FullSnapshotFile[], nowMs: number): number =>
  Math.max(0, ...fulls.map(({ timeMs }) => timeMs).filter((ms) => ms <= nowMs + NAME_TIME_RESOLUTION_MS))

const takeFull = async (
  options: FullSnapshotOptions,
  endpoint: Endpoint,
  current: ArchivePosition,
): Promise<SavedSnapshot> => {
  const { store, clock, clusterCheck, position, signal } = options
  const member = await clusterCheck.admit(endpoint, position())
  const known = current.revisions.complete
  // After this linearizable read the member has applied everything that the archive holds.
  const { cluster } = await readClusterRevision(member, signal)
  if (cluster !== current.cluster) throw new Error('the member belongs to another cluster now')
  const { MaintenanceService: service, SnapshotRequest } = etcdserverpb
  const parts = member.stream(service, service.methods.snapshot, new SnapshotRequest(), { signal })
  let isEnabled = false
  const nameOf = async (content: ByteSource): Promise<string> => {
    const database = await databaseIn(content)
    isEnabled = (await database.auth()).enabled
    const revision = await database.currentRevision()
    if (revision < known) throw new Error(`the snapshot is of revision ${revision}, the archive knows ${known}`)
    await reached(options, current, revision)
    return fullSnapshotName(revision, clock.wallMs(), current.timeline)
  }
  const name = await store.save(blobsOf(parts), nameOf, signal)
  return { name, isEnabled }
}

async function* blobsOf(
  parts: AsyncIterable<etcdserverpb.SnapshotResponse>,
): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const { blob } of verifySnapshotStream(parts)) yield blob
}

const databaseIn = async (snapshot: ByteSource): Promise<EtcdDatabase> =>
  EtcdDatabase.open((await openSnapshot(snapshot, true)).database)

/**
 * Waits until the timeline has a log in the store, and the watch has reached the snapshot's `revision`. If the snapshot
 * were stored earlier and the archiver then died, the next archiver could not continue the timeline, and the changes
 * before the snapshot would be missing.
 */
const reached = async (
  { clock, position, storedTimeline, signal }: FullSnapshotOptions,
  current: ArchivePosition,
  revision: number,
): Promise<void> => {
  const deadlineMs = clock.monotonicMs() + REACHED_WITHIN_MS
  const isReached = (): boolean => storedTimeline() === current.timeline && current.revisions.complete >= revision
  while (!isReached()) {
    if (signal.aborted || position()?.timeline !== current.timeline || clock.monotonicMs() > deadlineMs) break
    await pause(clock, REACHED_LOOK_MS, signal)
  }
  if (position()?.timeline === current.timeline && isReached()) return
  throw new Error(`the log did not come to revision ${revision} of the snapshot`)
}
