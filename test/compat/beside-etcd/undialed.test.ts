// quorate members that can dial nobody serve as long as an etcd member dials them. The check must find that out before
// the last etcd member is replaced.
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { type ClusterMember, SLOW_ELECTIONS } from '../../support/cluster.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { checkFails, checkPasses, replace, writeOnEach } from './replacing.ts'

const skip = missingReference('3.7') || missingOpenssl

t.test('the check fails while members have a client certificate that the others refuse', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  for (const authority of ['ca', 'other-ca']) lab.createCa(authority)
  lab.certificate('ca', 'peer')
  lab.certificate('other-ca', 'stranger')
  const refused = [
    ...['--peer-client-cert-file', lab.path('stranger.crt')],
    ...['--peer-client-key-file', lab.path('stranger.key')],
  ]
  const cluster = await workbench.startCluster({
    kind: 'reference',
    version: '3.7',
    size: 3,
    peerScheme: 'https',
    flags: [
      // Only m3 reaches both others, so it must stay the leader.
      ...SLOW_ELECTIONS,
      ...['--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key')],
      ...['--peer-trusted-ca-file', lab.path('ca.crt'), '--peer-client-cert-auth'],
    ],
  })
  const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const status = () => quorateCommand(workbench, ['status', `--endpoints=${m1.endpoint}`, '--command-timeout=2s'])
  await cluster.lead(m3)
  await checkPasses(workbench, m1)

  await replace(m1, refused)
  await writeOnEach(cluster)
  await checkFails(workbench, m2, /m1 cannot dial m2 at \S+ remote error: tls: .*check the peer certificates/)
  matches(t, await status(), { code: 0, stdout: /m1 cannot dial m3 at \S+ remote error: tls: / })

  // The operator goes on regardless. Every member still serves, through m3.
  await replace(m2, refused)
  await writeOnEach(cluster)
  await checkFails(workbench, m3, /m1 cannot dial m2 at \S+ remote error: tls: .*check the peer certificates/)

  // Without m3 there is no leader. A member that starts now never becomes ready, and still names the cause.
  await m3.terminate()
  await m1.terminate()
  m1.launch()
  await waitFor('the cause', async () => /m1 cannot dial m2 at \S+ remote error: tls: /.test((await status()).stdout))
  t.notOk(m1.isReady)
  await m3.start()

  for (const member of [m1, m2]) await replace(member)
  await checkPasses(workbench, m3)
  await replace(m3)
  await writeOnEach(cluster)
  t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
})
