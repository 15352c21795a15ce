// Members whose peer URLs lead to a reverse proxy that speaks only HTTP/1.1.
import { type RequestListener, createServer, request as plainRequest } from 'node:http'
import { createServer as createSecureServer, request as secureRequest } from 'node:https'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { type Address, STEADY_LEADER, type ClusterMember, freeAddress } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { HANG_MS, waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const FLAGS = [...STEADY_LEADER, '--snapshot-count=10', '--snapshot-catchup-entries=2']
const PATIENT = { timeoutMs: HANG_MS }
const TUNNEL_LINE = 'speaks only HTTP/1.1; using a slower tunnel'

/** Starts a proxy that buffers request bodies, as nginx does. With `tls` it has that identity on both sides. */
async function proxied(workbench: Workbench, tls?: { cert: Buffer; key: Buffer; ca: Buffer }): Promise<Address> {
  const address = { ...(await freeAddress()), peerBehindProxy: await freePort() }
  const forward: RequestListener = (request, response) => {
    const { method, url: path, headers } = request
    const target = { host: '127.0.0.1', port: address.peerBehindProxy, method, path, headers, agent: false, ...tls }
    const upstream = (tls === undefined ? plainRequest : secureRequest)(target, (reply) => {
      reply.on('error', () => response.destroy()).pipe(response.writeHead(reply.statusCode!, reply.headers))
    })
    upstream.on('error', () => (response.headersSent ? response.destroy() : response.writeHead(502).end()))
    response.on('close', () => upstream.destroy())
    const parts: Buffer[] = []
    request.on('data', (part: Buffer) => parts.push(part)).on('end', () => upstream.end(Buffer.concat(parts)))
  }
  const server =
    tls === undefined
      ? createServer(forward)
      : createSecureServer({ ...tls, requestCert: true, ALPNProtocols: ['http/1.1'] }, forward)
  workbench.own({ close: () => server.close().closeAllConnections() })
  await new Promise<void>((resolve) => server.listen(address.peer, '127.0.0.1', resolve))
  return address
}

t.test('a cluster behind proxies serves on followers, adds a member by snapshot, and elects', async (t) => {
  const workbench = new Workbench(t)
  const addresses = [await proxied(workbench), await proxied(workbench)]
  const cluster = await workbench.startCluster({ size: 2, addresses, flags: FLAGS })
  const leader = await cluster.leader()
  const follower = cluster.members.find((member) => member !== leader)!
  const value = seededRandom().bytes(200_000)
  for (let i = 0; i < 30; i++) await follower.client.call('KV/Put', { key: Buffer.of(i), value }, PATIENT)
  const read = { key: Buffer.of(0), range_end: Buffer.of(0), count_only: true }
  matches(t, await follower.client.call('KV/Range', read, PATIENT), { count: '30' })

  await follower.client.call('Lease/LeaseGrant', { ID: '7', TTL: '600' }, PATIENT)
  const renewals = follower.client.stream('Lease/LeaseKeepAlive', PATIENT)
  renewals.send({ ID: '7' })
  matches(t, await renewals.next(HANG_MS), { TTL: '600' })
  renewals.cancel()
  matches(t, await follower.client.call('Lease/LeaseTimeToLive', { ID: '7' }, PATIENT), { grantedTTL: '600' })

  const added = await cluster.prepare(await proxied(workbench))
  const addition = { peerURLs: [added.peerUrl] }
  await waitFor('the addition', async () => (await follower.client.attempt('Cluster/MemberAdd', addition)).ok, {
    intervalMs: 200,
  })
  await added.start({ initialCluster: cluster.initialCluster() })
  await waitForLog(added, 'applied snapshot')

  await leader.kill()
  const put = { key: Buffer.from('later') }
  await waitFor('a write under the next leader', async () => (await added.client.attempt('KV/Put', put)).ok)
  t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
})

t.test(
  'a proxy that terminates TLS needs a certificate that the member allows',
  { skip: missingOpenssl },
  async (t) => {
    const workbench = new Workbench(t)
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    for (const name of ['peer', 'other']) lab.certificate('ca', name)
    const as = (name: string) => ({
      cert: lab.read(`${name}.crt`),
      key: lab.read(`${name}.key`),
      ca: lab.read('ca.crt'),
    })
    const cluster = await workbench.makeCluster({
      size: 3,
      // m2 has no proxy, and m3 never starts.
      addresses: [await proxied(workbench, as('peer')), await freeAddress(), await proxied(workbench, as('other'))],
      peerScheme: 'https',
      flags: [
        ...FLAGS,
        ...['--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key')],
        ...['--peer-trusted-ca-file', lab.path('ca.crt'), '--peer-client-cert-auth', '--peer-cert-allowed-cn=peer'],
      ],
    })
    const [hidden, direct] = cluster.members as [ClusterMember, ClusterMember]
    await Promise.all([hidden, direct].map((member) => member.start({ initialCluster: cluster.initialCluster() })))
    await waitForLog(direct, TUNNEL_LINE)
    await hidden.client.call('KV/Put', { key: Buffer.from('a') }, PATIENT)
    matches(t, await direct.client.call('KV/Range', { key: Buffer.from('a') }, PATIENT), { count: '1' })
    await waitForLog(hidden, /the tunnel through it failed: [^"]*certificate/)
    t.notMatch(hidden.log, TUNNEL_LINE)
  },
)

t.test(
  'with authentication, a verified certificate admits a member through the tunnel',
  { skip: missingOpenssl },
  async (t) => {
    const workbench = new Workbench(t)
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    lab.certificate('ca', 'peer')
    const tls = { cert: lab.read('peer.crt'), key: lab.read('peer.key'), ca: lab.read('ca.crt') }
    const cluster = await workbench.startCluster({
      size: 1,
      addresses: [await proxied(workbench, tls)],
      peerScheme: 'https',
      flags: [
        ...['--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key')],
        ...['--peer-trusted-ca-file', lab.path('ca.crt'), '--peer-client-cert-auth', '--bcrypt-cost=4'],
      ],
    })
    const { client } = cluster.members[0]!
    await client.call('Auth/UserAdd', { name: 'root', password: 'root' })
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    await client.call('Auth/AuthEnable', {})
    const joiner = await cluster.prepare()
    await joiner.start({ initialCluster: cluster.initialCluster(), state: 'join' })
    t.ok(joiner.log.includes(TUNNEL_LINE))
  },
)
