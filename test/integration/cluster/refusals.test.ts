// Refused changes of members, and calls without a quorum: compares codes and texts with real etcd.
//
//   QUORATE_SUBJECT=reference    real etcd on both sides: tests the suite itself
//   TRANSCRIPT=1                 prints the output of real etcd
//
// Needs: etcd, etcdctl
import t from 'tap'
import { status } from '@grpc/grpc-js'
import { SLOW_ELECTIONS, type Cluster } from '../../support/cluster.ts'
import type { CallFailure, Stream } from '../../support/grpc-client.ts'
import type { LeaseGrantResponse } from '../../support/messages.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { type RawCallOptions, type Operator } from './operator.ts'
import { compareScenario, tellAllowed } from './scenario.ts'

const UNHEALTHY = /unhealthy cluster/
const KEY = { key: Buffer.from('some') }
const PUT = { ...KEY, value: Buffer.from('v') }
const REQUIRE_LEADER = { metadata: { hasleader: 'true' } } as const
/** Longer than the server's own limit of 11 s, for calls that have none on real etcd. */
const LONG_ENOUGH = { timeoutMs: 13_000 }

// Most of the time is spent waiting for the servers' timeouts.
t.jobs = 2

const ids = async (cluster: Cluster, name: string): Promise<string> => cluster.member(name).id()

/** Waits until the members `at` have noticed that `gone` no longer responds: their refusals depend on it. */
const noticed = async (cluster: Cluster, at: readonly string[], gone: string): Promise<void> => {
  const line = new RegExp(`^etcd_network_active_peers\\{.*Remote="${BigInt(gone).toString(16)}".*\\} 0$`, 'm')
  for (const name of at) {
    await waitFor(`${name} misses a member`, async () => {
      const page = await fetch(`http://${cluster.member(name).endpoint}/metrics`)
      return line.test(await page.text())
    })
  }
}

t.test('refuses changes of members like etcd', (t) =>
  compareScenario(t, { size: 3, spare: 1, flags: SLOW_ELECTIONS }, async (operator, cluster, spare) => {
    const [m1, m2, m3] = await Promise.all(['m1', 'm2', 'm3'].map((name) => ids(cluster, name)))
    await operator.learnIds()
    await cluster.lead(operator.member('m1'))
    const m4 = await cluster.prepare(spare[0])
    const urls = (name: string): string[] => [operator.member(name).peerUrl]

    await operator.call('Cluster/MemberAdd', { peerURLs: urls('m2') }, { whileShown: UNHEALTHY })
    await operator.call('Cluster/MemberAdd', { peerURLs: urls('m2') }, { at: 'm3', whileShown: UNHEALTHY })
    const bad = ['nonsense', 'http://127.0.0.1', 'ftp://127.0.0.1:1', 'http://127.0.0.1:1/path', 'http://127.0.0.1:1/']
    for (const peerURLs of [[], ...bad.map((url) => [url]), [...urls('m4'), 'nonsense']]) {
      await operator.call('Cluster/MemberAdd', { peerURLs }, { whileShown: UNHEALTHY })
    }
    for (const at of ['m1', 'm2']) {
      await operator.call('Cluster/MemberRemove', { ID: '1234' }, { at })
      await operator.call('Cluster/MemberUpdate', { ID: '1234', peerURLs: ['http://127.0.0.1:9'] }, { at })
      await operator.call('Cluster/MemberUpdate', { ID: m1, peerURLs: urls('m2') }, { at })
      await operator.call('Cluster/MemberPromote', { ID: '1234' }, { at })
      await operator.call('Cluster/MemberPromote', { ID: m2 }, { at })
    }
    await operator.call('Maintenance/MoveLeader', { targetID: '1234' })
    await operator.call('Maintenance/MoveLeader', { targetID: '0' })
    await operator.call('Maintenance/MoveLeader', { targetID: m3 }, { at: 'm2' })
    await operator.call('Maintenance/MoveLeader', { targetID: m1 })

    await refusedLearners(operator, cluster)
    await unstartedVoter(operator, cluster)

    // One of three is down: only that one may be removed.
    await operator.member('m3').kill()
    await noticed(cluster, ['m1', 'm2'], m3!)
    await operator.call('Cluster/MemberRemove', { ID: m2 })
    await operator.ctl('member remove $M2', { at: 'm2' })
    await operator.call('Cluster/MemberAdd', { peerURLs: m4.peerUrl.split(',') })
    await operator.call('Cluster/MemberRemove', { ID: m3 })
    await operator.call('Cluster/MemberRemove', { ID: m3 })
    await operator.call('Cluster/MemberUpdate', { ID: m3, peerURLs: urls('m3') })
    await operator.call('Cluster/MemberPromote', { ID: m3 }, { at: 'm2' })
    await operator.ctl('member list')
    // One of two is down: there is no quorum, and removing it is impossible.
    await operator.member('m2').kill()
    await cluster.leaderless()
    await operator.call('Cluster/MemberRemove', { ID: m1 })
    await operator.call('Cluster/MemberRemove', { ID: m2 }, LONG_ENOUGH)
    await operator.member('m2').start()
    await cluster.leader()
    await operator.ctl('put still works')
  }),
)

