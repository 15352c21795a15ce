// `quorate status` on quorate and etcd clusters, with a member down, with TLS and authentication, and for a member that
// waits to bootstrap.
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t, { type Test } from 'tap'
import { containing, matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { type Cluster, SLOW_ELECTIONS, STEADY_LEADER } from '../../support/cluster.ts'
import type { PutResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.jobs = 2

/** The defaults are for a machine without other load. A member that is down takes the whole dial timeout. */
const STATUS = ['status', '--dial-timeout=10s', '--command-timeout=60s']

const row = (name: string, role: string, health: string): RegExp => new RegExp(`^  ${name} +${role} +${health} `, 'm')

const looksAt = async (t: Test, workbench: Workbench, cluster: Cluster, version: RegExp): Promise<void> => {
  const [m1, m2, m3] = cluster.members
  await cluster.lead(m1!)
  const well = await quorateCommand(workbench, [...STATUS, `--endpoints=${m2!.endpoint}`])
  matches(t, well, { code: 0, stderr: '', stdout: /^Cluster [0-9a-f]+: healthy\n/ })
  for (const expected of [row('m1', 'leader', 'ok'), row('m2', 'voter', 'ok'), row('m3', 'voter', 'ok'), version]) {
    matches(t, well.stdout, expected)
  }
  t.notMatch(well.stdout, '\x1b', 'no colours in a pipe')
  const stops =
    cluster.options.kind === 'reference'
      ? /^ {2}m1: unknown, .* m2 and m3\n {2}m2, m3: yes$/m
      : /^ {2}m1, m2, m3: yes$/m
  matches(t, well.stdout, stops)
  if (cluster.options.kind !== 'reference') {
    m3!.pause()
    const frozen = await quorateCommand(workbench, [...STATUS, '--command-timeout=15s', `--endpoints=${m1!.endpoint}`])
    t.match(frozen.stdout, /^ {2}m2: no, a quorum needs 2 of 3, and only m1 would run$/m, 'm3 has just frozen')
  }
  await m3!.kill()
  const endpoints = cluster.members.map(({ endpoint }) => endpoint).join()
  const [ill, json] = await Promise.all([
    quorateCommand(workbench, [...STATUS, `--endpoints=${endpoints}`]),
    quorateCommand(workbench, [...STATUS, '-w', 'json'], { ETCDCTL_ENDPOINTS: endpoints }),
  ])
  matches(t, ill, { code: 1, stdout: /: not healthy\n/, stderr: 'Error: 1 of 3 members is not healthy\n' })
  matches(t, ill.stdout, row('m3', 'voter', 'down'))
  t.match(ill.stdout, /^Problems\n {2}m3: .*ECONNREFUSED/m)
  t.match(ill.stdout, /^ {2}m1: no, a quorum needs 2 of 3, and only m2 would run$/m)
  t.equal(json.code, 1)
  const { healthy, members } = JSON.parse(json.stdout) as { healthy: boolean; members: { health: string }[] }
  t.same([healthy, members.map(({ health }) => health).sort()], [false, ['down', 'ok', 'ok']])
}

t.test('a cluster with a member down', async (t) => {
  const workbench = new Workbench(t)
  await looksAt(t, workbench, await workbench.startCluster({ size: 3, flags: STEADY_LEADER }), / of 2 GiB \(0 %\)/)
})

t.test('a member that only its peers reach is not down', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, flags: STEADY_LEADER })
  const [m1, m2] = cluster.members
  await m2!.terminate()
  await m2!.start({ extra: [`--advertise-client-urls=http://127.0.0.1:${await freePort()}`] })
  await cluster.lead(m1!)
  await m1!.client.call('Cluster/MemberList', { linearizable: true })
  const alone = await quorateCommand(workbench, [...STATUS, `--endpoints=${m1!.endpoint}`])
  matches(t, alone, { code: 1, stdout: /: health unknown\n/, stderr: /^Error: cannot check m2: its peers reach it/ })
  matches(t, alone.stdout, row('m2', 'voter', 'unknown'))
  matches(t, await quorateCommand(workbench, [...STATUS, `--endpoints=${m1!.endpoint},${m2!.endpoint}`]), { code: 0 })
})

