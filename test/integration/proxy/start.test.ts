// Starts of the proxy: TLS on both sides, discovery, refusals, and the examples of the manual.
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { example } from '../../docs/examples.ts'
import { HEALTHY, Machine, missingMachines } from '../../docs/machine.ts'
import { OwnNetwork, missingOwnNetwork } from '../../support/own-network.ts'
import { freePort } from '../../support/ports.ts'
import { HttpProxy } from '../../support/proxy.ts'
import { serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Caller, PATIENT, logged, spawnProxy, startProxy } from './support.ts'

t.test('TLS is checked on both sides', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  for (const name of ['ca', 'other']) lab.createCa(name)
  for (const name of ['good', 'revoked']) lab.certificate('ca', name)
  lab.certificate('ca', 'nameless', { commonName: '/O=proxies' })
  lab.revoke('ca', 'revoked')
  const files = (flags: Record<string, string>) =>
    Object.entries(flags).map(([flag, name]) => `--${flag}=${lab.path(name)}`)
  const listening = files({
    'cert-file': 'good.crt',
    'key-file': 'good.key',
    'trusted-ca-file': 'ca.crt',
    'client-crl-file': 'ca.crl',
  })
  const dialing = (name: string, ca = 'ca') => files({ cert: `${name}.crt`, key: `${name}.key`, cacert: `${ca}.crt` })
  const member = await workbench.start('quorate', { clientScheme: 'https', flags: listening })
  const pages = `http://127.0.0.1:${await freePort()}`
  const { endpoint, client } = await startProxy(workbench, member.endpoint, [
    ...listening,
    ...dialing('nameless'),
    `--metrics-addr=${pages}`,
  ])
  const as = (name?: string) => {
    const pair = name === undefined ? {} : { cert: lab.read(`${name}.crt`), key: lab.read(`${name}.key`) }
    return workbench.own(
      new Caller(endpoint.replace('127.0.0.1', 'localhost'), { tls: { ca: lab.read('ca.crt'), ...pair } }),
    )
  }
  t.equal(await as('good').put('k', 'v'), 2)
  for (const refused of [as('revoked'), as(), client]) await t.rejects(refused.get('k'))
  for (const page of ['/metrics', '/proxy/health'])
    await waitFor(page, async () => (await fetch(pages + page)).ok, PATIENT)

  const wary = await startProxy(workbench, member.url, dialing('nameless', 'other'))
  t.equal((await fetch(`http://${wary.endpoint}/health`)).status, 503)
  await logged(wary.child, 'certificate')

  for (const [flags, reason] of [
    [dialing('good'), 'cert has non empty Common Name (good)'],
    [dialing('missing'), 'no such file or directory'],
    [files({ 'trusted-ca-file': 'ca.crt' }), 'KeyFile and CertFile must both be present'],
    [[`--metrics-addr=${pages}`], 'address already in use'],
    [['--listen-addr=127.0.0.1'], 'expected host:port'],
  ] as const) {
    const { child } = await spawnProxy(workbench, member.url, flags, 'quorate')
    matches(t, [(await child.exited).code, child.stderr], [1, containing(reason)])
  }
})

t.test('members are reached through the HTTP proxy of the environment', async (t) => {
  const workbench = new Workbench(t)
  const [member, tunnels] = [await workbench.start('quorate'), await HttpProxy.start(workbench)]
  const target = `db.test:${member.clientPort}`
  const { child, endpoint } = await spawnProxy(workbench, target, [], 'quorate', { HTTPS_PROXY: tunnels.url() })
  await logged(child, 'started gRPC proxy')
  t.equal(await workbench.own(new Caller(endpoint)).put('k', 'v'), 2)
  t.equal(tunnels.requests[0], `CONNECT ${target}`)
})

t.test('SRV records name the endpoints', { skip: missingOwnNetwork() }, async (t) => {
  const workbench = new Workbench(t)
  const services = { '_etcd-client-a._tcp.x.test': [{ host: 'm.x.test', port: 4001 }] }
  const network = await OwnNetwork.open(workbench, { services, hosts: { 'm.x.test': '127.0.0.1' } })
  const [program, first] = serverCommand('quorate')
  const start = (words: string) =>
    workbench.spawn(...network.command(program, [...first, ...words.split(' ')]), { cwd: workbench.directory() })
  start('--listen-client-urls=http://127.0.0.1:4001 --advertise-client-urls=http://127.0.0.1:4001')
  const proxy = start(
    'grpc-proxy start --discovery-srv=x.test --discovery-srv-name=a --insecure-discovery --resolver-prefix=p --resolver-ttl=60',
  )
  await t.resolves(logged(proxy, 'registered session with lease'))
})

t.test('the examples of docs/operating/proxy.md work', { skip: missingMachines('etcdctl', 'curl') }, async (t) => {
  const machine = await Machine.start(new Workbench(t))
  await machine.begin('quorate')
  await machine.begin(example('docs/operating/proxy.md', 'quorate grpc-proxy start'))
  await machine.run(HEALTHY, { ETCDCTL_ENDPOINTS: '127.0.0.1:23790' })
  t.match(await machine.run(example('docs/operating/proxy.md', 'etcdctl')), /shop\/colour\ngreen\n.*"health"/s)
})
