// Asks the member at a place what it is.

import { hexId, errorText } from '../../../base/index.js'
import { type FetchPage, clusterFrom } from '../existing-cluster.js'
import type { Answer, PlaceUrls, Seen } from './beginning.js'
import { type ClusterRecord, decodeAnswer, decodeClusterRecord } from './texts.js'

export const PLACE_PAGE = '/quorate/place'
export const CLUSTER_PAGE = '/quorate/cluster'

const ASK_LIMIT_MS = 2_000

/** Errors that say that nobody listens there. */
const ABSENT: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND'])

/** `listedName` is the name that --initial-cluster gives the place, if it does. Never rejects. */
export async function ask(place: PlaceUrls, fetch: FetchPage, listedName?: string): Promise<Seen> {
  let seen: Seen = { absent: 'it has no address' }
  for (const url of place.split(',')) {
    try {
      const answer = await askAt(url, place, fetch)
      const { name, stage } = answer
      // The name is the only sign of a reused address where the member reports no token.
      if (stage.kind !== 'led' || stage.token !== undefined || name === '' || name === (listedName ?? name))
        return answer
      throw new Error(`the member there is ${name}, not ${listedName}, and reports no token; correct --initial-cluster`)
    } catch (error) {
      // A name with several addresses fails with one error for each.
      const first: unknown = error instanceof AggregateError ? error.errors[0] : error
      const why = errorText(first)
      const isAbsent = ABSENT.has((first as { readonly code?: unknown }).code)
      if (!isAbsent) seen = { silent: why }
      else if ('absent' in seen) seen = { absent: why }
    }
  }
  return seen
}

/** @throws Error if the member does not answer, or cannot tell yet */
async function askAt(url: string, place: PlaceUrls, fetch: FetchPage): Promise<Answer> {
  const { status, body } = await fetch(url, PLACE_PAGE, ASK_LIMIT_MS)
  if (status === 404) {
    // An etcd member, of an earlier release, or in the state `new` or `existing`. It only serves when it has data.
    const [cluster, token] = await Promise.all([
      clusterFrom([url], ASK_LIMIT_MS, fetch, undefined),
      askForRecord(url, fetch),
    ])
    const clusterId = hexId(cluster.clusterId)
    if (token !== undefined && token.clusterId !== clusterId) throw new Error('the member there has just changed')
    const name = cluster.members.find(({ peerUrls }) => peerUrls.includes(url))?.name ?? ''
    // Members publish their client URLs through the log, which takes a leader.
    const isUnused = cluster.members.every(({ clientUrls }) => clientUrls.length === 0)
    return { name, place, stage: { kind: 'led', clusterId, hasLeader: true, token, isUnused } }
  }
  const answer = status === 200 ? decodeAnswer(body) : undefined
  if (answer === undefined) throw new Error(status === 200 ? 'unknown answer' : body.trim())
  if (answer.stage.kind === 'led' || answer.place === place) return { ...answer, place }
  throw new Error(`the member there says that its place is ${answer.place}`)
}

/**
 * Returns a member's record of its cluster; undefined for an etcd member or a release that serves none.
 * @throws Error if the member does not answer, or has no cluster yet
 */
export async function askForRecord(url: string, fetch: FetchPage): Promise<ClusterRecord | undefined> {
  const { status, body } = await fetch(url, CLUSTER_PAGE, ASK_LIMIT_MS)
  if (status === 404) return undefined
  const record = status === 200 ? decodeClusterRecord(body) : undefined
  if (record === undefined) throw new Error(status === 200 ? 'unknown answer' : body.trim())
  return record
}
