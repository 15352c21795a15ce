// Members in state auto with certificates, with lists that grow, at new addresses, and beside members in state new.
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { secured, startSecureCluster } from '../../support/secure-cluster.ts'
import { waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const AUTO = '--initial-cluster-state=auto'

const makeCluster = async (t: Test, size: number): Promise<Cluster> => {
  const cluster = await new Workbench(t).makeCluster({ size, kind: 'quorate' })
  for (const member of cluster.members) member.useFlags({ state: 'auto', initialCluster: cluster.initialCluster() })
  return cluster
}

const memberList = async ({ client }: ClusterMember): Promise<string[]> => {
  const { members } = await client.call<{ members: { name: string; peerURLs: string[] }[] }>('Cluster/MemberList', {})
  return members.map(({ name, peerURLs }) => `${name}=${peerURLs.join()}`).sort()
}

t.test('while a member waits, it serves health checks and HTTP endpoints, and holds gRPC calls', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await makeCluster(t, 2)
  const [one, two] = cluster.members as [ClusterMember, ClusterMember]
  one.launch()
  await waitForLog(one, /is not there/)
  const early = one.client.attempt('KV/Put', { key: Buffer.from('k') }, { timeoutMs: 60_000 })
  const statusOf = async (path: string): Promise<number> => (await fetch(`${one.clientUrl}${path}`)).status
  t.same(await Promise.all(['/livez', '/readyz', '/health', '/version'].map(statusOf)), [200, 503, 503, 503])
  const status = await quorateCommand(workbench, ['status', `--endpoints=${one.endpoint}`])
  matches(t, status, { code: 1, stdout: /is not there/ })
  two.launch()
  await Promise.all([one, two].map((member) => member.ready()))
  matches(t, await early, { ok: true })
  t.same(await Promise.all(['/livez', '/readyz', '/version'].map(statusOf)), [200, 200, 200])
})

t.test('clients of etcd use other endpoints while a member waits', { skip: missing('etcdctl') }, async (t) => {
  const server = await new Workbench(t).start('quorate')
  const cluster = await makeCluster(t, 2)
  const [one] = cluster.members as [ClusterMember, ClusterMember]
  one.launch()
  await waitForLog(one, /is not there/)
  for (const endpoints of [`${one.endpoint},${server.endpoint}`, `${server.endpoint},${one.endpoint}`]) {
    for (let i = 0; i < 3; i++) {
      const { stdout, stderr } = await etcdctl(endpoints, ['put', 'k', 'v', '--command-timeout=10s'])
      t.equal(stdout, 'OK\n', stderr)
    }
  }
})

t.test('members with certificates bootstrap, and readmit one without data', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  const cluster = await startSecureCluster(workbench, lab, { size: 3, flags: [AUTO] })
  const last = cluster.members[2]!
  await last.kill()
  last.wipe()
  last.launch()
  await last.ready()
  t.match(last.log, /joined a running cluster/)
})

t.test(
  'a member with TLS that waits to bootstrap reports that to peers that dial it',
  { skip: missingOpenssl },
  async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.makeCluster(secured(workbench.own(new CertificateLab()), { size: 2 }))
    const [dialling, waiting] = cluster.members as [ClusterMember, ClusterMember]
    waiting.launch({ state: 'auto', initialCluster: cluster.initialCluster() })
    await waitForLog(waiting, /is not there/)
    dialling.launch({ state: 'new', initialCluster: cluster.initialCluster() })
    await waitForLog(dialling, /prober detected unhealthy status.*(has not joined its cluster yet|bad certificate)/)
    t.notMatch(dialling.log, /bad certificate/)
  },
)

t.test('the first members of a list bootstrap; a longer list and a new address let others join', async (t) => {
  const cluster = await makeCluster(t, 4)
  const [one, two, three, four] = cluster.members as [ClusterMember, ClusterMember, ClusterMember, ClusterMember]
  const flags = { extra: ['--quorate-expect=2'], initialCluster: cluster.initialCluster([one, two, three]) }
  three.launch(flags)
  await waitForLog(three, /the initial members have not bootstrapped a cluster|is not there/)
  one.launch(flags)
  two.launch(flags)
  await Promise.all([one, two, three].map((member) => member.ready()))
  t.match(three.log, /joined a running cluster/)

  // The list has the new address of the third member, which returns without data.
  await three.kill()
  const moved = {
    extra: ['--quorate-expect=2', '--name=m3'],
    initialCluster: `m1=${one.peerUrl},m2=${two.peerUrl},m3=${four.peerUrl}`,
  }
  four.launch(moved)
  await four.ready(120_000)
  t.same(await memberList(one), [`m1=${one.peerUrl}`, `m2=${two.peerUrl}`, `m3=${four.peerUrl}`])
})

t.test('a member in state new keeps the others waiting until it starts in state auto', async (t) => {
  const cluster = await makeCluster(t, 3)
  const [one, ...others] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  one.launch({ state: 'new' })
  await waitForLog(one, /now serving peer/)
  for (const member of others) member.launch()
  for (const member of others) await waitForLog(member, /"waiting".*the cluster has no leader/)
  await one.kill()
  one.wipe()
  one.launch({ state: 'auto' })
  await Promise.all(cluster.members.map((member) => member.ready()))
  t.same(await memberList(one), cluster.initialCluster().split(','))
})

for (const version of ['3.5', '3.7']) {
  t.test(
    `a member waits next to members of etcd ${version}, and logs why`,
    { skip: missing(`etcd ${version}`) },
    async (t) => {
      const cluster = await makeCluster(t, 3)
      const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
      for (const member of [one, two]) member.launch({ state: 'new', kind: 'reference', version })
      await Promise.all([one, two].map((member) => member.ready()))
      three.launch()
      await waitForLog(three, /"waiting".*the leader may run etcd/)
      await three.kill()
      three.launch({ state: 'new' })
      await three.ready()
    },
  )
}
