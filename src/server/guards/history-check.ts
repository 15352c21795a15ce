// Keeps a running member apart from members of other histories, and ends it if its own cluster has taken the place of
// an older one (docs/internals/membership.md#origins).
//
// Two members with names compare them. A member without one has data of etcd or an earlier release, so only a peer
// whose history is dated can be a newer cluster in its place. That peer therefore decides, once it has served:
//
//   the other member   counts as one of this history if
//   has a name         the names are equal
//   has not served     always
//   has served         this log reaches its commit index, and shows that it has served here. It then takes the name
//   makes no claim     this member or a third one knows that it has served here. It runs etcd or 0.11.0
//
// The third test fails once a new cluster has outgrown the old one. So a cluster in which no member has a dated name
// calls itself `EARLIER_HISTORY`, as soon as all its members run a release that can say so.
//
// The handshake refuses what it can. `#hears` drops the messages of members that it could not judge.
//
// A refusal is cheap, since the next dial is judged anew. Ending the member is not, so that needs a linearizable read:
// a member that merely lags has seen less than its cluster too.

import {
  EARLIER_HISTORY,
  type HistoryClaim,
  type HistoryName,
  type MemberId,
  NO_MEMBER,
  ORIGIN_REMEDY,
  type Origin,
  hexId,
  isDated,
  namesDiffer,
  originsDiffer,
  parseHistoryName,
  parseUnnamedIndex,
} from '../../base/index.ts'
import type { Logger, PeerReceiver } from '../../env/index.ts'
import type { Member } from '../../member/index.ts'
import type { HistoryJudge, HistoryVerdict, PeerOrigin } from '../../net/index.ts'
import type { MemberRecord, raftpb } from '../../proto/index.ts'

/** Number of remembered senders beyond which those outside the member list are forgotten. */
const SENDERS_MAX = 256

export interface HistoryCheckParts {
  /** Returns the member, which is built after its network. */
  member(): Pick<Member, 'id' | 'leader' | 'cluster' | 'state' | 'hasCaughtUp'>
  readonly origin: Origin
  readonly logger: Logger
  /** Requests the member list at the URLs of a listed member; undefined if that fails. */
  membersAt(id: MemberId): Promise<readonly MemberRecord[] | undefined>
  /** Called, maybe repeatedly, when this cluster has taken the place of an older one. Resolves when the member ends. */
  onDisplaced(): Promise<void>
}

/** Tells whether a handshake can judge the claim at any time: it is a name, or its member has nothing to mix in. */
const isPlain = (claim: string | undefined): boolean =>
  parseHistoryName(claim) !== undefined || parseUnnamedIndex(claim) === 0

export class HistoryCheck implements HistoryJudge {
  readonly #parts: HistoryCheckParts
  /** The claim in each member's last accepted handshake. */
  readonly #claims = new Map<MemberId, string>()
  /** Members that count as members of this history, so that their Raft messages need no further check. */
  readonly #cleared = new Set<MemberId>()
  /** The check of the last doubtful member that was met: each listed one, and under NO_MEMBER one stranger. */
  readonly #met = new Map<MemberId, () => Promise<void>>()
  /** Keys of `#met` whose check is under way. */
  readonly #checking = new Set<MemberId>()

  constructor(parts: HistoryCheckParts) {
    this.#parts = parts
  }

  get name(): HistoryName | undefined {
    return this.#parts.member().cluster.history.name
  }

  get claim(): HistoryClaim {
    const { id, cluster, state } = this.#parts.member()
    // Only applied attributes count: others in the log may be uncommitted, so that no peer could ever confirm them.
    const hasServed = Boolean(state.membership.get(id)?.clientUrls.length)
    return this.name ?? `unnamed-${hasServed ? cluster.logExtent.committed : 0}`
  }

  acceptsQuery(claim: string): boolean {
    // No handshake precedes a query, so its sender has not judged this member. It could order it to rebuild itself.
    if (isDated(parseHistoryName(claim)) && parseUnnamedIndex(this.claim)) return false
    return this.judge(claim) !== 'other'
  }

