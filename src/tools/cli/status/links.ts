// Combines the members' reports of their links: which are broken, and which member can be stopped now.
//
// One report describes a link in both directions. etcd members and older releases report nothing, so a link between two
// of them is known only if one is the leader and the other has just served a linearizable read.

import { type WitnessReport, isPairWithWitness, outlastsPartner } from '../../../api/status/index.ts'
import type { ReportedLink } from '../common/journal-page.ts'

export interface MemberConnectivity {
  /** Member ID in hex. */
  readonly id: string
  readonly name: string
  readonly peerUrls: readonly string[]
  readonly isVoter: boolean
  readonly isLeader: boolean
  /** Whether the member has responded to this command. */
  readonly answers: boolean
  /** Whether the member keeps up with the Raft log; undefined if neither it nor the leader reports that. */
  readonly hasCaughtUp: boolean | undefined
  /** Links to the other members; undefined if the member does not report them. */
  readonly links: readonly ReportedLink[] | undefined
  /** Whether a member without `links` has served a linearizable read. */
  readonly reachesLeader: boolean
  readonly witness?: WitnessReport | undefined
}

/** One member cannot dial another at its listed URLs. */
export interface BrokenLink {
  readonly from: string
  readonly to: string
  readonly urls: readonly string[]
  readonly error: string
  /** Code of the error, if the member reports one. */
  readonly cause?: string
  /** Whether messages travel in both directions nevertheless. */
  readonly works: boolean
  /** Route that messages take instead: another URL, or `callback`; empty if there is none. */
  readonly detour: string
}

export interface CanStopResult {
  /** Whether the other voters have a quorum without the member. With a witness, one of two is enough. */
  readonly canStop: 'yes' | 'no' | 'unknown'
  /** Reason for the verdict; empty for `yes`. */
  readonly canStopReason: string
}

/** Describes a cluster in which too few voters run for a quorum. */
export interface LostQuorum {
  readonly voters: number
  /** Number of voters that a quorum needs. */
  readonly needed: number
  /** Names of the voters that neither this command nor any member reaches. */
  readonly missing: readonly string[]
  readonly runbook: string
}

type LinkState = 'works' | 'broken' | 'unknown'

const RUNBOOK = 'docs/operating/lost-majority.md'
const NOT_REPORTED = 'it does not report why; see its log'

export class ConnectivityGraph {
  readonly #members: readonly MemberConnectivity[]

  constructor(members: readonly MemberConnectivity[]) {
    this.#members = members
  }

