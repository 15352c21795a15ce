// Warnings that a state from an archive may not be the one that its user expects.

import {
  type Archive,
  findCorruptTail,
  type OpenPointInTime,
  type RecoveryTarget,
  warnIfInexact,
} from '../../../backup/archive/index.js'
import { REVISION_BUMP } from '../../../base/index.js'
import type { Logger } from '../../../env/index.js'
import { revisionBumpPastArchive } from './bump.js'

export type WarningLogger = Pick<Logger, 'warn'>

/** Revision of a cluster that never had a key. */
const UNUSED_REVISION = 1

export const warnOfCorruption =
  (logger: WarningLogger) =>
  (error: Error): void =>
    logger.warn('corrupt snapshot, using an older one', { error })

export const warnAboutRestoredState = async (
  archive: Archive,
  point: OpenPointInTime,
  target: RecoveryTarget,
  logger: WarningLogger,
): Promise<void> => {
  await warnIfEmpty(archive, point, logger)
  await warnIfInexact(archive, point.timeline, target, logger)
  const isEnd = target.kind !== 'revision' && point.revision === (await archive.reachOf(point.timeline)).revision
  const lostEnd = isEnd ? await findCorruptTail(archive) : undefined
  if (lostEnd !== undefined) logger.warn('the end of the archive is corrupt', { error: lostEnd })
}

/**
 * Warns if the restored state has no keys, but an earlier timeline may have some. When a lost cluster is set up again,
 * the archive's newest state is that of the new, empty cluster, which is rarely the wanted one.
 */
export const warnIfEmpty = async (
  archive: Archive,
  { state, timeline }: OpenPointInTime,
  logger: WarningLogger,
): Promise<void> => {
  if (state.keys > 0) return
  for (const earlier of archive.timelines.slice(0, archive.timelines.indexOf(timeline)).reverse()) {
    // If an earlier timeline cannot be read now, assume that it has keys.
    const end = await archive.endOf(earlier).catch(() => undefined)
    if (earlier.fulls.length === 0 || (end !== undefined && end.revision <= UNUSED_REVISION)) continue
    logger.warn(`this state has no keys; for the span before it, run quorate backup restore --span ${earlier.id}`)
    return
  }
}

/**
 * Warns if the restored cluster would reuse revisions that the archive already has. The revision is not raised further
 * automatically: the command may run once for each member, and must give all of them the same state, even if the
 * archive has a span of the new cluster by the last run.
 */
export const warnIfRevisionsReused = (
  archive: Archive,
  { state, revision }: OpenPointInTime,
  logger: WarningLogger,
): void => {
  const needed = revisionBumpPastArchive(archive, revision)
  if (state.bumpRevision === 0 || needed <= Math.max(REVISION_BUMP, state.bumpRevision)) return
  logger.warn(
    'the archive has higher revisions, as from an earlier restore, so watchers may miss events; unless other members ' +
      `already run with this state, restore again with --bump-revision=${needed}`,
  )
}
