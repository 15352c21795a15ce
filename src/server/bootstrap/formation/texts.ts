// JSON of the endpoints `/quorate/place` and `/quorate/cluster`, and of `member/place.json` and `member/cluster.json`.

import type { Answer, Beginning, Founder, Plan, Stage } from './beginning.js'
import type { TokenReport } from './tokens.js'

/** A member's knowledge of its cluster beyond the replicated state. Ids are hex texts. */
export interface ClusterRecord extends TokenReport {
  readonly clusterId: string
  /** True if the member had the cluster's data when it wrote this; false if it had only seen the cluster, or waited. */
  readonly hasData: boolean
  /** For each removed member, oldest first: true if the cluster removed it by itself, false if an operator did. */
  readonly removals: ReadonlyMap<string, boolean>
}

export const encodeAnswer = (answer: Answer): string => JSON.stringify(answer)

/** Returns undefined for anything else than an answer of this release. */
export function decodeAnswer(text: string): Answer | undefined {
  const value = objectOf(text)
  const stage = stageOf(value?.['stage'])
  const [name, place] = [value?.['name'], value?.['place']]
  if (stage === undefined || !isText(name) || !isText(place)) return undefined
  const remembers = value?.['remembers']
  return {
    name,
    place,
    stage,
    ...(isText(remembers) && { remembers }),
    ...(value?.['onlyJoins'] === true && { onlyJoins: true }),
  }
}

export const encodeClusterRecord = ({ clusterId, flag, proven, hasData, removals }: ClusterRecord): string =>
  JSON.stringify({ clusterId, flag, proven, hasData, removals: [...removals] })

export function decodeClusterRecord(text: string): ClusterRecord | undefined {
  const value = objectOf(text)
  const token = tokenOf(value)
  const [clusterId, hasData] = [value?.['clusterId'], value?.['hasData']]
  const removals = listOf(value?.['removals'], removalOf)
  if (token === undefined || removals === undefined || !isText(clusterId) || typeof hasData !== 'boolean')
    return undefined
  return { ...token, clusterId, hasData, removals: new Map(removals) }
}

function removalOf(value: unknown): [string, boolean] | undefined {
  const [id, isAutomatic] = Array.isArray(value) ? (value as unknown[]) : []
  return isText(id) && /^[0-9a-f]{1,16}$/.test(id) && typeof isAutomatic === 'boolean' ? [id, isAutomatic] : undefined
}

function tokenOf(value: unknown): TokenReport | undefined {
  if (!isObject(value)) return undefined
  const { flag, proven } = value
  if (!isText(flag)) return undefined
  return isText(proven) ? { flag, proven } : { flag }
}

export const encodeBeginning = (beginning: Beginning): string => JSON.stringify(beginning, undefined, 2)

export const decodeBeginning = (text: string): Beginning | undefined => beginningOf(objectOf(text))

function stageOf(value: unknown): Stage | undefined {
  if (!isObject(value)) return undefined
  const { kind, nonce, clusterId, hasLeader } = value
  const [plan, beginning] = [planOf(value['plan']), beginningOf(value['beginning'])]
  if (kind === 'empty') return plan === undefined || !isText(nonce) ? undefined : { kind, plan, nonce }
  if (kind === 'agreed' || kind === 'begun') return beginning === undefined ? undefined : { kind, beginning }
  if (kind !== 'led' || !isText(clusterId) || typeof hasLeader !== 'boolean') return undefined
  const token = tokenOf(value['token'])
  return { kind, clusterId, hasLeader, ...(token !== undefined && { token }) }
}

function beginningOf(value: unknown): Beginning | undefined {
  if (!isObject(value)) return undefined
  const plan = planOf(value['plan'])
  const founders = listOf(value['founders'], founderOf)
  return plan === undefined || founders === undefined || founders.length === 0 ? undefined : { plan, founders }
}

function planOf(value: unknown): Plan | undefined {
  if (!isObject(value)) return undefined
  const { token, expected, from } = value
  const founders = listOf(value['founders'], (place) => (isText(place) ? place : undefined))
  if (founders === undefined || !isText(token) || !Number.isSafeInteger(expected) || !isText(from)) return undefined
  return { token, founders, expected: expected as number, from }
}

function founderOf(value: unknown): Founder | undefined {
  if (!isObject(value)) return undefined
  const { name, place, nonce } = value
  return isText(name) && isText(place) && isText(nonce) ? { name, place, nonce } : undefined
}

function listOf<T>(value: unknown, read: (item: unknown) => T | undefined): T[] | undefined {
  if (!Array.isArray(value)) return undefined
  const items = value.map(read)
  return items.every((item) => item !== undefined) ? items : undefined
}

function objectOf(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return isObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null

const isText = (value: unknown): value is string => typeof value === 'string'
