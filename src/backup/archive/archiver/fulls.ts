// Takes full snapshots: at the start of each timeline, then periodically, and after changes of users or roles, which a
// watch does not report.

import type { Endpoint, Endpoints } from '../../../client/index.js'
import { type Clock, type Logger, pause } from '../../../env/index.js'
import { checkedBlobs } from '../../snapshot/index.js'
import { etcdserverpb } from '../../../proto/index.js'
import { type ByteSource, EtcdDatabase, openSnapshot } from '../../../storage/index.js'
import { fullName, timelinesOf } from '../names.js'
import type { ArchiveReader, ArchiveStore } from '../store.js'
import type { ArchiverMetrics } from './metrics.js'
import { type ArchivePosition, readHead } from './session.js'

const LOOK_EVERY_MS = 500
/** Shortest interval between two snapshots that are taken only for changed users or roles. */
const AUTH_PAUSE_MS = 600_000
/** Revision of the users and roles in a cluster that never had any. */
const UNUSED_AUTH_REVISION = 1
/** File names have a resolution of one second. */
const NAME_STEP_MS = 1_000
const RETRY_MIN_MS = 1_000
const RETRY_MAX_MS = 60_000
const REACHED_WITHIN_MS = 60_000
const REACHED_LOOK_MS = 20

export interface FullsOptions {
  readonly store: ArchiveStore
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: ArchiverMetrics
  readonly everyMs: number
  /** Has its own connections, so that a snapshot and the watch do not disturb each other. */
  readonly endpoints: Endpoints
  /** Position of the watch; undefined before it runs. */
  readonly position: () => ArchivePosition | undefined
  /** Timeline of the newest log in the store. */
  readonly storedTimeline: () => string | undefined
  /** Revision of the users and roles; undefined until a member has reported it. */
  readonly authRevision: () => number | undefined
  /** Frees space before each snapshot. */
  readonly prune: () => Promise<void>
  readonly onSaved: () => void
  readonly signal: AbortSignal
}

/** Resolves when `signal` aborts. */
export const takeFulls = async (options: FullsOptions): Promise<void> => {
  const { clock, logger, metrics, position, signal, prune, store, endpoints } = options
  let retryMs = RETRY_MIN_MS
  let timeline = ''
  let dueMs = 0
  let takenMs = -Infinity
  /** Revision of the users and roles in the newest snapshot. */
  let authRevision: number | undefined
  for (;;) {
    await pause(clock, LOOK_EVERY_MS, signal)
    if (signal.aborted) return
    const current = position()
    const newAuthRevision = options.authRevision()
    if (current !== undefined && newAuthRevision !== undefined)
      authRevision ??= await archivedAuthRevision(options, current.timeline, newAuthRevision)
    const isOutdated = newAuthRevision !== authRevision && clock.monotonicMs() >= takenMs + AUTH_PAUSE_MS
    if (current === undefined || (current.timeline === timeline && !isOutdated && !isDue(options, dueMs))) continue
    try {
      timeline = current.timeline
      // Another archiver may have taken a snapshot.
      dueMs = isOutdated ? 0 : await nextFullMs(options, timeline)
      if (!isDue(options, dueMs)) continue
      await prune()
      const name = await endpoints.follow((member) => takeFull(options, member, current), {
        signal,
        retries: () => false,
      })
      authRevision = newAuthRevision
      takenMs = clock.monotonicMs()
      metrics.fullTime.set(Math.floor(clock.wallMs() / 1000))
      logger.info('backup: saved a full snapshot', { file: `${store.location}/${name}` })
      options.onSaved()
      retryMs = RETRY_MIN_MS
    } catch (error) {
      if (signal.aborted) return
      metrics.fullErrors.inc()
      logger.error('backup: no full snapshot, trying again', { error, 'retry-in': `${retryMs / 1000}s` })
      await pause(clock, retryMs, signal)
      retryMs = Math.min(RETRY_MAX_MS, retryMs * 2)
    }
  }
}

/**
 * Returns the revision of the users and roles in the newest snapshot of a timeline, or `live` if that needs no reading.
 * They may have changed while no archiver ran: a new password of its own user always restarts it.
 */
const archivedAuthRevision = async (
  { store, logger }: FullsOptions,
  timelineId: string,
  live: number,
): Promise<number> => {
  if (live <= UNUSED_AUTH_REVISION) return live
  let file: ArchiveReader | undefined
  try {
    const timeline = timelinesOf(await store.list()).find(({ id }) => id === timelineId)
    const newest = timeline?.fulls.at(-1)
    if (newest === undefined) return live
    file = await store.open(newest.name)
    const database = await databaseIn(file)
    return (await database.auth()).revision
  } catch (error) {
    logger.warn('backup: cannot read the users of the newest full snapshot, taking another', { error })
    return 0
  } finally {
    await file?.close().catch(() => undefined)
  }
}

/** A snapshot is also due if its time is further away than the interval: the clock was set back. */
const isDue = ({ clock, everyMs }: FullsOptions, dueMs: number): boolean => {
  const waitMs = dueMs - clock.wallMs()
  return waitMs <= 0 || waitMs > everyMs + NAME_STEP_MS
}

const nextFullMs = async ({ store, clock, everyMs }: FullsOptions, timelineId: string): Promise<number> => {
  const timeline = timelinesOf(await store.list()).find(({ id }) => id === timelineId)
  // Snapshots from the future were taken while the clock was wrong.
  const times = (timeline?.fulls ?? []).map(({ timeMs }) => timeMs).filter((ms) => ms <= clock.wallMs() + NAME_STEP_MS)
  const newest = Math.max(0, ...times)
  return newest === 0 ? 0 : newest + everyMs
}

const takeFull = async (options: FullsOptions, member: Endpoint, current: ArchivePosition): Promise<string> => {
  const { store, clock, signal } = options
  const known = current.revisions.complete
  // After this linearizable read the member has applied everything that the archive holds.
  const { cluster } = await readHead(member, signal)
  if (cluster !== current.cluster) throw new Error('the member belongs to another cluster now')
  const { MaintenanceService: service, SnapshotRequest } = etcdserverpb
  const parts = member.stream(service, service.methods.snapshot, new SnapshotRequest(), { signal })
  const nameOf = async (content: ByteSource): Promise<string> => {
    const revision = await (await databaseIn(content)).currentRevision()
    if (revision < known) throw new Error(`the snapshot is of revision ${revision}, the archive knows ${known}`)
    await reached(options, current, revision)
    return fullName(revision, clock.wallMs(), current.timeline)
  }
  return store.save(blobsOf(parts), nameOf, signal)
}

async function* blobsOf(
  parts: AsyncIterable<etcdserverpb.SnapshotResponse>,
): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const { blob } of checkedBlobs(parts)) yield blob
}

const databaseIn = async (snapshot: ByteSource): Promise<EtcdDatabase> =>
  EtcdDatabase.open((await openSnapshot(snapshot, true)).database)

/**
 * Waits until the log is in the store and reaches beyond the snapshot. Otherwise the next archiver could not continue
 * it, and there would be a gap before it.
 */
const reached = async (
  { clock, position, storedTimeline, signal }: FullsOptions,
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
