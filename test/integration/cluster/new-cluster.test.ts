// The first moments of a new cluster: a member that reports to be ready responds, whatever the other members do.
import { type Socket, createServer } from 'node:net'
import t from 'tap'
import { matches } from '#support/match.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { Workbench } from '../../support/workbench.ts'

const KEY = { key: Buffer.from('k') }
const CALLS: readonly (readonly [string, object])[] = [
  ['Maintenance/Status', {}],
  ['KV/Put', { ...KEY, value: Buffer.from('v') }],
  ['KV/Range', KEY],
  ['KV/Txn', { success: [{ request_range: KEY }] }],
  ['Lease/LeaseGrant', { TTL: 60 }],
  ['Cluster/MemberList', { linearizable: true }],
]

/** Returns the errors of the first calls by a client that only waited for the ready line. */
const refusals = async (member: ClusterMember): Promise<string[]> => {
  await member.ready()
  const outcomes = await Promise.all(CALLS.map(([method, request]) => member.client.attempt(method, request)))
  return outcomes.flatMap((outcome) => (outcome.ok ? [] : [outcome.failure.details]))
}

const versions = async (member: ClusterMember): Promise<unknown> => (await fetch(`${member.clientUrl}/version`)).json()

t.test('three new members respond as soon as they report to be ready', async (t) => {
  const cluster = await new Workbench(t).makeCluster({ size: 3 })
  const initialCluster = cluster.initialCluster()
  for (const member of cluster.members) member.launch({ initialCluster })
  t.same(await Promise.all(cluster.members.map(refusals)), [[], [], []])
})

t.test('two members respond while the third accepts connections and sends nothing', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 3 })
  const [one, two, silent] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const sockets = new Set<Socket>()
  const listener = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => undefined)
  })
  workbench.own({
    close: () => {
      for (const socket of sockets) socket.destroy()
      listener.close()
    },
  })
  await new Promise<void>((resolve) => listener.listen(silent.address.peer, '127.0.0.1', resolve))

  const initialCluster = cluster.initialCluster()
  for (const member of [one, two]) member.launch({ initialCluster })
  t.same(await Promise.all([one, two].map(refusals)), [[], []])
  matches(t, await versions(one), { etcdcluster: 'not_decided' }, 'the leader still waits for the third version')
})