t.test('a priority stands beside the role', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, flags: ['--quorate-leader-priority=2'] })
  const status = (...flags: string[]) =>
    quorateCommand(workbench, [...STATUS, `--endpoints=${cluster.members[0]!.endpoint}`, ...flags])
  t.match((await status()).stdout, /leader, priority 2\b/)
  matches(t, JSON.parse((await status('-w', 'json')).stdout), { members: [{ role: 'leader', leaderPriority: 2 }] })
})

t.test('a cluster of etcd', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  await looksAt(
    t,
    workbench,
    await workbench.startCluster({ kind: 'reference', size: 3, flags: SLOW_ELECTIONS }),
    / 3\.7\.\d+ /,
  )
})

t.test('with TLS and authentication', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  const cluster = await startSecureCluster(workbench, lab, { size: 1 })
  const [m1] = cluster.members
  for (const [path, request] of [
    ['UserAdd', { name: 'root', password: 'pass' }],
    ['UserGrantRole', { user: 'root', role: 'root' }],
    ['AuthEnable', {}],
  ] as const) {
    await m1!.client.call(`Auth/${path}`, request)
  }
  const tls = ['cacert=ca.crt', 'cert=client.crt', 'key=client.key'].map((pair) => {
    const [name, file] = pair.split('=') as [string, string]
    return `--${name}=${lab.path(file)}`
  })
  const args = [...STATUS, `--endpoints=${m1!.endpoint}`, ...tls]
  const wrong = await quorateCommand(workbench, args, { ETCDCTL_USER: 'root:wrong' })
  matches(t, wrong, { code: 1, stdout: / unknown .*^Problems\n.*--user \(etcdserver: authentication failed/ms })
  const known = await quorateCommand(workbench, args, { ETCDCTL_USER: 'root:pass' })
  matches(t, known, { code: 0, stdout: row('m1', 'leader', 'ok') })
  const plain = await quorateCommand(workbench, [...STATUS, `--endpoints=${m1!.endpoint}`])
  matches(t, plain, { code: 1, stdout: / unknown .*the port wants TLS/s })
  const [, advice = ''] = /run: quorate status (\S+) --cacert=\S+ --cert=\S+ --key=\S+$/m.exec(plain.stderr) ?? []
  matches(t, await quorateCommand(workbench, [...STATUS, advice, ...tls], { ETCDCTL_USER: 'root:pass' }), { code: 0 })
  // The variables that the server's container would have.
  const env = {
    ETCD_LISTEN_CLIENT_URLS: m1!.clientUrl,
    ETCD_CERT_FILE: lab.path('server.crt'),
    ETCD_KEY_FILE: lab.path('server.key'),
    ETCDCTL_USER: 'root:pass',
  }
  matches(t, await quorateCommand(workbench, STATUS, env), { code: 0, stdout: row('m1', 'leader', 'ok') })
})

t.test('the survivor of a lost quorum, without and with authentication', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({
    size: 2,
    flags: ['--bcrypt-cost=4', ...SLOW_ELECTIONS],
  })
  const [m1, m2] = cluster.members
  const runbook = 'docs/operating/lost-majority.md'
  const look = async (...flags: string[]): Promise<void> => {
    await m2!.kill()
    const page = async (): Promise<string> => (await fetch(`${m1!.clientUrl}/quorate/journal`)).text()
    await waitFor('no leader', async () => (await page()).includes('"hasLeader":false'))
    // A dial that times out changes nothing: the event history has the members too.
    const args = ['status', '--dial-timeout=500ms', '--command-timeout=60s', `--endpoints=${m1!.endpoint}`, ...flags]
    const [text, json] = await Promise.all([
      quorateCommand(workbench, args),
      quorateCommand(workbench, [...args, '-w', 'json']),
    ])
    matches(t, text, { code: 1, stderr: `Error: the cluster has lost its quorum (missing: m2); see ${runbook}\n` })
    matches(t, text.stdout, row('m1', 'voter', 'unhealthy'))
    t.match(text.stdout, /^Quorum\n {2}lost: it needs 2 of 2 voters\. Missing: m2\n.*lost-majority\.md$/m)
    matches(t, JSON.parse(json.stdout), {
      lostQuorum: { voters: 2, needed: 2, missing: ['m2'], runbook },
      members: [{ health: 'ill', problem: /^(it runs, but has )?no leader$/ }, { health: 'down' }],
    })
  }
  await look()
  await m2!.start()
  await cluster.leader()
  await m1!.client.call('Auth/UserAdd', { name: 'root', password: 'pass' })
  await m1!.client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await m1!.client.call('Auth/AuthEnable')
  await look('--user=root:pass')
})

