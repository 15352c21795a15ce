// Opens what is readable of a store, and tells its place in the log.

import { NO_INDEX, NO_TERM } from '../../../base/index.ts'
import { type AppliedPoint, readAppliedPoint } from '../../../core/apply/index.ts'
import { hintOf } from '../../../core/mvcc/index.ts'
import type { Backend, RecoveredLog } from '../../../env/index.ts'
import { receivedPointOf } from '../../../member/index.ts'
import type { raftpb } from '../../../proto/index.ts'
import {
  type DiskStoreOptions,
  LevelLogMissing,
  SalvagedStore,
  openLevelCopy,
  salvageLog,
} from '../../../storage/index.ts'

interface ReadableStoreParts extends Pick<DiskStoreOptions, 'fs' | 'clock' | 'openCatalogue'> {
  readonly walDir: string
  readonly snapDir: string
}

export const NO_POINT: AppliedPoint = { index: NO_INDEX, term: NO_TERM }

/**
 * Opens a store for salvage. If LevelDB's log is missing, its table files hold an older state. That state is used only
 * if the Raft log continues it; otherwise the value files alone recover more.
 */
export async function openReadableStore(directory: string, parts: ReadableStoreParts): Promise<SalvagedStore> {
  const { fs, clock, walDir, snapDir, openCatalogue } = parts
  const store = await SalvagedStore.open(directory, { fs, clock, hintOf, openCatalogue })
  if (!(store.others instanceof LevelLogMissing)) return store
  const tables = await SalvagedStore.open(directory, { fs, clock, hintOf, openCatalogue: openLevelCopy })
  let isContinued = false
  try {
    if (tables.others instanceof Error) return store
    const point = pointOf(tables.others)
    const { log } = await salvageLog(fs, walDir, snapDir, point.index)
    isContinued = log !== undefined && continues(log, point)
    return isContinued ? tables : store
  } finally {
    await (isContinued ? store : tables).close()
  }
}

/**
 * Returns the index by which a salvage compares stores. One just received from the leader counts too, since its state
 * is committed. A store whose LevelDB is unreadable has no index, and ranks only above an empty one.
 */
export const rankOf = ({ others }: SalvagedStore): number => (others instanceof Error ? 0.5 : pointOf(others).index)

export const pointOf = (store: Backend): AppliedPoint =>
  readAppliedPoint((key) => store.get('meta', key)) ?? receivedPointOf(store) ?? NO_POINT

/** Tells whether the log has the entry at `point`, or begins right after it. */
export function continues({ snapshot, entries }: RecoveredLog<raftpb.Entry>, point: AppliedPoint): boolean {
  const start = snapshot ?? NO_POINT
  const there = point.index === start.index ? start : entries[point.index - start.index - 1]
  return there?.index === point.index && (there.term === point.term || point.term === NO_TERM)
}
