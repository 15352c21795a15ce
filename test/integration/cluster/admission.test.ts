// Credentials of a server that joins a cluster with authentication. test/sim/admission.test.ts has the faults.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const NO_CREDENTIALS = 'has no verified certificate or password'

/** Starts a cluster of one whose root has the password `first`, and prepares a second server without it. */
async function setup(workbench: Workbench, tlsFlags: readonly string[] = []) {
  const path = join(workbench.directory(), 'password')
  writeFileSync(path, 'first')
  const withPassword = [`--quorate-root-password-file=${path}`]
  const peerScheme = tlsFlags.length > 0 ? 'https' : 'http'
  const cluster = await workbench.makeCluster({ size: 1, peerScheme, flags: ['--bcrypt-cost=4', ...tlsFlags] })
  const first = cluster.members[0]!
  await first.start({ extra: withPassword })
  const second = await cluster.prepare()
  second.useFlags({ initialCluster: cluster.initialCluster(), state: 'join' })
  return { first, second, path, withPassword }
}

t.test('a certificate of --peer-auto-tls admits nobody, and only the current password of root does', async (t) => {
  const { first, second, path, withPassword } = await setup(new Workbench(t), ['--peer-auto-tls'])
  second.launch()
  for (const member of [first, second]) await waitForLog(member, NO_CREDENTIALS)
  await second.kill()

  const login = await first.client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: 'first' })
  const change = { name: 'root', password: 'zwölf' }
  await first.client.call('Auth/UserChangePassword', change, { metadata: { token: login.token } })
  second.launch({ extra: withPassword })
  await waitForLog(second, 'password is not that of root')
  t.notOk(second.isReady)
  writeFileSync(path, change.password)
  await second.ready()
  t.ok((await second.client.attempt('Auth/Authenticate', change)).ok)
})

t.test('a verified peer certificate needs no password', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'peer')
  const { first, second } = await setup(workbench, [
    ...['--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key')],
    ...['--peer-trusted-ca-file', lab.path('ca.crt'), '--peer-client-cert-auth'],
  ])
  await second.start()
  t.notOk(first.log.includes(NO_CREDENTIALS))
})
