// With authentication on, a peer URL that is not listed needs credentials. Healing at a listed one needs none.
//
// Runs: computing
import assert from 'node:assert/strict'
import { AutoMemberChanges } from '#src/member/cluster/auto-member-changes.ts'
import { errors, etcdserverpb, messageOf } from '#src/proto/index.ts'
import { CLUSTER } from './server/client.ts'
import { LEARNER_READS, type Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { BASE_FLAGS } from './server/scenario.ts'
import { type Script, type Stage, type Three, play } from './server/stage.ts'

const PASSWORD = '--quorate-root-password-file=/etc/password'
const OTHER_PASSWORD = '--quorate-root-password-file=/etc/keys'
const WARNING = 'refused a server that asked to join'

const idOf = ({ process }: Machine) => process!.server.memberId!

async function bootstrap(stage: Stage, count: number, ...flags: string[]): Promise<Machine[]> {
  const machines = await stage.bootstrapOnce(count, 'new', PASSWORD, ...flags)
  await stage.put(machines[0]!, 'secret')
  return machines
}

/** Starts a server, and checks that it is refused for a minute. */
async function refused(stage: Stage, stranger: Machine, flags: string[], why: RegExp): Promise<void> {
  const { member } = stranger
  stranger.startOnce(flags)
  await stage.until('the refusal', () => why.test(stranger.log))
  await stage.world.timeline.sleep(60_000)
  const { members } = await stage.retry(stage.world.leader!, CLUSTER.memberList, new etcdserverpb.MemberListRequest())
  assert(!members.some(({ peerUrls }) => peerUrls.includes(stranger.peerUrl)), 'the stranger is listed')
  assert(stranger.member === member, 'the stranger has opened a member')
}

/** Lets no leader add the new member until all that have applied the old one's removal were restarted. */
async function acrossRestarts(stage: Stage, others: Machine[], lost: Machine, begin: () => unknown): Promise<void> {
  const oldId = idOf(lost)
  const undo = patch(AutoMemberChanges.prototype, 'addLearner', () => async () => errors.leaderChanged)
  try {
    await begin()
    await stage.until('the removal', () => others.every(({ member }) => member!.state.membership.isRemoved(oldId)))
    await stage.world.timeline.sleep(5000)
    for (const machine of others) machine.cutPower(0)
    await stage.world.timeline.sleep(100)
    await Promise.all(others.map((machine) => stage.serve(machine)))
  } finally {
    undo()
  }
  await stage.serving(lost)
  await stage.voters(lost)
  assert.notEqual(idOf(lost), oldId)
  await stage.checkHashes()
}

const SCRIPTS: Record<string, Script> = {
  'a stranger is refused, and joins after `member add --learner`': async (stage) => {
    const [first] = (await bootstrap(stage, 3)) as Three
    const stranger = stage.newMachine()
    await refused(stage, stranger, stage.flags('join'), /no verified certificate or password.*member add/)
    const warnings = stage.world.leader!.log.split(WARNING).length - 1
    assert(warnings > 0 && warnings < 10, `${warnings} warnings`)
    const addition = { peerUrls: [stranger.peerUrl], isLearner: true }
    await stage.call(first, CLUSTER.memberAdd, messageOf(etcdserverpb.MemberAddRequest, addition))
    await stage.voters(first)
    await stage.checkHashes()
  },

  'a wrong password is refused, and the right one admits voters and read replicas': async (stage) => {
    const [first] = (await bootstrap(stage, 1)) as [Machine]
    const second = stage.newMachine()
    await refused(stage, second, [...stage.flags('auto'), OTHER_PASSWORD], /password is not that of root/)
    await second.stop()
    await stage.serve(second, [...stage.flags('auto'), PASSWORD])
    await stage.voters(first)
    const replica = stage.newMachine()
    const flags = [...stage.flags('join', [first, second]), LEARNER_READS]
    await refused(stage, replica, flags, /no verified certificate or password/)
    await replica.stop()
    await stage.serve(replica, [...flags, PASSWORD])
    assert.equal(await stage.count(first, 'secret'), 1)
  },

  'the name of an absent member admits nobody': async (stage) => {
    const [first, second, absent] = (await bootstrap(stage, 3)) as Three
    const id = idOf(absent)
    absent.wipe()
    absent.host = '10.0.0.9'
    await refused(stage, absent, stage.flags('join'), /not in the member list/)
    assert([first, second].every(({ member }) => member!.state.membership.get(id) !== undefined))
    await absent.stop()
    await stage.serve(absent, [...stage.flags('join'), PASSWORD])
    await stage.voters(first)
  },

  'the URL of an absent member gives no data to a server that is not reached there': async (stage) => {
    const [first, second, absent] = (await bootstrap(stage, 3)) as Three
    const flags = [...stage.flags('join'), `--name=${absent.name}`, `--initial-advertise-peer-urls=${absent.peerUrl}`]
    await absent.stop()
    const stranger = stage.newMachine()
    stranger.startOnce(flags)
    await stage.until('the admission', () => stranger.log.includes('joined a running cluster'))
    await stage.world.timeline.sleep(60_000)
    assert.equal(stranger.member?.state.authStore.enabled, false, 'the stranger has got data')

    // The way in for a rightful member that can be reached only by a callback.
    const removal = messageOf(etcdserverpb.MemberRemoveRequest, { id: idOf(stranger) })
    await stage.retry(first, CLUSTER.memberRemove, removal)
    await stage.until('the exit', () => stranger.process === undefined)
    await stage.serve(stranger, [...flags, PASSWORD])
    await stage.voters(first, [first, second, absent])
  },

  'a stranger that waits for the bootstrap does not get in before authentication is on': async (stage) => {
    const [first, late, stranger] = [stage.newMachine(), stage.newMachine(), stage.newMachine()]
    // Slow syncs leave time for several requests between the election and `auth enable`.
    first.disks.flushMs = 700
    stranger.startOnce(stage.flags('join'))
    late.startOnce([...stage.flags('join'), PASSWORD])
    await stage.serve(first, [...stage.flags('auto', [first]), PASSWORD])
    first.disks.flushMs = 1
    await stage.voters(first, [first, late])
    assert.match(stranger.log, /about to enable authentication/)
    assert.equal(stranger.member, undefined)
  },

  'a lost disk needs no password, even if all others restart between the removal and the addition': async (stage) => {
    const [first, second, lost] = (await bootstrap(stage, 3)) as Three
    await acrossRestarts(stage, [first, second], lost, () => {
      lost.wipe()
      lost.startOnce(stage.flags('join'))
    })
  },

  'nor does a member that replaces itself': async (stage) => {
    const [first, second, lost] = (await bootstrap(stage, 3)) as Three
    await acrossRestarts(stage, [first, second], lost, () => {
      lost.wipe()
      lost.suffered.add('empty start')
      lost.start(stage.flags('existing'))
    })
  },
}

const results = new Map<string, readonly string[]>()
for (const [name, script] of Object.entries(SCRIPTS)) {
  const withOwnFlags: Script = (stage) => {
    // The client logs in, but each script decides which members have the password.
    Object.assign(stage.world.scenario, { flags: BASE_FLAGS })
    return script(stage)
  }
  results.set(name, await play(withOwnFlags, { hasAuth: true }))
}
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
