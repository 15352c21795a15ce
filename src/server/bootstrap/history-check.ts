// Keeps a running member apart from members of other histories, and ends it if its own cluster has taken the place of
// an older one (docs/internals/membership.md#origins).
//
// Two members with names compare them. A member without one has data of etcd or an earlier release, so only a peer
// whose history is dated can be a newer cluster in its place. That peer therefore decides:
//
//   the other member   counts as one of this history if
//   has a name         the names are equal
//   has not served     always
//   has served         this log reaches its commit index, and shows that it has served here. It then takes the name
//   makes no claim     see `#hears`: it runs etcd or 0.11.0
//
// That test fails once a new cluster has outgrown the old one. So a cluster in which no member has a dated name calls
// itself `EARLIER_HISTORY`, as soon as all its members run a release that can say so.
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
} from '../../base/index.js'
import type { Logger, PeerReceiver } from '../../env/index.js'
import type { Member } from '../../member/index.js'
import type { HistoryJudge, HistoryVerdict, PeerOrigin } from '../../net/index.js'
import type { MemberRecord, raftpb } from '../../proto/index.js'

export interface HistoryCheckParts {
  /** Returns the member, which is built after its network. */
  member(): Pick<Member, 'id' | 'cluster' | 'state' | 'hasCaughtUp'>
  readonly origin: Origin
  readonly logger: Logger
  /** Requests the member list of another member; undefined if that fails. */
  membersAt(id: MemberId): Promise<readonly MemberRecord[] | undefined>
  /** Called, maybe repeatedly, when this cluster has taken the place of an older one. Resolves when the member ends. */
  onDisplaced(): Promise<void>
}

export class HistoryCheck implements HistoryJudge {
  readonly #parts: HistoryCheckParts
  /** Members that count as members of this history, so that their Raft messages need no further check. */
  readonly #cleared = new Set<MemberId>()
  /** Members that have shown that they have served, and have no dated name. */
  readonly #undated = new Set<MemberId>()
  /** The last member of another history that was met: each listed one, and under NO_MEMBER one stranger. */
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
    if (claim === '' || !this.#isListed(from)) return
    this.#cleared.add(from)
    if (claim.startsWith('0-') || parseUnnamedIndex(claim)) this.#undated.add(from)
    this.#nameIfEarlier()
  }

  #nameIfEarlier(): void {
    if (!parseUnnamedIndex(this.claim)) return
    const { id: self, state } = this.#parts.member()
    if (state.membership.members().every(({ id }) => id === self || this.#undated.has(id))) this.adopt(EARLIER_HISTORY)
  }

  adopt(claim: string): void {
    const name = parseHistoryName(claim)
    if (name !== undefined) this.#parts.member().cluster.history.adopt(name)
  }

  /** Called when a link with `id` was refused. */
  onOtherOrigin(id: MemberId, { origin, history }: PeerOrigin): void {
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

  /** Wraps `receiver`, so that it gets no messages from a member of an older history that makes no claim. */
  guard(receiver: PeerReceiver<raftpb.Message>): PeerReceiver<raftpb.Message> {
    if (this.#parts.origin !== 'empty') return receiver
    const isHeard = ({ from }: raftpb.Message): boolean => this.#cleared.has(from) || this.#hears(from)
    return {
      ...receiver,
      onMessages: (messages) => receiver.onMessages(messages.every(isHeard) ? messages : messages.filter(isHeard)),
      beginSnapshot: (message, sizeBytes) =>
        isHeard(message) ? receiver.beginSnapshot(message, sizeBytes) : Promise.resolve(undefined),
    }
  }

  /** Decides on the messages of a member that has made no claim. They are dropped while it is in doubt. */
  #hears(id: MemberId): boolean {
    const isListed = this.#isListed(id)
    const canDoubt = !isListed || (isDated(this.name) && this.#hasServed(this.#parts.member().id))
    if (!canDoubt || !this.#isMissing(id)) {
      if (isListed) this.#cleared.add(id)
      return true
    }
    this.#meet(id, () => (isListed ? this.#examine(id) : this.#endIfDisplacing(id, () => true)))
    return false
  }

  /**
   * Examines a listed voter that has not served, as far as this member knows. If it says that it has, a third member
   * must confirm that. This one cannot just wait to catch up, since that voter may be the leader.
   */
  async #examine(id: MemberId): Promise<void> {
    const hasServedAt = async (at: MemberId): Promise<boolean | undefined> =>
      (await this.#parts.membersAt(at))?.some((each) => each.id === id && each.clientUrls.length > 0)
    const hasServed = await hasServedAt(id)
    if (hasServed === false || (await Promise.all([...this.#cleared].map(hasServedAt))).includes(true))
      return void this.#cleared.add(id)
    if (hasServed === undefined) return
    this.#parts.logger.warn('ignoring a member that has served, but not in this cluster as far as its members know', {
      'remote-peer-id': hexId(id),
      remedy: `start the other members. If that does not help, ${ORIGIN_REMEDY}`,
    })
    await this.#endIfDisplacing(id, () => true)
  }

  #meet(id: MemberId, check: () => Promise<void>): void {
    const key = this.#isListed(id) ? id : NO_MEMBER
    this.#met.set(key, check)
    if (this.#checking.has(key)) return
    this.#checking.add(key)
    void check().finally(() => this.#checking.delete(key))
  }

  async #endIfDisplacing(id: MemberId, isOther: () => boolean): Promise<void> {
    const [member, { origin }] = [this.#parts.member(), this.#parts]
    if (origin !== 'empty' || !this.#isMissing(id) || !(await member.hasCaughtUp(Infinity))) return
    if (this.#isMissing(id) && isOther()) await this.#parts.onDisplaced()
  }

  /**
   * Tells whether this cluster began without `id`: that voter has never served in it, or the cluster has always had one
   * member. Any other member of another history may be a forgotten machine of a cluster that was recreated on purpose.
   */
  #isMissing(id: MemberId): boolean {
    const { id: self, state } = this.#parts.member()
    const { membership } = state
    if (id === self || this.#hasServed(id)) return false
    if (this.#isListed(id)) return !membership.get(id)!.isLearner
    return membership.members().length === 1 && this.#isListed(self) && membership.removedIds().length === 0
  }

  #isListed(id: MemberId): boolean {
    return this.#parts.member().state.membership.get(id) !== undefined
  }

  #hasServed(id: MemberId): boolean {
    const { cluster, state } = this.#parts.member()
    return cluster.servedVoters.hasPublished(id) || state.membership.isRemoved(id)
  }
}
