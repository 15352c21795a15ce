// What a change of leader must not do, and what operators are told. server.test.ts has the trials of outages.
import assert from 'node:assert/strict'
import { bothWays, markLinks, starve } from './server/faults.js'
import type { Machine } from './server/machine.js'
import { BASE_FLAGS } from './server/scenario.js'
import { type Stage, play } from './server/stage.js'

const BY_LINKS = 'log: handing over because of bad links'

async function cluster(stage: Stage, count: number): Promise<[Machine, Machine, Machine, ...Machine[]]> {
  const machines = await stage.bootstrap(count)
  await stage.world.timeline.sleep(6000)
  const leader = stage.world.leader!
  return [leader, ...(machines.filter((each) => each !== leader) as [Machine, Machine, ...Machine[]])]
}

const cut = ({ world }: Stage, ...pairs: [Machine, Machine][]) => markLinks(world, world.network.cut, bothWays(pairs))

const results = {
  'a member that some voter reaches is not removed': await play(
    async (stage) => {
      const { world } = stage
      const [leader, a, b, c, d] = await cluster(stage, 5)
      // Each voter has a bad link, so the leader stays.
      cut(stage, [leader, a], [b, c!], [c!, d!])
      await world.timeline.sleep(40_000)
      assert.equal(world.leader, leader)
      assert(!world.counts.has('log: removed a member that was away for too long'))
      assert.match(leader.metrics, /^quorate_leader_link_bad\{To="[\da-f]+"\} 1$/m)
      assert.match(leader.metrics, /^quorate_autopilot_waiting_seconds 3\d/m)
      a.wipe()
      await stage.until('the removal', () => world.counts.has('log: removed a member that was away for too long'))
      assert.match(leader.metrics, /^quorate_leader_link_bad\{To="[\da-f]+"\} 0$/m)
    },
    { flags: [...BASE_FLAGS, '--quorate-remove-after=20s'] },
  ),
  'good links do not hand back to a slow disk': await play(async (stage) => {
    const { world } = stage
    const [slow, ...others] = await cluster(stage, 3)
    slow.disks.syncMs = 20_000
    await stage.until('another leader', () => stage.put(others[0], 'k').then(() => world.leader !== slow))
    slow.disks.syncMs = 2
    await world.timeline.sleep(60_000)
    const { leader } = world
    cut(stage, [others[0], others[1]])
    await world.timeline.sleep(30_000)
    assert.equal(world.leader, leader)
  }),
  'a follower with a slow disk is not chosen': await play(async (stage) => {
    const { world } = stage
    const [leader, a, slow] = await cluster(stage, 3)
    slow.disks.syncMs = 2000
    await stage.put(leader, 'k')
    cut(stage, [leader, a])
    for (let i = 0; i < 8; i++) await stage.put(leader, 'k')
    assert(!world.counts.has(BY_LINKS))
    slow.disks.syncMs = 2
    await stage.put(a, 'k')
    assert.equal(world.leader, slow)
  }),
  'a leader that lacks CPU stays, and blames no link': await play(async (stage) => {
    const { world } = stage
    const [leader] = await cluster(stage, 3)
    const starved = starve(world, [leader], 60_000)
    await world.timeline.sleep(30_000)
    assert.doesNotMatch(leader.metrics, /^quorate_leader_link_bad\{.*\} 1$/m)
    await starved
    assert(!world.counts.has(BY_LINKS))
    assert.equal(world.leader, leader)
  }),
  'one member without fast failover turns it off for all, until it is upgraded': await play(async (stage) => {
    const { world } = stage
    const [leader, a, old] = await cluster(stage, 3)
    const { flags } = old
    const restart = async (...more: string[]): Promise<void> => {
      await old.stop()
      old.start([...flags, ...more])
      await stage.serving(old)
    }
    await restart('--quorate-fast-failover=false')
    cut(stage, [leader, a])
    await world.timeline.sleep(20_000)
    assert.equal(world.leader, leader)
    await restart()
    await stage.put(a, 'k')
    assert.equal(world.counts.get(BY_LINKS), 1)
  }),
}

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of Object.entries(results)) t.same(failures, [], name)