t.test('a member that has not bootstrapped yet reports what it waits for', async (t) => {
  const since = new Date(Date.now() - 600_000).toISOString()
  const waits = [{ since, task: 'begin a cluster', why: 'no answer from m2\u001b[2J' }]
  const page = { name: 'm1\u009b2J', steps: [{ time: since, step: 'asked', fields: { of: 'm2' } }, 'x'], waits }
  const server = createServer((request, response) => {
    response.statusCode = request.url === '/quorate/journal' ? 200 : 404
    response.end(JSON.stringify(page))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
  })
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const workbench = new Workbench(t)
  const { code, stdout } = await quorateCommand(workbench, [...STATUS, `--endpoints=${endpoint}`])
  t.equal(code, 1)
  t.match(stdout, /^Waiting\n {2}m1\uFFFD2J to begin a cluster, for 1\d min: no answer from m2\uFFFD\[2J$/m)
  t.match(stdout, /m1\uFFFD2J: asked \(of m2\)$/m)
})

t.test('servers that were first started alone are no cluster, although their IDs are equal', async (t) => {
  const workbench = new Workbench(t)
  const { members } = await workbench.makeCluster({ kind: 'quorate', size: 2 })
  const url = members[0]!.peerUrl
  for (const member of members)
    await member.start({ initialCluster: `${member.name}=${url}`, extra: [`--initial-advertise-peer-urls=${url}`] })
  const status = (...at: number[]) =>
    quorateCommand(workbench, [...STATUS, `--endpoints=${at.map((i) => members[i]!.endpoint).join()}`])
  matches(t, await status(0, 1), { code: 1, stderr: /m1 and m2 have the same member ID/ })
  matches(t, await status(0, 0), { code: 0 })
})

t.test('a member that is being replaced has one row', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1 })
  const m1 = cluster.members[0]!
  const m2 = await cluster.add(m1, [m1], true)
  /** The first responses of a server that has no ID yet. The last one is repeated. */
  let pages: object[] = []
  const server = createServer((_request, response) =>
    response.end(JSON.stringify(pages.length > 1 ? pages.shift() : pages[0])),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => void server.close().closeAllConnections())
  const endpoints = `--endpoints=${m1.endpoint},127.0.0.1:${(server.address() as AddressInfo).port}`
  const rowsWith = async (...responses: object[]): Promise<string[]> => {
    pages = responses
    const { stdout } = await quorateCommand(workbench, [...STATUS, endpoints, '-w', 'json'])
    const { members } = JSON.parse(stdout) as { members: Record<'name' | 'health', string>[] }
    return members.map(({ name, health }) => `${name} ${health}`).sort()
  }
  t.same(await rowsWith({ name: 'm2', peerUrls: [m2.peerUrl] }), ['m1 ok', 'm2 waiting'])
  const joined = (await (await fetch(`${m1.clientUrl}/quorate/journal`)).json()) as object
  matches(t, joined, { peerUrls: [m1.peerUrl] })
  t.same(await rowsWith({ name: 'm1' }, joined), [' new', 'm1 ok'], 'it joins while the command runs')
  t.same(await rowsWith({ name: 'm1' }), [' new', 'm1 ok', 'm1 waiting'], 'a second server with the same name')
})

