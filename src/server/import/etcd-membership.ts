// Determines the members of the cluster at the applied index of a database.
//
// The preferred source is the .snap file and the log after it, which every version of etcd writes. The database's
// member buckets may be wrong: 3.4 does not write them atomically with the applied index; its `snapshot restore` leaves
// the old cluster's members there, even in a snapshot of 3.6 or later; and 3.5 has lost promotions of learners. So the
// buckets are used only if the log does not tell, as when 3.6 or later has started without a .snap file.

import { Membership, RowBuffer, replayMembership } from '../../core/apply/index.js'
import type { Index } from '../../base/index.js'
import { type RecoveredLog, silentLogger } from '../../env/index.js'
import { type EtcdDatabase, decodeV2Store, encodeMemberRow } from '../../storage/index.js'

/** Returns undefined when neither the log nor the database has the membership. */
export async function membershipAt(
  applied: Index,
  { snapshot, entries }: Pick<RecoveredLog, 'snapshot' | 'entries'>,
  database: EtcdDatabase,
  learnersMax: number,
): Promise<Membership | undefined> {
  const membership = new Membership(new RowBuffer(), learnersMax)
  const { storageVersion, term } = await database.meta()
  const { clusterVersion, downgradeTarget } = await database.cluster()
  const fromLog = snapshot === undefined ? applied === 0 || entries[0]?.index === 1 : snapshot.data.length > 0
  if (!fromLog) {
    if (storageVersion === undefined && term === undefined) return undefined
    for (const id of await database.removedMembers()) membership.remove(id)
    for (const member of await database.members()) membership.loadMember(encodeMemberRow(member).value)
    if (clusterVersion !== undefined) membership.setClusterVersion(clusterVersion)
    membership.setDowngrade(downgradeTarget)
    return membership
  }
  // After `snapshot restore`, the cluster version is only in the database, not in the .snap file.
  if (storageVersion !== undefined && clusterVersion !== undefined) membership.setClusterVersion(clusterVersion)
  if (snapshot !== undefined) {
    const { members, removed, clusterVersion: version } = decodeV2Store(snapshot.data)
    for (const id of removed) membership.remove(id)
    for (const member of members) membership.add(member)
    if (version !== undefined) membership.setClusterVersion(version)
  }
  const unapplied = entries.findIndex(({ index }) => index > applied)
  replayMembership(membership, unapplied < 0 ? entries : entries.slice(0, unapplied), silentLogger)
  // The downgrade target is not in the .snap file. The database's is reliable: etcd writes it with the applied index.
  membership.setDowngrade(downgradeTarget)
  return membership
}
