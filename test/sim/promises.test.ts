// Promises that rest on the order of a few events: scripted runs of real servers (docs/guarantees.md).
//
// Runs: computing
import assert from 'node:assert/strict'
import { leaseId } from '#src/base/index.ts'
import { Proposer } from '#src/member/inflight/proposer.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { BudgetedIndexBuilder } from '#src/server/memory/budgeted-index-builder.ts'
import { KV, LEASE, MAINTENANCE, rpcsOf } from './server/client.ts'
import { keyValueOf } from './server/ledger.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { BASE_FLAGS } from './server/scenario.ts'
import { type Stage, play } from './server/stage.ts'

const CLUSTER = rpcsOf(etcdserverpb.ClusterService)
const id = leaseId(7n)

async function leaderOf(stage: Stage, machines: readonly Machine[]): Promise<[Machine, ...Machine[]]> {
  const leads = ({ process }: Machine): boolean => process?.server.isLeader === true
  await stage.until('a leader', () => machines.some(leads))
  return [machines.find(leads)!, ...machines.filter((each) => !leads(each))]
}

async function grant({ client }: Stage, at: Machine, ttl: number): Promise<void> {
  await client.call(at, LEASE.leaseGrant, messageOf(etcdserverpb.LeaseGrantRequest, { id, ttl }))
  await client.call(at, KV.put, messageOf(etcdserverpb.PutRequest, { key: Buffer.from('held'), lease: id }))
}

const renew = ({ client }: Stage, at: Machine, patienceMs: number) =>
  client.call(at, LEASE.leaseKeepAlive, messageOf(etcdserverpb.LeaseKeepAliveRequest, { id }), { patienceMs })

/** The old leader hears nothing after its order to campaign has left. */
async function renewAtDeposedLeader(stage: Stage): Promise<void> {
  const { timeline, network } = stage.world
  const machines = await stage.bootstrap(3)
  await timeline.sleep(3000)
  const [old, ...others] = await leaderOf(stage, machines)
  let promisedMs = timeline.nowMs + 5000
  await grant(stage, old, 5)
  const targetId = others[0]!.process!.server.memberId!
  void stage.client.call(old, MAINTENANCE.moveLeader, messageOf(etcdserverpb.MoveLeaderRequest, { targetId }))
  for (const { host } of others) network.cut.add(`${host}>${old.host}`)
  for (;;) {
    const sentMs = timeline.nowMs
    const renewed = await renew(stage, old, 500)
    if (typeof renewed === 'string') break
    promisedMs = sentMs + renewed.ttl * 1000
    await timeline.sleep(50)
  }
  assert.equal(await stage.count(others[0]!, 'held'), 1)
  await stage.until('the end of the lease', async () => (await stage.count(others[0]!, 'held')) === 0)
  assert(timeline.nowMs >= promisedMs, `the lease ended ${promisedMs - timeline.nowMs} ms early`)
}

/** The renewal is on its way to the leader when that falls silent. */
async function renewAcrossElection(stage: Stage): Promise<void> {
  const machines = await stage.bootstrap(3)
  const [old, ...others] = await leaderOf(stage, machines)
  await grant(stage, old, 5)
  assert.equal(typeof (await renew(stage, others[0]!, 1000)), 'object')
  for (const { host } of others) stage.world.network.cut.add(`${host}>${old.host}`).add(`${old.host}>${host}`)
  const renewed = await renew(stage, others[0]!, 5000)
  assert.equal(typeof renewed === 'string' ? renewed : renewed.ttl, 5)
}

/** The forced member lags, and has no memory for the index of a snapshot beside its own. */
async function reopenAfterForce(stage: Stage): Promise<void> {
  const { world, client } = stage
  const [forced] = (await stage.bootstrap(1)) as [Machine]
  await forced.stop()
  forced.start([...stage.flags('new'), '--force-new-cluster'])
  await stage.serving(forced)
  const others: Machine[] = []
  while (others.length < 2) {
    const added = stage.newMachine()
    const request = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [added.peerUrl] })
    await stage.until(
      'an addition',
      async () => typeof (await client.call(forced, CLUSTER.memberAdd, request)) !== 'string',
    )
    added.start(stage.flags('existing'))
    await stage.serving(added)
    others.push(added)
  }
  const links = others.flatMap(({ host }) => [`${host}>${forced.host}`, `${forced.host}>${host}`])
  for (const link of links) world.network.cut.add(link)
  for (let i = 0; i < 100; i++) await stage.put(others[0]!, `k/${i}`)
  const { server } = forced.process!
  const restore = patch(BudgetedIndexBuilder.prototype, 'check', () => () => false)
  try {
    for (const link of links) world.network.cut.delete(link)
    world.network.retransmit()
    await stage.until('the member to reopen', () => forced.process!.server !== server)
  } finally {
    restore()
  }
  await stage.serving(forced)
  assert.equal(await stage.count(forced, 'k/'), 100)
  const listed = await client.call(forced, CLUSTER.memberList, new etcdserverpb.MemberListRequest())
  assert.equal(typeof listed === 'string' ? listed : listed.members.length, 3)
}

