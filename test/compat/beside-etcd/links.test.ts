// A quorate member in live clusters of real etcd: it joins two others, and each of the three leads while clients
// continue. The quorate leader is killed and restarted; with 3.7 an etcd leader is too. Members of 3.7 use mutual TLS
// with allowed names.
import t from 'tap'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { type ReferenceVersion, missingReference } from '../../support/reference-etcd.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { Workbench } from '../../support/workbench.ts'
import { Traffic } from '../../integration/upgrade/traffic.ts'

const WRITES_PER_STAGE = 20

const startEtcd = (workbench: Workbench, version: ReferenceVersion): Promise<Cluster> => {
  const options = { kind: 'reference', version, size: 2 } as const
  if (version !== '3.7') return workbench.startCluster(options)
  const lab = workbench.own(new CertificateLab())
  return startSecureCluster(workbench, lab, { ...options, flags: ['--peer-cert-allowed-cn', 'peer'] })
}

for (const version of ['3.7', '3.6', '3.5'] as const) {
  const skip = missingReference(version) || (version === '3.7' && missingOpenssl)
  t.test(`joins a cluster of etcd ${version}, as leader and as follower`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const cluster = await startEtcd(workbench, version)
    const [one, two] = cluster.members as [ClusterMember, ClusterMember]
    const three = await cluster.add(one, [one, two])
    await three.start({ kind: 'quorate' })
    const traffic = workbench.own(new Traffic(cluster))
    for (const member of [one, two, three]) {
      await cluster.lead(member)
      await traffic.progress(cluster.members, WRITES_PER_STAGE)
      // Requests that the leader had are lost with it, and take their whole timeout.
      if (member === two || (member === one && version !== '3.7')) continue
      await member.kill()
      await traffic.progress(cluster.running, WRITES_PER_STAGE)
      await member.start()
      await traffic.progress(cluster.members, WRITES_PER_STAGE)
    }
    t.same(await traffic.finish(), [], `${traffic.writes} acknowledged writes are on all members and at all watchers`)
    const hashes = await cluster.hashes()
    t.equal(hashes.length, 3, 'every member responds')
    t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'equal hashes on all members')
  })
}
