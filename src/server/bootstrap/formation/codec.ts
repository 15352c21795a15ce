// JSON of the endpoints `/quorate/place` and `/quorate/cluster`, and of `member/place.json` and `member/cluster.json`.
// Other releases read it, so the keys and their order are fixed, also where the types use other names.

import { areTexts, isHexId, isObject, isText, parseFields, recordOf } from '../../../base/index.ts'
import { type SurvivingLogExtent, asLogEnd, asSuccessor } from '../../../member/index.ts'
import type { ProbeResponse, BootstrapAgreement, AgreedMember, BootstrapPlan, FormationStage } from './decide.ts'
import type { TokenReport } from './tokens.ts'

/** A member's knowledge of its cluster beyond the replicated state. Ids are hex texts. */
export interface ClusterRecord extends TokenReport {
  readonly clusterId: string
  /** True if the member had the cluster's data when it wrote the record; false if it only knew of the cluster. */
  readonly hasData: boolean
  /** Removed members by ID, oldest first. The value is true for an automatic removal, and false for an operator's. */
  readonly removals: ReadonlyMap<string, boolean>
  /** For each removed member, how much of its log the cluster is known to have. Earlier releases do not record this. */
  readonly kept?: ReadonlyMap<string, SurvivingLogExtent> | undefined
  /** Peer URLs that removals have left to successors, by the successor's ID. */
  readonly successors?: ReadonlyMap<string, readonly string[]> | undefined
}

export const encodeProbeResponse = ({ name, slot, stage, remembers, onlyJoins }: ProbeResponse): string =>
  JSON.stringify({ name, place: slot, stage: stageJson(stage), remembers, onlyJoins })

function stageJson(stage: FormationStage): object {
  if (stage.kind === 'led') return stage
  if (stage.kind === 'empty') return { kind: stage.kind, plan: planJson(stage.plan), nonce: stage.nonce }
  return { kind: stage.kind, beginning: bootstrapJson(stage.bootstrap) }
}

function bootstrapJson({ plan, initialMembers }: BootstrapAgreement): object {
  const founders = initialMembers.map(({ name, slot, nonce }) => ({ name, place: slot, nonce }))
  return { plan: planJson(plan), founders }
}

function planJson({ token, initialMembers, expected, from }: BootstrapPlan): object {
  return { token, founders: initialMembers, expected, from }
}

/** Parses a response of `/quorate/place`. Returns undefined if this release does not understand it. */
export function decodeProbeResponse(text: string): ProbeResponse | undefined {
  const value = parseFields(text)
  const stage = stageOf(value['stage'])
  const [name, slot] = [value['name'], value['place']]
  if (stage === undefined || !isText(name) || !isText(slot)) return undefined
  const remembers = value['remembers']
  return {
    name,
    slot,
    stage,
    ...(isText(remembers) && { remembers }),
    ...(value['onlyJoins'] === true && { onlyJoins: true }),
  }
}

export const encodeClusterRecord = ({
  clusterId,
  flag,
  proven,
  hasData,
  removals,
  kept,
  successors,
}: ClusterRecord): string =>
  JSON.stringify({
    clusterId,
    flag,
    proven,
    hasData,
    removals: [...removals],
    kept: kept && [...kept],
    successors: successors && [...successors],
  })

export function decodeClusterRecord(text: string): ClusterRecord | undefined {
  const value = parseFields(text)
  const token = tokenOf(value)
  const [clusterId, hasData] = [value['clusterId'], value['hasData']]
  const removals = listOf(value['removals'], removalOf)
  if (token === undefined || removals === undefined || !isText(clusterId) || typeof hasData !== 'boolean')
    return undefined
  const kept = listOf(value['kept'], keptOf)
  const successors = listOf(value['successors'], asSuccessor)
  return {
    ...token,
    clusterId,
    hasData,
    removals: new Map(removals),
    ...(kept && { kept: new Map(kept) }),
    ...(successors && { successors: new Map(successors) }),
  }
}

function keptOf(value: unknown): [string, SurvivingLogExtent] | undefined {
  const [id, part] = Array.isArray(value) ? (value as unknown[]) : []
  return isText(id) ? [id, part === 'all' ? part : (asLogEnd(part) ?? 'unknown')] : undefined
}

function removalOf(value: unknown): [string, boolean] | undefined {
  const [id, isAutomatic] = Array.isArray(value) ? (value as unknown[]) : []
  return isHexId(id) && typeof isAutomatic === 'boolean' ? [id, isAutomatic] : undefined
}

function tokenOf(value: unknown): TokenReport | undefined {
  const { flag, proven } = recordOf(value)
  if (!isText(flag)) return undefined
  return isText(proven) ? { flag, proven } : { flag }
}

export const encodeBootstrap = (bootstrap: BootstrapAgreement): string =>
  JSON.stringify(bootstrapJson(bootstrap), undefined, 2)

export const decodeBootstrap = (text: string): BootstrapAgreement | undefined => bootstrapOf(parseFields(text))

function stageOf(value: unknown): FormationStage | undefined {
  if (!isObject(value)) return undefined
  const { kind, nonce, clusterId, hasLeader } = value
  const [plan, bootstrap] = [planOf(value['plan']), bootstrapOf(value['beginning'])]
  if (kind === 'empty') return plan === undefined || !isText(nonce) ? undefined : { kind, plan, nonce }
  if (kind === 'agreed' || kind === 'begun') return bootstrap === undefined ? undefined : { kind, bootstrap }
  if (kind !== 'led' || !isText(clusterId) || typeof hasLeader !== 'boolean') return undefined
  const token = tokenOf(value['token'])
  return { kind, clusterId, hasLeader, ...(token !== undefined && { token }) }
}

function bootstrapOf(value: unknown): BootstrapAgreement | undefined {
  if (!isObject(value)) return undefined
  const plan = planOf(value['plan'])
  const initialMembers = listOf(value['founders'], memberOf)
  return plan === undefined || initialMembers === undefined || initialMembers.length === 0
    ? undefined
    : { plan, initialMembers }
}

function planOf(value: unknown): BootstrapPlan | undefined {
  const { token, founders: initialMembers, expected, from } = recordOf(value)
  if (!areTexts(initialMembers) || !isText(token) || !Number.isSafeInteger(expected) || !isText(from)) return undefined
  return { token, initialMembers, expected: expected as number, from }
}

function memberOf(value: unknown): AgreedMember | undefined {
  const { name, place: slot, nonce } = recordOf(value)
  return isText(name) && isText(slot) && isText(nonce) ? { name, slot, nonce } : undefined
}

function listOf<T>(value: unknown, read: (item: unknown) => T | undefined): T[] | undefined {
  if (!Array.isArray(value)) return undefined
  const items = value.map(read)
  return items.every((item) => item !== undefined) ? items : undefined
}