/** A follower's write is applied, and reaches it only within a snapshot. Then a new term begins. */
async function installOwnWrite(stage: Stage): Promise<void> {
  const { world, client } = stage
  const machines = await stage.bootstrap(3)
  const [leader, lagging, third] = (await leaderOf(stage, machines)) as [Machine, Machine, Machine]
  await stage.put(lagging, 'first')
  world.network.cut.add(`${leader.host}>${lagging.host}`)
  const key = Buffer.from('once')
  const written = client.call(lagging, KV.put, messageOf(etcdserverpb.PutRequest, { key }))
  await stage.until('the write', async () => (await stage.count(leader, 'once')) === 1)
  // The entries on their way to the follower are lost with the connections.
  world.network.filtered.add(`${leader.host}>${lagging.host}`)
  for (const socket of [...world.network.sockets])
    if (socket.localAddress === leader.host && socket.remoteAddress === lagging.host) socket.reset()
  for (let i = 0; i < 60; i++) await stage.put(leader, `k/${i}`)
  await world.timeline.sleep(2500)
  world.network.heal()
  await stage.until('a snapshot', () =>
    [...world.counts.keys()].some((name) => name.startsWith('log: applied snapshot')),
  )
  const targetId = third.process!.server.memberId!
  await client.call(leader, MAINTENANCE.moveLeader, messageOf(etcdserverpb.MoveLeaderRequest, { targetId }))
  const outcome = await written
  const read = await client.call(third, KV.range, messageOf(etcdserverpb.RangeRequest, { key }))
  assert.equal(typeof read === 'string' ? read : keyValueOf(read.kvs[0]!).version, 1, 'applied twice')
  assert.match(typeof outcome === 'string' ? outcome : 'acknowledged', /timed out/)
}

const heldBy = (machine: Machine, holder: string): number =>
  Number(new RegExp(`^quorate_memory_used_bytes{holder="${holder}"} (.*)`, 'm').exec(machine.metrics)![1])

async function putMegabyte(stage: Stage, to: Machine, prefix: string): Promise<void> {
  for (let i = 0; i < 100; i++) await stage.put(to, `${prefix}/${i}`, Buffer.alloc(10_000, i))
}

/** One value is read every five seconds meanwhile. */
async function forgetUnused(stage: Stage): Promise<void> {
  const machines = await stage.bootstrap(3)
  const [reader] = machines as [Machine]
  const read = async (i: number): Promise<void> => {
    const key = Buffer.from(`a/${i}`)
    const response = await stage.client.call(reader, KV.range, messageOf(etcdserverpb.RangeRequest, { key }))
    assert(typeof response === 'object' && Buffer.from(response.kvs[0]!).includes(Buffer.alloc(10_000, i)))
  }
  await putMegabyte(stage, reader, 'a')
  await stage.world.timeline.sleep(3000)
  for (const each of machines) assert(heldBy(each, 'row_cache') > 1e6)
  for (let i = 0; i < 6; i++) await Promise.all([read(7), stage.world.timeline.sleep(5000)])
  for (const each of machines) assert(heldBy(each, 'raft_log') + heldBy(each, 'row_slots') < 300_000)
  const rows = machines.map((each) => Math.round(heldBy(each, 'row_cache') / 10_000))
  assert.deepEqual(rows, [2, 1, 1], 'the last row, and the one in use')
  for (let i = 0; i < 100; i++) await read(i)
}

const ROOMY = { flags: ['--quorate-memory-limit=1GiB'] }
const SHORT_LOG = { flags: [...BASE_FLAGS, '--snapshot-count=20', '--snapshot-catchup-entries=5'] }
const results = new Map([
  ['a deposed leader renews no lease', await play(renewAtDeposedLeader)],
  ['a follower takes a renewal to the new leader at once', await play(renewAcrossElection)],
  ['a member that reopens does not force a new cluster again', await play(reopenAfterForce, SHORT_LOG)],
  ['unused rows leave the memory, and the log keeps only a tail there', await play(forgetUnused, ROOMY)],
  ['a write that a snapshot may contain is not proposed again', await play(installOwnWrite, SHORT_LOG)],
])
const restore = patch(Proposer.prototype, 'onInstalled', () => () => undefined)
const [withoutNotice] = await play(installOwnWrite, SHORT_LOG).finally(restore)

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
t.match(withoutNotice, /applied twice/, 'a proposer that is not told of the snapshot repeats the write')
