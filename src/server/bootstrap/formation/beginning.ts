// Decides how a member without data finds its place: by joining a cluster, by beginning one with all other founders, or
// not yet. Pure: what this member knows in, a decision out (docs/internals/design/0020-members-find-their-place.md).
//
//   empty     no data; a nonce that is new with each start of the process
//   agreed    the same, and ready to begin a cluster with certain nonces of the others
//   begun     there is a log; no leader has ever written to it
//   led       the member belongs to a cluster that has had a leader
//
//   empty -> agreed     all founders are empty and have the same plan, or one of them agreed with this nonce
//   agreed -> begun     all founders have agreed, or one of them has begun
//   agreed -> empty     a founder can never agree
//   begun -> led        a majority has begun: consensus starts
//   begun -> empty      so many founders can never begin that the others are no majority
//
// Invariant: a member that has seen a cluster with its token, or runs in the state `join`, never agrees.

import { createHash } from 'node:crypto'
import { hexId } from '../../../base/index.js'
import { type FirstStart, initialMembers, quorumOf } from '../../../member/index.js'
import { computeClusterId } from '../../../proto/index.js'
import { type TokenReport, otherToken, provenIn, tokenMismatch } from './tokens.js'

/** Peer URLs of a place as listed, sorted and joined by commas. They identify the place. */
export type PlaceUrls = string

/** Cluster that a member would begin. The founders begin only if all of them have the same plan. */
export interface Plan {
  readonly token: string
  /** Places that are known to this member; sorted. */
  readonly founders: readonly PlaceUrls[]
  /** Number of founders that the operator expects. SRV records may show fewer. */
  readonly expected: number
  /** State of an archive that the cluster begins with; empty for none, `UNREAD` until it is known. */
  readonly from: string
}

/** The archive is read only when nothing else is missing: a member that joins a cluster does not need it. */
export const UNREAD = 'an archive that it has not read yet'

export interface Founder {
  readonly name: string
  readonly place: PlaceUrls
  readonly nonce: string
}

/** Agreement of all founders to begin one cluster. Its nonces distinguish it from all others. */
export interface Beginning {
  readonly plan: Plan
  /** In the order of the plan. */
  readonly founders: readonly Founder[]
}

export type Stage =
  | { readonly kind: 'empty'; readonly plan: Plan; readonly nonce: string }
  | { readonly kind: 'agreed' | 'begun'; readonly beginning: Beginning }
  | {
      readonly kind: 'led'
      readonly clusterId: string
      readonly hasLeader: boolean
      /** Undefined from etcd members and from releases that report no token. */
      readonly token?: TokenReport | undefined
      /** True for a cluster in the state `new` that no member has served yet. It is not remembered. */
      readonly isUnused?: boolean
    }

/** Description of a member, which it gives to the others. */
export interface Answer {
  readonly name: string
  readonly place: PlaceUrls
  readonly stage: Stage
  /** Id of a cluster that the member has seen or belonged to. It then never bootstraps. */
  readonly remembers?: string | undefined
  /** True with `--initial-cluster-state=join`. */
  readonly onlyJoins?: boolean
}

export type Seen =
  | Answer
  /** Nobody is there: the name is unknown, or the connection is refused. */
  | { readonly absent: string }
  /** Somebody may be there. */
  | { readonly silent: string }

export type Decision =
  | { readonly kind: 'wait'; readonly why: string }
  /** Remember the cluster durably, then decide again. `proven` is its token, if a member has proof of that. */
  | { readonly kind: 'remember'; readonly clusterId: string; readonly proven: string | undefined }
  /** Read the archive that the cluster begins with. */
  | { readonly kind: 'read' }
  | { readonly kind: 'agree'; readonly beginning: Beginning }
  /** Create the log of the beginning; when that is done, start consensus. */
  | { readonly kind: 'begin'; readonly beginning: Beginning }
  /** Forget the beginning and be empty again, with a new nonce. */
  | { readonly kind: 'leave'; readonly why: string }
  | { readonly kind: 'join'; readonly clusterId: string; readonly places: readonly PlaceUrls[] }

