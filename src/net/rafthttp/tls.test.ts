// Certificates of the links to etcd members.

import { copyFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import type { TestMember } from '#support/net/peer.ts'
import { opensslCiphers } from '../tls/cipher-suites.ts'
import { type PeerDialTls, peerRequestOptions } from '../tls/peer-tls.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { tlsFiles } from '../tls/tls-files.ts'
import { FakeEtcd, startSwitched } from '#support/net/rafthttp.ts'

const setup = async (
  t: Test,
  overrides: Partial<PeerDialTls> = {},
): Promise<{ lab: CertificateLab; member: TestMember; etcd: FakeEtcd; dialCount: () => number }> => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.createCa('ca')
  for (const name of ['one', 'two', 'server']) lab.certificate('ca', name)
  copyFileSync(lab.path('one.crt'), lab.path('peer.crt'))
  copyFileSync(lab.path('one.key'), lab.path('peer.key'))
  const tls: PeerDialTls = {
    material: tlsFiles(lab.path('peer.crt'), lab.path('peer.key')),
    cas: () => [lab.text('ca.crt')],
    verifyServer: true,
    serverName: undefined,
    allowedCommonNames: [],
    allowedHostnames: [],
    minVersion: 'TLSv1.2',
    maxVersion: 'TLSv1.3',
    ciphers: opensslCiphers([]),
    ...overrides,
  }
  const [ca, cert, key] = ['ca.crt', 'server.crt', 'server.key'].map((name) => lab.read(name))
  const etcd = await FakeEtcd.start(2, 0, { ca, cert, key, requestCert: true })
  let dials = 0
  const member = await startSwitched(1, { requestOptions: () => (dials++, peerRequestOptions(tls)) })
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  member.network.setPeers([{ id: etcd.id, urls: [etcd.url] }], [])
  return { lab, member, etcd, dialCount: () => dials }
}

t.test('replaced certificates are used for new connections', async (t) => {
  const { lab, etcd } = await setup(t)
  await until(() => etcd.isHeard('message') && etcd.isHeard('msgapp'))
  t.same([...new Set(etcd.clientNames)], ['one'])
  copyFileSync(lab.path('two.crt'), lab.path('peer.crt'))
  copyFileSync(lab.path('two.key'), lab.path('peer.key'))
  etcd.babble('message', Buffer.from('this is no message at all'))
  await until(() => etcd.clientNames.at(-1) === 'two')
  await until(() => etcd.isHeard('message'))
})

t.test('a member without an allowed name is not trusted', async (t) => {
  const { member, etcd, dialCount } = await setup(t, { allowedCommonNames: ['peer'] })
  // A dial begins only when the one before has an outcome.
  await until(() => dialCount() >= 2)
  t.notOk(member.network.isEtcd(etcd.id))
  t.same(etcd.paths, [], 'nothing was said to it')
})
