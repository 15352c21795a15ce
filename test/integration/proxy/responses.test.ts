// Compares the proxy's responses with those of a member, and with those of etcd's proxy.
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { containing } from '#support/match.ts'
import type { LeaseLeasesResponse, MemberListResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Caller, PATIENT, b, logged, spawnProxy, startProxy } from './support.ts'

const skip = missingReference('3.7')
const KINDS = ['quorate', 'reference'] as const
const ALL = { key: b('\0'), range_end: b('\0') }

async function outcome(client: Caller, method: string, request: object): Promise<unknown> {
  const result = await client.attempt(method, request)
  return result.ok ? result.value : result.failure.message
}

/** Returns the responses to a seeded history of calls for keys and leases. */
async function history(client: Caller): Promise<unknown[]> {
  const random = seededRandom(7)
  const key = () => b(random.pick(['a', 'a', 'ab', 'b', 'c', '\0', '']))
  const range = () => ({ key: key(), range_end: random.chance(50) ? b('') : key() })
  const put = () => ({ key: key(), value: random.bytes(2), prev_kv: true, lease: random.pick([0, 0, 5]) })
  const nested = { request_txn: { success: [{ request_range: ALL }] } }
  const calls: (() => [string, object])[] = [
    () => ['KV/Put', put()],
    () => ['KV/Put', put()],
    () => ['KV/Range', { ...range(), limit: random.below(3), revision: random.pick([0, 0, 3, 999]) }],
    () => ['KV/DeleteRange', { ...range(), prev_kv: true }],
    () => [
      'KV/Txn',
      {
        compare: [{ key: b('a'), version: 0 }],
        success: [{ request_put: { ...put(), key: b('a') } }],
        failure: [nested],
      },
    ],
    () => [random.pick(['Lease/LeaseGrant', 'Lease/LeaseRevoke', 'Lease/LeaseLeases']), { ID: 5, TTL: 600 }],
  ]
  const answers = []
  for (let i = 0; i < 150; i++) answers.push(await outcome(client, ...random.pick(calls)()))
  return answers
}

async function otherServices(client: Caller): Promise<unknown[]> {
  const answers: unknown[] = []
  const call = async <T>(method: string, request: object): Promise<T> => {
    answers.push(await outcome(client, method, request))
    return answers.at(-1) as T
  }
  await call('Lease/LeaseGrant', { ID: 9, TTL: 600 })
  const lock = await call<object>('v3lockpb.Lock/Lock', { name: b('l'), lease: 9 })
  const won = await call<object>('v3electionpb.Election/Campaign', { name: b('e'), lease: 9, value: b('1') })
  await call('v3electionpb.Election/Proclaim', { ...won, value: b('2') })
  await call('v3electionpb.Election/Leader', { name: b('e') })
  const observed = client.stream('v3electionpb.Election/Observe')
  observed.send({ name: b('e') })
  answers.push(await observed.next(), await client.collect('KV/RangeStream', ALL))
  for (const request of [lock, {}]) await call('v3lockpb.Lock/Unlock', request)
  for (const request of [won, {}]) await call('v3electionpb.Election/Resign', request)
  for (const ID of [9, 404]) answers.push(await client.collect('Lease/LeaseKeepAlive', { ID }))
  for (const method of ['Auth/UserList', 'Maintenance/Alarm', 'Cluster/MemberPromote']) await call(method, {})
  await call('KV/Compact', { revision: 5, physical: true })
  const watch = client.stream('Watch/Watch')
  for (const [request, responses] of [
    [{ create_request: { key: b('x'), watch_id: 1 } }, 1],
    [{ create_request: { key: b('x'), watch_id: 1 } }, 1],
    [{ create_request: { key: b('x'), range_end: b('a') } }, 1],
    [{ create_request: { start_revision: -1 } }, 1],
    [{ create_request: {} }, 1],
    [{ progress_request: {} }, 1],
    [{ create_request: { ...ALL, start_revision: 6, prev_kv: true, filters: [0] } }, 2],
    [{ create_request: { ...ALL, start_revision: 2 } }, 2],
    [{ cancel_request: { watch_id: 1 } }, 1],
  ] as const) {
    watch.send(request)
    for (let i = 0; i < responses; i++) answers.push(await watch.next())
  }
  return answers
}

t.test('a namespace responds like a separate member', async (t) => {
  const workbench = new Workbench(t)
  const [alone, behind] = await Promise.all([workbench.start('quorate'), workbench.start('quorate')])
  const { client, child } = await startProxy(workbench, behind.url, [
    '--namespace=n/',
    '--experimental-enable-grpc-logging',
  ])
  const [direct, outside] = [workbench.own(new Caller(alone.endpoint)), workbench.own(new Caller(behind.endpoint))]
  for (const run of [history, otherServices]) t.strictSame(await run(client), await run(direct))
  await outside.put('n0', 'kept')
  await client.call('KV/DeleteRange', ALL)
  await client.call('v3lockpb.Lock/Unlock', { key: b('n0') })
  await client.put('k', 'inside')
  t.same([await outside.get('n0'), await outside.get('n/k')], ['kept', 'inside'])
  await client.attempt('Auth/Authenticate', { name: 'u', password: 'sesame' })
  await logged(child, '"Authenticate"')
  t.match(child.stderr, containing(b('inside').toString('base64')))
  t.notMatch(child.stderr, 'sesame')
})

