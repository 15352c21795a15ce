// Patroni with its own user, over TLS: it loses its token and its leases, which it detects by the texts of errors.
// Patroni 3.0 reads them from a field that later releases of etcd removed; on such an etcd its primary steps down here.
//
// Runs: release, alone
// Needs: patroni, initdb
import t from 'tap'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { CallOptions } from '../../support/grpc-client.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { PatroniNode } from './node.ts'

const NAME = 'patroni'
const PASSWORD = 'of-patroni'
const WATCHED_MS = 6_000

t.test('a primary stays primary when its token and its leases are gone', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server')
  const cluster = await workbench.startCluster({
    kind: 'quorate',
    size: 3,
    clientTls: { ca: lab.read('ca.crt') },
    flags: ['--cert-file', lab.path('server.crt'), '--key-file', lab.path('server.key'), '--bcrypt-cost=4'],
  })
  const { client } = cluster.members[0]!
  for (const [name, password] of [
    ['root', 'of-root'],
    [NAME, PASSWORD],
  ]) {
    await client.call('Auth/UserAdd', { name, password })
    await client.call('Auth/RoleAdd', { name })
    await client.call('Auth/UserGrantRole', { user: name, role: name })
  }
  const perm = { permType: 'READWRITE', key: Buffer.from('/service/'), range_end: Buffer.from('/service0') }
  await client.call('Auth/RoleGrantPermission', { name: NAME, perm })
  await client.call('Auth/AuthEnable')
  const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: 'of-root' })
  const asRoot: CallOptions = { metadata: { token } }

  const node = await PatroniNode.start(workbench, 'pg1', {
    hosts: cluster.members.map(({ endpoint }) => endpoint),
    protocol: 'https',
    cacert: lab.path('ca.crt'),
    username: NAME,
    password: PASSWORD,
    // Patroni 3.0 asks for the members before it logs in, which etcd refuses since 3.5.28.
    use_proxies: true,
  })
  const detail = () => `\n${node.log.slice(-8000)}`
  const patience = { timeoutMs: 60_000, intervalMs: 100, detail }
  await waitFor('primary', () => node.isPrimary(), patience)
  await waitFor('end of its preparations', () => node.log.includes('the leader with the lock'), patience)

  const logins = () => node.log.split('Trying to authenticate').length
  const before = logins()
  // A new password invalidates all tokens of its user, even when it is the same.
  await client.call('Auth/UserChangePassword', { name: NAME, password: PASSWORD }, asRoot)
  const { leases } = await client.call<{ leases: { ID: string }[] }>('Lease/LeaseLeases', {}, asRoot)
  t.ok(leases.length > 0, 'Patroni has a lease')
  for (const { ID } of leases) await client.call('Lease/LeaseRevoke', { ID }, asRoot)

  // Patroni checks its keys every second.
  const end = performance.now() + WATCHED_MS
  while (performance.now() < end) {
    t.equal(await node.sql('SELECT pg_is_in_recovery()'), 'f', 'PostgreSQL takes writes')
    await delay(500)
  }
  await waitFor('the same primary', () => node.isPrimary(), patience)
  t.ok(logins() > before, 'Patroni has logged in again')
})