/** `seen` has the newest answer of each other place. */
export function decide(own: Answer, seen: ReadonlyMap<PlaceUrls, Seen>): Decision {
  const { stage } = own
  if (stage.kind === 'led') return wait('this member belongs to a cluster')
  const { token } = stage.kind === 'empty' ? stage.plan : stage.beginning.plan
  const clusters = clustersIn(seen).map((cluster) => ({ ...cluster, other: otherToken(token, cluster.reports) }))
  // Members whose flags have this member's token belong to its deployment, even if their cluster has another.
  const related = clusters.filter(({ other, reports }) => other === undefined || reports.some((r) => r?.flag === token))
  const used = related.find(({ isUsed }) => isUsed)
  if (used !== undefined && own.remembers === undefined)
    return {
      kind: 'remember',
      clusterId: used.id,
      proven: used.other === undefined ? provenIn(used.reports) : undefined,
    }
  if (stage.kind === 'begun') return whenBegun(own, stage.beginning, seen)
  if (stage.kind === 'agreed' && own.remembers !== undefined)
    return { kind: 'leave', why: `there is cluster ${own.remembers}` }
  const joinable = clusters.filter(({ other }) => other === undefined)
  if (joinable.length > 0) return whichCluster(joinable)

  // A cluster with another token is in the way unless it is certainly foreign, and has no address of an initial member.
  const founders = stage.kind === 'empty' ? stage.plan.founders : []
  for (const cluster of clusters) {
    const { id, places, reports, other = '' } = cluster
    const isForeign = provenIn(reports) !== undefined && !related.includes(cluster)
    if (isForeign && !places.some((place) => founders.includes(place))) continue
    return wait(
      `cluster ${id} at ${places.join(' and ')} ${tokenMismatch(other, token)}; ` +
        'correct the token or the list of members, or stop that cluster',
    )
  }
  if (stage.kind !== 'empty') return whenAgreed(own, stage.beginning, seen)
  const why = whyNoBootstrap(own) ?? whyOthersRefuse(stage.plan, seen)
  return why === undefined ? whenEmpty(own, stage, seen) : wait(why)
}

/** Returns cause and remedy for a member that waits instead of bootstrapping; undefined if it may bootstrap. */
export function whyNoBootstrap(
  { remembers, onlyJoins }: Pick<Answer, 'remembers' | 'onlyJoins'>,
  who = 'this member',
): string | undefined {
  if (remembers !== undefined) {
    return (
      `${who} has seen cluster ${remembers}, and never bootstraps another by itself; start a member that has the data ` +
      '(docs/operating/lost-majority.md). To start anew, empty or with --quorate-restore-from, stop all members, then delete ' +
      `their data directories or give them another --initial-cluster-token${onlyJoins === true ? ', in the state auto' : ''}`
    )
  }
  if (onlyJoins !== true) return undefined
  return (
    `${who} has no data and --initial-cluster-state=join, which never bootstraps; check that the volumes are mounted ` +
    'and that the other members run. To bootstrap a new cluster, start the initial members with auto'
  )
}

/** Another member's memory is not copied: an operator could otherwise never clear it in all members. */
function whyOthersRefuse({ token, founders }: Plan, seen: ReadonlyMap<PlaceUrls, Seen>): string | undefined {
  for (const [place, answer] of seen) {
    if (!('stage' in answer) || answer.stage.kind !== 'empty' || answer.stage.plan.token !== token) continue
    const onlyJoins = answer.onlyJoins === true && founders.includes(place)
    const why = whyNoBootstrap({ remembers: answer.remembers, onlyJoins }, place)
    if (why !== undefined) return why
  }
  return undefined
}

