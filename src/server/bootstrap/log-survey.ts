// Describes a log for the survey of a data directory. Changes nothing, and decides nothing.

import { type ClusterId, type Index, type MemberId, NO_INDEX, type Origin } from '../../base/index.js'
import { type FileSystem, type RecoveredLog, silentLogger } from '../../env/index.js'
import { type LogEnd, logEndOf } from '../../member/index.js'
import { type TornTail, WalCorrupt, hasWal, inspectWal } from '../../storage/index.js'

/** `corrupt` includes a bad record that records of a later write follow. */
export type FoundLog = ReadLog | { readonly kind: 'corrupt'; readonly error: WalCorrupt }

export interface ReadLog {
  readonly kind: 'read'
  readonly clusterId: ClusterId
  readonly memberId: MemberId
  readonly origin?: Origin
  /** Index of the snapshot that it begins with. */
  readonly first: Index
  readonly end: LogEnd
  /** Writer of its last entry. `bootstrap` includes a restore. The log of a join begins without entries. */
  readonly lastWriter: 'nobody' | 'bootstrap' | 'leader'
  /**
   * `joining`: a leader has reached the member, and has committed nothing in its log. `blank`: no term is recorded, so
   * a join or a bootstrap was interrupted.
   */
  readonly stage: 'blank' | 'joining' | 'member'
  /** Remains of a write that a crash has torn. */
  readonly tail: TornTail | undefined
}

/**
 * Reads the log in `directory` as a start would for a state at `applied`. Returns undefined if there is none.
 * `recovered` holds the entries, so it should not be kept.
 * @throws KeyRefused
 */
export async function findLog(
  fs: FileSystem,
  directory: string,
  snapDir: string,
  applied: Index,
): Promise<{ readonly found: FoundLog; readonly recovered?: RecoveredLog } | undefined> {
  if (!(await hasWal(fs, directory))) return undefined
  try {
    const { log, tail } = await inspectWal(fs, directory, snapDir, { logger: silentLogger }, applied)
    const { clusterId, memberId, origin, snapshot, hardState } = log
    const isMember = snapshot !== undefined || hardState.commit > 0
    const stage = isMember ? 'member' : hardState.term > 0 ? 'joining' : 'blank'
    const first = snapshot?.index ?? NO_INDEX
    const identity = { clusterId, memberId, ...(origin && { origin }) }
    const end = logEndOf(log)
    // Initial members write their first entries themselves, in term 1.
    const lastWriter = end.term === 0 ? 'nobody' : end.term === 1 ? 'bootstrap' : 'leader'
    return { found: { kind: 'read', ...identity, first, end, lastWriter, stage, tail }, recovered: log }
  } catch (error) {
    if (error instanceof WalCorrupt) return { found: { kind: 'corrupt', error } }
    throw error
  }
}
