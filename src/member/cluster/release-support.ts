// Checks that the members support a new kind of log entry. Earlier releases skip unknown entries, so their state would
// diverge. A downgrade therefore waits until every member has reported support.
//
// Adding the first user or role needs the support of only a quorum. etcd accepts it while a member is down, and an
// installer that ignored our refusal would leave the cluster unprotected. If the absent member returns with a release
// that lacks authentication, it gets no messages (net/peer/lane.ts).

import type { Membership } from '../../core/apply/index.js'
import type { MemberId } from '../../base/index.js'
import type { PeerNetwork, Status } from '../../env/index.js'
import { errors, quoratepeer } from '../../proto/index.js'

/**
 * Fields of `VersionResponse` that are empty in releases without a feature. `supported` also shows that a member sorts
 * the permissions of a role as etcd does, because both came with the same release.
 */
export type ReleaseFeature = 'hasAccounts' | 'hasDowngrades' | 'supported'

/** Time for which adding the first user waits for all members, before a quorum suffices. etcdctl gives up after 5 s. */
const SILENCE_MS = 2000

export interface ReleaseSupportOptions {
  readonly self: MemberId
  readonly membership: Pick<Membership, 'members'>
  readonly network: Pick<PeerNetwork<never>, 'query' | 'isEtcd'>
  readonly requestTimeoutMs: number
  /** Reports whether this member leads with the claim of a witness, and so is a quorum by itself. */
  readonly isAlone?: () => boolean
}

export class ReleaseSupport {
  readonly #options: ReleaseSupportOptions

  constructor(options: ReleaseSupportOptions) {
    this.#options = options
  }

  /**
   * Returns a refusal if a member lacks `feature`, or too few respond. etcd members have all features, and are not
   * asked.
   */
  async whyNot(feature: ReleaseFeature): Promise<Status | undefined> {
    if (feature === 'hasAccounts') {
      const refusal = await this.#whyNot(feature, SILENCE_MS)
      if (refusal !== errors.unhealthy) return refusal
    }
    return this.#whyNot(feature, this.#options.requestTimeoutMs)
  }

  async #whyNot(feature: ReleaseFeature, timeoutMs: number): Promise<Status | undefined> {
    const members = this.#options.membership.members()
    const answers = await Promise.all(members.map(({ id }) => this.#knows(id, feature, timeoutMs)))
    if (answers.includes(false)) return errors.notCapable
    const votes = answers.filter((_, i) => !members[i]!.isLearner)
    const hasQuorum = 2 * votes.filter(Boolean).length > votes.length || this.#options.isAlone?.() === true
    if (feature === 'hasAccounts' && hasQuorum) return undefined
    return answers.includes(undefined) ? errors.unhealthy : undefined
  }

  /** Returns undefined when the member does not answer. */
  async #knows(id: MemberId, feature: ReleaseFeature, timeoutMs: number): Promise<boolean | undefined> {
    const { network, self } = this.#options
    if (id === self || network.isEtcd(id)) return true
    const { version } = quoratepeer.QueryService.methods
    try {
      return Boolean((await network.query(id, version, new quoratepeer.VersionRequest(), timeoutMs))[feature])
    } catch {
      return undefined
    }
  }
}
