// Writers during background work, in a cluster: a compaction near the quota, and the hash of the whole store.
//
// Runs: quick, computing
import t from 'tap'
import { MEMBER } from '#src/env/index.ts'
import { errors, etcdserverpb } from '#src/proto/index.ts'
import { compactionRequest } from '#src/member/requests.ts'
import { Told, proposeAsMember } from '#support/member.ts'
import { type ClusterNode, SimCluster } from './cluster.ts'

const put = ({ member }: ClusterNode, name: string, valueBytes: number): Told => {
  const request = new etcdserverpb.InternalRaftRequest()
  request.put = new etcdserverpb.PutRequest()
  request.put.key = Buffer.from(name)
  request.put.value = new Uint8Array(valueBytes)
  const told = new Told()
  member.propose(request, MEMBER, told)
  return told
}

/** Fills three quarters of the quota, mostly with dead revisions; then each member is asked for a sixth more. */
const burst = async (compacts: boolean) => {
  const cluster = new SimCluster({ flags: ['--quota-backend-bytes=3000000'] })
  const nodes = await cluster.boot('a', 'b', 'c')
  const { clock } = cluster
  const leader = cluster.leader!
  for (let i = 0; i < 1100; i++) put(leader, `k${i}`, 1)
  for (let i = 0; i < 44; i++) put(leader, 'large', 50_000)
  await clock.advance(500)
  if (compacts) void proposeAsMember(leader.member, compactionRequest(leader.member.revision))
  await clock.settle()
  const told = nodes.flatMap((node) => Array.from({ length: 10 }, () => put(node, 'large', 50_000)))
  await clock.advance(1000)
  return { results: new Set(told.map(({ last }) => last)), alarms: leader.state.alarms.list().length }
}

t.test('writers wait for a compaction that makes room for them', async (t) => {
  t.same(await burst(true), { results: new Set(['ok']), alarms: 0 })
})

t.test('without a compaction the same writers raise NOSPACE', async (t) => {
  const { results, alarms } = await burst(false)
  t.ok(results.has(errors.noSpace.message) && alarms > 0)
})

t.test(
  'Maintenance.Hash takes several turns, and covers the state at its start whatever is written meanwhile',
  async (t) => {
    const cluster = new SimCluster()
    const [node] = await cluster.boot('a')
    const { clock } = cluster
    for (let i = 0; i < 50; i++) put(node!, `k${i}`, 90_000)
    await clock.advance(500)
    const quiet = await cluster.drive(node!.member.hash())
    const progress = { isOver: false, turns: 0 }
    const busy = node!.member.hash().finally(() => (progress.isOver = true))
    for (await clock.turn(); !progress.isOver; progress.turns++) {
      put(node!, 'later', 1)
      await clock.turn()
    }
    t.ok(progress.turns >= 3, `${progress.turns} turns`)
    t.equal(await busy, quiet)
    t.not(await cluster.drive(node!.member.hash()), quiet)
  },
)

t.test("a peer's HashKV does not wait for those of clients", async (t) => {
  const cluster = new SimCluster()
  const [node] = await cluster.boot('a')
  for (let i = 0; i < 50; i++) put(node!, `k${i}`, 90_000)
  await cluster.clock.advance(500)
  const ended: string[] = []
  const clients = Array.from({ length: 10 }, () => node!.member.hashKv(0, { canceled: false }))
  const peer = node!.member.hashKv(0)
  await cluster.drive(
    Promise.all([...clients, peer].map((one) => one.then(() => ended.push(one === peer ? 'peer' : '')))),
  )
  t.ok(ended.indexOf('peer') <= 1, `after ${ended.indexOf('peer')} clients`)
})
