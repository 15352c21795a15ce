// etcd members in this cluster. While there are any, features that need every member to run quorate are disabled:
// rebuilding members, and comparing the hashes of compactions unless the operator asks for it.

import type { Membership } from '../../core/apply/index.js'
import { type MemberId, hexId } from '../../base/index.js'
import type { Logger, PeerNetwork } from '../../env/index.js'

export interface EtcdMembersOptions {
  readonly membership: Pick<Membership, 'members'>
  readonly network: Pick<PeerNetwork<never>, 'isEtcd'>
  readonly logger: Logger
}

const OFF =
  'etcd members take part in this cluster: members are not rebuilt by themselves, ' +
  'and hashes of compactions are compared only with --feature-gates=CompactHashCheck=true'
const ON = 'no etcd member is left: members are rebuilt and hashes of compactions compared again'

export class EtcdMembers {
  readonly #options: EtcdMembersOptions
  #isOff = false

  constructor(options: EtcdMembersOptions) {
    this.#options = options
  }

  ids(): readonly MemberId[] {
    const { membership, network } = this.#options
    return membership.members().flatMap(({ id }) => (network.isEtcd(id) ? [id] : []))
  }

  get any(): boolean {
    return this.ids().length > 0
  }

  /** Logs when the first etcd member has appeared or the last one has left. Called every few seconds. */
  check(): void {
    const ids = this.ids()
    const isOff = ids.length > 0
    if (isOff === this.#isOff) return
    this.#isOff = isOff
    this.#options.logger.info(isOff ? OFF : ON, { 'etcd-member-ids': ids.map(hexId) })
  }
}
