// Three voters and some learners on the simulated network, for tests and bench/replicas.mjs. A message takes 0.25 ms on
// its way, and the leader handles one at a time, which takes 0.02 ms. Disks take no time.
import { MEMBER } from '#src/env/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { type ClusterNode, SimCluster } from './cluster/cluster.ts'

const WAY_MS = 0.25
const HANDLING_MS = 0.02
export const LAG_MAX_MS = 1000
const REPLICA_FLAGS = ['--quorate-learner-reads', `--quorate-learner-max-lag=${LAG_MAX_MS}ms`]

export interface ReplicaWorld {
  readonly cluster: SimCluster
  readonly leader: ClusterNode
  readonly followers: readonly ClusterNode[]
  readonly replicas: readonly ClusterNode[]
  /** Messages that the leader has sent and received. */
  readonly counts: { messages: number }
}

/** Starts `count` read replicas, or plain learners. No member can send a snapshot. */
export async function startWorld(count: number, isPlain = false, flags: readonly string[] = []): Promise<ReplicaWorld> {
  const cluster = new SimCluster({ flags: ['--strict-reconfig-check=false', `--max-learners=${count}`, ...flags] })
  cluster.carriesSnapshots = false
  await cluster.boot('a', 'b', 'c')
  const { followers, clock } = cluster
  const leader = cluster.leader!
  const replicas: ClusterNode[] = []
  for (let i = 0; i < count; i++) {
    const added = await cluster.drive(leader.member.cluster.add([`http://r${i}:1`], true))
    if (added.kind !== 'ok') throw new Error(added.status.message)
    const node = await cluster.join(`r${i}`, isPlain ? [] : REPLICA_FLAGS)
    await cluster.drive(node.open())
    replicas.push(node)
  }
  const counts = { messages: 0 }
  let freeMs = 0
  cluster.delayMs = () => {
    counts.messages++
    freeMs = Math.max(freeMs, clock.monotonicMs()) + HANDLING_MS
    return freeMs - clock.monotonicMs() + WAY_MS
  }
  await clock.advance(300)
  return { cluster, leader, followers, replicas, counts }
}

export const put = ({ member }: ClusterNode, bytes = 256): Promise<unknown> =>
  new Promise((onApplied, reject) => {
    const request = new etcdserverpb.InternalRaftRequest()
    request.put = new etcdserverpb.PutRequest()
    request.put.key = Buffer.from('key')
    request.put.value = new Uint8Array(bytes)
    member.propose(request, MEMBER, { onApplied, onFailed: ({ message }) => reject(new Error(message)) })
  })

/** Resolves with the revision that a linearizable read sees. */
export const read = ({ member }: ClusterNode): Promise<number> =>
  new Promise((resolve, reject) => {
    member.readBarrier({
      onReady: () => resolve(member.revision),
      onFailed: ({ message }) => reject(new Error(message)),
    })
  })

/** Runs `call` so many times, one after the other. Returns the means per call. */
export function measure(
  { cluster, counts }: ReplicaWorld,
  times: number,
  call: () => Promise<unknown>,
): Promise<{ ms: number; messages: number }> {
  const run = async () => {
    const [startedMs, before] = [cluster.clock.monotonicMs(), counts.messages]
    for (let i = 0; i < times; i++) await call()
    return { ms: (cluster.clock.monotonicMs() - startedMs) / times, messages: (counts.messages - before) / times }
  }
  return cluster.drive(run())
}
