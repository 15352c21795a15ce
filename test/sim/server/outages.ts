// Trials of a whole cluster that meets one fault and nothing else, so that times can be judged.
//
//   outage           service returns in bounded time wherever a voter that can be elected reaches all running voters,
//                    and no read or renewal fails on the way
//   leader changes   a harmless fault moves no leadership, and flapping links move it ever more rarely
//   renewed lease    no lease that is renewed in time ends, however far away its member is from the leader
//   bystander        see bystander.ts
//
// Without fast failover, no time is judged.

import { REDIRECT } from '#src/api/grpc/redirector.ts'
import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { CHANGE_MS } from './bystander.ts'
import { Client, GAVE_UP, LEASE, MAINTENANCE } from './client.ts'
import { type Link, bothWays, markLinks, starve } from './faults.ts'
import { execute, put } from './kv.ts'
import { LONG_SECONDS, grant } from './leases.ts'
import { type LeaseRecord, WATCH, bytes } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { Operator } from './operator.ts'
import { addMember, loseDisk } from './runbooks/members.ts'
import { freeSpace } from './runbooks/space.ts'
import type { Outage } from './scenario.ts'
import { Sessions } from './sessions.ts'
import { stallAgain, stallAll, stallOne } from './stalled-disks.ts'
import { ELECTION_MS, NORMAL_MS, Trial } from './trial.ts'

/** Time after which the members of a sound cluster have forgotten all earlier stalls. */
const QUIET_MS = 18_000
const ROOMY_DISK_BYTES = 64 * 1024 * 1024

const HAND_OVERS = /^log: (handing over because|the disk holds the cluster back)/
const BY_PRIORITY = /^log: handing over to a member of higher priority/
const NEW_STEPS = /^log: (took over from a leader|handing over because of bad links)/