  get broken(): BrokenLink[] {
    return this.#members.flatMap((from) =>
      this.#members.flatMap((to) => {
        const [own, other] = [reportOf(from, to), reportOf(to, from)]
        const isUndialed = from.answers && from.links === undefined && other?.dialsUs === false
        const error = own?.dialError ?? (isUndialed ? NOT_REPORTED : '')
        if (error === '') return []
        const link = {
          from: from.name,
          to: to.name,
          urls: own?.urls ?? to.peerUrls,
          error,
          ...(own?.dialCause !== undefined && { cause: own.dialCause }),
        }
        return [{ ...link, works: this.#state(from, to) === 'works', detour: own?.detour ?? '' }]
      }),
    )
  }

  /** Pairs of running members, by name, of which neither reports the state of their link. */
  get unknown(): [string, string][] {
    const running = this.#members.filter((member) => this.#isUp(member))
    return this.#pairs(running, 'unknown').map(([a, b]) => [a.name, b.name])
  }

  /** Undefined while a quorum of the voters runs, while one serves alone, or if no members are known. */
  get lostQuorum(): LostQuorum | undefined {
    const voters = this.#members.filter(({ isVoter }) => isVoter)
    if (voters.some(({ witness }) => witness?.state === 'alone')) return undefined
    const needed = quorumOf(voters)
    const missing = voters.filter((voter) => !this.#isUp(voter)).map(({ name }) => name)
    if (missing.length === 0 || voters.length - missing.length >= needed) return undefined
    return { voters: voters.length, needed, missing, runbook: RUNBOOK }
  }

  verdictOf(member: MemberConnectivity): CanStopResult {
    if (!member.isVoter) return { canStop: 'yes', canStopReason: '' }
    const voters = this.#members.filter(({ isVoter }) => isVoter)
    if (isPairWithWitness(voters)) {
      const partner = voters.find((voter) => voter !== member)!
      const canStopReason = this.#whyPartnerNeeds(member, partner)
      return { canStop: canStopReason === '' ? 'yes' : 'no', canStopReason }
    }
    const quorum = quorumOf(voters)
    const rest = voters.filter((voter) => voter !== member && this.#isUp(voter))
    if (rest.length < quorum) {
      const left = rest.length === 0 ? 'none' : `only ${namesOf(rest)}`
      return { canStop: 'no', canStopReason: `a quorum needs ${quorum} of ${voters.length}, and ${left} would run` }
    }
    const leads = (leader: MemberConnectivity, among: readonly MemberConnectivity[], ...states: LinkState[]): boolean =>
      among.filter((other) => other === leader || states.includes(this.#state(leader, other))).length >= quorum
    const linksText = (state: LinkState): string =>
      this.#pairs(rest, state)
        .map(([a, b]) => `${a.name} and ${b.name}`)
        .join(', ')
    if (!rest.some((leader) => leads(leader, rest, 'works', 'unknown'))) {
      return { canStop: 'no', canStopReason: `no messages travel between ${linksText('broken')}` }
    }
    const behind = rest.filter(({ hasCaughtUp }) => hasCaughtUp === false)
    const behindText = behind.length > 0 ? `${namesOf(behind)} must catch up first` : ''
    if (rest.length - behind.length < quorum) return { canStop: 'no', canStopReason: behindText }
    // If the leader stays, it needs links only to its followers. Otherwise an election must succeed. That is certain
    // only if a quorum all reach each other: the one member that reaches all others may have too short a log to win.
    const current = rest.filter(({ hasCaughtUp }) => hasCaughtUp === true)
    const isKept = current.some((leader) => leader.isLeader && leads(leader, current, 'works'))
    if (isKept || this.#hasClique(current, quorum)) return { canStop: 'yes', canStopReason: '' }
    const unseen = rest.filter(({ hasCaughtUp }) => hasCaughtUp === undefined)
    const reasons = [
      linksText('unknown') && `nobody reports the link between ${linksText('unknown')}`,
      linksText('broken') && `no messages travel between ${linksText('broken')}`,
      behindText,
      unseen.length > 0 ? `nobody reports the progress of ${namesOf(unseen)}` : '',
    ]
    return { canStop: 'unknown', canStopReason: reasons.filter((reason) => reason !== '').join('; ') }
  }

  /** Returns why one of two voters with a witness would not serve without `member`; empty if it would. */
  #whyPartnerNeeds(member: MemberConnectivity, partner: MemberConnectivity): string {
    const { name, witness, hasCaughtUp } = partner
    // This comes first: a partner that has not noticed the claim yet still calls itself protected.
    if (member.witness?.state === 'alone') return `it serves alone until ${name} has caught up`
    if (!this.#isUp(partner)) return `${name} is down`
    if (witness === undefined) return `${name} gives no report on the witness`
    if (!outlastsPartner(partner)) return `the witness does not protect ${name}`
    return hasCaughtUp === false ? `${name} must catch up first` : ''
  }

  #hasClique(among: readonly MemberConnectivity[], size: number): boolean {
    if (size === 0 || among.length < size) return size === 0
    return among.some((first, i) => {
      const connectivity = among.slice(i + 1).filter((other) => this.#state(first, other) === 'works')
      return this.#hasClique(connectivity, size - 1)
    })
  }

  /** A member counts as running if this command or any other member reaches it. */
  #isUp(member: MemberConnectivity): boolean {
    return member.answers || this.#members.some((other) => reportOf(other, member)?.works === true)
  }

  #state(a: MemberConnectivity, b: MemberConnectivity): LinkState {
    const reports = [reportOf(a, b), reportOf(b, a)].flatMap((report) => report ?? [])
    if (reports.length > 0) return reports.every(({ works }) => works) ? 'works' : 'broken'
    return (a.isLeader && b.reachesLeader) || (b.isLeader && a.reachesLeader) ? 'works' : 'unknown'
  }

  #pairs(
    among: readonly MemberConnectivity[],
    state: LinkState,
  ): (readonly [MemberConnectivity, MemberConnectivity])[] {
    const all = among.flatMap((a, i) => among.slice(i + 1).map((b) => [a, b] as const))
    return all.filter(([a, b]) => this.#state(a, b) === state)
  }
}

export const quorumOf = (voters: readonly unknown[]): number => Math.floor(voters.length / 2) + 1

const reportOf = (from: MemberConnectivity, to: MemberConnectivity): ReportedLink | undefined =>
  from.links?.find(({ id }) => id === to.id)

const namesOf = (members: readonly MemberConnectivity[]): string => members.map(({ name }) => name).join(', ')
