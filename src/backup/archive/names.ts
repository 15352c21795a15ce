// File names of an archive, which describe the files without opening them.
//
//   full-<revision>-<unix time>-<timeline>.db                     as `snapshot save` writes it; time of completion
//   log-<first revision>-<unix time>-<timeline>-<writer>.events   records.ts; time of creation
//   appended-<name of a log>.<end>-<start>                        s3/log.ts; a part: these bytes of an unfinished log
//   order.restore.<ID>                                            tools/cli/backup/newest.ts; no part of a timeline
//
// A timeline is a part of one history without a gap: its snapshots and all events after the first of them. The command
// line and the log lines call it "span". Several archivers may write to one timeline; each writes its own logs, which
// then overlap. A history that cannot continue the timeline (after a gap, of another or a restored cluster) starts a
// new one.

import type { ArchiveFile } from './store.ts'

export interface FullSnapshotFile extends ArchiveFile {
  readonly revision: number
  readonly timeMs: number
  readonly timeline: string
}

export interface ArchiveLog extends ArchiveFile {
  /** The log holds revisions after this one. */
  readonly after: number
  readonly timeMs: number
  readonly timeline: string
  readonly writer: string
}

export interface Timeline {
  readonly id: string
  /** Full snapshots, ascending by revision. */
  readonly fulls: readonly FullSnapshotFile[]
  /** Logs, ascending by revision, then by time. */
  readonly logs: readonly ArchiveLog[]
}

/** Resolution of the times in names. */
export const NAME_TIME_RESOLUTION_MS = 1000

const FULL = /^full-(\d{1,16})-(\d{1,12})-([0-9a-f]{8})\.db$/
const LOG = /^log-(\d{1,16})-(\d{1,12})-([0-9a-f]{8})-([0-9a-f]{8})\.events$/
const PART = /^appended-(.+)\.\d{12}-(\d{1,12})$/

export const isArchiveName = (name: string): boolean =>
  FULL.test(name) || LOG.test(name) || parseLogPartName(name) !== undefined

/**
 * Names the bytes `[start, end)` of a log. The name sorts before that of every file that can replace this part. So if
 * the replacement happens during a paginated listing, the listing has at least one of the two.
 */
export const logPartName = (log: string, start: number, end: number): string =>
  `appended-${log}.${String(end).padStart(12, '0')}-${start}`

export const parseLogPartName = (name: string): { readonly log: string; readonly start: number } | undefined => {
  const [, log = '', start] = PART.exec(name) ?? []
  return LOG.test(log) ? { log, start: Number(start) } : undefined
}

/** Returns the name of an archive's file within another name, such as the temporary one of rsync or rclone. */
export const archiveNameIn = (name: string): string | undefined =>
  /full-\d+-\d+-\w{8}\.db|appended-[\w-]+\.events\.\d+-\d+|log-\d+-\d+-\w{8}-\w{8}\.events/.exec(name)?.[0]

/** Names a snapshot from which every point in time from `timeMs` on can be restored. */
export const fullSnapshotName = (revision: number, timeMs: number, timeline: string): string =>
  `full-${revision}-${Math.ceil(timeMs / 1000)}-${timeline}.db`

export const logName = (after: number, timeMs: number, timeline: string, writer: string): string =>
  `log-${after + 1}-${Math.floor(timeMs / 1000)}-${timeline}-${writer}.events`

/** Groups the files by timeline, ascending by the time of the first file. Ignores files with other names. */
export const timelinesOf = (files: readonly ArchiveFile[]): Timeline[] => {
  const timelines = new Map<string, { id: string; fulls: FullSnapshotFile[]; logs: ArchiveLog[] }>()
  const timelineOf = (id: string): { fulls: FullSnapshotFile[]; logs: ArchiveLog[] } =>
    timelines.getOrInsert(id, { id, fulls: [], logs: [] })
  for (const file of files) {
    const full = FULL.exec(file.name)
    const log = LOG.exec(file.name)
    if (full !== null) {
      const [, revision, time, timeline] = full as unknown as [string, string, string, string]
      timelineOf(timeline).fulls.push({ ...file, revision: Number(revision), timeMs: Number(time) * 1000, timeline })
    } else if (log !== null) {
      const [, first, time, timeline, writer] = log as unknown as [string, string, string, string, string]
      timelineOf(timeline).logs.push({
        ...file,
        after: Number(first) - 1,
        timeMs: Number(time) * 1000,
        timeline,
        writer,
      })
    }
  }
  for (const { fulls, logs } of timelines.values()) {
    fulls.sort((a, b) => a.revision - b.revision || a.timeMs - b.timeMs)
    logs.sort((a, b) => a.after - b.after || a.timeMs - b.timeMs)
  }
  return [...timelines.values()].sort((a, b) => startMsOf(a) - startMsOf(b))
}

export const startMsOf = ({ fulls, logs }: Timeline): number =>
  [...fulls, ...logs].reduce((first, { timeMs }) => Math.min(first, timeMs), Infinity)
