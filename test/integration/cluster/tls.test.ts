// Clusters with TLS between members: with a common CA and allowed names, and with self-signed certificates.
import t from 'tap'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const value = Buffer.from('v')

/** Writes through one member, and reads linearizably through another. */
const travels = async (from: ClusterMember, to: ClusterMember, name: string): Promise<boolean> => {
  const key = Buffer.from(name)
  await waitFor(`a write on ${from.name}`, async () => (await from.client.attempt('KV/Put', { key, value })).ok)
  const { kvs } = await to.client.call<RangeResponse>('KV/Range', { key })
  return kvs.length === 1
}

t.test(
  'mutual TLS accepts only members with a certificate of the CA and an allowed name',
  { skip: missingOpenssl },
  async (t) => {
    const workbench = new Workbench(t)
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    lab.createCa('other-ca')
    for (const name of ['peer', 'outsider']) lab.certificate('ca', name)
    lab.certificate('other-ca', 'stranger')
    const pair = (name: string): string[] => [
      ...['--peer-cert-file', lab.path(`${name}.crt`)],
      ...['--peer-key-file', lab.path(`${name}.key`)],
    ]
    const cluster = await workbench.startCluster({
      size: 3,
      peerScheme: 'https',
      flags: [
        ...[...pair('peer'), '--peer-client-cert-auth', '--peer-trusted-ca-file', lab.path('ca.crt')],
        ...['--peer-cert-allowed-cn', 'peer'],
      ],
    })
    const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    t.ok(await travels(one, three, 'a'))
    t.ok(await travels(three, two, 'b'))

    for (const name of ['outsider', 'stranger']) {
      await three.terminate()
      const before = one.log.length + two.log.length
      three.launch({ extra: pair(name) })
      await waitFor(`a refusal of ${name}`, () =>
        (one.log + two.log).slice(before).includes('rejected connection on peer endpoint'),
      )
      // A refused member only sees a closed connection.
      await waitFor(`the reason on the side of ${name}`, () => three.log.includes('remote error: tls: bad certificate'))
      t.ok(await travels(one, two, name), 'the others continue')
      t.notOk(three.isReady, `${name} is not a member`)
      await three.kill()
      three.launch({ extra: [] })
      await three.ready()
      t.ok(await travels(one, three, `after ${name}`))
    }
  },
)

t.test('uses self-signed certificates', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({
    size: 3,
    peerScheme: 'https',
    flags: ['--peer-auto-tls'],
  })
  const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  t.ok(await travels(one, three, 'a'))
  await two.terminate()
  await two.start()
  t.ok(await travels(two, one, 'b'), 'the same certificate after a restart')
})