const refusedLearners = async (operator: Operator, cluster: Cluster): Promise<void> => {
  const peer = operator.member('m4').peerUrl
  const save = { LEARNER: /Member\s+(\w+) added/ }
  await operator.ctl('member add m4 --learner --peer-urls=$M4-PEER', { save, whileShown: UNHEALTHY, anyOrder: true })
  const ID = BigInt(`0x${operator.saved('LEARNER')}`).toString()
  await operator.call(
    'Cluster/MemberAdd',
    { peerURLs: ['http://127.0.0.1:9'], isLearner: true },
    { whileShown: UNHEALTHY },
  )
  // With a second URL, since equal ones give the same id within a second.
  await operator.call(
    'Cluster/MemberAdd',
    { peerURLs: [peer, 'http://127.0.0.1:9'], isLearner: true },
    { whileShown: UNHEALTHY },
  )
  await operator.call('Cluster/MemberAdd', { peerURLs: [peer, 'http://127.0.0.1:9'] }, { whileShown: UNHEALTHY })
  await operator.call('Cluster/MemberPromote', { ID })
  await operator.call('Cluster/MemberPromote', { ID }, { at: 'm2' })
  await operator.call('Maintenance/MoveLeader', { targetID: ID })
  await operator.member('m4').start({ initialCluster: cluster.initialCluster(), state: 'existing' })
  // A learner serves only reads of its own store, its status and a snapshot.
  await operator.call('KV/Range', { ...KEY, serializable: true }, { at: 'm4' })
  await operator.call('Maintenance/Status', {}, { at: 'm4' })
  for (const [method, request] of [
    ['KV/Range', KEY],
    ['KV/Put', PUT],
    ['KV/Txn', {}],
    ['Lease/LeaseGrant', { TTL: 60 }],
    ['Lease/LeaseLeases', {}],
    ['Cluster/MemberList', {}],
    ['Cluster/MemberPromote', { ID }],
    ['Maintenance/Alarm', {}],
    ['Maintenance/HashKV', {}],
    ['Maintenance/MoveLeader', { targetID: ID }],
  ] as const) {
    await operator.call(method, request, { at: 'm4' })
  }
  for (const method of ['Watch/Watch', 'Lease/LeaseKeepAlive']) {
    operator.note(`${method} (at m4)`, await endOf(operator.member('m4').client.stream(method)))
  }
  await operator.ctl('member remove $LEARNER')
  await operator.noteExit(operator.member('m4'))
  operator.member('m4').wipe()
  await operator.call('Cluster/MemberPromote', { ID })
  await operator.call('Cluster/MemberPromote', { ID }, { at: 'm2' })
}

const unstartedVoter = async (operator: Operator, cluster: Cluster): Promise<void> => {
  const save = { VOTER: /Member\s+(\w+) added/ }
  await operator.ctl('member add m5 --peer-urls=http://127.0.0.1:9', { save, whileShown: UNHEALTHY, anyOrder: true })
  const ID = BigInt(`0x${operator.saved('VOTER')}`).toString()
  // Three of five started members would be a quorum, three of six are none.
  const saveOther = { OTHER: /Member\s+(\w+) added/ }
  await operator.ctl('member add m6 --peer-urls=http://127.0.0.1:10', { save: saveOther, anyOrder: true })
  await operator.call('Cluster/MemberAdd', { peerURLs: ['http://127.0.0.1:11'] }, { whileShown: UNHEALTHY })
  await operator.call('Cluster/MemberAdd', { peerURLs: ['http://127.0.0.1:11'] }, { at: 'm2', whileShown: UNHEALTHY })
  await operator.ctl('member remove $OTHER')
  await operator.call('Cluster/MemberPromote', { ID })
  await operator.call('Maintenance/MoveLeader', { targetID: ID }, { timeoutMs: 3_000 })
  await cluster.lead(operator.member('m1'))
  await operator.ctl('member remove $VOTER')
}

