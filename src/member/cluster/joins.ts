// Members that start without data and ask to join this cluster (docs/internals/membership.md). The leader removes the
// previous member with that name or peer URL, adds the new one as a learner, and promotes it when it asks again.
//
// Invariant: a member asks under one id until it is a voter, and a removed id is never used again. A repeated request,
// here or on the next leader, therefore finds the member or adds the same one, never a second (joins.test.ts).
//
// The member draws that id at random. `JoinMember` is its own method, so that an older leader cannot take a join for a
// replacement. If two members match the name and the URL, an operator must decide.
//
// The previous member is removed even if the limit of learners allows no new one yet. That may let a waiting learner be
// promoted, so joins cannot block each other.
//
// A promotion waits until the learner has been connected for 5 s. The new voter could fail at once, so the others must
// reach the new quorum without it. Only a second voter is exempt, or a cluster could never grow.

import { type Membership, sharesUrl } from '../../core/apply/index.ts'
import { type MemberId, NO_MEMBER, hexId } from '../../base/index.ts'
import { type Clock, Code, type EventHistory, type Status, type WaitCode } from '../../env/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import type { JoinRequest, MembersOutcome, PeerCredentials } from '../api.ts'
import type { AbsentMemberTracker } from './absences.ts'
import type { LocalClusterRecords } from './local-cluster-records.ts'
import type { LeaderPlacement } from '../placement/placement.ts'
import { refusedWith } from './leader-calls.ts'
import { type MemberChanges, memberMessage } from './member-changes.ts'
import type { AutoMemberChanges } from './auto-member-changes.ts'
import { describeMembers, whyNotReplace, whyNotVoter } from './reconfig-checks.ts'

/**
 * Time for which a member must be away before one with the same name but other peer URLs may replace it. It is longer
 * than a restart, so that a name given twice by mistake does not get a restarting member removed.
 */
const MOVED_AFTER_MS = 30_000
/** Time that a new member has for its first connection. Until then, it is not replaced. */
const FIRST_CONNECTION_MS = 10_000

export interface JoinRequestHandlerParts {
  readonly self: MemberId
  readonly membership: Membership
  readonly placement: Pick<LeaderPlacement, 'isReached'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly eventHistory: EventHistory
  readonly autoChanges: AutoMemberChanges
  readonly absences: Pick<AbsentMemberTracker, 'lengthMs'>
  readonly changes: Pick<MemberChanges, 'promoteHere'>
  readonly clusterFacts: Pick<LocalClusterRecords, 'whyNotToken'>
}

export class JoinRequestHandler {
  readonly #host: JoinRequestHandlerParts
  /** The newest member that this leader has added. */
  #newest: { readonly id: MemberId; readonly addedMs: number } | undefined

  constructor(host: JoinRequestHandlerParts) {
    this.#host = host
  }

  /** See `MemberClusterApi.joinHere`. */
  async joinHere(request: JoinRequest, credentials: PeerCredentials): Promise<MembersOutcome> {
    const { autoChanges, membership } = this.#host
    const refusal = await autoChanges.run(async () =>
      request.isRunning
        ? this.#promote(request.id)
        : ((await this.#checkToken(request)) ?? this.#admit(request, credentials)),
    )
    if (refusal !== undefined) return refusedWith(refusal)
    return { kind: 'ok', members: membership.members().map(memberMessage) }
  }

  async #checkToken({ token }: JoinRequest): Promise<Status | undefined> {
    const { self, membership, clusterFacts } = this.#host
    const others = membership.members().flatMap(({ id, peerUrls }) => (id === self ? [] : [peerUrls]))
    const why = await clusterFacts.whyNotToken(token, others)
    return why === undefined ? undefined : failedPrecondition(why)
  }

  async #admit(request: JoinRequest, credentials: PeerCredentials): Promise<Status | undefined> {
    const { id, name, peerUrls, replicaLearnersMax } = request
    const { membership, autoChanges, eventHistory, clock } = this.#host
    if (membership.get(id) !== undefined) return undefined
    if (membership.isRemoved(id)) return errors.memberNotFound
    const isComplete = id !== NO_MEMBER && peerUrls.length > 0 && peerUrls.every((url) => URL.canParse(url))
    if (!isComplete) return errors.memberBadUrls
    const denied = await autoChanges.checkCredentials(request, credentials)
    if (denied !== undefined) return denied
    const sameUrl = membership.members().filter((member) => sharesUrl(member.peerUrls, peerUrls))
    const sameName = membership
      .members()
      .filter((member) => name !== '' && member.name === name && !sameUrl.includes(member))
    const [old, ...more] = [...sameUrl, ...sameName]
    const whyNot = replicaLearnersMax === 0 ? undefined : this.#whyNoReplica(replicaLearnersMax, old)
    if (whyNot !== undefined) return failedPrecondition(whyNot)
    if (old !== undefined) {
      const stays = this.#whyStays(old, sameUrl.includes(old)) ?? whyAmbiguous([old, ...more])
      if (stays !== undefined) return failedPrecondition(stays)
      const noQuorum = whyNotReplace(old.id, autoChanges.facts())
      if (noQuorum !== undefined) return (noQuorum.isTooFew ? failedPrecondition : needsAbsent)(noQuorum.why)
      const removed = await autoChanges.removeFor(request, old.id, credentials)
      if (removed !== undefined) return removed
      eventHistory.did('removed a member whose place a new one takes', {
        'removed-member-id': hexId(old.id),
        'removed-member-peer-urls': old.peerUrls,
        'new-member-id': hexId(id),
      })
    }
    const learners = membership.members().filter(({ isLearner }) => isLearner)
    if (learners.length >= membership.learnersMax)
      return failedPrecondition(`${describeMembers(learners)} must be promoted first`)
    // Record the name now, before the member publishes it, so that a later join under this name finds the member.
    const member: MemberRecord = { id, peerUrls, isLearner: true, name, clientUrls: [] }
    const refusal = membership.checkAdd(member) ?? (await autoChanges.addLearner(member))
    if (refusal !== undefined) return refusal
    this.#newest = { id, addedMs: clock.monotonicMs() }
    eventHistory.did('added a member that joins by itself', {
      'added-member-id': hexId(id),
      'added-member-name': name,
      'added-member-peer-urls': peerUrls,
    })
    return undefined
  }

