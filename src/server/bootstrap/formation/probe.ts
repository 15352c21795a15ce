// Probes a peer during automatic bootstrap: asks whether it is empty, is bootstrapping, or belongs to a cluster.

import { errorCode, errorText, hexId } from '../../../base/index.ts'
import { type PeerHttpGet, fetchCluster } from '../existing-cluster.ts'
import type { ProbeResponse, PeerUrlsKey, ProbeResult } from './decide.ts'
import { type ClusterRecord, decodeProbeResponse, decodeClusterRecord } from './codec.ts'

export const PROBE_PATH = '/quorate/place'
export const CLUSTER_PATH = '/quorate/cluster'

/** Timeout of a probe, not counting the DNS lookup. A peer that exceeds it counts as `silent`, and is probed again. */
const PROBE_TIMEOUT_MS = 2_000

/** Error codes that prove that no member listens at an address. */
const ABSENT: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND'])

/** Probes each URL of a peer until one responds. `listedName` is its name in --initial-cluster. Never rejects. */
export async function probePeer(slot: PeerUrlsKey, httpGet: PeerHttpGet, listedName?: string): Promise<ProbeResult> {
  let seen: ProbeResult = { absent: 'it has no address' }
  for (const url of slot.split(',')) {
    try {
      const response = await probeUrl(url, slot, httpGet)
      const { name, stage } = response
      // Another cluster may have taken over the address. If the peer reports no token, only its name can reveal that.
      if (stage.kind !== 'led' || stage.token !== undefined || name === '' || name === (listedName ?? name))
        return response
      throw new Error(`the member there is ${name}, not ${listedName}, and reports no token; correct --initial-cluster`)
    } catch (error) {
      // A name with several addresses fails with one error for each.
      const first: unknown = error instanceof AggregateError ? error.errors[0] : error
      const why = errorText(first)
      const isAbsent = ABSENT.has(errorCode(first))
      if (!isAbsent) seen = { silent: why }
      else if ('absent' in seen) seen = { absent: why }
    }
  }
  return seen
}

/** @throws Error if the member does not respond, or is still starting */
async function probeUrl(url: string, slot: PeerUrlsKey, httpGet: PeerHttpGet): Promise<ProbeResponse> {
  const { status, body } = await httpGet(url, PROBE_PATH, PROBE_TIMEOUT_MS)
  if (status === 404) {
    // The peer runs etcd or an earlier release, or has the state `new` or `existing`. Such a member responds only once
    // it belongs to a cluster, so ask for its member list.
    const [cluster, token] = await Promise.all([
      fetchCluster([url], PROBE_TIMEOUT_MS, httpGet, undefined),
      fetchClusterRecord(url, httpGet),
    ])
    const clusterId = hexId(cluster.clusterId)
    if (token !== undefined && token.clusterId !== clusterId) throw new Error('the member there has just changed')
    const name = cluster.members.find(({ peerUrls }) => peerUrls.includes(url))?.name ?? ''
    // Members publish their client URLs through Raft before they serve. If none has any, the cluster was never used.
    const isUnused = cluster.members.every(({ clientUrls }) => clientUrls.length === 0)
    return { name, slot, stage: { kind: 'led', clusterId, hasLeader: true, token, isUnused } }
  }
  const response = status === 200 ? decodeProbeResponse(body) : undefined
  if (response === undefined) throw new Error(status === 200 ? 'invalid response' : body.trim())
  if (response.stage.kind === 'led' || response.slot === slot) return { ...response, slot }
  throw new Error(`the member there reports the peer URLs ${response.slot}`)
}

/**
 * Returns a member's record of its cluster; undefined for an etcd member or a release that serves none.
 * @throws Error if the member does not respond, or has no cluster yet
 */
export async function fetchClusterRecord(url: string, httpGet: PeerHttpGet): Promise<ClusterRecord | undefined> {
  const { status, body } = await httpGet(url, CLUSTER_PATH, PROBE_TIMEOUT_MS)
  if (status === 404) return undefined
  const record = status === 200 ? decodeClusterRecord(body) : undefined
  if (record === undefined) throw new Error(status === 200 ? 'invalid response' : body.trim())
  return record
}
