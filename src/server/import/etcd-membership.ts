// Determines the members of the cluster at the applied index of a database.
//
// The .snap file and the log after it have them: every version of etcd writes both. The buckets may differ: 3.4 writes
// them apart from the applied index, its `snapshot restore` leaves those of the old cluster, also in a snapshot of 3.6
// or later, and 3.5 has lost promotions of learners. They are used where the log does not tell: 3.6 and later start
// without a .snap file.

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
  // A restore keeps the version only in the bucket.
  if (storageVersion !== undefined && clusterVersion !== undefined) membership.setClusterVersion(clusterVersion)
  if (snapshot !== undefined) {
    const { members, removed, clusterVersion: version } = decodeV2Store(snapshot.data)
    for (const id of removed) membership.remove(id)
    for (const member of members) membership.add(member)
    if (version !== undefined) membership.setClusterVersion(version)
  }
  const unapplied = entries.findIndex(({ index }) => index > applied)
  replayMembership(membership, unapplied < 0 ? entries : entries.slice(0, unapplied), silentLogger)
  // The .snap file does not have it, and every etcd with downgrades writes this row together with the applied index.
  membership.setDowngrade(downgradeTarget)
  return membership
}
