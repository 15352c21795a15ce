// The lines of the audit log for every entry point of a server, and for deletions without a waiting call.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { connect } from 'node:http2'
import t from 'tap'
import type { AuditLine } from '#src/telemetry/audit/index.ts'
import { startEtcd } from '#src/index.ts'
import { containing, matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { AuditFile, auditLinesIn } from '../../support/audit-log.ts'
import { GrpcClient, methodNames } from '../../support/grpc-client.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { Workbench } from '../../support/workbench.ts'

const SECRET = 'SECRETsecret'
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const value = bytes(SECRET)
const brief = ({ call, via, user, outcome, keys = [], deleted = [] }: AuditLine): string =>
  [
    call,
    via,
    user ?? '-',
    outcome,
    ...keys.map(({ op, key }) => `${op}:${key}`),
    ...deleted.map((key) => `-${key}`),
  ].join(' ')

t.test('one member', async (t) => {
  const workbench = new Workbench(t)
  const audit = new AuditFile(workbench.directory())
  const flags = [audit.flag, '--quorate-audit-kinds=all', '--bcrypt-cost=4', '--election-timeout=500']
  const server = await workbench.start('quorate', { flags })
  const client = workbench.own(new GrpcClient(server.endpoint))
  const put = (key: string, lease = 0) => client.call('KV/Put', { key: bytes(key), value, lease })
  /** Returns all lines since the last time. */
  const lines = async (): Promise<AuditLine[]> => {
    await client.attempt('Auth/RoleGet', { role: 'mark' })
    return (await audit.until(({ role }) => role === 'mark')).slice(0, -1)
  }
  const briefs = async (): Promise<string[]> => (await lines()).map(brief)
  const post = async (path: string, body: string, headers = {}): Promise<string> =>
    (await fetch(`${server.url}/v3/${path}`, { method: 'POST', body, headers })).text()
  await lines()

  await t.test('a line has the caller, both revisions and the exact key', async (t) => {
    await put('\0\xff"\n%\x1b')
    const [line] = await lines()
    matches(t, line, { address: /^127\.0\.0\.1:\d+$/, agent: /grpc-node/, revisionBefore: 1, revision: 2 })
    t.same(line!.keys, [{ op: 'put', key: '%00%FF%22%0A%25%1B' }])
    const args = ['audit', 'show', '--escaped', '--key=%00%ff"%0a%25%1b', '-wjson']
    const { stdout } = await quorateCommand(workbench, args, { ETCD_QUORATE_AUDIT_OUTPUT: audit.path })
    t.same(auditLinesIn(stdout), [line])
    t.equal(statSync(audit.path).mode & 0o777, 0o600)
  })

  await t.test('ranges, branches, revocations and expiries name the keys that they deleted', async (t) => {
    await client.call('Lease/LeaseGrant', { ID: 1, TTL: 600 })
    await Promise.all([put('a1'), put('a2'), put('b'), put('c'), put('d', 1)])
    await lines()
    await client.call('KV/DeleteRange', { key: bytes('a'), range_end: bytes('b'), prev_kv: true })
    const [success, failure] = ['b', 'c'].map((key) => [{ request_delete_range: { key: bytes(key) } }])
    await client.call('KV/Txn', { compare: [{ key: bytes('none'), target: 'VALUE', value }], success, failure })
    await client.call('Lease/LeaseRevoke', { ID: 1 })
    const found = await lines()
    t.same(found.map(brief), [
      'DeleteRange grpc - ok delete:a -a1 -a2',
      'Txn grpc - ok compare:none delete:c -c',
      'LeaseRevoke grpc - ok -d',
    ])
    t.equal(found[1]!['branch'], 'failure')
    do await client.attempt('Lease/LeaseGrant', { ID: 2, TTL: 1 })
    while (!(await client.attempt('KV/Put', { key: bytes('e'), lease: 2 })).ok)
    const expiry = (await audit.until(({ via }) => via === 'log')).at(-1)
    matches(t, expiry, { call: 'LeaseExpiry', lease: '0000000000000002', deleted: ['e'] })
  })

  await t.test('a long list of deleted keys continues in further lines', async (t) => {
    const keys = Array.from({ length: 100 }, (_, i) => `long/${100 + i}`.padEnd(1000, 'k'))
    await client.call('KV/Txn', { success: keys.map((key) => ({ request_put: { key: bytes(key) } })) })
    await client.call('KV/DeleteRange', { key: bytes('long/'), range_end: bytes('long0') })
    const parts = (await lines()).slice(1)
    matches(t, parts, [{ deletedCount: 100 }, { part: 2 }])
    t.same(
      parts.flatMap(({ deleted }) => deleted),
      keys,
    )
  })

  await t.test('locks and elections have their line, and one for each change', async (t) => {
    for (const ID of [3, 4]) await client.call('Lease/LeaseGrant', { ID, TTL: 600 })
    await lines()
    await client.call('v3lockpb.Lock/Unlock', await client.call('v3lockpb.Lock/Lock', { name: bytes('l'), lease: 3 }))
    await client.call('v3electionpb.Election/Campaign', { name: bytes('v'), lease: 3, value })
    matches(t, await briefs(), [
      /^Txn service - ok .*put:l\/3/,
      'Lock grpc - ok queue:l/',
      'DeleteRange service - ok delete:l/3 -l/3',
      'Unlock grpc - ok delete:l/3',
      /^Txn service - ok .*put:v\/3/,
      'Campaign grpc - ok queue:v/',
    ])
    const waiter = client.stream('v3electionpb.Election/Campaign')
    waiter.send({ name: bytes('v'), lease: 4, value })
    await audit.next(1)
    waiter.cancel()
    matches(t, (await audit.next(2)).map(brief).sort(), ['Campaign grpc - failed queue:v/', /^Txn service .* -v\/4$/])
  })

  await t.test('each request of a stream has a line; events have none', async (t) => {
    const watch = client.stream('Watch/Watch')
    watch.send({ create_request: { key: bytes('w') } })
    watch.send({ create_request: { key: bytes('z'), range_end: bytes('a') } })
    for (let i = 0; i < 2; i++) await watch.next()
    await put('w')
    await watch.next()
    watch.cancel()
    await client.collect('KV/RangeStream', { key: bytes('w') })
    t.same(await briefs(), [
      'Watch grpc - ok watch:w',
      'Watch grpc - failed watch:z',
      'Put grpc - ok put:w',
      'RangeStream grpc - ok get:w',
    ])
  })

  await t.test('calls of the gateway', async (t) => {
    await post('kv/deleterange', '{"key":"dw=="}', { 'user-agent': `"}\xe9${'x'.repeat(2000)}` })
    await post('lease/keepalive', '{"ID":3}{"ID":4}')
    const found = await lines()
    t.same(found.map(brief), [
      'DeleteRange gateway - ok delete:w -w',
      'LeaseKeepAlive gateway - ok',
      'LeaseKeepAlive gateway - ok',
    ])
    matches(t, found, [{ agent: /^"\}.x{509}\.\.\.$/ }, { lease: /3$/ }, { lease: /4$/ }])
  })

  await t.test('logs calls that reach no service', async (t) => {
    t.match(await post('kv/put', `{"value":"${SECRET}!"}`), containing(SECRET), 'the error quotes the value')
    await post('watch', `{"create_request":{"key":"${SECRET}!"}}`)
    await post('kv/range', '{}', { 'grpc-timeout': 'soon' })
    await client.raw('KV/Txn', bytes('\x0a\x7f'))
    await client.attempt('KV/Put', { key: bytes('k'), value: Buffer.alloc(3 << 20) })
    const session = workbench.own(connect(server.url))
    const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Compact', 'content-type': 'application/grpc' }
    await once(
      session
        .request({ ...headers, 'grpc-timeout': 'soon' })
        .end()
        .resume(),
      'response',
    )
    const calls = ['Put gateway', 'Watch gateway', 'Range gateway', 'Txn grpc', 'Put grpc', 'Compact grpc']
    t.same(
      await briefs(),
      calls.map((call) => `${call} - failed`),
    )
  })

  await t.test('every method but the health checks has one line', async (t) => {
    for (const name of methodNames) {
      const stream = client.stream(name)
      stream.send({ create_request: {}, ...(name.includes('Observe') && { name: bytes('v') }), lease: 99 })
      await stream.next().catch(() => undefined)
      stream.cancel()
    }
    const audited = methodNames.filter((name) => !name.includes('Health'))
    t.same(
      (await lines()).map(({ call }) => call),
      audited.map((name) => name.split('/')[1]),
    )
  })

  await t.test('logins and denials are logged, secrets are not', async (t) => {
    await client.call('Auth/UserAdd', { name: 'root', password: SECRET })
    await client.call('Auth/UserChangePassword', { name: 'root', password: SECRET })
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    await client.call('Auth/AuthEnable')
    await lines()
    await client.attempt('Auth/Authenticate', { name: 'root', password: `${SECRET}2` })
    const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: SECRET })
    await post('kv/range', '{"key":"Yg=="}', { authorization: token })
    await post('kv/range', '{', { authorization: token })
    await client.attempt('KV/Range', { key: bytes('b') }, { metadata: { token: `${SECRET}.99999` } })
    await client.attempt('v3lockpb.Lock/Unlock', { key: bytes('b') })
    const watch = client.stream('Watch/Watch')
    watch.send({ create_request: { key: bytes('b') } })
    await watch.next()
    watch.cancel()
    await client.collect('v3electionpb.Election/Observe', { name: bytes('v') })
    await client.attempt('Auth/UserGet', { name: 'typo' }, { metadata: { token } })
    t.same(await briefs(), [
      'Authenticate grpc - denied',
      'Authenticate grpc - ok',
      'Range gateway root ok get:b',
      'Range gateway root failed',
      'Range grpc - denied get:b',
      'Unlock grpc - denied delete:b',
      'Watch grpc - denied watch:b',
      'Observe grpc - denied queue:v/',
      'UserGet grpc root failed',
    ])
    for (const secret of [SECRET, value.toString('base64'), token, /[^ -~\n]/]) t.notMatch(audit.text, secret)
  })
})

t.test('an embedded server logs the chosen kinds, prefixes and share of reads', async (t) => {
  const workbench = new Workbench(t)
  const audit = new AuditFile(workbench.directory())
  const etcd = await startEtcd({
    quorateAuditOutput: audit.path,
    quorateAuditKinds: ['write', 'read'],
    quorateAuditPrefixes: ['in/', 'é%2C'],
    quorateAuditReadPercent: 20,
  })
  const { client } = workbench.own(etcd)
  for (const key of ['in/a', 'in', 'é,', 'out']) await client.put(key, SECRET)
  for (const prefix of ['o', 'i']) await client.deletePrefix(prefix)
  for (const key of ['in/l', 'out']) {
    const lease = await client.lease(600)
    await client.put(key, SECRET, { lease: lease.id })
    await lease.revoke()
  }
  for (let i = 0; i < 1000; i++) await client.get('in/a')
  await etcd.close()
  const lines = auditLinesIn(audit.text)
  t.same(lines.filter(({ kind }) => kind !== 'read').map(brief), [
    'Put process - ok put:in/a',
    'Put process - ok put:%C3%A9,',
    'DeleteRange process - ok delete:i -in -in/a',
    'Put process - ok put:in/l',
    'LeaseRevoke process - ok -in/l',
  ])
  const reads = lines.filter(({ kind }) => kind === 'read').length
  t.ok(reads > 100 && reads < 300, `${reads} of 1000 reads`)
})

t.test(
  'certificates are named, and the default logs denied reads only',
  { skip: missingOpenssl || missing('curl') },
  async (t) => {
    const workbench = new Workbench(t)
    const audit = new AuditFile(workbench.directory())
    const lab = workbench.own(new CertificateLab())
    const cluster = await startSecureCluster(workbench, lab, { size: 1, flags: [audit.flag, '--bcrypt-cost=4'] })
    const { client, clientUrl } = cluster.members[0]!
    await client.call('KV/Range', { key: bytes('k') })
    const tls = ['--cacert', 'ca.crt', '--cert', 'client.crt', '--key', 'client.key']
    execFileSync('curl', ['-s', '--noproxy', '*', ...tls, '-d', '{"key":"aw=="}', `${clientUrl}/v3/kv/put`], {
      cwd: lab.directory,
    })
    matches(t, await audit.next(1), [{ call: 'Put', via: 'gateway', certificate: 'client', agent: /^curl/ }])
    await client.call('Auth/UserAdd', { name: 'root', password: SECRET })
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    await client.call('Auth/AuthEnable')
    await client.attempt('KV/Range', { key: bytes('k') })
    matches(t, (await audit.next(4))[3], { call: 'Range', user: 'client', certificate: 'client', outcome: 'denied' })
    // No user has the name of this certificate.
    for (const name of [
      'Auth/AuthDisable',
      'Maintenance/Snapshot',
      'Maintenance/Defragment',
      'Cluster/MemberRemove',
      'KV/Compact',
      'v3electionpb.Election/Observe',
    ]) {
      await client.collect(name, {}).catch(() => undefined)
      matches(t, await audit.next(1), [{ call: name.split('/')[1], user: 'client', outcome: 'denied' }])
    }
  },
)

t.test('in a cluster with an etcd member', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const audit = new AuditFile(workbench.directory())
  const cluster = await workbench.makeCluster({ size: 2, kind: 'reference', flags: ['--bcrypt-cost=4'] })
  const [ours, other] = [cluster.members[0]!, cluster.members[1]!]
  const initialCluster = cluster.initialCluster()
  await Promise.all([
    ours.start({ initialCluster, kind: 'quorate', extra: [audit.flag] }),
    other.start({ initialCluster }),
  ])
  const { client } = other
  for (const name of ['root', 'ann']) {
    await client.call('Auth/UserAdd', { name, password: SECRET })
    await client.call('Auth/UserGrantRole', { user: name, role: 'root' })
  }
  await client.call('Lease/LeaseGrant', { ID: 1, TTL: 600 })
  for (const key of 'abc') await client.call('KV/Put', { key: bytes(key), lease: key === 'a' ? 1 : 0 })
  await client.call('Lease/LeaseRevoke', { ID: 1 })
  await client.call('Auth/AuthEnable')
  const login = await client.call<{ token: string }>('Auth/Authenticate', { name: 'ann', password: SECRET })
  const metadata = { token: login.token }
  await client.call('KV/DeleteRange', { key: bytes('b') }, { metadata })
  const lines = await audit.next(2)
  t.same(lines.map(brief), ['LeaseEnd log - ok -a', 'DeleteRange log ann ok delete:b -b'], 'its deletions are logged')
  t.equal(lines[1]!['origin'], other.name)

  await client.call('Auth/AuthDisable', {}, { metadata })
  await ours.client.attempt('KV/Range', { key: bytes('c') })
  other.pause()
  await cluster.leaderless([ours])
  const left = ours.client.stream('KV/DeleteRange')
  left.send({ key: bytes('c') })
  await ours.client.attempt('KV/Put', { key: bytes('d') }, { metadata: { hasleader: 'true' } })
  matches(t, await audit.next(1), [{ keys: [{ key: 'd' }], error: 'etcdserver: no leader' }], 'a refusal of the gate')
  left.cancel()
  await ours.status()
  other.resume()
  const [late] = await audit.next(1)
  matches(t, late, { call: 'DeleteRange', via: 'grpc' })
  // The election may take longer than the request waits.
  t.match(late!['error'], /context canceled|timed out/, 'a write whose client has left gets its result')
  t.equal((await client.call<{ count: string }>('KV/Range', { key: bytes('c') })).count, '1', 'it was never proposed')
})
