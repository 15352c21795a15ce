// Interrupts a snapshot, a change of members or a promotion at a moment that a random fault hardly ever meets.
//
//   second store       no member keeps a store beside its own (world.ts checks that at the end of every run, too)
//   forgotten change   a member that has acknowledged a change of members knows it after a kill, without the others
//   early promotion    a member that joins by itself has every write that is more than 5 s old when it becomes a voter

import { MEMBER_CATCH_UP_TIMEOUT_MS } from '#src/api/progress/index.ts'
import type { MemberId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { CLUSTER, MAINTENANCE } from './client.ts'
import { type Link, bothWays, markLinks } from './faults.ts'
import { execute, put } from './kv.ts'
import type { Machine } from './machine.ts'
import type { Operator } from './operator.ts'
import { addMember } from './runbooks/members.ts'
import type { Interruption } from './scenario.ts'
import type { World } from './world.ts'

/** A full disk would be a second fault. This size also has room for the database of etcd. */
const DISK_BYTES = 2 ** 30
/** Data that a narrow link has to carry. */
const VALUES = 8
const VALUE_BYTES = 50_000
/** Time that a step of a scene may take. A scene that misses its moment goes on, and is not counted. */
const STEP_MS = 20_000
/** Time from a learner's check to the leader's applying of its promotion. */
const PROMOTION_MS = 2000
/** Address of a learner that never starts. */
const ABSENT_URL = 'http://10.0.0.250:2380'

const SCENES: Readonly<Record<Interruption, (op: Operator) => Promise<void>>> = {
  'new leader during a snapshot': overtakeSnapshot,
  'kill after a change of members': killAfterChanges,
  'learner falls behind': delayLearner,
}

/** Runs the scenes of the scenario, and repairs the cluster after each. */
export async function interrupt(op: Operator): Promise<void> {
  const { world } = op
  for (const name of world.scenario.interruptions) {
    if (op.damaged !== undefined) return
    world.scenario = { ...world.scenario, diskBytes: DISK_BYTES }
    for (const disk of world.machines.flatMap(({ disks }) => disks.all)) disk.capacityBytes = DISK_BYTES
    world.note('fault', name)
    world.expectRecovery(op)
    op.task = `the scene '${name}'`
    const settle = world.disturb()
    await SCENES[name](op)
    settle()
    await op.repair()
  }
}

async function overtakeSnapshot(op: Operator): Promise<void> {
  const { world } = op
  const { random, timeline, network } = world
  while (op.voters.length < 3) await addMember(op, op.newMachine()).then(() => op.repair())
  const { voters } = op
  const takeOne = (): Machine => voters.splice(random.below(voters.length), 1)[0]!
  const [sender, successor, victim] = [takeOne(), takeOne(), takeOne()]
  await restartWith(op, sender, '--snapshot-catchup-entries=2')
  // The successor mostly sends its log, and else a second snapshot.
  await restartWith(op, successor, `--snapshot-catchup-entries=${random.chance(75) ? 100_000 : 2}`)
  for (let i = 0; i < VALUES; i++) await write(world, victim, i, VALUE_BYTES)
  await victim.stop()
  for (let left = 20; left > 0; left--) await write(world, sender, VALUES)
  await lead(world, sender)
  const end = markLinks(world, network.narrow, [[sender, victim]])
  const hasBegun = since(world, /^log: receiving database snapshot/)
  const hasEnded = since(world, /^log: (received and saved|failed to save incoming)/)
  const isInstalled = since(world, /^log: applying snapshot/)
  victim.start()
  if (await timeline.until(hasBegun, STEP_MS)) {
    await timeline.sleep(random.below(1000))
    await lead(world, successor)
    await timeline.until(hasEnded, STEP_MS)
  }
  end()
  await op.repair()
  if (hasEnded() && !isInstalled()) world.count('snapshot overtaken')
  await world.checkStores()
}

/** Adds and removes a learner, and removes a voter. */
async function killAfterChanges(op: Operator): Promise<void> {
  const { world } = op
  const { admin, machines, random } = world
  if (op.voters.length === 1 || random.chance(30)) {
    const request = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [ABSENT_URL], isLearner: true })
    await op.until('the addition of a learner', async () => {
      const asked = op.anyVoter
      const added = await admin.call(asked, CLUSTER.memberAdd, request)
      if (typeof added !== 'string') await killAndCheck(op, asked, added.member!.id, true)
      return typeof (await op.listed({ peerUrl: ABSENT_URL })) === 'object'
    })
    await removeAndKill(op, ABSENT_URL)
  }
  if (op.voters.length === 1) return
  const leaving = (op.leaving = op.anyVoter)
  leaving.suffered.add('removal')
  leaving.flags = op.flags('existing', leaving)
  await removeAndKill(op, leaving.peerUrl, () => {
    leaving.wipe()
    if (machines.includes(leaving)) machines.splice(machines.indexOf(leaving), 1)
  })
}