t.test("responses, limits and HTTP endpoints equal those of etcd's proxy", { skip }, async (t) => {
  const workbench = new Workbench(t)
  const [ours, theirs] = await Promise.all(
    KINDS.map(async (kind) => {
      const member = await workbench.start('reference', { version: '3.7' })
      const flags = ['--namespace=n/', '--max-send-bytes=900', '--max-recv-bytes=1000']
      const { client, endpoint } = await startProxy(workbench, member.url, flags, kind)
      // etcd's proxy turns most codes into UNKNOWN.
      const answers = (await history(client)).map((answer) =>
        typeof answer === 'string' ? answer.replace(/^\w+/, '') : answer,
      )
      for (const size of [700, 701, 901, 5e6])
        answers.push(await outcome(client, 'KV/Put', { key: b(`${size}`), value: Buffer.alloc(size) }))
      answers.push(await outcome(client, 'KV/Range', ALL), await outcome(client, 'grpc.health.v1.Health/Check', {}))
      answers.push(JSON.stringify(await client.call('Cluster/MemberList')).replace(endpoint, ''))
      const page = async (path: string) => {
        const response = await fetch(`http://${endpoint}${path}`)
        return [response.status, response.headers.get('content-type'), await response.text()]
      }
      for (const path of ['/health', '/proxy/health']) {
        answers.push(await waitFor(path, () => page(path).then((found) => found[0] === 200 && found), PATIENT))
      }
      answers.push(await page('/version'), String(await page('/proxy/metrics')).match(/^# TYPE etcd_grpc_proxy.*/gm))
      await member.kill()
      const down = await Promise.all(['/health', '/proxy/health', '/metrics'].map(page))
      return [...answers, down.map((found) => String(found).replace(/GET ERROR:.*/, ''))]
    }),
  )
  t.strictSame(ours, theirs)
})

t.test("registrations and leased keys are shared with etcd's proxy", { skip }, async (t) => {
  const workbench = new Workbench(t)
  const member = await workbench.start('quorate')
  const flags = ['--resolver-prefix=proxies', '--resolver-ttl=600', '--experimental-leasing-prefix=claims/']
  const [ours, theirs] = await Promise.all([
    startProxy(workbench, member.url, flags),
    startProxy(workbench, member.url, flags, 'reference'),
  ])
  const listing = (client: Caller, count: number) =>
    waitFor(
      `${count} proxies`,
      async () => (await client.call<MemberListResponse>('Cluster/MemberList')).members.length === count,
      PATIENT,
    )
  for (const { client } of [ours, theirs]) await listing(client, 2)
  const direct = workbench.own(new Caller(member.endpoint))
  for (const [key, reader, writer] of [
    ['a', ours, theirs],
    ['b', theirs, ours],
    ['c', ours, ours],
  ] as const) {
    await waitFor(
      'both leases of both',
      async () => (await direct.call<LeaseLeasesResponse>('Lease/LeaseLeases')).leases.length === 4,
      PATIENT,
    )
    await direct.put(key, 'old')
    await reader.client.get(key)
    await direct.put(key, 'unseen')
    t.equal(await reader.client.get(key), 'old', 'the read needs no member')
    await writer.client.put(key, 'new')
    t.equal(await reader.client.get(key), 'new')
  }
  await ours.client.get('d')
  await ours.child.terminate()
  await listing(theirs.client, 1)
  t.equal(await direct.get('claims/d'), undefined)
})

t.test("flags and their errors equal etcd's", { skip }, async (t) => {
  const workbench = new Workbench(t)
  const nobody = `127.0.0.1:${await freePort()}`
  const both = (flags: string) =>
    Promise.all(
      KINDS.map(async (kind) => {
        const { child } = await spawnProxy(workbench, nobody, flags.split(' '), kind)
        const { code } = await child.exited
        return [code, child.stdout.match(/(?<=^ {6})--[\w-]+/gm), child.stderr.replace(/^Error: /, '').split('\n')[0]]
      }),
    )
  for (const flags of [
    '--help',
    '--resolver-prefix=p --resolver-ttl=-1',
    '--resolver-ttl=1',
    '--resolver-ttl=x',
    '--tls-max-version=1',
    '--tls-min-version=TLS1.3 --tls-max-version=TLS1.2',
  ]) {
    const [ours, theirs] = await both(flags)
    t.strictSame(ours, theirs, flags)
  }
})
