// Automatic membership changes: a member lost its data, joins by itself, or was away for too long. The
// leader makes one at a time, after it has proved that it leads.

import type { Membership } from '../../core/apply/index.js'
import type { MemberId } from '../../base/index.js'
import { type Clock, Code, type Logger, type Status, type Requester } from '../../env/index.js'
import { type MemberRecord, encodeMemberJson, errors, raftpb } from '../../proto/index.js'
import type { LeaderTracker } from '../consensus/leadership.js'
import type { RaftDriver } from '../consensus/raft-driver.js'
import type { ReadBarrier } from '../inflight/read-barrier.js'
import { confChange } from '../requests.js'
import type { ConfigProposals } from './config-proposals.js'
import type { LinkActivity } from '../consensus/connectivity.js'
import { AUTOMATIC_REMOVAL } from './local-cluster-records.js'
import type { EtcdMembers } from './etcd-members.js'
import type { ReconfigCheckInput } from './reconfig-checks.js'

const { ConfChangeAddLearnerNode, ConfChangeRemoveNode } = raftpb.ConfChangeType

const BESIDE_ETCD: Status = {
  code: Code.failedPrecondition,
  message: 'etcd members take part in this cluster, so an operator has to replace the member',
}

export interface AutoMemberChangesParts {
  readonly self: MemberId
  readonly membership: Membership
  readonly links: LinkActivity
  readonly clock: Clock
  readonly logger: Logger
  readonly leadership: Pick<LeaderTracker, 'isLeader'>
  readonly driver: Pick<RaftDriver, 'tenure'> & { readonly node: { readonly isAlone: boolean } }
  readonly barrier: Pick<ReadBarrier, 'passed'>
  readonly config: Pick<ConfigProposals, 'submit'>
  readonly etcdMembers: Pick<EtcdMembers, 'any'>
}

export class AutoMemberChanges {
  readonly #host: AutoMemberChangesParts
  /** The leadership in which the running change began. Losing it cancels the change. Undefined while none runs. */
  #tenure: Requester | undefined

  constructor(host: AutoMemberChangesParts) {
    this.#host = host
  }

  /**
   * Runs `change` after a read barrier, so that it sees the newest membership. Refuses while another change runs.
   * Returns undefined on success, and `errors.notLeader` on a member that does not lead.
   */
  async run(change: () => Promise<Status | undefined>): Promise<Status | undefined> {
    const { leadership, etcdMembers, barrier, driver } = this.#host
    if (!leadership.isLeader) return errors.notLeader
    if (etcdMembers.any) return BESIDE_ETCD
    if (this.#tenure !== undefined) return errors.tooManyRequests
    this.#tenure = driver.tenure()
    try {
      return (await barrier.passed()) ?? (await change())
    } finally {
      this.#tenure = undefined
    }
  }

  remove(id: MemberId): Promise<Status | undefined> {
    return this.#submit(ConfChangeRemoveNode, id, AUTOMATIC_REMOVAL)
  }

  addLearner(member: MemberRecord): Promise<Status | undefined> {
    return this.#submit(ConfChangeAddLearnerNode, member.id, encodeMemberJson({ ...member, isLearner: true }))
  }

  facts(): ReconfigCheckInput {
    const { self, membership, links, clock, logger, driver } = this.#host
    return { self, membership, links, logger, nowMs: clock.monotonicMs(), isAlone: driver.node.isAlone }
  }

  async #submit(type: raftpb.ConfChangeType, id: MemberId, context: string): Promise<Status | undefined> {
    const outcome = await this.#host.config.submit(confChange(type, id, context), this.#tenure)
    return outcome.kind === 'ok' ? undefined : outcome.status
  }
}