/** `retire` takes the removed machine away, and may be called twice. */
async function removeAndKill(op: Operator, peerUrl: string, retire?: () => void): Promise<void> {
  await op.until(`the removal of ${peerUrl}`, async () => {
    const listed = await op.listed({ peerUrl })
    if (typeof listed !== 'object') return listed === undefined
    // The last voter must also know what the removed one has acknowledged.
    const staying = op.voters.filter((each) => each.peerUrl !== peerUrl)
    const witness = op.world.random.pick(staying)
    const request = messageOf(etcdserverpb.MemberRemoveRequest, { id: listed.id })
    const outcome = await op.world.admin.call(
      staying.length === 1 ? op.anyVoter : witness,
      CLUSTER.memberRemove,
      request,
    )
    if (typeof outcome === 'string') return false
    retire?.()
    await killAndCheck(op, witness, listed.id, false)
    return true
  })
  retire?.()
}

/** Kills `witness` or all members, and lets it start without links. */
async function killAndCheck({ world }: Operator, witness: Machine, id: MemberId, isListed: boolean): Promise<void> {
  const { machines, network, random, timeline } = world
  const before = witness.member
  const end = markLinks(world, network.cut, bothWays(linksTo(world, witness)))
  for (const machine of random.chance(50) ? machines : [witness]) {
    if (random.chance(50)) machine.kill()
    else machine.cutPower(10)
  }
  world.count('kill after a change of members')
  const knows = ({ member } = witness): boolean =>
    member !== before &&
    (isListed ? member!.state.membership.get(id) !== undefined : member!.state.membership.isRemoved(id))
  if (!(await timeline.until(knows, 3 * STEP_MS)))
    world.violate('forgotten change', `${witness.name} has lost the ${isListed ? 'addition' : 'removal'} of a member`)
  end()
}

/** A burst meets a slow link just before a new member may become a voter. Steady writes follow. */
async function delayLearner(op: Operator): Promise<void> {
  const { world } = op
  const { network, timeline } = world
  const [voter, learner] = [op.anyVoter, op.newMachine()]
  learner.start(op.flags('join', learner))
  await op.until(`${learner.name} to serve`, () => learner.isServing)
  const usualBytesPerMs = network.narrowBytesPerMs
  network.narrowBytesPerMs = (VALUES * VALUE_BYTES) / STEP_MS
  const end = markLinks(world, network.narrow, linksTo(world, learner))
  // Without this pause it would ask for its vote while the burst is still young.
  const { clock } = learner.process!
  clock.hang()
  timeline.after(MEMBER_CATCH_UP_TIMEOUT_MS + 2 * PROMOTION_MS, () => clock.resume())
  const isVoter = (): boolean => voter.member!.state.membership.get(learner.member!.id)?.isLearner === false
  const revisionOf = ({ member }: Machine): number => member!.header().revision
  const first = revisionOf(voter)
  let due = 0
  const writing = (async () => {
    for (let i = 0; !isVoter(); i++) {
      await write(world, voter, Math.min(i, VALUES), i < VALUES ? VALUE_BYTES : 0)
      const revision = revisionOf(voter)
      timeline.after(MEMBER_CATCH_UP_TIMEOUT_MS + PROMOTION_MS, () => (due = revision))
      if (i >= VALUES) await timeline.sleep(500)
    }
  })()
  op.task = `the promotion of ${learner.name}`
  // A learner that needs a snapshot of a large store gets its usual link back.
  const timer = timeline.after(3 * STEP_MS, end)
  await timeline.until(isVoter, Infinity)
  if (revisionOf(learner) < due)
    world.violate('early promotion', `${learner.name} is at revision ${revisionOf(learner)}, not at ${due}`)
  if (due > first) world.count('promoted after a lag')
  timer.cancel()
  end()
  network.narrowBytesPerMs = usualBytesPerMs
  await writing
}

/** Restarts a member with a flag that its later starts lack. */
async function restartWith(op: Operator, machine: Machine, flag: string): Promise<void> {
  await machine.stop()
  machine.start([...machine.flags, flag])
  await op.repair()
  machine.flags = machine.flags.filter((each) => each !== flag)
}

async function lead({ admin, leader }: World, { member }: Machine): Promise<void> {
  const request = messageOf(etcdserverpb.MoveLeaderRequest, { targetId: member!.id })
  if (leader !== undefined) await admin.call(leader, MAINTENANCE.moveLeader, request)
}

const write = (world: World, to: Machine, number: number, sizeBytes = 0): Promise<unknown> =>
  execute(world, world.admin, to, { steps: [put(world, `bulk/scene/${number}`, sizeBytes)] })

const linksTo = ({ machines }: World, to: Machine): Link[] =>
  machines.flatMap((from): Link[] => (from === to ? [] : [[from, to]]))

/** Returns a function that reports whether such an event has happened since this call. */
function since(world: World, event: RegExp): () => boolean {
  const before = world.countOf(event)
  return () => world.countOf(event) > before
}