t.test('different settings and an old endpoint need attention, but do not fail', async (t) => {
  const workbench = new Workbench(t)
  const flags = [...STEADY_LEADER, '--auto-compaction-retention=1h']
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, flags })
  const [m1, m2] = cluster.members
  const status = (endpoints: string, ...more: string[]) =>
    quorateCommand(workbench, [...STATUS, `--endpoints=${endpoints}`, ...more])
  const restartWith = async (...extra: string[]): Promise<void> => {
    await cluster.lead(m1!)
    await m2!.terminate()
    await m2!.start({ extra })
  }
  await restartWith('--auto-compaction-retention=1', `--quota-backend-bytes=${2 ** 31}`)
  t.notMatch((await status(m1!.endpoint)).stdout, /Problems/, 'the same settings in other words')

  await restartWith('--auto-compaction-retention=0', '--quota-backend-bytes=1000000')
  const old = `127.0.0.1:${await freePort()}`
  const { code, stdout } = await status(`${old},${m1!.endpoint}`)
  t.equal(code, 0)
  t.match(stdout, /: healthy\n\nNeeds attention/)
  t.match(stdout, /^ {2}--quota-backend-bytes is 2147483648 at m1, but 1000000 at m2\./m)
  t.match(stdout, /^ {2}--auto-compaction-retention is 1h0m0s at m1, but off at m2\./m)
  matches(t, stdout, containing(`  ${old} does not respond, and no member advertises it`))
  await m2!.kill()
  matches(t, JSON.parse((await status(`${old},${m1!.endpoint},${m2!.endpoint}`, '-w', 'json')).stdout), {
    healthy: false,
    members: [{ name: 'm1' }, { name: 'm2', health: 'down' }],
    problems: [{ name: 'endpoint-unknown', text: containing(old) }],
  })
  const aliased = await status(`${old},${m1!.endpoint}`)
  matches(t, aliased, { code: 1, stderr: /lost its quorum|of 2 members/ })
  t.notMatch(aliased.stdout, /no member advertises/, 'the endpoint may be another name of m2')
  matches(t, await status(old, '--dial-timeout=200ms'), { code: 1, stdout: / down / }, 'without a member list')
})

t.test('history that fills the store is a problem, unless something compacts it', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, flags: ['--quota-backend-bytes=1000000'] })
  const m1 = cluster.members[0]!
  const put = (key: string, bytes = 100_000) =>
    m1.client.call<PutResponse>('KV/Put', { key: Buffer.from(key), value: Buffer.alloc(bytes) })
  const problems = async (): Promise<string[]> => {
    const page = (await (await fetch(`${m1.clientUrl}/quorate/journal`)).json()) as { problems: { name: string }[] }
    return page.problems.map(({ name }) => name)
  }
  for (const key of 'abcdefg') await put(key)
  t.same(await problems(), [], 'live keys')
  await m1.client.call('KV/DeleteRange', { key: Buffer.from('a'), range_end: Buffer.from('c') })
  t.same(await problems(), [], 'less history than room')
  await m1.client.call('KV/DeleteRange', { key: Buffer.from('c') })
  await put('d', 1)
  matches(t, await quorateCommand(workbench, [...STATUS, `--endpoints=${m1.endpoint}`]), {
    code: 0,
    stdout: /^ {2}m1: old revisions take 39\d KiB of the quota of 977 KiB, and automatic compaction is off; /m,
  })
  await put('compact_rev_key', 1)
  t.same(await problems(), [], 'Kubernetes')
  await m1.client.call('KV/DeleteRange', { key: Buffer.from('compact_rev_key') })
  for (const [retention, expected] of [
    ['1h', []],
    ['0', ['compaction-off']],
  ] as const) {
    await m1.terminate()
    await m1.start({ extra: [`--auto-compaction-retention=${retention}`] })
    t.same(await problems(), expected, `a retention of ${retention}`)
  }
  await m1.client.call('KV/Compact', { revision: (await put('h', 1)).header.revision, physical: true })
  t.same(await problems(), [], 'compacted')
})
