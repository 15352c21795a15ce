// For tests of real clusters that must stay right when a starved machine causes an election.
import { status } from '@grpc/grpc-js'
import type { Cluster, ClusterMember } from './cluster.ts'
import { waitFor } from './wait.ts'

const ATTEMPTS = 5
/** etcd never answers a proposal that a former leader has dropped. */
const CALL_TIMEOUT_MS = 10_000
/** etcd reports a dropped proposal as UNKNOWN. */
const INTERRUPTED = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.UNKNOWN]

/** Repeats a call that an election has interrupted. The call must do no harm if it is applied twice. */
export async function insist<T>({ client }: ClusterMember, method: string, request: object): Promise<T> {
  let last = ''
  const call = async (): Promise<T | undefined> => {
    const outcome = await client.attempt<T>(method, request, { timeoutMs: CALL_TIMEOUT_MS })
    if (outcome.ok) return outcome.value
    if (!INTERRUPTED.includes(outcome.failure.code)) throw outcome.failure
    last = outcome.failure.message
    return undefined
  }
  return waitFor(`success of ${method}`, call, { detail: () => last })
}

export type Lead = (cluster: Cluster, member: ClusterMember) => Promise<void>

/**
 * Plays a scene that shows something only under one leader, again if an election has spoilt it. The scene calls `lead`
 * where that leadership must begin. Assert on the result, not in the scene.
 */
export async function underOneLeader<T>(scene: (lead: Lead) => Promise<T>): Promise<T> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    let stillLeads = async (): Promise<boolean> => false
    const result = await scene(async (cluster, member) => {
      await cluster.lead(member)
      const term = await termLedBy(member)
      stillLeads = async () => term !== undefined && term === (await termLedBy(member))
    })
    if (await stillLeads()) return result
  }
  throw new Error(`the leader changed in each of ${ATTEMPTS} attempts`)
}

async function termLedBy(member: ClusterMember): Promise<string | undefined> {
  const { header, leader, raftTerm } = await waitFor(`the status of ${member.name}`, () => member.status())
  return leader === header.member_id ? raftTerm : undefined
}
