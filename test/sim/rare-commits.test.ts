// A member that commits its store every 30 s, as the manual recommends for flash cards.
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { KV, MAINTENANCE } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { BASE_FLAGS } from './server/scenario.ts'
import { type Script, play, putOf } from './server/stage.ts'

const MIB = 1024 * 1024
const results = new Map<string, readonly string[]>()

async function run(name: string, diskMib: number, script: Script, ...more: string[]): Promise<void> {
  const flags = [...BASE_FLAGS, '--backend-batch-interval=30s', ...more]
  results.set(name, await play(script, { flags, diskBytes: diskMib * MIB }))
}

const commitsOf = ({ metrics }: Machine): number =>
  Number(/^etcd_disk_backend_commit_duration_seconds_count (\d+)/m.exec(metrics)![1])

await run('a large write on a tight disk does not wait for the interval', 8, async (stage) => {
  const [member] = (await stage.bootstrap(1)) as [Machine]
  // The start requests commits of its own.
  await stage.world.timeline.sleep(5000)
  await stage.put(member, 'small')
  await stage.call(member, KV.put, putOf('large', Buffer.alloc(MIB)))
})

await run('a power cut loses no write that only the log has', 64, async (stage) => {
  const members = await stage.bootstrap(3)
  await stage.world.timeline.sleep(5000)
  const before = members.map(commitsOf)
  for (let i = 0; i < 30; i++) {
    await stage.put(members[i % 3]!, `k${i}`)
    await stage.world.timeline.sleep(400)
  }
  assert.deepEqual(members.map(commitsOf), before)
  for (const member of members) member.cutPower(100)
  for (const member of members) assert.equal(await stage.count(member, 'k'), 30)
  await stage.checkHashes()
})

await run('bytes start a commit, which bounds memory and the replay', 4096, async (stage) => {
  const [member] = (await stage.bootstrap(1)) as [Machine]
  await stage.world.timeline.sleep(5000)
  const before = commitsOf(member)
  for (let i = 0; i < 8; i++) await stage.call(member, KV.put, putOf('k', Buffer.alloc(MIB)))
  await stage.world.timeline.sleep(100)
  assert(commitsOf(member) > before)
})

await run('log and history are freed in time for twice the disk within one interval', 4, async (stage) => {
  const [member] = (await stage.bootstrap(1)) as [Machine]
  const startedMs = stage.world.timeline.nowMs
  for (let i = 1; i <= 256; i++) {
    const { revision } = (await stage.call(member, KV.put, putOf('k', Buffer.alloc(MIB / 32)))).header!
    if (i % 16 > 0) continue
    await stage.call(member, KV.compact, messageOf(etcdserverpb.CompactionRequest, { revision, physical: true }))
  }
  await stage.call(member, MAINTENANCE.defragment, new etcdserverpb.DefragmentRequest())
  assert(stage.world.timeline.nowMs - startedMs < 20_000)
})

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
