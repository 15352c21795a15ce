// The first member of a restored cluster lists only itself, as with kubeadm. Without its data it must not keep serving.
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { CLUSTER } from './server/client.ts'
import { DATA_DIR } from './server/disks.ts'
import type { Machine } from './server/machine.ts'
import { restoreMember, saveSnapshot } from './server/slips.ts'
import { type Script, type Stage, type Three, playAll } from './server/stage.ts'

const REFUSAL =
  /different origins: this cluster began empty in the place of another.*state=join.*existing.*delete (\S+)/

async function add(stage: Stage, members: Machine[]): Promise<void> {
  const machine = stage.newMachine()
  const request = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [machine.peerUrl] })
  await stage.retry(members[0]!, CLUSTER.memberAdd, request)
  members.push(machine)
  await stage.serve(machine, stage.flags('existing', members))
}

async function restoreAlone(stage: Stage, machine: Machine): Promise<void> {
  await stage.put(machine, 'restored')
  const file = await saveSnapshot(stage, machine)
  machine.wipe()
  await restoreMember(stage, machine, file, 'etcd-cluster', [machine])
  await stage.serve(machine)
}

/** Restores one member, adds others, and takes the data of the first. */
async function loseFirst(stage: Stage, count: number, ...flags: string[]): Promise<Three> {
  const members = await stage.bootstrapOnce(1, 'new', ...flags)
  await restoreAlone(stage, members[0]!)
  while (members.length < count) await add(stage, members)
  members[0]!.wipe()
  return members as Three
}

const rejoins =
  (count: number, state: string): Script =>
  async (stage) => {
    const [first, second] = await loseFirst(stage, count)
    first.startOnce()
    assert.match(await stage.exit(first), REFUSAL)
    first.wipe()
    first.start(stage.flags(state))
    assert.equal(await stage.count(first, 'restored'), 1)
    await stage.voters(second)
  }

const staysDown =
  (...flags: string[]): Script =>
  async (stage) => {
    const [first, second] = await loseFirst(stage, 2, ...flags)
    await second.stop()
    await stage.serve(first)
    await stage.put(first, 'stray')
    await first.stop()
    await stage.serve(first)
    second.startOnce()
    assert.match(await stage.exit(first), REFUSAL)
    await second.stop()
    first.cutPower(0)
    first.hasServed = false
    first.startOnce()
    const [, path] = REFUSAL.exec(await stage.exit(first))!
    assert(!first.hasServed)
    await first.disks.data.remove(path!)
    await stage.serve(first)
    assert.equal(await stage.count(first, 'stray'), 1)
  }

async function outlastsRefusals(stage: Stage, machine: Machine): Promise<void> {
  await stage.until('a refusal', () => machine.log.includes('refused a member whose data has a different origin'))
  await stage.world.timeline.sleep(5000)
  assert.deepEqual(machine.exits, [])
  await stage.put(machine, 'k')
}

await playAll({
  'it exits when the others reach it, and joins them as it advises': rejoins(3, 'join'),
  'so does one of two voters': rejoins(2, 'existing'),
  'it stays down after a power loss, and keeps the writes that it took': staysDown(),
  'so does an encrypted member': staysDown('--quorate-encryption-keys=/etc/keys'),

  'a stray member ends no cluster that has grown, even while that replays its log or has shrunk': async (stage) => {
    const [first, stray] = await loseFirst(stage, 2)
    await stray.stop()
    await stage.serve(first)
    const members = [first]
    await add(stage, members)
    stray.startOnce()
    await outlastsRefusals(stage, first)
    await first.stop()
    await first.disks.data.removeTree(`${DATA_DIR}/member/store`)
    await stage.serve(first)
    const id = members[1]!.process!.server.memberId!
    await stage.retry(first, CLUSTER.memberRemove, messageOf(etcdserverpb.MemberRemoveRequest, { id }))
    await outlastsRefusals(stage, first)
  },

  'a member of the old cluster does not end a restored one': async (stage) => {
    const members = await stage.bootstrapOnce(1)
    await add(stage, members)
    await restoreAlone(stage, members[0]!)
    await outlastsRefusals(stage, members[0]!)
  },
})
