// etcd members behind a real HAProxy in `mode http` move to quorate one by one. HAProxy accepts HTTP/2 by default, and
// forwards it as HTTP/1.1.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { Child } from '../../support/child.ts'
import { type Address, type ClusterMember, freeAddress } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { checkFails, checkPasses, replace, writeOnEach } from './replacing.ts'

const skip = missingReference('3.7') || missing('haproxy')

interface Settings {
  readonly bind?: string
  readonly server?: string
  readonly rule?: string
}

const proxiedAddresses = (): Promise<Address[]> =>
  Promise.all([1, 2, 3].map(async () => ({ ...(await freeAddress()), peerBehindProxy: await freePort() })))

/** The defaults are those of Debian's haproxy.cfg, without its log and error pages. */
function startProxy(workbench: Workbench, addresses: readonly Address[], settings: Settings = {}): Child {
  const { bind = '', server = '', rule = '' } = settings
  const defaults = ['defaults', 'mode http', 'timeout connect 5000', 'timeout client 50000', 'timeout server 50000']
  const sections = addresses.flatMap(({ peer, peerBehindProxy }) => [
    `listen peer${peer}`,
    `bind 127.0.0.1:${peer} ${bind}`,
    rule,
    `server member 127.0.0.1:${peerBehindProxy} ${server}`,
  ])
  const path = join(workbench.directory(), 'haproxy.cfg')
  writeFileSync(path, ['global', 'maxconn 400', ...defaults, ...sections, ''].join('\n'))
  return workbench.spawn(mustFindTool('haproxy'), ['-db', '-f', path])
}

for (const peerScheme of ['http', 'https'] as const) {
  t.test(`members move behind a default proxy, with ${peerScheme}`, { skip: skip || missingOpenssl }, async (t) => {
    const workbench = new Workbench(t)
    const addresses = await proxiedAddresses()
    const flags: string[] = []
    if (peerScheme === 'http') startProxy(workbench, addresses)
    else {
      const lab = workbench.own(new CertificateLab())
      lab.createCa('ca')
      lab.certificate('ca', 'peer')
      writeFileSync(lab.path('peer.pem'), Buffer.concat([lab.read('peer.crt'), lab.read('peer.key')]))
      const tls = `ssl crt ${lab.path('peer.pem')} ca-file ${lab.path('ca.crt')} verify required`
      // HAProxy 2.8 and later offer these protocols by default.
      startProxy(workbench, addresses, { bind: `${tls} alpn h2,http/1.1`, server: tls })
      flags.push('--peer-cert-file', lab.path('peer.crt'), '--peer-key-file', lab.path('peer.key'))
      flags.push('--peer-trusted-ca-file', lab.path('ca.crt'), '--peer-client-cert-auth')
    }
    const options = { kind: 'reference', version: '3.7', size: 3, addresses, peerScheme, flags } as const
    const cluster = await workbench.startCluster(options)
    await cluster.lead(cluster.member('m3'))
    for (const member of cluster.members) {
      await checkPasses(workbench, member)
      await replace(member)
    }
    await writeOnEach(cluster)
    t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
    await waitForLog(cluster.member('m1'), 'does not carry gRPC; using a slower tunnel')
  })
}

t.test(
  "the check fails behind a proxy that forwards only etcd's paths, until it forwards ours",
  { skip },
  async (t) => {
    const workbench = new Workbench(t)
    const addresses = await proxiedAddresses()
    const only = (paths: string): Settings => ({
      rule: `http-request deny unless { path_beg /raft/stream/ } || { path /raft /raft/probing /raft/snapshot /members /version ${paths} }`,
    })
    const proxy = startProxy(workbench, addresses, only(''))
    const cluster = await workbench.startCluster({ kind: 'reference', version: '3.7', size: 3, addresses })
    const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    await cluster.lead(m3)
    await replace(m1)
    await checkFails(workbench, m2, /m1 may not reach m2 once that runs quorate: .*403.*forward \/raft\/tunnel/)

    // The operator goes on regardless. Now only m3 holds the cluster together.
    await replace(m2)
    await checkFails(workbench, m3, /m1 cannot dial m2 at .*status code 403.*the proxy must forward \/raft\/tunnel/)

    await proxy.kill()
    startProxy(workbench, addresses, only('/raft/tunnel'))
    await checkPasses(workbench, m3)
    await replace(m3)
    await writeOnEach(cluster)
    t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
  },
)
