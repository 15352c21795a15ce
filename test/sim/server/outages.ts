// Trials of a whole cluster that meets one fault and nothing else, so that times can be judged.
//
//   outage           service returns in bounded time wherever a voter that can be elected reaches all running voters,
//                    and no read or renewal fails on the way
//   leader changes   a harmless fault moves no leadership, and flapping links move it ever more rarely

import { leaseId } from '#src/base/index.js'
import { etcdserverpb, messageOf } from '#src/proto/index.js'
import { Client, LEASE, MAINTENANCE } from './client.js'
import { type Link, bothWays, markLinks, starve } from './faults.js'
import { execute, get, put } from './kv.js'
import type { Machine } from './machine.js'
import type { Outage } from './scenario.js'
import type { World } from './world.js'

const ELECTION_MS = 1000
/** Latency of a call that meets no outage. */
const NORMAL_MS = 100
/** Time after which members have forgotten all earlier stalls. */
const QUIET_MS = 21_000
const FIRST_REST_MS = 10_000

const BY_LINKS = 'log: handing over because of bad links'
const BY_DISK = 'log: handing over because of a slow disk'
const NEW_STEPS = /^log: (took over from a leader|handing over because of bad links)/
/** Refusals that only a member in service gives. */
const SERVED = /space exceeded|no memory|limit "/

interface Call {
  readonly to: Machine
  readonly kind: 'put' | 'read' | 'renewal'
  /** Since the fault began. */
  readonly startMs: number
  readonly tookMs: number
  readonly error: string | undefined
}

class Trial {
  readonly world: World
  readonly leader: Machine
  readonly followers: readonly Machine[]
  readonly #name: Outage
  readonly #term: number
  readonly #leaseId: number
  readonly #clients = new Map<Machine, Client>()

  constructor(world: World, name: Outage, leader: Machine, lease: number) {
    this.world = world
    this.leader = leader
    const followers = world.machines.filter((each) => each !== leader && !each.isReplica)
    this.followers = [...followers.splice(world.random.below(followers.length)), ...followers]
    this.#name = name
    this.#term = leader.ledTerm
    this.#leaseId = lease
  }

  get voters(): Machine[] {
    return [this.leader, ...this.followers]
  }

  /** Number of elections since the trial began. */
  get elections(): number {
    return Math.max(...this.voters.map(({ term }) => term)) - this.#term
  }