const TRIALS: Readonly<Record<Outage, (trial: Trial, op: Operator) => Promise<void>>> = {
  'leader crashes': async (trial) => {
    await trial.crash(trial.leader)
    trial.expectElections(1)
  },
  'leaders crash in turn': async (trial) => {
    const { world, voters } = trial
    for (let crashes = 1; crashes <= 3; crashes++) {
      await trial.crash(world.leader ?? trial.leader)
      trial.expectElections(crashes)
      await world.timeline.until(() => voters.every(({ isServing }) => isServing), Infinity)
      await trial.connect()
      await world.timeline.sleep(ELECTION_MS)
    }
  },
  'leader freezes': (trial) =>
    trial.silence(() => {
      const { clock } = trial.leader.process!
      clock.hang()
      return () => clock.resume()
    }),
  'leader is deaf': (trial) => {
    const { world, leader, followers } = trial
    const links = followers.map((from): Link => [from, leader])
    return trial.silence(() => markLinks(world, world.network.cut, links))
  },
  // One voter keeps all its links. The leader may lose its quorum, and be followed by another one first.
  'links are cut': async (trial) => {
    const { world, leader, followers } = trial
    const { random } = world
    const [first, ...rest] = followers.slice(1) as [Machine, ...Machine[]]
    const others = [leader, first, ...rest]
    const more = others.flatMap((a, i) => others.slice(i + 1).map((b): Link => [a, b])).slice(1)
    const links = [[leader, first] as const, ...more.filter(() => random.chance(40))]
    const directions = links.flatMap((link) => random.pick([bothWays([link]), [link], bothWays([link]).slice(1)]))
    trial.bystander.move(followers[0]!)
    // The leader may lose its quorum, and must change then.
    if (links.length > 1) trial.bystander.excuse(CHANGE_MS)
    const end = markLinks(world, world.network.cut, directions)
    const fromMs = links.length === 1 ? 3000 : 16_000
    const calls = await trial.during(end, trial.probe(trial.voters, fromMs + random.pick([2000, 2000, 15_000]), 500))
    trial.expectService(calls, fromMs, NORMAL_MS)
    trial.expectElections(links.length === 1 ? 1 : 4)
  },
  'leader loses packets': async (trial) => {
    const { world, leader, followers } = trial
    // The leader must change.
    trial.bystander.excuse(CHANGE_MS)
    const end = markLinks(world, world.network.lossy, bothWays(trial.linksOf(leader)))
    trial.expectService(await trial.during(end, trial.probe(followers, 13_000)), 10_000, NORMAL_MS)
    trial.expectElections(2)
  },
  // Whoever leads loses a link that has been sound so far.
  'links flap': async (trial) => {
    const { world, voters } = trial
    const { timeline, random } = world
    const id = leaseId(BigInt(world.nextId()))
    await world.admin.call(trial.leader, LEASE.leaseGrant, messageOf(etcdserverpb.LeaseGrantRequest, { id, ttl: 25 }))
    for (let flaps = 0; flaps < 7; flaps++) {
      const leader = world.leader ?? trial.leader
      const victim = random.pick(voters.filter((each) => each !== leader))
      trial.spareBystander(victim)
      const end = markLinks(world, world.network.cut, bothWays([[leader, victim]]))
      await trial.during(end, timeline.sleep(3000))
      await timeline.sleep(11_000)
    }
    trial.expectElections(4)
    const list = await world.admin.call(trial.leader, LEASE.leaseLeases, new etcdserverpb.LeaseLeasesRequest())
    if (typeof list === 'string' || list.leases.some((lease) => lease.id === id))
      trial.fail('endless lease', 'the lease of a dead client outlives the flapping')
  },
  'follower is down': async (trial) => {
    const { world, followers } = trial
    const [victim, ...rest] = followers as [Machine, ...Machine[]]
    const { clock } = victim.process!
    const downMs = world.random.below(world.random.pick([1500, 8000]))
    world.random.pick([() => victim.kill(), () => victim.cutPower(downMs), () => clock.hang()])()
    world.timeline.after(downMs, () => clock.resume())
    trial.expectService(await trial.probe(rest, downMs + 6000), 0, NORMAL_MS)
    trial.expectElections(0)
  },
  'members are throttled': async (trial) => {
    const { random } = trial.world
    const victims = random.pick([[trial.leader], trial.followers, trial.followers.slice(0, 1), trial.voters])
    const throttled = random.chance(40)
      ? starve(trial.world, victims, 8000)
      : trial.throttle(victims, 50 + random.below(500), random.pick([20, 200, 600]))
    await Promise.all([throttled, trial.probe(trial.voters, 10_000)])
    trial.expectElections(0)
  },
  'round trips are long': async (trial) => {
    const { network, random } = trial.world
    const [before, min] = [network.delayMs, 20 + random.below(200)]
    network.delayMs = { min, max: 1.1 * min }
    await trial.during(() => (network.delayMs = before), trial.probe(trial.voters, 8000))
    trial.expectElections(0)
  },
  'many leases are far away': async (trial) => {
    const { world, leader } = trial
    const { network, random, timeline, scenario } = world
    const to = trial.followers[0]!
    const roundTripMs = scenario.roundTripMs || random.pick([60, 200, 200])
    const sessions = new Sessions(world, new Client(world, world.ledger.clock, 'sessions'))
    const changesLeader = random.chance(50)
    const hold = async (): Promise<void> => {
      // That makes 200 renewals in each round trip.
      if (!(await sessions.grant(leader, Math.round(200_000 / roundTripMs)))) trial.excuse = 'grants are refused'
      network.roundTripMs = roundTripMs
      await timeline.sleep(6000)
      // A client takes its lease for lost when the last response is a TTL old.
      const late = sessions.leases.filter(({ promisedMs }) => promisedMs < timeline.nowMs).length
      if (late > 0) world.violate('renewed lease', `${late} leases have lapsed, ${roundTripMs} ms from the leader`)
      trial.expectElections(0)
      if (!changesLeader) return
      leader.kill()
      await timeline.sleep(5000)
      const lost = sessions.leases.filter(({ promisedMs }) => promisedMs < timeline.nowMs).length
      if (lost > 0) trial.fail('renewed lease', `${lost} leases have lapsed after a change of leader`)
    }
    await sessions.grant(leader, 1)
    const held = hold()
    const end = await sessions.renew(to, held)
    if (end !== GAVE_UP.message) trial.fail('renewed lease', `the stream of renewals ends: ${end}`)
    await held
    network.roundTripMs = 0
  },
  'bandwidth is low': async (trial) => {
    const { world, leader } = trial
    const end = markLinks(world, world.network.narrow, bothWays(trial.linksOf(leader)))
    // The links have no capacity left while the large value goes over them.
    trial.bystander.excuse(CHANGE_MS)
    const large = execute(world, world.admin, leader, { steps: [put(world, 'k/probe', 1_400_000)] })
    const calls = await trial.during(end, trial.probe(trial.followers, 18_000, 500))
    await large
    trial.expectService(calls, 16_000, NORMAL_MS)
    trial.expectElections(0)
  },
  'a new member has a slow link': (trial, op) => trial.catchUp(op, 'new'),
  'a member returns over a slow link': (trial, op) => trial.catchUp(op, 'returning'),
  // To this one follower, the leader's process looks ended.
  'firewall rejects for a moment': async (trial) => {
    const { world, leader, followers } = trial
    const calls = trial.probe(followers.slice(1), 5000)
    const end = markLinks(world, world.network.rejected, bothWays([[leader, followers[0]!]]))
    await trial.during(end, world.timeline.sleep(world.random.below(800)))
    trial.expectService(await calls, 0, NORMAL_MS)
    trial.expectElections(0)
  },
  'operator moves the leader': async (trial) => {
    const { world, leader, followers } = trial
    const [target, down] = followers as [Machine, Machine]
    trial.spareBystander(down)
    const { clock } = down.process!
    if (world.random.chance(50)) clock.hang()
    const calls = trial.during(() => clock.resume(), trial.probe([leader, target], 8000))
    await world.timeline.sleep(world.random.below(3000))
    const request = messageOf(etcdserverpb.MoveLeaderRequest, { targetId: target.process!.server.memberId! })
    await world.admin.call(leader, MAINTENANCE.moveLeader, request)
    trial.expectService(await calls, 0, 2 * NORMAL_MS)
    trial.expectElections(1)
  },
  'a member is cut off from Go clients': async (trial) => {
    const { world, voters } = trial
    const { timeline, random } = world
    const victim = random.pick(voters)
    trial.spareBystander(victim)
    const others = voters.filter((each) => each !== victim)
    const client = Object.assign(new Client(world, world.ledger.clock, 'follower of events'), { isGo: true })
    const createRequest = messageOf(etcdserverpb.WatchCreateRequest, { key: bytes('k/probe') })
    const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
    const watchAt = (to: Machine) => client.stream(to, WATCH.watch, request, { patienceMs: 3000 }, () => true)
    const [moved, ...kept] = [victim, ...others].map(watchAt)
    await timeline.sleep(200)
    const burst = await trial.burst(voters)
    const end = markLinks(world, world.network.cut, bothWays(trial.linksOf(victim)))
    // Callers are kept busy, so that new ones stand for the calls that an application makes later.
    const early = trial.probe([victim], 1)
    await timeline.sleep(2000)
    const calls = await trial.probe([victim], 1500)
    trial.expectService(
      calls.filter(({ kind }) => kind !== 'renewal'),
      0,
      3 * NORMAL_MS,
    )
    const waited = [...(await early), ...(await trial.during(end, burst.calls))]
    trial.expectService(
      waited.filter(({ kind }) => kind === 'read'),
      0,
      2000,
    )
    if (calls.some(({ kind, error, tookMs }) => kind === 'renewal' && (error !== REDIRECT.message || tookMs > 500)))
      trial.fail('outage', `${victim.name} keeps a stream of renewals`)
    if ((await moved) !== REDIRECT.message) trial.fail('outage', `${victim.name} keeps a watch`)
    if ((await Promise.all(kept)).includes(REDIRECT.message)) trial.fail('outage', 'an election ends a watch')
    trial.expectElections(1)
  },
  'disk of the leader stalls': (trial) => stallOne(trial, trial.leader),
  'disk of a follower stalls': (trial) => stallOne(trial, trial.followers[0]!),
  'disk stalls again and again': stallAgain,
  'disks all stall': stallAll,
  // Each of its runs is long enough for the first hand-over, and for the second.
  'the preferred member keeps crashing': async (trial) => {
    const { world } = trial
    const preferred = world.machines[world.scenario.priorities.indexOf(1)]!
    for (const endMs = world.timeline.nowMs + 15_000; world.leader !== preferred; await world.timeline.sleep(100))
      if (world.timeline.nowMs > endMs) return trial.fail('outage', `${preferred.name} does not get the leadership`)
    trial.spareBystander(preferred)
    const handOvers = world.countOf(BY_PRIORITY)
    for (let crashes = 0; crashes < 3; crashes++) {
      preferred.kill()
      await world.timeline.sleep(27_000)
    }
    const count = world.countOf(BY_PRIORITY) - handOvers
    if (count > 1) trial.fail('leader changes', `${count} hand-overs to a member that keeps crashing`)
  },
}

