// An etcd cluster is replaced by quorate member by member. Meanwhile each program serves the other's peer requests. The
// cluster keeps its version, so that a rollback to etcd is possible, until the operator raises it.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const remove = async (by: ClusterMember, member: ClusterMember): Promise<void> => {
  const ID = await member.id()
  const removed = () => by.client.attempt('Cluster/MemberRemove', { ID })
  await waitFor(`the removal of ${member.name}`, async () => (await removed()).ok, { intervalMs: 200 })
  await member.exited
}

/** Keeps a lease alive and looks it up through every member; a follower asks the leader. */
async function askForLeases(t: Test, cluster: Cluster, leader: ClusterMember): Promise<void> {
  await cluster.lead(leader)
  const { ID } = await leader.client.call<{ ID: string }>('Lease/LeaseGrant', { TTL: '300' })
  await leader.client.call('KV/Put', { key: Buffer.from('leased'), lease: ID })
  for (const { client, name } of cluster.running) {
    const renewals = client.stream<{ TTL: string }>('Lease/LeaseKeepAlive')
    const ttls: (string | undefined)[] = []
    for (const asked of [ID, '99']) {
      renewals.send({ ID: asked })
      ttls.push((await renewals.next())?.TTL)
    }
    renewals.cancel()
    const found = await client.call<{ grantedTTL: string; keys: Buffer[] }>('Lease/LeaseTimeToLive', { ID, keys: true })
    const lost = await client.call<{ TTL: string }>('Lease/LeaseTimeToLive', { ID: '99' })
    t.same(
      [ttls, found.grantedTTL, found.keys.map(String), lost.TTL],
      [['300', '0'], '300', ['leased'], '-1'],
      `${name} asks ${leader.name}`,
    )
  }
}

/** Version of the cluster, and whether the member holds it. */
async function heldBy({ clientUrl }: ClusterMember): Promise<string> {
  const text = async (path: string): Promise<string> => (await fetch(clientUrl + path)).text()
  const { etcdcluster } = JSON.parse(await text('/version')) as { etcdcluster: string }
  return `${etcdcluster} ${/^quorate_cluster_version_held (\d)$/m.exec(await text('/metrics'))?.[1]}`
}

for (const version of ['3.5', '3.6'] as const) {
  t.test(
    `rollback to etcd ${version} works until the cluster version is raised`,
    { skip: missingReference(version) },
    async (t) => {
      const cluster = await new Workbench(t).startCluster({ kind: 'reference', version, size: 1 })
      const [old] = cluster.members as [ClusterMember]
      const first = await cluster.add(old, [old])
      await first.start({ kind: 'quorate' })
      t.ok(existsSync(join(first.dataDir, 'member/snap/db')), 'a joining member is ready only with the file')
      const second = await cluster.add(old, [old, first], true)
      await second.start({ kind: 'quorate' })
      await cluster.lead(old)
      const promote = async (by: ClusterMember, ID: string): Promise<boolean> =>
        (await by.client.attempt('Cluster/MemberPromote', { ID })).ok
      const learner = await second.id()
      await waitFor('the promotion by a leader of etcd', () => promote(first, learner))
      await askForLeases(t, cluster, old)
      await askForLeases(t, cluster, first)

      await remove(first, old)
      const both = [first, second]
      for (const leader of [second, first]) {
        // A new leader looks at the versions at once.
        await cluster.lead(leader)
        await leader.client.call('KV/Put', { key: Buffer.from('k') })
        t.same(await Promise.all(both.map(heldBy)), [`${version}.0 1`, `${version}.0 1`], `${leader.name} leads`)
      }
      await first.kill()
      await first.start()
      const returned = await cluster.add(first, both)
      await returned.start({ kind: 'reference' })
      t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'etcd is back')

      await cluster.lead(second)
      await remove(first, returned)
      const raised = await first.client.call<{ version: string }>('Maintenance/Downgrade', { action: 'CANCEL' })
      t.equal(raised.version, '3.7')
      await waitFor(
        'the end of the hold',
        async () => (await Promise.all(both.map(heldBy))).join() === '3.7.0 0,3.7.0 0',
      )
    },
  )
}
