// Members without data join a running cluster by themselves, while clients write and members are killed.
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf, mvccpb } from '#src/proto/index.ts'
import { AcknowledgedWrites } from '../support/ledger.ts'
import { CLUSTER, KV } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { type Stage, type Three, playAll, putOf } from './server/stage.ts'

const idOf = ({ process }: Machine) => process!.server.memberId!
const valueOf = (key: string): Buffer => Buffer.from(key.padEnd(100, key))

/** Writes through each member in turn during `work`. Then all members must have every acknowledged write. */
async function underLoad(stage: Stage, work: () => Promise<void>): Promise<void> {
  const { machines, timeline } = stage.world
  const acknowledged = new AcknowledgedWrites<string>(String)
  let isOver = false
  const write = async (): Promise<void> => {
    for (let i = 0; !isOver; i++) {
      const [to, key] = [machines[i % machines.length]!, `k${i}`]
      const outcome = await stage.client.call(to, KV.put, putOf(key, valueOf(key)), { patienceMs: 1000 })
      if (typeof outcome !== 'string') acknowledged.add(outcome.header!.revision, key)
      await timeline.sleep(25)
    }
  }
  const writing = write()
  await stage.until('the first writes', () => acknowledged.size >= 10)
  await work()
  isOver = true
  await writing

  await stage.checkHashes()
  const range = messageOf(etcdserverpb.RangeRequest, { key: Buffer.of(0), rangeEnd: Buffer.of(0) })
  const { kvs } = await stage.call(machines.at(-1)!, KV.range, range)
  const stored = kvs.map((bytes) => mvccpb.KeyValueCodec.decode(bytes))
  const isStored = (key: string, revision: number): boolean =>
    stored.some((kv) => kv.modRevision === revision && Buffer.from(key).equals(kv.key) && valueOf(key).equals(kv.value))
  assert.deepEqual(acknowledged.lost(isStored), [])
}

await playAll({
  'members that lose their disks one after the other rejoin, the leader included': async (stage) => {
    const ids = new Set((await stage.bootstrapOnce(3)).map(idOf))
    await underLoad(stage, async () => {
      for (const _ of [1, 2]) {
        const lost = stage.world.leader!
        lost.wipe()
        await stage.serve(lost, stage.flags('auto'))
        await stage.voters(lost)
        assert(!ids.has(idOf(lost)), 'it has an old ID')
        ids.add(idOf(lost))
      }
    })
  },

  'one member becomes three: two join at once, and one is killed at each step': async (stage) => {
    const [first] = (await stage.bootstrapOnce(1)) as [Machine]
    const [second, third] = [stage.newMachine(), stage.newMachine()]
    second.flags = stage.flags('auto')
    third.startOnce(stage.flags('auto'))
    for (const line of ['joined a running cluster', 'starting local member', 'ready to serve client requests'])
      await stage.killAt(second, line)
    await stage.serve(second)
    assert.equal((await stage.voters(first)).length, 3, 'a member was added twice')
  },

  'a removed member that restarts with its old data rejoins': async (stage) => {
    const [first, , third] = (await stage.bootstrapOnce(3)) as Three
    await underLoad(stage, async () => {
      const id = idOf(third)
      await third.stop()
      await stage.call(first, CLUSTER.memberRemove, messageOf(etcdserverpb.MemberRemoveRequest, { id }))
      await stage.serve(third, stage.flags('auto'))
      assert.match(third.log, /set the data of a removed member aside/)
      await stage.voters(first)
      assert.notEqual(idOf(third), id)
    })
  },

  'a member that is down for too long is removed, and rejoins': async (stage) => {
    const machines = await stage.bootstrapOnce(4, 'new', '--quorate-remove-after=10s')
    const away = stage.world.leader!
    const staying = machines.filter((machine) => machine !== away) as Three
    away.kill()
    await stage.voters(staying[0], staying)
    away.startOnce([...away.flags, ...stage.flags('auto')])
    await stage.voters(staying[0])
  },
})
