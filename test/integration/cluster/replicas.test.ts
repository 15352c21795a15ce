// Read replicas as processes, through real etcdctl: beside members of this build and of etcd.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { containing, matches } from '#support/match.ts'
import { example } from '../../docs/examples.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { EtcdctlSession, etcdctl } from '../../support/etcdctl.ts'
import type { MemberListResponse } from '../../support/messages.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.setTimeout(0)

const PATIENT = { timeoutMs: 60_000 }
const TIMEOUTS = ['--dial-timeout=25s', '--command-timeout=25s']
const LAGS = 'etcdserver: read replica lags too far behind'
const KEY = { key: Buffer.from('k') }
const skip = missing('etcdctl')

const ctl = async ({ endpoint }: ClusterMember, line: string, stdin = ''): Promise<string> => {
  const { stdout, stderr, code } = await etcdctl(endpoint, [...TIMEOUTS, ...line.split(' ')], { stdin })
  return code === 0 ? stdout || stderr : `failed: ${stderr}`
}

const page = async ({ clientUrl }: ClusterMember, path: string): Promise<string> => {
  const response = await fetch(clientUrl + path)
  return `${response.status} ${await response.text()}`
}

const lagOf = async (member: ClusterMember): Promise<number> =>
  Number(/^quorate_learner_lag_seconds (.*)$/m.exec(await page(member, '/metrics'))?.[1])

async function readsAndLogins(
  t: Test,
  workbench: Workbench,
  voter: ClusterMember,
  replica: ClusterMember,
): Promise<void> {
  const authStore = ['user add root:r', 'user grant-role root root', 'user add ann:a', 'role add k']
  for (const line of [...authStore, 'role grant-permission k read k', 'user grant-role ann k', 'auth enable'])
    t.notMatch(await ctl(voter, line), /^failed/, line)
  const watch = workbench.own(
    new EtcdctlSession(replica.endpoint, [...TIMEOUTS, '--user=ann:a', 'watch', 'k', '--rev=1']),
  )
  await ctl(voter, '--user=root:r put k new')
  t.equal(await ctl(replica, '--user=ann:a get k'), 'k\nnew\n')
  t.equal(await ctl(replica, '--user=ann:a get k --consistency=s'), 'k\nnew\n')
  t.equal(await ctl(replica, '--user=ann:a txn', 'value("k") = "new"\n\nget k\n\n\n'), 'SUCCESS\n\nk\nnew\n')
  await watch.expect(/PUT\nk\nnew\n/, PATIENT.timeoutMs)
  await watch.close()
  t.match(await ctl(replica, '--user=ann:a get other'), /permission denied/)
  t.match(await ctl(replica, '--user=ann:b get k'), /authentication failed/)
  t.match(await ctl(replica, 'get k'), /user name is empty/)
  await ctl(voter, '--user=root:r role revoke-permission k k')
  t.match(await ctl(replica, '--user=ann:a get k'), /permission denied/)
  await ctl(voter, '--user=root:r auth disable')
  await waitFor('a small lag', async () => (await lagOf(replica)) < 1, PATIENT)
}

