// --quorate-limits-file on a real member: every way in is limited, and totals survive a restart and a snapshot.
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches, rejects } from '#support/match.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { AUTH_FLAGS, Operator, enableUsers, fill } from './support.ts'

const REFUSED = { code: 'RESOURCE_EXHAUSTED', message: /limit "tenant" exceeded/ }

function limitsFlag(workbench: Workbench, text: string): string {
  const path = join(workbench.directory(), 'limits.yaml')
  writeFileSync(path, text)
  return `--quorate-limits-file=${path}`
}

t.test('a wrong or missing file ends the start before it touches the data', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  await t.rejects(
    workbench.start('quorate', { dataDir, flags: [limitsFlag(workbench, 'a: {prefx: /}')] }),
    /limits-file.*did you mean prefix/,
  )
  await t.rejects(
    workbench.start('quorate', { dataDir, flags: [`--quorate-limits-file=${dataDir}.yaml`] }),
    /limits-file.*no such file/,
  )
  t.notOk(existsSync(dataDir))
})

t.test('a rate refuses one user on every transport, and a missing permission goes before a limit', async (t) => {
  const workbench = new Workbench(t)
  const flag = limitsFlag(
    workbench,
    'tenant: { user: greedy, requests-per-second: { hard: 0 } }\nfull: { prefix: /full/, keys: { hard: 0 } }',
  )
  const server = await workbench.start('quorate', { flags: [...AUTH_FLAGS, flag] })
  const anonymous = new Operator(workbench, server.endpoint)
  await enableUsers(await anonymous.connect(), { greedy: ['/t/'], modest: ['/t/'] })
  const [greedy, modest] = [await anonymous.as('greedy').connect(), await anonymous.as('modest').connect()]
  const lease = await modest.lease(600, { keepAlive: false })
  await fill(modest, 3, (i) => `/t/${i}`, 'v')
  await rejects(t, greedy.put('/t/0', 'x'), REFUSED)
  await rejects(t, greedy.get('/t/0'), REFUSED)
  matches(t, await anonymous.as('greedy').attempt('watch', '/t/0'), { code: 1, stderr: REFUSED.message })
  matches(t, await anonymous.as('greedy').attempt('get', '/t/0', '--stream'), { code: 1, stderr: REFUSED.message })
  const post = async (path: string, body: object, authorization = '') =>
    fetch(`${server.url}/v3/${path}`, { method: 'POST', headers: { authorization }, body: JSON.stringify(body) })
  const { token } = (await (await post('auth/authenticate', { name: 'greedy', password: 'greedy' })).json()) as {
    token: string
  }
  t.equal((await post('kv/range', { key: btoa('/t/0') }, token)).status, 429)
  t.match(await (await post('lease/keepalive', { ID: String(lease.id) }, token)).text(), /"TTL":"600"/)
  t.equal((await greedy.delete('/t/0')).deleted, 1)
  t.ok((await greedy.txn({ if: [{ key: '/t/1', value: 'v' }], then: [{ delete: '/t/1' }] })).ok)
  t.equal((await modest.get('/t/2'))?.value, 'v')

  await rejects(t, modest.put('/full/k', ''), { code: 'PERMISSION_DENIED' })
  const root = anonymous.as('root')
  await rejects(t, (await root.connect()).put('/full/k', ''), { message: /limit "full"/ })
  t.match(await root.run('top', '--once'), /greedy@[^]* 0 +5 {2}default +tenant: requests-per-second\n/)
})

t.test('a full prefix lets Kubernetes delete, and the status names it until keys are deleted', async (t) => {
  const workbench = new Workbench(t)
  const flag = limitsFlag(workbench, 'tenant: { prefix: /registry/*, bytes: { hard: 1000 } }')
  const operator = new Operator(workbench, (await workbench.start('quorate', { flags: [flag] })).endpoint)
  const client = await operator.connect()
  const [key, pod] = ['/registry/pods/default/a', 'k8s:enc:aescbc:v1:key:'.padEnd(950, 'x')]
  await client.put(key, pod)
  await client.put(key, pod.padEnd(1100, 'x'))
  await rejects(t, client.put('/registry/events/default/a', pod), REFUSED)
  await waitFor('an unhealthy status', async () => (await operator.attempt('status')).code === 1)
  matches(t, await operator.attempt('status'), {
    stdout: /not healthy[^]*limit "tenant" of 1000 bytes is reached/,
    stderr: /limit "tenant"/,
  })
  await client.delete(key)
  await waitFor('a healthy status', async () => (await operator.attempt('status')).code === 0)
  await client.put('/registry/events/default/a', '')
})