/** Runs the trials of the scenario, and repairs the cluster after each. */
export async function tryOutages(op: Operator): Promise<void> {
  const { world } = op
  for (const name of [world.scenario.outage, world.scenario.nextOutage]) {
    if (name === undefined) continue
    world.expectRecovery(op)
    const lease = await prepare(op, name)
    op.task = `the trial '${name}'`
    world.expectRecovery(op)
    await runTrial(op, name, lease)
    world.expectRecovery(op)
    await op.repair()
  }
}

/** Makes the cluster one of which the promises hold. Resolves with a lease for the probes. */
async function prepare(op: Operator, name: Outage): Promise<LeaseRecord> {
  const { world } = op
  const { scenario, timeline, machines, random } = world
  // Distance, a full or damaged disk, and a member that must close for a snapshot would each be a second fault.
  world.network.roundTripMs = 0
  world.scenario = {
    ...scenario,
    diskBytes: ROOMY_DISK_BYTES,
    features: new Set([...scenario.features].filter((feature) => feature !== 'one index')),
  }
  for (const disk of machines.flatMap(({ disks }) => disks.all))
    disk.capacityBytes = Math.max(disk.capacityBytes, ROOMY_DISK_BYTES)
  while (op.voters.length < 3) await addMember(op, op.newMachine()).then(() => op.repair())
  if (op.damaged !== undefined) await loseDisk(op).then(() => op.repair())
  // After a hand-over the next one may wait for minutes. Only a restart of all members ends that pause.
  const isResting =
    world.countOf(HAND_OVERS) > 0 &&
    (name === 'links are cut' || name === 'leader loses packets' || name === 'links flap')
  // A hand-over for a priority would be a second event in other trials.
  const isForPriority = name === 'the preferred member keeps crashing'
  const preferred = isForPriority ? random.pick(op.voters) : undefined
  const priorities = isForPriority ? machines.map((machine) => Number(machine === preferred)) : []
  const redirects = name === 'a member is cut off from Go clients' || name.startsWith('disk')
  world.scenario = { ...world.scenario, priorities, redirects }
  const hasNewFlags = isForPriority || scenario.priorities.length > 0 || (redirects && !scenario.redirects)
  const restarts = isResting || hasNewFlags || scenario.features.has('one index')
  if (restarts) {
    world.note('operator', 'restarts all members')
    await Promise.all(machines.map((machine) => machine.stop()))
    for (const machine of machines) machine.start()
    await op.repair()
  }
  op.task = 'a sound cluster'
  const quietMs = restarts || world.countOf(/^effective: /) === 0 ? 0 : QUIET_MS
  for (;;) {
    await timeline.until(() => timeline.nowMs >= world.soundSinceMs + quietMs, Infinity)
    await timeline.sleep(random.fraction() * 100)
    const lease = await grant(world, world.admin, op.anyVoter, LONG_SECONDS)
    if (lease !== undefined) return lease
    await freeSpace(op).then(() => op.repair())
  }
}

async function runTrial(op: Operator, name: Outage, lease: LeaseRecord): Promise<void> {
  const { world } = op
  const trial = new Trial(world, name, world.leader!, lease)
  await trial.bystander.start()
  await trial.connect()
  world.note('trial', name)
  const isSlow = world.scenario.flags.includes('--pre-vote=false') || trial.voters.some(({ isOld }) => isOld)
  // Elections then wait for random timeouts, as in etcd, and may fail any number of times.
  if (isSlow) trial.excuse = 'without fast failover'
  const [steps, settle] = [world.countOf(NEW_STEPS), world.disturb()]
  world.count(`effective: ${name}`)
  await TRIALS[name](trial, op)
  const harm = await trial.bystander.stop()
  if (harm !== undefined) trial.fail('bystander', harm)
  settle()
  if (isSlow && world.countOf(NEW_STEPS) > steps) world.violate('leader changes', `${name}: not all voters take part`)
  world.count(`trial: ${trial.excuse ?? name}`)
  world.count(trial.excuse === undefined ? `judged: ${name}` : `not judged: an outage, ${trial.excuse}`)
}