function whenEmpty(
  own: Answer,
  { plan, nonce }: Stage & { kind: 'empty' },
  seen: ReadonlyMap<PlaceUrls, Seen>,
): Decision {
  if (plan.founders.length !== plan.expected) {
    return wait(`${plan.founders.length} founders are known, and ${plan.expected} are expected`)
  }
  const founders: Answer[] = []
  for (const [place, answer] of [...seen, [own.place, own] as const]) {
    const isFounder = plan.founders.includes(place)
    if ('silent' in answer) return wait(`${place} does not answer: ${answer.silent}`)
    if ('absent' in answer) {
      if (isFounder) return wait(`${place} is not there: ${answer.absent}`)
    } else if (isFounder) founders.push(answer)
    else if ('beginning' in answer.stage) return wait(`${place} is about to begin another cluster`)
  }
  if (!plan.founders.includes(own.place)) return wait('the founders have not begun a cluster')
  const missing = plan.founders.find((place) => !founders.some((founder) => founder.place === place))
  if (missing !== undefined) return wait(`${missing} was not asked`)

  const isRead = plan.from !== UNREAD
  const members: Founder[] = []
  let busy: string | undefined
  for (const { name, place, stage } of founders) {
    if (stage.kind === 'agreed' && stage.beginning.founders.some((founder) => founder.nonce === nonce))
      return { kind: 'agree', beginning: stage.beginning }
    if (stage.kind !== 'empty') busy ??= place
    else {
      const other = difference(stage.plan, isRead ? plan : { ...plan, from: stage.plan.from })
      if (other !== '') return wait(`${place} has another plan: ${other}`)
      members.push({ name, place, nonce: stage.nonce })
    }
  }
  if (busy !== undefined) return wait(`${busy} has not given up an earlier beginning`)
  const twin = members.find(({ name }, i) => members.some((other, j) => j < i && other.name === name))
  if (twin !== undefined) return wait(`two founders have the name ${twin.name}`)
  if (!isRead) return { kind: 'read' }
  members.sort((a, b) => (a.place < b.place ? -1 : 1))
  return { kind: 'agree', beginning: { plan, founders: members } }
}

function whenAgreed(own: Answer, beginning: Beginning, seen: ReadonlyMap<PlaceUrls, Seen>): Decision {
  const others = beginning.founders.filter(({ place }) => place !== own.place)
  const answers = others.map((founder) => ({ founder, answer: seen.get(founder.place) }))
  const hasBegun = answers.some(({ founder, answer }) => isIn(founder, beginning, answer) === 'begun')
  if (hasBegun) return { kind: 'begin', beginning }
  let waits: string | undefined
  let lost: string | undefined
  for (const { founder, answer } of answers) {
    const part = isIn(founder, beginning, answer)
    // One that does not answer may have begun.
    if (part === 'unknown') return wait(`${founder.place} agreed to begin a cluster, and does not answer`)
    if (part === 'never') lost ??= founder.place
    if (part === 'not yet') waits ??= founder.place
  }
  if (lost !== undefined) return { kind: 'leave', why: `${lost} started anew meanwhile` }
  return waits === undefined ? { kind: 'begin', beginning } : wait(`${waits} has not agreed yet`)
}

function whenBegun(own: Answer, beginning: Beginning, seen: ReadonlyMap<PlaceUrls, Seen>): Decision {
  const { founders } = beginning
  const quorum = quorumOf(founders.length)
  const placesWith = (part: Part): PlaceUrls[] =>
    founders.flatMap((founder) => {
      const found = founder.place === own.place ? 'begun' : isIn(founder, beginning, seen.get(founder.place))
      return found === part ? [founder.place] : []
    })
  if (placesWith('begun').length >= quorum) {
    // Another cluster has shown up since the agreement. This one goes on only if it has had a leader.
    const id = clusterIdOf(beginning)
    const isLed = clustersIn(seen).some((cluster) => cluster.id === id)
    const why = isLed || own.remembers === id ? undefined : whyNoBootstrap({ remembers: own.remembers })
    return why === undefined ? { kind: 'begin', beginning } : wait(why)
  }
  const never = placesWith('never')
  if (founders.length - never.length >= quorum) return wait('too few founders have begun the cluster')
  return { kind: 'leave', why: `${never.join(' and ')} started anew before there was a leader` }
}