  /** Without `from`, the sender need not be a member yet, as when it asks to replace its old ID. */
  judge(claim: string, from?: MemberId): HistoryVerdict {
    const { id, cluster } = this.#parts.member()
    const { name } = this
    if (namesDiffer(name, parseHistoryName(claim))) return 'other'
    const index = parseUnnamedIndex(claim) ?? 0
    // A member that has yet to serve is still copying the log, and knows too little to doubt another.
    if (index === 0 || !isDated(name) || !this.#hasServed(id)) return 'compatible'
    return index <= cluster.logExtent.lastIndex && (from === undefined || this.#hasServed(from)) ? 'vouched' : 'other'
  }

  onAccepted(from: MemberId, claim: string): void {
    if (this.#claims.size > SENDERS_MAX) for (const id of this.#claims.keys()) if (!this.#isListed(id)) this.#forget(id)
    if (isPlain(claim)) this.#cleared.add(from)
    // The member has restarted with other data, or as another program.
    else if (isPlain(this.#claims.get(from))) this.#cleared.delete(from)
    this.#claims.set(from, claim)
    this.#nameIfEarlier()
  }

  adopt(claim: string): void {
    const name = parseHistoryName(claim)
    if (name !== undefined) this.#parts.member().cluster.history.adopt(name)
  }

  /** Called when a link was refused with `id`, or with the member that answers at its URL. */
  onOtherOrigin(id: MemberId, { origin, history }: PeerOrigin): void {
    // That member's list must confirm nobody in `#examine`. A working member with the same ID is cleared again at once.
    this.#cleared.delete(id)
    const isOtherState = originsDiffer(this.#parts.origin, origin)
    if (!isOtherState && !isDated(this.name)) return
    this.#meet(id, () => this.#endIfDisplacing(id, () => isOtherState || this.judge(history, id) === 'other'))
  }

  /** Checks the members that were met during the start again. Call it before the first client is served. */
  async settle(): Promise<void> {
    this.#nameIfEarlier()
    await Promise.all([...this.#met.values()].map((check) => check()))
  }

  /** Wraps `receiver`, so that it gets no messages from a member of an older history that no handshake has refused. */
  guard(receiver: PeerReceiver<raftpb.Message>): PeerReceiver<raftpb.Message> {
    const isHeard = ({ from }: raftpb.Message): boolean => this.#cleared.has(from) || this.#hears(from)
    return {
      ...receiver,
      onMessages: (messages) => receiver.onMessages(messages.every(isHeard) ? messages : messages.filter(isHeard)),
      beginSnapshot: (message, sizeBytes) =>
        isHeard(message) ? receiver.beginSnapshot(message, sizeBytes) : Promise.resolve(undefined),
    }
  }

  #nameIfEarlier(): void {
    if (!parseUnnamedIndex(this.claim)) return
    const { id: self, state } = this.#parts.member()
    const isUndated = (claim = ''): boolean => claim.startsWith('0-') || Boolean(parseUnnamedIndex(claim))
    if (state.membership.members().every(({ id }) => id === self || isUndated(this.#claims.get(id))))
      this.adopt(EARLIER_HISTORY)
  }

  /** Decides on the messages of a member that has served without a name, or makes no claim. */
  #hears(id: MemberId): boolean {
    const { id: self, leader } = this.#parts.member()
    const claim = this.#claims.get(id) ?? ''
    if (isPlain(claim)) return this.#clear(id)
    if (!this.#hasServed(self)) {
      // This member cannot judge yet. If its leader may be beginning a new history, the other waits for that moment.
      // A member that has joined does not wait: as a learner it would never forget a leader that has gone.
      const mayBegin = this.#isInitial(self) && (this.name === undefined || isDated(this.name))
      return !(mayBegin && (leader === self || isPlain(this.#claims.get(leader)))) && this.#clear(id)
    }
    const isAlone = this.#parts.origin === 'empty' && !this.#isListed(id) && this.#isMissing(id)
    if (!isAlone && (!isDated(this.name) || (claim === '' ? this.#hasServed(id) : this.judge(claim, id) !== 'other')))
      return this.#clear(id)
    const isOther = (): boolean => isAlone || this.judge(claim, id) === 'other'
    this.#meet(id, () => (isAlone || claim !== '' ? this.#endIfDisplacing(id, isOther) : this.#examine(id)))
    return false
  }

  /** Returns true. A stranger is judged again at its next message, so that strangers take no memory. */
  #clear(id: MemberId): true {
    if (this.#isListed(id)) this.#cleared.add(id)
    return true
  }

  #forget(id: MemberId): void {
    this.#claims.delete(id)
    this.#cleared.delete(id)
  }

  /**
   * Examines a member without a claim that has not served, as far as this one knows. If it has, a third member must
   * confirm that. This one cannot just wait to catch up, since that member may be the leader.
   */
  async #examine(id: MemberId): Promise<void> {
    const hasServedAt = async (at: MemberId): Promise<boolean | undefined> =>
      (await this.#parts.membersAt(at))?.some((each) => each.id === id && each.clientUrls.length > 0)
    const listed = this.#parts
      .member()
      .state.membership.members()
      .map((member) => member.id)
    // A member that was replaced in its own cluster has an ID that this one does not know, but its old URL.
    const places = this.#isListed(id) ? [id] : listed.filter((each) => this.#isMissing(each))
    const answers = await Promise.all(places.map(hasServedAt))
    const confirms = (): Promise<unknown[]> =>
      Promise.all(listed.filter((each) => this.#cleared.has(each)).map(hasServedAt))
    if ((places[0] === id && answers[0] === false) || (await confirms()).includes(true))
      return void this.#cleared.add(id)
    const place = places[answers.indexOf(true)]
    if (place === undefined) return
    this.#parts.logger.warn('ignoring a member that has served, but not in this cluster as far as its members know', {
      'remote-peer-id': hexId(id),
      remedy: `start the other members. If that does not help, ${ORIGIN_REMEDY}`,
    })
    await this.#endIfDisplacing(place, () => !this.#hasServed(id))
  }

  #meet(id: MemberId, check: () => Promise<void>): void {
    const key = this.#isListed(id) ? id : NO_MEMBER
    this.#met.set(key, check)
    if (this.#checking.has(key)) return
    this.#checking.add(key)
    void check().finally(() => this.#checking.delete(key))
  }

  async #endIfDisplacing(id: MemberId, isOther: () => boolean): Promise<void> {
    const [member, wasListed] = [this.#parts.member(), this.#isListed(id)]
    if (this.#parts.origin !== 'empty' || !this.#isMissing(id) || !(await member.hasCaughtUp(Infinity))) return
    // A stranger that is listed after the read is a new member of this cluster.
    if (this.#isListed(id) === wasListed && this.#isMissing(id) && isOther()) await this.#parts.onDisplaced()
  }

  /**
   * Tells whether this cluster began without `id`: that initial voter has never served in it, or the cluster has always had one
   * member. Any other member of another history may be a forgotten machine of a cluster that was recreated on purpose.
   */
  #isMissing(id: MemberId): boolean {
    const { id: self, state } = this.#parts.member()
    const { membership } = state
    if (id === self || this.#hasServed(id)) return false
    // A later member may have been added at the URL of a forgotten machine.
    if (this.#isListed(id)) return this.#isInitial(id)
    return membership.members().length === 1 && this.#isListed(self) && membership.removedIds().length === 0
  }

  /** Tells whether a member that has not served is an initial voter: no other one has a name by then. */
  #isInitial(id: MemberId): boolean {
    const listed = this.#parts.member().state.membership.get(id)
    return listed !== undefined && !listed.isLearner && listed.name !== ''
  }

  #isListed(id: MemberId): boolean {
    return this.#parts.member().state.membership.get(id) !== undefined
  }

  #hasServed(id: MemberId): boolean {
    const { cluster, state } = this.#parts.member()
    return cluster.servedVoters.hasPublished(id) || state.membership.isRemoved(id)
  }
}
