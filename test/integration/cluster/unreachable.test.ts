// A member that reaches no other logs the reason for each, so that operators find the cause of a missing quorum.
import { type Server, createServer } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const NO_TUNNEL = 'the URL speaks only HTTP/1.1, as a reverse proxy does, and the tunnel through it failed: '

interface Line {
  readonly msg: string
  readonly error?: string
  readonly 'remote-peer-urls'?: readonly string[]
}

const linesOf = (member: ClusterMember, message: string): Line[] =>
  member.log
    .split('\n')
    .filter((line) => line.includes(`"${message}"`))
    .map((line) => JSON.parse(line) as Line)

t.test('logs the cause of each unreachable member repeatedly', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  for (const authority of ['ca', 'other-ca']) lab.createCa(authority)
  lab.certificate('ca', 'peer')
  lab.certificate('ca', 'elsewhere', { names: 'IP:127.0.0.9,DNS:else.example' })
  lab.certificate('other-ca', 'stranger')
  const cluster = await workbench.makeCluster({
    size: 9,
    peerScheme: 'https',
    flags: [
      ...['--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key')],
      ...['--peer-trusted-ca-file', lab.path('ca.crt'), '--peer-client-cert-auth'],
    ],
  })
  const [member, refusing, ...others] = cluster.members as [ClusterMember, ClusterMember, ...ClusterMember[]]
  const pairOf = (name: string) => ({ cert: lab.read(`${name}.crt`), key: lab.read(`${name}.key`) })
  const authority = { requestCert: true, ca: lab.read('other-ca.crt') }
  const servers: readonly (readonly [Server, string])[] = [
    [createServer(), 'i/o timeout: the connection was taken, and nothing was answered'],
    [
      createTlsServer(pairOf('stranger')),
      'tls: failed to verify certificate: x509: certificate signed by unknown authority',
    ],
    [
      createTlsServer(pairOf('elsewhere')),
      'tls: failed to verify certificate: x509: certificate is valid for 127.0.0.9, not 127.0.0.1',
    ],
    [
      createTlsServer({ ...pairOf('peer'), ALPNProtocols: ['http/1.1'] }),
      `${NO_TUNNEL}i/o timeout; if the member runs, turn off response buffering, let the proxy forward TCP, or ` +
        'advertise a URL that bypasses it',
    ],
    [
      createTlsServer({ ...pairOf('stranger'), ALPNProtocols: ['http/1.1'] }),
      `${NO_TUNNEL}tls: failed to verify certificate: x509: certificate signed by unknown authority`,
    ],
    [createTlsServer({ ...pairOf('peer'), ...authority }), 'remote error: tls: bad certificate'],
    [createServer((socket) => socket.end('no TLS')), 'tls: first record does not look like a TLS handshake'],
  ]
  const expected = new Map([
    [refusing.peerUrl, `dial tcp 127.0.0.1:${refusing.address.peer}: connect: connection refused`],
  ])
  for (const [i, [server, cause]] of servers.entries()) {
    const { peerUrl, address } = others[i]!
    server.on('connection', (socket) => {
      workbench.own({ close: () => socket.destroy() })
      socket.on('error', () => undefined)
    })
    server.on('tlsClientError', () => undefined)
    workbench.own(server)
    await new Promise<void>((resolve) => server.listen(address.peer, '127.0.0.1', resolve))
    expected.set(peerUrl, cause)
  }

  member.launch({ initialCluster: cluster.initialCluster() })
  const reports = (): Line[] => linesOf(member, 'prober detected unhealthy status')
  const reported = () => reports().map((line) => [line['remote-peer-urls']![0]!, line.error!] as const)
  const isRepeated = ([url, cause]: [string, string]): boolean =>
    reported().filter((report) => report[0] === url && report[1] === cause).length >= 2
  await waitFor('two reports of each cause', () => [...expected].every(isRepeated), {
    detail: () => reported().join('\n'),
  })
  t.same(new Set(reported().map(([url]) => url)), new Set(expected.keys()))

  const unpublished = (): Line[] => linesOf(member, 'failed to publish local member to cluster through raft')
  await waitFor('the missing quorum', () => unpublished().length > 0)
  matches(t, unpublished()[0], { error: 'context deadline exceeded', 'publish-timeout': '7s' })
  t.notOk(member.isReady)
})