type Part = 'unknown' | 'not yet' | 'agreed' | 'begun' | 'never'

/** Tells whether a founder takes part in the beginning. `never` is final, however old the answer is. */
function isIn({ nonce }: Founder, beginning: Beginning, answer: Seen | undefined): Part {
  if (answer === undefined || !('stage' in answer)) return 'unknown'
  const { stage } = answer
  if (stage.kind === 'empty') return stage.nonce === nonce ? 'not yet' : 'never'
  if (stage.kind === 'led') return stage.clusterId === clusterIdOf(beginning) ? 'begun' : 'never'
  return noncesOf(stage.beginning) === noncesOf(beginning) ? stage.kind : 'never'
}

interface Cluster {
  readonly id: string
  readonly places: PlaceUrls[]
  readonly reports: (TokenReport | undefined)[]
  hasLeader: boolean
  isUsed: boolean
}

function clustersIn(seen: ReadonlyMap<PlaceUrls, Seen>): Cluster[] {
  const clusters = new Map<string, Cluster>()
  for (const [place, answer] of seen) {
    if (!('stage' in answer) || answer.stage.kind !== 'led') continue
    const { clusterId: id, hasLeader, token, isUnused } = answer.stage
    const cluster = clusters.get(id) ?? { id, places: [], reports: [], hasLeader: false, isUsed: false }
    clusters.set(id, cluster)
    cluster.places.push(place)
    cluster.reports.push(token)
    cluster.hasLeader ||= hasLeader
    cluster.isUsed ||= isUnused !== true
  }
  return [...clusters.values()]
}

/** Members of a lost cluster may come back beside those of the living one, so only a leader counts. */
function whichCluster(clusters: readonly Cluster[]): Decision {
  const living = clusters.filter(({ hasLeader }) => hasLeader)
  const [first] = living
  if (living.length === 1 && first !== undefined) return { kind: 'join', clusterId: first.id, places: first.places }
  const texts = (first === undefined ? clusters : living).map(({ id, places }) => `${id} at ${places.join(' and ')}`)
  return wait(
    first === undefined
      ? `there is a cluster without a leader: ${texts.join(', ')}`
      : `there are several clusters: ${texts.join(', ')}`,
  )
}

const wait = (why: string): Decision => ({ kind: 'wait', why })

/** Describes the first difference; empty if the plans are the same. */
function difference(theirs: Plan, ours: Plan): string {
  const [a, b] = [theirs.founders.join(' '), ours.founders.join(' ')]
  if (a !== b) return `its founders are ${a}, here they are ${b}`
  if (theirs.expected !== ours.expected) return `it expects ${theirs.expected} founders, this member ${ours.expected}`
  if (theirs.token !== ours.token) return 'its cluster token differs'
  return theirs.from === ours.from
    ? ''
    : `it begins with ${theirs.from || 'nothing'}, this member with ${ours.from || 'nothing'}`
}

/** Start of the log of the founder `ownName`. The ids of the cluster and its members belong to this beginning alone. */
export const startOf = (beginning: Beginning, ownName: string): FirstStart & { readonly kind: 'new' } => ({
  kind: 'new',
  initial: beginning.founders.map(({ name, place }) => ({ name, peerUrls: place.split(',') })),
  ownName,
  token: `${beginning.plan.token}/${digestOf(noncesOf(beginning))}`,
})

const noncesOf = ({ founders }: Beginning): string => founders.map(({ nonce }) => nonce).join()

const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32)

/** Cluster id in the form of member lists. */
export function clusterIdOf(beginning: Beginning): string {
  const { initial, token } = startOf(beginning, '')
  return hexId(computeClusterId(initialMembers(initial, token).map(({ id }) => id)))
}