const endOf = async (stream: Stream<unknown>): Promise<string> => {
  try {
    while ((await stream.next(HANG_MS)) !== undefined);
    return 'ended well'
  } catch (error) {
    const { code, details } = error as CallFailure
    return `${status[code]}: ${details}`
  }
}

t.test('calls without a quorum fail like in etcd', (t) =>
  compareScenario(t, { size: 3, flags: SLOW_ELECTIONS }, async (operator, cluster) => {
    await operator.learnIds()
    await cluster.lead(operator.member('m1'))
    const m1 = operator.member('m1')
    const [id1, id2] = [await m1.id(), await ids(cluster, 'm2')]
    await operator.call('KV/Put', PUT)
    const { ID } = await m1.client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: 600, ID: '77' })
    await cluster.hashes()
    await Promise.all(['m2', 'm3'].map((name) => operator.member(name).kill()))
    // The leader still accepts these, and steps down while they wait.
    const accepted = operator.call('KV/Put', { ...PUT, key: Buffer.from('other') })
    await cluster.leaderless()
    const calls: [string, object, RawCallOptions?][] = [
      ['KV/Put', PUT],
      ['KV/DeleteRange', KEY],
      ['KV/Range', KEY],
      ['KV/Range', { ...KEY, serializable: true }],
      ['KV/Txn', { success: [{ request_put: PUT }] }],
      ['KV/Txn', { success: [{ request_range: KEY }] }],
      ['KV/Txn', { success: [{ request_range: { ...KEY, serializable: true } }] }],
      ['KV/Compact', { revision: '1' }],
      ['Lease/LeaseGrant', { TTL: 600 }],
      ['Lease/LeaseRevoke', { ID }],
      ['Lease/LeaseTimeToLive', { ID }],
      ['Lease/LeaseLeases', {}],
      ['Cluster/MemberList', { linearizable: true }],
      ['Cluster/MemberList', {}],
      ['Cluster/MemberAdd', { peerURLs: ['http://127.0.0.1:9'] }],
      ['Cluster/MemberAdd', { peerURLs: ['http://127.0.0.1:9'], isLearner: true }],
      ['Cluster/MemberRemove', { ID: id2 }, LONG_ENOUGH],
      ['Cluster/MemberRemove', { ID: id1 }],
      ['Cluster/MemberUpdate', { ID: id2, peerURLs: ['http://127.0.0.1:9'] }, LONG_ENOUGH],
      ['Cluster/MemberPromote', { ID: id2 }],
      ['Maintenance/Alarm', {}],
      ['Maintenance/Status', {}],
      ['Maintenance/HashKV', {}],
      ['Maintenance/Hash', {}],
      ['Maintenance/Defragment', {}],
      ['Maintenance/MoveLeader', { targetID: id2 }],
      ['KV/Put', PUT, REQUIRE_LEADER],
      ['KV/Range', { ...KEY, serializable: true }, REQUIRE_LEADER],
      ['Maintenance/Status', {}, REQUIRE_LEADER],
      ['KV/Put', PUT, { timeoutMs: 1_000 }],
      ['KV/Range', KEY, { timeoutMs: 1_000 }],
    ]
    const keepAlive = m1.client.stream('Lease/LeaseKeepAlive')
    keepAlive.send({ ID })
    await operator.together(
      () => accepted,
      ...calls.map((call) => (alone: Operator) => alone.call(...call)),
      async (alone) => alone.note('a keep-alive without quorum', await endOf(keepAlive)),
      // etcdctl repeats a read until its own timeout, but not a write.
      (alone) => alone.ctl('get some --command-timeout=13s'),
      (alone) => alone.ctl('put some w'),
      (alone) => alone.ctl('endpoint health --command-timeout=1s'),
    )
    for (const method of ['Watch/Watch', 'Lease/LeaseKeepAlive']) {
      operator.note(`${method} that requires a leader`, await endOf(m1.client.stream(method, REQUIRE_LEADER)))
    }
    await operator.ctl('get some --consistency=s')
    await operator.ctl('endpoint status')
    await Promise.all(['m2', 'm3'].map((name) => operator.member(name).start()))
    await cluster.leader()
    await operator.call('KV/Put', PUT)
    await operator.call('KV/Range', KEY, REQUIRE_LEADER)
  }),
)

t.teardown(tellAllowed)