t.test('a user without the permission takes nothing of the write rate of a prefix', async (t) => {
  const workbench = new Workbench(t)
  const flag = limitsFlag(workbench, 'tenant: { prefix: /t/, writes-per-second: { hard: 1 } }')
  const anonymous = new Operator(
    workbench,
    (await workbench.start('quorate', { flags: [...AUTH_FLAGS, flag] })).endpoint,
  )
  await enableUsers(await anonymous.connect(), { owner: ['/t/'], other: ['/o/'] })
  const [owner, other] = [await anonymous.as('owner').connect(), await anonymous.as('other').connect()]
  // Each of these transactions uses up two minutes of the rate.
  await rejects(
    t,
    fill(other, 128, (i) => `/t/${i}`, ''),
    { code: 'PERMISSION_DENIED' },
  )
  await fill(owner, 128, (i) => `/t/${i}`, '')
  await rejects(t, owner.put('/t/0', ''), REFUSED)
  t.equal((await owner.deletePrefix('/t/')).deleted, 128)
})

t.test('a member counts its prefixes again after a restart and after a snapshot', async (t) => {
  const workbench = new Workbench(t)
  const flags = [
    limitsFlag(workbench, 'tenant: { prefix: /t/, keys: { hard: 3000 } }'),
    '--snapshot-count=5',
    '--snapshot-catchup-entries=2',
  ]
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags })
  const leader = await cluster.leader()
  const follower = cluster.members.find((member) => member !== leader)!
  const client = await new Operator(workbench, leader.endpoint).connect()
  const counts = (member: ClusterMember, keys: number) =>
    waitFor(
      `${keys} keys`,
      async () =>
        (await (await fetch(`${member.clientUrl}/metrics`)).text()).includes(
          `limit_used{resource="keys",rule="tenant"} ${keys}\n`,
        ),
      { intervalMs: 100 },
    )
  await fill(client, 1000, (i) => `/t/a${i}`, '')
  await counts(follower, 1000)
  await follower.kill()
  await client.deletePrefix('/t/a1')
  await fill(client, 2111, (i) => `/t/b${i}`, '')
  // A running member may still hold the entries, for example after it has sent a snapshot to the third one.
  for (let i = 0; i < 20; i++) await client.put('x', '')
  const others = cluster.members.filter((member) => member !== follower)
  for (const member of others) await member.kill()
  await Promise.all(others.map((member) => member.start()))
  await follower.start()
  await counts(follower, 3000)
  await waitFor('a snapshot', () => follower.log.includes('applied snapshot'), { detail: () => follower.log })
  const other = await new Operator(workbench, follower.endpoint).connect()
  await rejects(t, other.put('/t/new', ''), REFUSED)
  const locking = await fetch(`${follower.clientUrl}/v3/lock/lock`, {
    method: 'POST',
    body: JSON.stringify({ name: btoa('/t/lock'), lease: String((await other.lease(60)).id) }),
  })
  t.match(await locking.text(), /limit \\"tenant\\" exceeded/)
})

t.test('no metric counts a denied put as refused, even if only a late key of its lease is read-only', async (t) => {
  const workbench = new Workbench(t)
  const flag = limitsFlag(workbench, 'tenant: { prefix: /t/full/, keys: { hard: 0 } }')
  const server = await workbench.start('quorate', { flags: [...AUTH_FLAGS, flag] })
  const operator = new Operator(workbench, server.endpoint)
  const anonymous = await operator.connect()
  const { id: lease } = await anonymous.lease(600, { keepAlive: false })
  await Promise.all(Array.from({ length: 300 }, (_, i) => anonymous.put(`/t/${i}`, '', { lease })))
  await anonymous.put('/u', '', { lease })
  await enableUsers(anonymous, { ann: ['/t/'] })
  await (await operator.as('root').connect()).auth.allow('ann', 'read', '/u')
  const ann = await operator.as('ann').connect()
  const counted = async (): Promise<number> =>
    [
      ...(await (await fetch(`${server.url}/metrics`)).text()).matchAll(
        /^quorate_(limit_refused_total|admission_writes_total.*"refuse").* [1-9]/gm,
      ),
    ].length
  await t.rejects(anonymous.put('/t/full/k', ''), /user name is empty/)
  await t.rejects(ann.put('/t/full/k', '', { lease }), /permission denied/)
  t.equal(await counted(), 0)
  await rejects(t, ann.put('/t/full/k', ''), REFUSED)
  t.equal(await counted(), 2)
})
