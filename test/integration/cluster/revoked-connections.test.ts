// Open connections of running members and proxies, when a certificate is revoked or a CA is removed.
import { once } from 'node:events'
import { copyFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:tls'
import t, { type Test } from 'tap'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { secured } from '../../support/secure-cluster.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Caller, logged, spawnProxy } from '../proxy/support.ts'

const CLOSED = 'closing a connection whose certificate is no longer trusted'

function setUp(t: Test) {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  const options = secured(lab, { size: 3 })
  lab.createCa('new')
  lab.certificate('ca', 'unused')
  lab.revoke('ca', 'unused')
  const trust = (file: string, ...cas: string[]): void =>
    writeFileSync(lab.path(file), cas.map((name) => lab.text(`${name}.crt`)).join(''))
  const filesOf = (name: string) => ({
    ca: Buffer.concat([lab.read('ca.crt'), lab.read('new.crt')]),
    cert: lab.read(`${name}.crt`),
    key: lab.read(`${name}.key`),
  })
  const caller = (endpoint: string, name: string): Caller => workbench.own(new Caller(endpoint, { tls: filesOf(name) }))
  return { workbench, lab, options, trust, filesOf, caller }
}

t.test('on the client port, the metrics port and the proxy', async (t) => {
  const { workbench, lab, options, trust, filesOf, caller } = setUp(t)
  lab.certificate('ca', 'stolen')
  lab.certificate('new', 'rightful')
  lab.certificate('new', 'proxy', { commonName: '' })
  trust('clients.crt', 'ca', 'new')
  trust('members.crt', 'ca')
  const metricsPort = await freePort()
  const checks = [`--trusted-ca-file=${lab.path('clients.crt')}`, `--client-crl-file=${lab.path('ca.crl')}`]
  const flags = [...options.flags!, ...checks, `--listen-metrics-urls=https://127.0.0.1:${metricsPort}`]
  const [member] = (await workbench.startCluster({ ...options, size: 1, flags })).running as [ClusterMember]
  const files = { 'cert-file': 'server.crt', 'key-file': 'server.key', cert: 'proxy.crt', key: 'proxy.key' }
  const own = Object.entries({ ...files, cacert: 'members.crt' }).map(([flag, file]) => `--${flag}=${lab.path(file)}`)
  const proxy = await spawnProxy(workbench, member.clientUrl, [...own, ...checks], 'quorate')
  await logged(proxy.child, 'started gRPC proxy')

  const open = async (name: string) => {
    const scraper = connect({ ...filesOf(name), host: '127.0.0.1', port: metricsPort }).on('error', () => undefined)
    workbench.own({ close: () => void scraper.destroy() })
    scraper.write('GET /health HTTP/1.1\r\nHost: member\r\n\r\n')
    await once(scraper, 'data')
    const watches = await Promise.all([member, proxy].map(({ endpoint }) => caller(endpoint, name).watch('secret')))
    return { scraper, watches }
  }
  const [stolen, old, rightful] = [await open('stolen'), await open('client'), await open('rightful')]
  const ends = async ({ scraper, watches }: typeof old): Promise<void> => {
    for (const watch of watches) await t.rejects(watch.next(), /UNAVAILABLE/)
    await waitFor('the end of the connection for metrics', () => scraper.destroyed)
  }
  const writer = caller(member.endpoint, 'rightful')
  const stays = async (value: string, ...clients: (typeof old)[]): Promise<void> => {
    await writer.put('secret', value)
    for (const { scraper, watches } of clients) {
      for (const watch of watches) t.equal(String((await watch.next())!.events[0]!.kv.value), value)
      t.notOk(scraper.destroyed)
    }
  }
  lab.revoke('ca', 'stolen')
  await ends(stolen)
  await stays('1', old, rightful)
  trust('clients.crt', 'new')
  await ends(old)
  await stays('2', rightful)

  trust('members.crt', 'new')
  await waitFor('the proxy to leave the member', () =>
    proxy.child.stderr.split('\n').some((line) => line.includes(CLOSED) && line.includes(member.endpoint)),
  )
})

t.test('on the peer port, in both directions', async (t) => {
  const { workbench, lab, options, trust, caller } = setUp(t)
  trust('peers.crt', 'ca')
  const cluster = await workbench.makeCluster({ ...options, flags: [...options.flags!, ...STEADY_LEADER] })
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  for (const member of cluster.members) {
    const { name } = member
    lab.certificate('ca', name)
    const files = { cert: `${name}.crt`, key: `${name}.key`, 'trusted-ca': 'peers.crt' }
    // The third member is the stolen one, and has no list.
    const all = Object.entries(member === third ? files : { ...files, crl: 'ca.crl' })
    const extra = all.map(([flag, file]) => `--peer-${flag}-file=${lab.path(file)}`)
    member.launch({ initialCluster: cluster.initialCluster(), extra })
  }
  for (const member of cluster.members) await member.ready()
  await cluster.lead(first)
  const { raftTerm } = (await first.status())!
  const watch = await caller(third.endpoint, 'client').watch('secret')
  const writer = caller(second.endpoint, 'client')
  const reachesAll = async (value: string): Promise<void> => {
    await writer.put('secret', value)
    t.equal(String((await watch.next())!.events[0]!.kv.value), value)
  }
  const closings = ({ log }: ClusterMember): string[] => log.split('\n').filter((line) => line.includes(CLOSED))

  trust('peers.crt', 'ca', 'new')
  await reachesAll('round 1')
  for (const { name } of cluster.members) {
    lab.certificate('new', 'next', { commonName: name })
    for (const end of ['crt', 'key']) copyFileSync(lab.path(`next.${end}`), lab.path(`${name}.${end}`))
  }
  await reachesAll('round 2')
  t.same(cluster.members.flatMap(closings), [])
  trust('peers.crt', 'new')
  // A follower forwards these writes without a pause, and one that is lost with a connection would time out.
  let untilMs = Infinity
  const write = async (): Promise<void> => {
    while (performance.now() < untilMs) await writer.put('other', '')
  }
  const writing = Promise.all([write(), write()])
  await waitFor('the end of the old connections', () => cluster.members.flatMap(closings).length >= 6)
  untilMs = performance.now() + 3000
  await writing
  await reachesAll('round 3')
  t.equal((await first.status())!.raftTerm, raftTerm, 'without an election')

  lab.revoke('ca', third.name)
  const hasCutOff = (member: ClusterMember): boolean => {
    const revoked = closings(member).filter((line) => line.includes('revoked'))
    const isDialed = (line: string): boolean => line.includes(`"127.0.0.1:${third.address.peer}"`)
    return revoked.some(isDialed) && !revoked.every(isDialed)
  }
  await waitFor('both directions to end', () => hasCutOff(first) && hasCutOff(second))
  // The time for leaving must have passed.
  await delay(3000)
  await writer.put('secret', 'later')
  await t.rejects(watch.next(1500), /no message/, 'the revoked member gets no entry')
})
