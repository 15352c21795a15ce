// A leader for tests of the changes that it makes by itself. Its changes are applied at once.

import { Membership } from '#src/core/apply/index.ts'
import { type MemberId, hexId } from '#src/base/index.ts'
import type { EventHistory } from '#src/env/index.ts'
import { HandClock } from '../env.ts'
import { type MemberRecord, decodeMemberJson, errors, raftpb } from '#src/proto/index.ts'
import { LogLines } from '../member.ts'
import type { PeerCredentials } from '#src/member/index.ts'
import { parseRemovalCause } from '#src/member/cluster/local-cluster-records.ts'
import type { ConfigProposals } from '#src/member/cluster/config-proposals.ts'
import { AutoMemberChanges } from '#src/member/cluster/auto-member-changes.ts'

export const TRUSTED: PeerCredentials = { isTrusted: () => true, checkProof: async () => undefined }
export const STRANGER: PeerCredentials = { isTrusted: () => false, checkProof: async () => errors.permissionDenied }

export const urlOf = (id: bigint): string => `http://10.0.0.${id}:2380`

export const record = (id: bigint, isLearner = false): MemberRecord => ({
  id: id as MemberId,
  peerUrls: [urlOf(id)],
  isLearner,
  name: `m${id}`,
  clientUrls: [],
})

/**
 * Member 1 leads. Its links are 6 s old, except to `silent` members. It loses the leadership after `submits` changes.
 */
export class OneLeader {
  readonly membership: Membership
  readonly clock = new HandClock({ startMs: 1_000_000 })
  readonly silent: Set<bigint>
  readonly state: { leads: boolean; submits: number; changes: number; etcd: boolean }
  /** Last reason for each task. */
  readonly waits = new Map<string, string>()
  readonly steps: string[] = []
  readonly #successors = new Map<string, readonly string[]>()

  constructor(members: readonly MemberRecord[], silent: readonly bigint[] = [], submits = Infinity, learnersMax = 1) {
    this.membership = new Membership({ put: () => undefined, delete: () => undefined }, learnersMax)
    for (const member of members) this.membership.add(member)
    this.silent = new Set(silent)
    this.state = { leads: true, submits, changes: 0, etcd: false }
  }

  get parts() {
    const { state, membership, clock, silent } = this
    const submit: ConfigProposals['submit'] = async (change) => this.#apply(change)
    const eventHistory: EventHistory = {
      did: (step) => void this.steps.push(step),
      waits: (task, why) => void (why === undefined ? this.waits.delete(task) : this.waits.set(task, why)),
    }
    const common = {
      self: 1n as MemberId,
      membership,
      clock,
      eventHistory,
      logger: new LogLines(),
      placement: { isReached: (id: MemberId) => !silent.has(id), isIsolated: false },
      links: { activeSinceMs: (id: MemberId) => (silent.has(id) ? undefined : clock.monotonicMs() - 6000) },
      clusterFacts: { urlsLeftTo: (id: MemberId) => this.#successors.get(hexId(id)) ?? [] },
      barrier: { passed: async () => undefined },
      config: { submit },
      driver: { node: { isAlone: false }, tenure: () => ({ canceled: false }) },
      leadership: {
        get isLeader() {
          return state.leads
        },
      },
      etcdMembers: {
        get any() {
          return state.etcd
        },
      },
    }
    return { ...common, autoChanges: new AutoMemberChanges(common) }
  }

  #apply(change: raftpb.ConfChange): Awaited<ReturnType<ConfigProposals['submit']>> {
    const { type, nodeId, context } = change
    const { state, membership } = this
    if (state.changes >= state.submits) return { kind: 'refused', status: errors.leaderChanged }
    state.changes++
    if (type === raftpb.ConfChangeType.ConfChangeRemoveNode) {
      membership.remove(nodeId)
      const { successor } = parseRemovalCause({ ...change, id: 1n })
      if (successor !== undefined) this.#successors.set(...successor)
    } else {
      const { isPromote: _, ...member } = decodeMemberJson(Buffer.from(context).toString())
      const refusal = membership.checkAdd(member)
      if (refusal !== undefined) return { kind: 'refused', status: refusal }
      membership.add(member)
    }
    return { kind: 'ok', members: membership.members() }
  }
}
