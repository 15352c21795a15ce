// Automatic membership changes: a member lost its data, joins by itself, or was away for too long. The
// leader makes one at a time, after it has proved that it leads.
//
// A server needs credentials only for a peer URL that no member has. Names and old IDs decide nothing, since anybody
// can claim them. A replacement is two changes, and between them the URLs are not listed. So its removal names the
// successor, and any later leader lets that ID have those URLs.

import type { Membership } from '../../core/apply/index.ts'
import type { MemberId } from '../../base/index.ts'
import { type Clock, Code, type Logger, type Status, type Requester } from '../../env/index.ts'
import { type MemberRecord, encodeMemberJson, errors, raftpb } from '../../proto/index.ts'
import type { PeerCredentials } from '../api.ts'
import type { LeaderTracker } from '../consensus/leadership.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'
import type { ReadBarrier } from '../inflight/read-barrier.ts'
import { confChange } from '../requests.ts'
import type { ConfigProposals } from './config-proposals.ts'
import type { LinkActivity } from '../consensus/connectivity.ts'
import { type LocalClusterRecords, automaticRemoval } from './local-cluster-records.ts'
import type { EtcdMembers } from './etcd-members.ts'
import type { ReconfigCheckInput } from './reconfig-checks.ts'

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
  readonly clusterFacts: Pick<LocalClusterRecords, 'urlsLeftTo'>
}

type NewMember = Pick<MemberRecord, 'id' | 'peerUrls'>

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

  /** Returns undefined if a server with these credentials may become the member `next`. */
  async checkCredentials(next: NewMember, credentials: PeerCredentials): Promise<Status | undefined> {
    return credentials.isTrusted() || this.#isListed(next) ? undefined : credentials.checkProof()
  }

  remove(id: MemberId): Promise<Status | undefined> {
    return this.#submit(ConfChangeRemoveNode, id, automaticRemoval())
  }

  /** Removes a member whose place `next` is about to take. */
  removeFor(next: NewMember, id: MemberId, credentials: PeerCredentials): Promise<Status | undefined> {
    const needsUrls = !credentials.isTrusted() && this.#isListed(next)
    return this.#submit(ConfChangeRemoveNode, id, automaticRemoval(needsUrls ? next : undefined))
  }

  addLearner(member: MemberRecord): Promise<Status | undefined> {
    return this.#submit(ConfChangeAddLearnerNode, member.id, encodeMemberJson({ ...member, isLearner: true }))
  }

  facts(): ReconfigCheckInput {
    const { self, membership, links, clock, logger, driver } = this.#host
    return { self, membership, links, logger, nowMs: clock.monotonicMs(), isAlone: driver.node.isAlone }
  }

  /** Every URL must be listed: the leader would send its data to any one of them. */
  #isListed({ id, peerUrls }: NewMember): boolean {
    const { membership, clusterFacts } = this.#host
    const listed = [...membership.members().flatMap((member) => member.peerUrls), ...clusterFacts.urlsLeftTo(id)]
    return peerUrls.length > 0 && peerUrls.every((url) => listed.includes(url))
  }

  async #submit(type: raftpb.ConfChangeType, id: MemberId, context: string): Promise<Status | undefined> {
    const outcome = await this.#host.config.submit(confChange(type, id, context), this.#tenure)
    return outcome.kind === 'ok' ? undefined : outcome.status
  }
}
