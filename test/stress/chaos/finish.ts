// Collects the final state of all members, after the load has ended and all links are open.
import type { ClusterMember } from '../../support/cluster.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import type { HashKVResponse, RangeResponse, WatchResponse } from '../../support/messages.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import type { Finish } from './check/index.ts'
import type { MemberHash } from './check/members.ts'
import { FIRST_REVISION, type Change } from './check/truth.ts'
import { violation, type Violation } from './check/violation.ts'
import type { ChaosCluster } from './cluster/cluster.ts'
import { readEvent, type Watchers } from './watchers.ts'

const WATCHERS_TIMEOUT_MS = 20_000
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }

/** @throws when a member does not respond. */
export const finishRun = async (
  cluster: ChaosCluster,
  watchers: Watchers,
  report: (violation: Violation) => void,
  ignoreTimes: boolean,
): Promise<Finish> => {
  const leader = await cluster.leader()
  const members = [leader, ...cluster.all.filter((member) => member !== leader)]
  const revision = Math.max(...(await Promise.all(members.map(readRevision))))
  const timeoutMs = ignoreTimes ? HANG_MS : WATCHERS_TIMEOUT_MS
  await waitFor('all watchers', () => watchers.behind(revision).length === 0, { timeoutMs }).catch(() =>
    report(violation('watch late', `at revision ${revision}: ${watchers.behind(revision).join(', ')}`)),
  )
  const histories = new Map<string, readonly Change[]>()
  for (const member of members) histories.set(member.name, await readHistory(member, revision))
  const hashes: MemberHash[] = []
  for (const member of members) hashes.push(await readHash(member, revision))
  return { histories, hashes }
}

/** A linearizable read, after which the member has applied all earlier writes. */
const readRevision = async ({ client }: ClusterMember): Promise<number> => {
  const request = { ...EVERYTHING, count_only: true }
  const { header } = await client.call<RangeResponse>('KV/Range', request, { timeoutMs: HANG_MS })
  return Number(header.revision)
}

const readHistory = async (member: ClusterMember, revision: number): Promise<Change[]> => {
  const changes: Change[] = []
  if (revision === FIRST_REVISION) return changes
  const client = new GrpcClient(member.endpoint)
  try {
    const stream = client.stream<WatchResponse>('Watch/Watch')
    stream.send({ create_request: { ...EVERYTHING, start_revision: FIRST_REVISION } })
    while ((changes.at(-1)?.kv.modRevision ?? 0) < revision) {
      const response = await stream.next(HANG_MS)
      if (response === undefined || response.canceled)
        throw new Error(`${member.name} ended the final watch: ${response?.cancel_reason}`)
      changes.push(...response.events.map(readEvent).map(({ type, kv }) => ({ type, kv })))
    }
    stream.cancel()
    return changes
  } finally {
    client.close()
  }
}

const readHash = async ({ name, client }: ClusterMember, revision: number): Promise<MemberHash> => {
  const answer = await client.call<HashKVResponse>('Maintenance/HashKV', { revision }, { timeoutMs: HANG_MS })
  return { member: name, revision, hash: answer.hash, compactRevision: Number(answer.compact_revision) }
}
