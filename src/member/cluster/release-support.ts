// Checks that all members support a new kind of log entry. Earlier releases skip unknown entries, so their state would
// diverge. The first user or role, and every downgrade, therefore wait until every member has reported support. Once
// users or roles exist, this has been checked.

import type { Membership } from '../../core/apply/index.js'
import type { MemberId } from '../../base/index.js'
import type { PeerNetwork, Status } from '../../env/index.js'
import { errors, quoratepeer } from '../../proto/index.js'

/**
 * Fields of `VersionResponse` that are empty in releases without a feature. `supported` also shows that a member sorts
 * the permissions of a role as etcd does, because both came with the same release.
 */
export type ReleaseFeature = 'hasAccounts' | 'hasDowngrades' | 'supported'

export interface ReleaseSupportOptions {
  readonly self: MemberId
  readonly membership: Pick<Membership, 'members'>
  readonly network: Pick<PeerNetwork<never>, 'query' | 'isEtcd'>
  readonly requestTimeoutMs: number
}

export class ReleaseSupport {
  readonly #options: ReleaseSupportOptions

  constructor(options: ReleaseSupportOptions) {
    this.#options = options
  }

  /**
   * Returns a refusal if a member lacks `feature` or does not respond. etcd members have all features, and are not
   * asked.
   */
  async whyNot(feature: ReleaseFeature): Promise<Status | undefined> {
    const { membership, network, self } = this.#options
    const others = membership.members().filter(({ id }) => id !== self && !network.isEtcd(id))
    const answers = await Promise.all(others.map(({ id }) => this.#knows(id, feature)))
    if (answers.includes(false)) return errors.notCapable
    return answers.includes(undefined) ? errors.unhealthy : undefined
  }

  /** Returns undefined when the member does not answer. */
  async #knows(id: MemberId, feature: ReleaseFeature): Promise<boolean | undefined> {
    const { network, requestTimeoutMs } = this.#options
    const { version } = quoratepeer.QueryService.methods
    try {
      return Boolean((await network.query(id, version, new quoratepeer.VersionRequest(), requestTimeoutMs))[feature])
    } catch {
      return undefined
    }
  }
}
