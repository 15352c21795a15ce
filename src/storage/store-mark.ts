// Ties a store to its WAL, so that a start never replays another cluster's or member's log on it. The "mark" is an
// empty file in the store's directory, with the name
//
//   origin.CLUSTER_ID.MEMBER_ID.ORIGIN_IN_THE_LOG.ORIGIN
//
// The two origins differ after a restore by etcd's tools, which record none in the log. The mark is removed together
// with its store, so even a release that does not know it leaves no stale one. The data is in the name, because a name
// cannot be half written and needs no block on a full disk. A row in `meta` would enter hashes and snapshots.
//
// A second empty file, `history.NAME`, has the name of the store's history once the member knows it.

import {
  type HistoryName,
  ORIGIN_RUNBOOK,
  type Origin,
  clusterId,
  hexId,
  memberId,
  originText,
  parseHistoryName,
  parseOrigin,
} from '../base/index.ts'
import type { FileSystem } from '../env/index.ts'
import type { Metadata } from './format/messages.ts'

export interface StoreOriginMark {
  readonly log: Metadata
  readonly origin: Origin
}

const markName = ({ log, origin }: StoreOriginMark): string =>
  `origin.${hexId(log.clusterId)}.${hexId(log.memberId)}.${log.origin ?? 'unknown'}.${origin}`

/** Parses the file name of a mark. Returns undefined for any other name. */
export function parseMark(name: string): StoreOriginMark | undefined {
  const [, cluster, member, logged, origin] = /^origin\.([\da-f]{1,16})\.([\da-f]{1,16})\.(.*)\.(.*)$/.exec(name) ?? []
  if (cluster === undefined) return undefined
  const ids = { clusterId: clusterId(BigInt(`0x${cluster}`)), memberId: memberId(BigInt(`0x${member}`)) }
  const mark = { log: { ...ids, origin: parseOrigin(logged) }, origin: parseOrigin(origin) }
  return markName(mark) === name ? mark : undefined
}

/** Reads the marks that name a store's WAL. There are several if another store's files were copied over it. */
export const readMarks = async (fs: Pick<FileSystem, 'list'>, directory: string): Promise<StoreOriginMark[]> =>
  (await fs.list(directory)).flatMap((name) => parseMark(name) ?? [])

const HISTORY = 'history.'

const historyIn = (name: string): HistoryName | undefined =>
  name.startsWith(HISTORY) ? parseHistoryName(name.slice(HISTORY.length)) : undefined

/** Reads the names of a store's history. There are several if another store's files were copied over it. */
export const readHistories = async (fs: Pick<FileSystem, 'list'>, directory: string): Promise<HistoryName[]> =>
  (await fs.list(directory)).flatMap((name) => historyIn(name) ?? [])

export const isMarkFile = (name: string): boolean => (parseMark(name) ?? historyIn(name)) !== undefined

/** Replaces the marks of a store, and the name of its history. Durable when it resolves. */
export async function writeMark(
  fs: FileSystem,
  directory: string,
  mark: StoreOriginMark,
  history?: HistoryName,
): Promise<void> {
  const wanted = [markName(mark), ...(history === undefined ? [] : [HISTORY + history])]
  const present = (await fs.list(directory)).filter(isMarkFile)
  for (const name of wanted)
    if (!present.includes(name)) await (await fs.open(`${directory}/${name}`, 'create')).close()
  for (const name of present) if (!wanted.includes(name)) await fs.remove(`${directory}/${name}`)
  await fs.syncDirectory(directory)
}

export const isMarkOf = (mark: StoreOriginMark, log: Metadata): boolean => markName(mark) === markName({ ...mark, log })

const PATH_REMEDY =
  'Correct --data-dir or --wal-dir, or mount the right disk; if the matching files are lost, move the files of both away, ' +
  'and let the member join again or restore it. Keep the moved files: they may hold the only copy of some writes'

/**
 * Thrown when two intact parts of a data directory, such as store and WAL, do not belong together. This does not count
 * as corruption, so the member does not replace itself.
 */
export class OriginMismatch extends Error {
  override readonly name = 'OriginMismatch'

  /** `one` and `other` describe the two parts, as formatted by `describePathOrigin`. */
  constructor(one: string, other: string, remedy = PATH_REMEDY) {
    super(`different origins: ${one}, but ${other}. Nothing was changed. ${remedy} (${ORIGIN_RUNBOOK})`)
  }
}

export const describePathOrigin = (
  path: string,
  origin: Origin | undefined,
  ids?: Metadata,
  history?: HistoryName,
): string =>
  `${path}${ids === undefined ? '' : ` (member ${hexId(ids.memberId)} of cluster ${hexId(ids.clusterId)})`} ${originText(origin, history)}`

/** Returns the error for a store that was written with another log than the one in `walDir`. */
export async function storeMismatch(
  fs: Pick<FileSystem, 'list'>,
  directory: string,
  walDir: string,
  log: Metadata,
  remedy?: string,
): Promise<OriginMismatch | undefined> {
  const mark = (await readMarks(fs, directory)).find((each) => !isMarkOf(each, log))
  return (
    mark &&
    new OriginMismatch(
      describePathOrigin(directory, mark.origin, mark.log),
      describePathOrigin(walDir, log.origin, log),
      remedy,
    )
  )
}