  /** Sends puts, reads and renewals to the members for `forMs`. */
  async probe(members: readonly Machine[], forMs: number, patienceMs = 5000): Promise<Call[]> {
    const { world } = this
    const { timeline } = world
    const [calls, beganMs] = [[] as Call[], timeline.nowMs]
    const renewal = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id: leaseId(BigInt(this.#leaseId)) })
    const ask = (client: Client, to: Machine, kind: Call['kind']): Promise<object | string> => {
      if (kind === 'renewal') return client.call(to, LEASE.leaseKeepAlive, renewal, { patienceMs })
      const step = kind === 'put' ? put(world, 'k/probe') : get({ key: 'k/probe' })
      return execute(world, client, to, { steps: [step] }, { patienceMs })
    }
    const repeat = async (to: Machine, kind: Call['kind']): Promise<void> => {
      const client = this.#clients.get(to) ?? new Client(world, world.ledger.clock, `prober of ${to.name}`)
      this.#clients.set(to, client)
      for (let startMs = 0; startMs < forMs; startMs = timeline.nowMs - beganMs) {
        const outcome = await ask(client, to, kind)
        const error = typeof outcome === 'string' && !SERVED.test(outcome) ? outcome : undefined
        calls.push({ to, kind, startMs, tookMs: timeline.nowMs - beganMs - startMs, error })
        await client.sleep(world.random.below(startMs < 1500 ? 40 : 400))
      }
    }
    await Promise.all(members.flatMap((to) => (['put', 'read', 'renewal'] as const).map((kind) => repeat(to, kind))))
    return calls
  }

  /** Calls that begin at `fromMs` or later must succeed within `limitMs`; earlier ones may only run out of time. */
  expectService(calls: readonly Call[], fromMs: number, limitMs: number): void {
    const bad = calls.find(({ startMs, tookMs, error }) =>
      startMs >= fromMs ? error !== undefined || tookMs > limitMs : !/^$|gave up|timed out/.test(error ?? ''),
    )
    if (bad === undefined) return
    const outcome = `${Math.round(bad.tookMs)} ms${bad.error === undefined ? '' : `, and fails: ${bad.error}`}`
    this.fail('outage', `a ${bad.kind} at ${bad.to.name} after ${Math.round(bad.startMs)} ms takes ${outcome}`)
  }

  expectElections(most: number): void {
    if (this.elections > most) this.fail('leader changes', `${this.elections} elections, instead of at most ${most}`)
  }

  fail(rule: string, text: string): void {
    this.world.violate(rule, `${this.#name}: ${text}`)
  }

  linksOf(one: Machine): Link[] {
    return this.voters.filter((other) => other !== one).map((other) => [one, other])
  }

  /** Runs `work` while a fault lasts. */
  async during<T>(end: () => void, work: Promise<T>): Promise<T> {
    const result = await work
    end()
    return result
  }

  /** Lets processes stall again and again. */
  async throttle(victims: readonly Machine[], stallMs: number, runMs: number): Promise<void> {
    const { timeline } = this.world
    for (const endMs = timeline.nowMs + 8000; timeline.nowMs < endMs; await timeline.sleep(runMs)) {
      for (const { process } of victims) process?.clock.hang()
      await timeline.sleep(stallMs)
      for (const { process } of victims) process?.clock.resume()
    }
  }
}

const TRIALS: Readonly<Record<Outage, (trial: Trial) => Promise<void>>> = {
  'leader crashes': async (trial) => {
    const calls = trial.probe(trial.followers, 600)
    await trial.world.timeline.sleep(100 + trial.world.random.below(100))
    trial.leader.kill()
    trial.expectService(await calls, 0, 2 * NORMAL_MS)
    trial.expectElections(1)
  },
  'leader freezes': async (trial) => {
    const { clock } = trial.leader.process!
    clock.hang()
    const calls = await trial.during(() => clock.resume(), trial.probe(trial.followers, 2000))
    trial.expectService(calls, 0, ELECTION_MS + 150)
  },
  'leader is deaf': async (trial) => {
    const { world, leader, followers } = trial
    const end = markLinks(
      world,
      world.network.cut,
      followers.map((from) => [from, leader]),
    )
    trial.expectService(await trial.during(end, trial.probe(followers, 2000)), 0, ELECTION_MS + 150)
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
    const end = markLinks(world, world.network.cut, directions)
    const fromMs = links.length === 1 ? 3000 : 16_000
    const calls = await trial.during(end, trial.probe(trial.voters, fromMs + 2000, 500))
    trial.expectService(calls, fromMs, NORMAL_MS)
    trial.expectElections(links.length === 1 ? 1 : 4)
  },
  'leader loses packets': async (trial) => {
    const { world, leader, followers } = trial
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
      const end = markLinks(
        world,
        world.network.cut,
        bothWays([[leader, random.pick(voters.filter((each) => each !== leader))]]),
      )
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
  'bandwidth is low': async (trial) => {
    const { world, leader } = trial
    const end = markLinks(world, world.network.narrow, bothWays(trial.linksOf(leader)))
    const large = execute(world, world.admin, leader, { steps: [put(world, 'k/probe', 1_400_000)] })
    const calls = await trial.during(end, trial.probe(trial.followers, 18_000, 500))
    await large
    trial.expectService(calls, 16_000, NORMAL_MS)
    trial.expectElections(0)
  },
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
    const { clock } = down.process!
    if (world.random.chance(50)) clock.hang()
    const calls = trial.during(() => clock.resume(), trial.probe([leader, target], 8000))
    await world.timeline.sleep(world.random.below(3000))
    const request = messageOf(etcdserverpb.MoveLeaderRequest, { targetId: target.process!.server.memberId! })
    await world.admin.call(leader, MAINTENANCE.moveLeader, request)
    trial.expectService(await calls, 0, 2 * NORMAL_MS)
    trial.expectElections(1)
  },
}

const countOf = ({ counts }: World, pattern: RegExp): number =>
  [...counts].reduce((sum, [name, count]) => sum + (pattern.test(name) ? count : 0), 0)

/** Runs the trial of the scenario, if its cluster is one of which the promises hold. False if there was none. */
export async function tryOutage(world: World): Promise<boolean> {
  const { scenario, timeline, counts } = world
  const { outage: name } = scenario
  const voters = world.machines.filter(({ isReplica }) => !isReplica)
  // A disk that is full or damaged is a second fault, and so is a member that must close for a snapshot.
  const isRoomy = !scenario.features.has('full disk') && !scenario.features.has('one index')
  const isSound = isRoomy && voters.every(({ suffered }) => !suffered.has('corruption'))
  if (name === undefined || voters.length < 3 || !isSound || counts.has(BY_DISK)) return false
  const moves = counts.get(BY_LINKS) ?? 0
  if (moves > 2) return false
  await timeline.sleep(Math.max(QUIET_MS, FIRST_REST_MS * 2 ** moves) + world.random.fraction() * 100)
  const { leader } = world
  const lease = world.nextId()
  const grant = messageOf(etcdserverpb.LeaseGrantRequest, { id: leaseId(BigInt(lease)), ttl: 3600 })
  if (leader === undefined || typeof (await world.admin.call(leader, LEASE.leaseGrant, grant)) === 'string')
    return false
  const trial = new Trial(world, name, leader, lease)
  // Connects, and logs in.
  await trial.probe(trial.voters, 1)
  world.note('trial', name)
  if (scenario.flags.includes('--pre-vote=false') || voters.some(({ isOld }) => isOld)) {
    const steps = countOf(world, NEW_STEPS)
    trial.fail = () => undefined
    await TRIALS[name](trial)
    if (countOf(world, NEW_STEPS) > steps) world.violate('leader changes', `${name}: not all voters take part`)
    world.count('trial: without fast failover')
    return true
  }
  // An earlier hand-over has lengthened the pause after the next one.
  if (moves > 0 && name === 'links are cut' && voters.length > 3) return false
  await TRIALS[name](trial)
  world.count(`trial: ${name}`)
  return true
}
