// Members with one and the same command line begin one cluster, in whatever order they start
// (docs/operating/autopilot.md).
import t, { type Test } from 'tap'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { HANG_MS, waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Prepares members that all get the same flags. */
const makeCluster = async (t: Test, size: number, ...flags: string[]): Promise<Cluster> => {
  const cluster = await new Workbench(t).makeCluster({ size, flags })
  for (const member of cluster.members) member.useFlags({ state: 'auto', initialCluster: cluster.initialCluster() })
  return cluster
}

const clusterIds = async (members: readonly ClusterMember[]): Promise<unknown[]> => {
  const statuses = await Promise.all(members.map((member) => member.status(HANG_MS)))
  return [...new Set(statuses.map((status) => status?.header.cluster_id))]
}

/** Resolves when a write was acknowledged: there may be an election just now. */
const put = (cluster: Cluster, value: string): Promise<boolean> =>
  waitFor('a write', async () => {
    const request = { key: Buffer.from('k'), value: Buffer.from(value) }
    return (await cluster.running[0]!.client.attempt('KV/Put', request)).ok
  })

t.test('bootstrap waits for all members, survives failures, and creates one cluster', async (t) => {
  const cluster = await makeCluster(t, 3)
  const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  three.launch()
  await waitForLog(three, /m1.*is not there|127.0.0.1:\d+ is not there/)
  one.launch()
  await one.kill()
  one.wipe()
  one.launch()
  t.notOk(one.isReady || three.isReady)
  two.launch()
  await Promise.all(cluster.members.map((member) => member.ready()))
  t.equal((await clusterIds(cluster.members)).length, 1)
  t.ok(await put(cluster, 'v'))

  await Promise.all(cluster.members.map((member) => member.kill()))
  for (const member of cluster.members) member.launch()
  await Promise.all(cluster.members.map((member) => member.ready()))
  t.ok(await put(cluster, 'w'), 'the same command line restarts it')
})
