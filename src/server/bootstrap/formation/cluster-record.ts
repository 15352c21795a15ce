// The files in which a member remembers its cluster: `member/cluster.json`, and `member/place.json` of an initial
// member. Both stay when the member's data is set aside.
//
// A member writes `cluster.json` when its own cluster has a leader, and before it acts on a response from a cluster
// with its token. It then withdraws any agreement to bootstrap. An unmounted volume hides the file.

import { hexId } from '../../../base/index.js'
import type { FileSystem } from '../../../env/index.js'
import { BOOTSTRAP_FILE, CLUSTER_FILE, writeWhole } from '../../../storage/index.js'
import { readRecord } from '../replacement-record.js'
import { type Bootstrap, clusterIdOf } from './decide.js'
import { type ClusterRecord, decodeBootstrap, decodeClusterRecord, encodeClusterRecord } from './codec.js'

/** Stands for the id in a corrupt file, which still shows that there was a cluster. */
const UNKNOWN_CLUSTER = 'unknown'

/**
 * Returns the cluster that keeps a member without data from bootstrapping, if its --initial-cluster-token is `flag`;
 * undefined if there is none. Changes nothing. `fs` must be the member's, which decrypts.
 */
export async function readSeenCluster(
  fs: FileSystem,
  memberDir: string,
  flag: string,
): Promise<ClusterRecord | undefined> {
  const record = await readClusterRecord(fs, memberDir)
  return record !== undefined && isBinding(record, flag) ? record : undefined
}

/**
 * Tells whether the record keeps a member with the token `flag` from bootstrapping. An operator starts anew by giving a
 * waiting member another token. A token that was changed while the member had data is no such decision.
 */
export const isBinding = (record: Omit<ClusterRecord, 'removals'>, flag: string): boolean =>
  record.hasData || flag === record.flag || flag === record.proven

export async function readClusterRecord(fs: FileSystem, memberDir: string): Promise<ClusterRecord | undefined> {
  const bare = { flag: '', hasData: true, removals: new Map<string, boolean>() }
  const text = await readText(fs, `${memberDir}/${CLUSTER_FILE}`)
  if (text !== undefined) return decodeClusterRecord(text) ?? { ...bare, clusterId: UNKNOWN_CLUSTER }
  // Earlier releases wrote no such file, but the replacement record names the cluster too. A request to join proves
  // nothing: that cluster may never have had a leader.
  const rebuild = await readRecord(fs, memberDir)
  if (rebuild === undefined || (rebuild.stage === 'replacing' && rebuild.reason === 'empty')) return undefined
  const clusterId = hexId(rebuild.clusterId)
  return { ...bare, clusterId, proven: await bootstrapToken(fs, memberDir, clusterId) }
}

/** Returns the hex id of the cluster that the member last belonged to or saw; undefined if it is not known. */
export async function recordedClusterId(fs: FileSystem, memberDir: string): Promise<string | undefined> {
  const id = (await readClusterRecord(fs, memberDir))?.clusterId
  return id === UNKNOWN_CLUSTER ? undefined : id
}

/** Writes the record atomically and durably. */
export const writeClusterRecord = (fs: FileSystem, memberDir: string, record: ClusterRecord): Promise<void> =>
  writeWhole(fs, memberDir, CLUSTER_FILE, encodeClusterRecord(record))

export const readBootstrap = async (fs: FileSystem, memberDir: string): Promise<Bootstrap | undefined> =>
  decodeBootstrap((await readText(fs, `${memberDir}/${BOOTSTRAP_FILE}`)) ?? '')

/** Returns the token with which this member bootstrapped the cluster in the state `auto`; undefined if it did not. */
export async function bootstrapToken(
  fs: FileSystem,
  memberDir: string,
  clusterId: string,
): Promise<string | undefined> {
  const bootstrap = await readBootstrap(fs, memberDir)
  return bootstrap !== undefined && clusterIdOf(bootstrap) === clusterId ? bootstrap.plan.token : undefined
}

const readText = async (fs: FileSystem, path: string): Promise<string | undefined> =>
  (await fs.exists(path)) ? Buffer.from(await fs.readFile(path)).toString() : undefined
