// Single scenes about the name of a history. histories.test.ts draws the common ones.
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { DiskDataDir } from '#src/server/bootstrap/disk-data-dir.ts'
import { HistoryCheck } from '#src/server/guards/history-check.ts'
import { CLUSTER, MAINTENANCE } from './server/client.ts'
import { WAL_DIR } from './server/disks.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { BASE_FLAGS } from './server/scenario.ts'
import { type Script, play } from './server/stage.ts'

const nameOf = ({ member }: Machine) => member?.cluster.history.name

/** Makes all members take `ids` for members that run etcd. Returns the function that undoes it. */
const withoutClaim = (...ids: bigint[]): (() => void) =>
  patch(
    HistoryCheck.prototype,
    'onAccepted',
    (original) =>
      function (this: HistoryCheck, from, claim) {
        original.call(this, from, ids.includes(from) ? '' : claim)
      },
  )

const outlastsPowerLoss: Script = async (stage) => {
  const { timeline } = stage.world
  const machine = stage.newMachine()
  const restore = patch(DiskDataDir, 'open', (open) => async (...args) => {
    const dataDir = await open.apply(DiskDataDir, args)
    dataDir.history.save = () => new Promise(() => undefined)
    return dataDir
  })
  machine.start(stage.flags('new'))
  await stage.until('a name', () => nameOf(machine) !== undefined).finally(restore)
  const name = nameOf(machine)
  await timeline.sleep(3000)
  machine.cutPower(0)
  await stage.put(machine, 'k')
  assert.equal(nameOf(machine), name)
}

const refusesOtherLog: Script = async (stage) => {
  const [machine] = (await stage.bootstrapOnce(1)) as [Machine]
  await stage.put(machine, 'first')
  await machine.stop()
  const first = machine.disks
  machine.wipe()
  await stage.serve(machine)
  for (let i = 0; i < 5; i++) await stage.put(machine, 'second')
  await machine.stop()
  const second = machine.disks
  machine.disks = await first.copy()
  await machine.disks.log.removeTree(WAL_DIR)
  await machine.disks.takeLog(second)
  machine.startOnce()
  assert.match(
    await stage.exit(machine),
    /different origins: \S+store began on .*, but \S+ began on .*Nothing was changed/,
  )
}

/** The leader makes no claim, like etcd, and has first served while the returning member was away. */
const hearsUnknownLeader: Script = async (stage) => {
  const [away, second, late] = [stage.newMachine(), stage.newMachine(), stage.newMachine()]
  await Promise.all([away, second].map((machine) => stage.serve(machine, stage.flags('new'))))
  await away.stop()
  await stage.serve(late, stage.flags('new'))
  const targetId = late.process!.server.memberId!
  const transfer = messageOf(etcdserverpb.MoveLeaderRequest, { targetId })
  await stage.retry(stage.world.leader!, MAINTENANCE.moveLeader, transfer)
  await stage.put(late, 'k')
  const restore = withoutClaim(targetId)
  await stage.serve(away).finally(restore)
  assert.equal(await stage.count(away, 'k'), 1)
  assert.equal(stage.world.leader, late)
  assert.doesNotMatch(away.log, /ignoring a member/)
}

/** Leadership moves to a member that makes no claim, before a learner has published its attributes. */
const learnerFollows: Script = async (stage) => {
  const members = await stage.bootstrapOnce(3)
  const leader = stage.world.leader!
  const others = members.filter((each) => each !== leader).map(({ process }) => process!.server.memberId!)
  const learner = stage.newMachine()
  const added = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [learner.peerUrl], isLearner: true })
  await stage.retry(leader, CLUSTER.memberAdd, added)
  const restore = withoutClaim(...others)
  try {
    learner.startOnce(stage.flags('existing'))
    await stage.until('a leader', () => learner.member?.leader === leader.process!.server.memberId, 1)
    leader.kill()
    await stage.serving(learner)
  } finally {
    restore()
  }
}

/** Its member list is empty until the leader has heard it. */
const joinerWithoutClaim: Script = async (stage) => {
  const [member] = (await stage.bootstrapOnce(3)) as [Machine]
  await stage.put(member, 'k')
  const learner = stage.newMachine()
  const added = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [learner.peerUrl], isLearner: true })
  await stage.retry(member, CLUSTER.memberAdd, added)
  const { id } = stage.world.leader!.member!.state.membership.members().find(({ isLearner }) => isLearner)!
  const restore = withoutClaim(id)
  await stage.serve(learner, stage.flags('existing')).finally(restore)
}

/** Looks like three lost disks and one survivor, so the operator has to say that it is meant. */
const beginsBesideForgotten: Script = async (stage) => {
  const members = await stage.bootstrapOnce(3)
  const flags = stage.flags('new')
  await stage.serve(stage.newMachine(), stage.flags('join'))
  await stage.voters(members[0]!)
  for (const machine of members) machine.wipe()
  for (const machine of members) machine.start()
  const remedy = /on purpose, empty the data directory again, and give a new --initial-cluster-token/
  await stage.until('the remedy', () => members.some(({ exits }) => remedy.test(exits.join())))
  for (const machine of members) machine.wipe()
  await Promise.all(members.map((machine) => stage.serve(machine, [...flags, '--initial-cluster-token=second'])))
  await stage.put(members[0]!, 'k')
}

const results = {
  'a member without a claim joins a cluster whose history is dated': await play(joinerWithoutClaim),
  'a learner that has yet to serve follows a new leader without a claim': await play(learnerFollows),
  'a new token begins a cluster beside a forgotten machine that runs': await play(beginsBesideForgotten),
  'no snapshot cuts the naming entry off before the name is stored': await play(outlastsPowerLoss, {
    flags: [...BASE_FLAGS, '--snapshot-count=2'],
  }),
  'a store refuses the log of another bootstrap with the same flags': await play(refusesOtherLog, {
    log: 'own directory',
  }),
  'a member that lags hears a leader of which only a third member knows': await play(hearsUnknownLeader),
}

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of Object.entries(results)) t.same(failures, [], name)
