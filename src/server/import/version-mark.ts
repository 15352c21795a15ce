// The file with the cluster version that a member holds (member/cluster/held-version.ts), and the version that an
// import holds.

import { Membership, RowBuffer, replayMembership } from '../../core/apply/index.js'
import type { Index } from '../../base/index.js'
import { type FileSystem, type RecoveredLog, silentLogger } from '../../env/index.js'
import { type VersionMark, isLowerVersion } from '../../member/index.js'
import { raftpb } from '../../proto/index.js'
import { HELD_VERSION_FILE, writeWhole } from '../../storage/index.js'

/** A new cluster has a lower version until all members have reported theirs. */
export const OLDEST_ETCD = '3.4.0'
/** Term of all that `snapshot restore` writes. The first leader has a higher one. */
const RESTORED_TERM = 1

export async function openVersionMark(fs: FileSystem, memberDir: string): Promise<VersionMark> {
  const path = `${memberDir}/${HELD_VERSION_FILE}`
  const text = (await fs.exists(path)) ? new TextDecoder().decode(await fs.readFile(path)).trim() : ''
  return {
    // Corruption ends the hold here; the other members still hold it.
    version: /^\d+\.\d+\.\d+$/.test(text) ? text : undefined,
    save: (version) => saveVersionMark(fs, memberDir, version),
  }
}

/** Durable when it resolves. */
export const saveVersionMark = (fs: FileSystem, memberDir: string, version: string): Promise<void> =>
  writeWhole(fs, memberDir, HELD_VERSION_FILE, `${version}\n`)

/**
 * Returns the cluster version at the end of etcd's log; undefined if etcd has never run on it, or has decided none.
 * `version` is the one at `applied`, the index of the database, which lags after a kill.
 *
 * Entries beyond the commit index count, because etcd does not sync that index. If a leader overwrites them, it holds
 * the version of its own log.
 */
export function versionToHold(
  { snapshot, entries }: Pick<RecoveredLog, 'snapshot' | 'entries'>,
  applied: Index,
  version: string | undefined,
): string | undefined {
  if (((entries.at(-1) ?? snapshot)?.term ?? RESTORED_TERM) <= RESTORED_TERM) return undefined
  const later = new Membership(new RowBuffer(), 0)
  const requests = entries.filter(({ index, type }) => index > applied && type === raftpb.EntryType.EntryNormal)
  replayMembership(later, requests, silentLogger)
  const last = later.clusterVersion ?? version
  return last === undefined || isLowerVersion(last, OLDEST_ETCD) ? undefined : last
}