t.test('life cycle of a read replica that joins automatically', { skip }, async (t) => {
  const workbench = new Workbench(t)
  // The manual's command, without its names and addresses.
  const extra = [...example('docs/operating/replicas.md', 'quorate --name r1').match(/--[\w-]*(learner|state)\S*/g)!]
  const flags = ['--bcrypt-cost=4', ...extra.filter((flag) => flag.startsWith('--max-learners'))]
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, flags })
  const voter = cluster.members[0]!
  const initialCluster = cluster.initialCluster()
  const replica = await cluster.prepare()
  await replica.start({ initialCluster, extra })
  await waitFor('the end of the join', () => replica.log.includes('became a read replica'), PATIENT)
  const learners = async (): Promise<string[]> => {
    const { members } = await voter.client.call<MemberListResponse>('Cluster/MemberList', {}, PATIENT)
    return members.filter(({ isLearner }) => isLearner).map(({ name }) => name)
  }

  await t.test('serves reads, with authentication', (t) => readsAndLogins(t, workbench, voter, replica))

  await t.test('serves operators, and changes nothing', async (t) => {
    const [, lease] = (await ctl(voter, 'lease grant 600')).split(' ')
    const served = ['endpoint health', 'endpoint hashkv', 'member list', 'alarm list', 'defrag', 'auth status']
    for (const line of [...served, 'lease list', `lease timetolive ${lease}`])
      t.notMatch(await ctl(replica, line), /^failed/, line)
    const put = [{ request_put: KEY }]
    const writes: [string, object][] = [
      ['KV/Put', KEY],
      ['KV/DeleteRange', KEY],
      ['KV/Txn', { failure: put }],
      ['KV/Txn', { success: [{ request_txn: { success: put } }] }],
      ['KV/Compact', { revision: 2 }],
      ['Lease/LeaseGrant', { TTL: 5 }],
      ['Maintenance/Alarm', { action: 1, alarm: 1 }],
      ['Cluster/MemberPromote', { ID: await replica.id() }],
    ]
    for (const [method, request] of writes)
      await t.rejects(replica.client.call(method, request, PATIENT), /rpc not supported for learner/, method)
    for (const path of ['/health', '/livez', '/readyz']) t.match(await page(replica, path), /^200/, path)
    const json = await fetch(`${replica.clientUrl}/v3/kv/range`, { method: 'POST', body: '{"key":"aw=="}' })
    matches(t, await json.json(), { count: '1' })
  })

  await t.test('refuses reads and ends watches beyond its maximum lag', async (t) => {
    await replica.kill()
    await replica.start({ extra: [...extra, '--quorate-learner-max-lag=6s'] })
    const isReady = async (): Promise<boolean> => (await page(replica, '/readyz')).startsWith('200')
    await waitFor('readiness', isReady, PATIENT)
    // etcdctl requires a leader for its watches.
    const watchAll = () => workbench.own(new EtcdctlSession(replica.endpoint, [...TIMEOUTS, 'watch', 'k', '--rev=1']))
    const requiring = watchAll()
    await requiring.expect(/new\n/, PATIENT.timeoutMs)
    const watch = replica.client.stream('Watch/Watch')
    watch.send({ create_request: KEY })
    await watch.next(PATIENT.timeoutMs)
    voter.pause()
    await t.rejects(watch.next(PATIENT.timeoutMs), new RegExp(LAGS))
    matches(t, await replica.client.attempt('KV/Range', { ...KEY, serializable: true }, PATIENT), {
      failure: { code: 14, details: LAGS },
    })
    matches(t, await replica.client.attempt('Auth/Authenticate', { name: 'ann', password: 'a' }, PATIENT), {
      failure: { code: 14, details: LAGS },
    })
    await waitFor('the end of the watch', () => requiring.stderr.includes('etcdserver: no leader'), PATIENT)
    await requiring.close()
    t.ok((await lagOf(replica)) > 6)
    t.match(await page(replica, '/readyz'), containing(LAGS))
    t.match(await page(replica, '/health'), /^503/)
    t.match(await page(replica, '/livez'), /^200/)
    voter.resume()
    await waitFor('readiness', isReady, PATIENT)
    await ctl(voter, 'put k later')
    const again = watchAll()
    await again.expect(/^PUT\nk\nnew\nPUT\nk\nlater\n$/, PATIENT.timeoutMs)
    await again.close()
  })

  await t.test('rejoins after losing its disk, and stays a learner while a voter joins', async (t) => {
    await replica.kill()
    replica.wipe()
    await replica.start({ extra })
    await (await cluster.prepare()).start({ initialCluster, state: 'auto' })
    await waitFor('a second voter', async () => !(await learners()).includes('m3'), PATIENT)
    t.same(await learners(), [replica.name])
    t.equal(await ctl(replica, 'get k'), 'k\nlater\n')
  })

  await t.test('leaves', async (t) => {
    const program = join(repositoryRoot, 'bin/quorate.js')
    const leave = workbench.spawn(process.execPath, [program, 'leave', `--endpoints=${replica.clientUrl}`])
    matches(t, await leave.exited, { code: 0 }, leave.stderr)
    t.same(await learners(), [])
  })
})

t.test('serves under a leader of etcd 3.7', { skip: skip || missingReference('3.7') }, async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({
    kind: 'reference',
    version: '3.7',
    size: 1,
    flags: ['--bcrypt-cost=4'],
  })
  const voter = cluster.members[0]!
  const replica = await cluster.add(voter, [voter], true)
  await replica.start({ kind: 'quorate', extra: ['--quorate-learner-reads'] })
  await readsAndLogins(t, workbench, voter, replica)
})
