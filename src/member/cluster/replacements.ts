// A member that lost its data returns under a new id, since its votes and acknowledgements are lost too. The leader
// removes the old id and adds the new one as a learner with the same peer URLs (docs/internals/membership.md).
//
// Invariant: the new id is derived from the old one, and a removed id is never used again. A repeated request, here or
// on the next leader, therefore finds the new member or adds the same one, never a second (replacements.test.ts).
//
// The others need a quorum over links that are at least 5 s old, and the limit of learners must allow another, whatever
// `--strict-reconfig-check` says.
//
// Rejected: keeping the old id without a vote until the member has caught up. An earlier vote, in a term that no other
// member knows yet, would still count. Adding the new member first fails because its peer URLs are taken.

import type { Membership } from '../../core/apply/index.ts'
import { type MemberId, hexId } from '../../base/index.ts'
import type { Logger, Status } from '../../env/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import type { MemberReplacement, PeerCredentials } from '../api.ts'
import { type LinkActivity, countConnectedSince, quorumOf } from '../consensus/connectivity.ts'
import type { EtcdMembers } from './etcd-members.ts'
import type { AutoMemberChanges } from './auto-member-changes.ts'
import type { PeerQueries } from './peer-queries.ts'
import { mayReplace } from './reconfig-checks.ts'

export interface MemberReplacementsParts {
  readonly self: MemberId
  readonly membership: Membership
  readonly links: LinkActivity
  readonly logger: Logger
  readonly autoChanges: AutoMemberChanges
  readonly queries: Pick<PeerQueries, 'rebuild'>
  readonly etcdMembers: Pick<EtcdMembers, 'any'>
  /**
   * Called when this member's data alone differs from that of all others. Resolves with true if the member will stop
   * soon, and be rebuilt at its next start.
   */
  readonly onDiffers: () => Promise<boolean>
}

export class MemberReplacements {
  readonly #host: MemberReplacementsParts

  constructor(host: MemberReplacementsParts) {
    this.#host = host
  }

  /**
   * Replaces a member; undefined once the new one exists. Refused with `errors.notLeader` on a member that does not
   * lead.
   */
  replaceHere(replacement: MemberReplacement, credentials: PeerCredentials): Promise<Status | undefined> {
    return this.#host.autoChanges.run(() => this.#replace(replacement, credentials))
  }

  /** Reports whether the member could be replaced if it were unreachable and all connections were old enough. */
  isPossible(id: MemberId): boolean {
    const { membership, links, self } = this.#host
    const others = membership.members().filter((member) => member.id !== id)
    const voters = others.filter(({ isLearner }) => !isLearner).map((voter) => voter.id)
    const votersMax = voters.length + 1
    const hasSlot = others.length - voters.length < membership.learnersMax
    return hasSlot && countConnectedSince(links, Infinity, self, voters) >= quorumOf(votersMax)
  }

  /**
   * Asks a member to rebuild itself from the others, which all agree. Returns false when it cannot or must not. Never
   * rejects.
   */
  async rebuild(id: MemberId): Promise<boolean> {
    const { queries, self } = this.#host
    if (this.#host.etcdMembers.any || !this.isPossible(id)) return false
    return id === self ? (await this.rebuildHere()) === undefined : queries.rebuild(id)
  }

  async rebuildHere(): Promise<Status | undefined> {
    return !this.#host.etcdMembers.any && (await this.#host.onDiffers()) ? undefined : errors.corrupt
  }

  async #replace(
    { oldId, newId, peerUrls }: MemberReplacement,
    credentials: PeerCredentials,
  ): Promise<Status | undefined> {
    const { self, membership, logger, autoChanges } = this.#host
    if (membership.get(newId) !== undefined) return undefined
    // The old member is gone if an earlier request already removed it.
    const old = membership.get(oldId)
    const member: MemberRecord = {
      id: newId,
      peerUrls: old?.peerUrls ?? peerUrls,
      isLearner: true,
      name: '',
      clientUrls: [],
    }
    const refusal =
      membership.checkAdd(member, oldId) ??
      (await autoChanges.checkCredentials(member, credentials)) ??
      mayReplace(oldId, autoChanges.facts())
    if (refusal !== undefined) return refusal
    logger.warn('replacing a member that lost its data', {
      'local-member-id': hexId(self),
      'removed-member-id': hexId(oldId),
      'added-member-id': hexId(newId),
      'added-member-peer-urls': member.peerUrls,
      event: 'data-at-risk',
    })
    const removed = old === undefined ? undefined : await autoChanges.removeFor(member, oldId, credentials)
    return removed ?? autoChanges.addLearner(member)
  }
}
