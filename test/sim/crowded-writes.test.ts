// More writes at one follower than it keeps in flight: scripted runs of real servers.
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { Bystander } from './server/bystander.ts'
import { KV } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { type Stage, play } from './server/stage.ts'

const PUTS = 2300

async function leaderAndFollower(stage: Stage): Promise<[Machine, Machine]> {
  const machines = await stage.bootstrap(3)
  await stage.world.timeline.sleep(3000)
  const leader = machines.find(({ process }) => process!.server.isLeader)!
  const follower = machines.find((each) => each !== leader)!
  await stage.put(follower, 'first')
  return [leader, follower]
}

const burst = ({ client }: Stage, at: Machine, patienceMs: number): Promise<unknown> =>
  Promise.all(
    Array.from({ length: PUTS }, (_, i) =>
      client.call(at, KV.put, messageOf(etcdserverpb.PutRequest, { key: Buffer.from(`k/${i}`) }), { patienceMs }),
    ),
  )

async function loseBurst(stage: Stage): Promise<void> {
  const { network, timeline } = stage.world
  const [leader, follower] = await leaderAndFollower(stage)
  const link = `${follower.host}>${leader.host}`
  const bystander = await stage.bystander(leader, 100)
  network.cut.add(link)
  await burst(stage, follower, 500)
  for (const socket of [...network.sockets]) if (socket.link === link) socket.reset()
  await timeline.sleep(50)
  network.heal()
  const healedMs = timeline.nowMs
  await stage.put(follower, 'later')
  assert(timeline.nowMs - healedMs < 1000, `the put took ${timeline.nowMs - healedMs} ms`)
  assert.equal(await stage.count(leader, 'k/'), 0)
  assert.ifError(await bystander.stop())
}

async function deleteAfterBurst(stage: Stage): Promise<void> {
  const [, follower] = await leaderAndFollower(stage)
  const bystanders = [
    await stage.bystander(follower, 100),
    await new Bystander(stage.world, stage.client, follower).start(100),
  ]
  stage.world.network.roundTripMs = 200
  const puts = burst(stage, follower, 5000)
  await stage.world.timeline.sleep(100)
  const range = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0'), prevKv: true }
  const response = await stage.client.call(follower, KV.deleteRange, messageOf(etcdserverpb.DeleteRangeRequest, range))
  await puts
  assert.equal(typeof response === 'string' ? response : response.deleted, PUTS)
  for (const bystander of bystanders) assert.ifError(await bystander.stop())
}

const ROOMY = { flags: ['--quorate-memory-limit=1GiB'] }
const results = new Map([
  ['a follower serves puts within a second after a reset has lost all in flight', await play(loseBurst, ROOMY)],
  ['a delete follows the waiting puts of its connection', await play(deleteAfterBurst, ROOMY)],
])

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
