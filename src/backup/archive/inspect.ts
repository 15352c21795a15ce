// Lists and verifies the contents of an archive.

import { readOnly } from '../../base/index.ts'
import type { KeyRefused } from '../../env/index.ts'
import { type VerifyFinding, runVerifyCheck } from '../snapshot/index.ts'
import type { Archive } from './archive.ts'
import { findCoveringLogs, findPointInTime, NotInArchive } from './point-in-time.ts'
import type { FullSnapshotFile, ArchiveLog, Timeline } from './names.ts'
import { openFullSnapshot } from './restore.ts'

/** Number of logs that are scanned as one batch, before their results are reported. */
const LOGS_AHEAD = 32

/** Range of revisions and times, each of which can be restored. */
export interface TimelineRange {
  readonly timeline: string
  readonly firstRevision: number
  readonly lastRevision: number
  readonly firstMs: number
  readonly lastMs: number
  readonly fulls: number
  readonly sizeBytes: number
}

/**
 * Lists the timelines, oldest first. Reads only the newest logs. A timeline whose encryption key is missing is passed
 * to `onRefusal` instead.
 */
export const listTimelines = async (
  archive: Archive,
  onRefusal: (timeline: string, refusal: KeyRefused) => void = () => undefined,
): Promise<TimelineRange[]> => {
  const ranges: TimelineRange[] = []
  for (const timeline of archive.timelines) {
    const [first] = timeline.fulls
    if (first === undefined) continue
    const { revision, timeMs, refusal } = await archive.reachOf(timeline)
    if (refusal !== undefined) {
      onRefusal(timeline.id, refusal)
      continue
    }
    ranges.push({
      timeline: timeline.id,
      firstRevision: first.revision,
      lastRevision: revision,
      firstMs: first.timeMs,
      lastMs: timeMs,
      fulls: timeline.fulls.length,
      sizeBytes: [...timeline.fulls, ...timeline.logs].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    })
  }
  return ranges
}

/**
 * Verifies every byte of the archive, and yields a finding for each file and each timeline ("span ID"). A log that ends
 * in the middle of a record, as a killed archiver leaves it, is valid if no events are missing after it.
 */
export async function* verifyArchive(archive: Archive): AsyncGenerator<VerifyFinding, void, undefined> {
  for (const timeline of archive.timelines) {
    for (const full of timeline.fulls) yield await runVerifyCheck(full.name, () => factsOfFull(archive, full))
    for (let at = 0; at < timeline.logs.length; at += LOGS_AHEAD) {
      const logs = timeline.logs.slice(at, at + LOGS_AHEAD)
      // This only fills the cache. An error occurs again below, where it is reported with the name of its log.
      await archive.scanAll(logs).catch(() => undefined)
      for (const log of logs) yield await runVerifyCheck(log.name, () => factsOfLog(archive, log))
    }
    if (timeline.fulls.length > 0)
      yield await runVerifyCheck(`span ${timeline.id}`, () => factsOfTimeline(archive, timeline))
  }
}

const factsOfFull = async ({ store }: Archive, full: FullSnapshotFile): Promise<VerifyFinding['facts']> => {
  await using file = readOnly(await store.open(full.name))
  const database = await openFullSnapshot(full, file)
  await database.file.check(() => undefined)
  let rows = 0
  for await (const slice of database.revisions()) rows += slice.length
  return { revision: full.revision, rows }
}

const factsOfLog = async (archive: Archive, log: ArchiveLog): Promise<VerifyFinding['facts']> => {
  const { runs, corruptions, events } = await archive.scan(log)
  const problems = corruptions.filter(({ isCut }) => !isCut)
  if (problems.length > 0) {
    const ranges = problems.map(({ position, sizeBytes }) => `${sizeBytes} bytes from byte ${position} on`)
    throw new NotInArchive(`corrupt: ${ranges.join(', ')}`)
  }
  const cut = corruptions[0]?.sizeBytes
  const facts = { after: runs[0]?.after ?? log.after, to: runs.at(-1)?.to ?? log.after, events }
  return cut === undefined ? facts : { ...facts, 'cut off': cut }
}

const factsOfTimeline = async (archive: Archive, timeline: Timeline): Promise<VerifyFinding['facts']> => {
  const { revision, bases } = await findPointInTime(archive, { kind: 'newest' }, timeline.id)
  const first = timeline.fulls[0]!
  await findCoveringLogs(archive, timeline, first, revision)
  // Check from the last snapshot too: a restore of the newest state starts there, and may select other logs.
  await findCoveringLogs(archive, timeline, bases[0]!, revision)
  return { from: first.revision, to: revision }
}
