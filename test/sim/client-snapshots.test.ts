// A snapshot for a client has every write that was acknowledged before the call, or the call fails.
//
// Runs: computing
import assert from 'node:assert/strict'
import { errors, etcdserverpb, messageOf } from '#src/proto/index.ts'
import { CLUSTER, MAINTENANCE } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { type Script, type Stage, type Three, playAll } from './server/stage.ts'

const KEY = 'acknowledged before the snapshot'
const REFUSAL = errors.snapshotUnconfirmed.message

/** Returns the error of a snapshot, or whether it has `KEY`. */
async function outcomeAt(stage: Stage, machine: Machine): Promise<string | boolean> {
  const blobs: Uint8Array[] = []
  const [request, options] = [new etcdserverpb.SnapshotRequest(), { patienceMs: 60_000 }]
  const end = await stage.client.stream(
    machine,
    MAINTENANCE.snapshot,
    request,
    options,
    ({ blob }) => blobs.push(blob) > 0,
  )
  return end === '' ? Buffer.concat(blobs).includes(KEY) : end
}

function cutOff({ world }: Stage, { host }: Machine): void {
  for (const other of world.machines)
    if (other.host !== host) world.network.cut.add(`${host}>${other.host}`).add(`${other.host}>${host}`)
}

async function leaderFirst(stage: Stage): Promise<Three> {
  const machines = await stage.bootstrap(3)
  await stage.put(machines[0]!, 'first')
  return machines.toSorted((a, b) => b.ledTerm - a.ledTerm) as Three
}

const refusedWhileCutOff =
  (choose: (stage: Stage, voters: Three) => Machine | Promise<Machine>): Script =>
  async (stage) => {
    const voters = await leaderFirst(stage)
    const machine = await choose(stage, voters)
    cutOff(stage, machine)
    await stage.put(voters[2], KEY)
    assert.equal(await outcomeAt(stage, machine), REFUSAL)
    stage.world.network.heal()
    await stage.until('a snapshot', async () => {
      const outcome = await outcomeAt(stage, machine)
      assert.notEqual(outcome, false)
      return outcome === true
    })
  }

async function addLearner(stage: Stage, [leader]: Three): Promise<Machine> {
  const learner = stage.newMachine()
  const request = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [learner.peerUrl], isLearner: true })
  await stage.retry(leader, CLUSTER.memberAdd, request)
  await stage.serve(learner, stage.flags('existing'))
  return learner
}

await playAll({
  'a leader that is cut off refuses': refusedWhileCutOff((_, [leader]) => leader),
  'a follower that is cut off refuses': refusedWhileCutOff((_, [, follower]) => follower),
  'a learner that is cut off refuses': refusedWhileCutOff(addLearner),

  async 'a snapshot that is requested during an election waits for it'(stage) {
    const [leader, follower] = await leaderFirst(stage)
    await stage.put(leader, KEY)
    leader.kill()
    assert.equal(await outcomeAt(stage, follower), true)
  },

  async 'a member whose disk stalls waits until it has the write'(stage) {
    const [leader, follower] = await leaderFirst(stage)
    const resume = follower.disks.stall()
    await stage.put(leader, KEY)
    const outcome = outcomeAt(stage, follower)
    await stage.world.timeline.sleep(2000)
    resume()
    assert.equal(await outcome, true)
  },

  async 'alarms do not prevent a snapshot'(stage) {
    const [leader, follower] = await leaderFirst(stage)
    await stage.put(leader, KEY)
    const [memberId] = (await stage.voters(leader)) as [etcdserverpb.AlarmRequest['memberId']]
    for (const alarm of [etcdserverpb.AlarmType.NOSPACE, etcdserverpb.AlarmType.CORRUPT]) {
      const action = etcdserverpb.AlarmAction.ACTIVATE
      await stage.call(leader, MAINTENANCE.alarm, messageOf(etcdserverpb.AlarmRequest, { action, memberId, alarm }))
      assert.equal(await outcomeAt(stage, follower), true)
    }
  },
})