  /** Returns why a read replica cannot join, as a replacement for `old` if there is one. */
  #whyNoReplica(itsLearnersMax: number, old: MemberRecord | undefined): string | undefined {
    const { membership } = this.#host
    const { learnersMax } = membership
    // Each member checks logged additions against its own --max-learners. With another value than the leader's, the
    // replica's membership would diverge.
    if (itsLearnersMax !== learnersMax)
      return `--max-learners is ${itsLearnersMax} on the read replica and ${learnersMax} on the leader; they must be equal`
    if (old?.isLearner === false)
      return `${describeMembers([old])} is a voter, which a read replica cannot replace; remove it first`
    const learners = membership.members().filter(({ isLearner }) => isLearner).length
    if (old !== undefined || learners + 1 < learnersMax) return undefined
    return `--max-learners is ${learnersMax}, and the last slot is reserved for voters that join or are rebuilt`
  }

  /** Returns why `old` cannot be replaced. */
  #whyStays(old: MemberRecord, hasSameUrl: boolean): string | undefined {
    const { self, placement, clock, absences } = this.#host
    const isStarting = this.#newest?.id === old.id && clock.monotonicMs() - this.#newest.addedMs < FIRST_CONNECTION_MS
    if (old.id === self || isStarting || placement.isReached(old.id)) {
      return `${describeMembers([old])} is running with the same ${hasSameUrl ? 'peer URL' : 'name'}`
    }
    if (!hasSameUrl && absences.lengthMs(old.id) < MOVED_AFTER_MS) {
      return `${describeMembers([old])} has the same name, and has not been away for ${MOVED_AFTER_MS / 1000} s`
    }
    return undefined
  }

  async #promote(id: MemberId): Promise<Status | undefined> {
    const { membership, autoChanges, changes, eventHistory } = this.#host
    const member = membership.get(id)
    if (member === undefined) return errors.memberNotFound
    if (!member.isLearner) return undefined
    const why = whyNotVoter(id, autoChanges.facts())
    if (why !== undefined) return needsAbsent(why)
    const outcome = await changes.promoteHere(id)
    if (outcome.kind === 'refused') return outcome.status
    eventHistory.did('promoted a member that joined by itself', { 'promoted-member-id': hexId(id) })
    return undefined
  }
}

const whyAmbiguous = (old: readonly MemberRecord[]): string | undefined =>
  old.length < 2 ? undefined : `${describeMembers(old)} have the same name or peer URL; remove those that are gone`

const failedPrecondition = (message: string): Status => ({ code: Code.failedPrecondition, message })

/** Refuses a change until more members are connected. No other refusal has this code, so it tells the joiner the cause. */
const needsAbsent = (message: string): Status => ({ code: Code.aborted, message })

/** Returns the code for the wait of a member whose request to join or to vote has this refusal. */
export const joinWaitCode = (refusal: Status | undefined): WaitCode | undefined =>
  refusal?.code === Code.aborted ? 'absent-members' : undefined
