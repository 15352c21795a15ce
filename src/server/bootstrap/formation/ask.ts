// Asks the member at a place what it is.

import { hexId } from '../../../base/index.js'
import { type FetchPage, clusterFrom } from '../existing-cluster.js'
import type { PlaceUrls, Seen } from './beginning.js'
import { decodeAnswer } from './texts.js'

export const PLACE_PAGE = '/quorate/place'

const ASK_LIMIT_MS = 2_000

/** Errors that say that nobody listens there. */
const ABSENT: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND'])

/** Never rejects. */
export async function ask(place: PlaceUrls, fetch: FetchPage): Promise<Seen> {
  let seen: Seen = { absent: 'it has no address' }
  for (const url of place.split(',')) {
    try {
      return await askAt(url, place, fetch)
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error)
      const isAbsent = ABSENT.has((error as { readonly code?: unknown }).code)
      if (!isAbsent) seen = { silent: why }
      else if ('absent' in seen) seen = { absent: why }
    }
  }
  return seen
}

/** @throws Error if the member does not answer, or cannot tell yet */
async function askAt(url: string, place: PlaceUrls, fetch: FetchPage): Promise<Seen> {
  const { status, body } = await fetch(url, PLACE_PAGE, ASK_LIMIT_MS)
  if (status === 404) {
    // A member of etcd, of an earlier release, or in another state than `auto`. It only serves pages when it has data.
    const { clusterId } = await clusterFrom([url], ASK_LIMIT_MS, fetch, undefined)
    return { name: '', place, stage: { kind: 'led', clusterId: hexId(clusterId), hasLeader: true } }
  }
  const answer = status === 200 ? decodeAnswer(body) : undefined
  if (answer === undefined) throw new Error(status === 200 ? 'unknown answer' : body.trim())
  if (answer.stage.kind === 'led' || answer.place === place) return { ...answer, place }
  throw new Error(`the member there says that its place is ${answer.place}`)
}
