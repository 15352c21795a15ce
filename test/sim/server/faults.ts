// Faults that pass by themselves and destroy no durable data, so any number of them may overlap. Those that need an
// operator are in operator.ts.

import { etcdserverpb, messageOf } from '#src/proto/index.js'
import { MAINTENANCE } from './client.js'
import type { Machine } from './machine.js'
import type { Fault } from './scenario.js'
import type { World } from './world.js'

/** Begins a fault, and returns the function that ends it. */
type Begin = (world: World, victim: Machine) => (() => void) | undefined

/** One direction between two machines. */
export type Link = readonly [Machine, Machine]

/** Adds links to a set of the network. A link returns when the last fault that has marked it ends. */
export const markLinks = (world: World, links: Set<string>, pairs: readonly Link[]): (() => void) => {
  const cut = { links, names: pairs.map(([from, to]) => `${from.host}>${to.host}`) }
  world.cuts.add(cut)
  for (const name of cut.names) links.add(name)
  world.network.resetRejected()
  return () => {
    world.cuts.delete(cut)
    const kept = [...world.cuts].flatMap((other) => (other.links === links ? other.names : []))
    for (const name of cut.names) if (!kept.includes(name)) links.delete(name)
    world.network.retransmit()
  }
}

/** Returns the links from a machine to some or all others. */
const linksFrom = ({ machines, random }: World, victim: Machine): Link[] => {
  const percent = random.pick([50, 100, 100])
  return machines.filter((other) => other !== victim && random.chance(percent)).map((other) => [victim, other] as const)
}

const reversed = (links: readonly Link[]): Link[] => links.map(([from, to]) => [to, from])

export const bothWays = (links: readonly Link[]): Link[] => [...links, ...reversed(links)]

const FAULTS: Readonly<Record<Fault, Begin>> = {
  partition: (world, victim) => {
    const side = [victim, ...world.machines.filter(() => world.random.chance(15))]
    const links = side.flatMap((one) => linksFrom(world, one)).filter(([, to]) => !side.includes(to))
    return markLinks(world, world.network.cut, bothWays(links))
  },
  'one-way link': (world, victim) => {
    const links = linksFrom(world, victim)
    return markLinks(world, world.network.cut, world.random.chance(50) ? links : reversed(links))
  },
  firewall: (world, victim) => {
    const end = markLinks(world, world.network.filtered, reversed(linksFrom(world, victim)))
    FAULTS.resets(world, victim)
    return end
  },
  'rejecting firewall': (world, victim) => markLinks(world, world.network.rejected, bothWays(linksFrom(world, victim))),
  'packet loss': (world, victim) => markLinks(world, world.network.lossy, bothWays(linksFrom(world, victim))),
  'little bandwidth': (world, victim) => markLinks(world, world.network.narrow, bothWays(linksFrom(world, victim))),
  resets: ({ network, random }, victim) => {
    for (const socket of [...network.sockets])
      if (socket.localAddress === victim.host && random.chance(70)) socket.reset()
    return undefined
  },
  delay: ({ network, random }) => {
    network.delayMs = { min: 0.1, max: random.pick([20, 200, 800]) }
    return () => (network.delayMs = { min: 0.1, max: 1 })
  },
  pause: (_, { process }) => {
    process?.clock.hang()
    return () => process?.clock.resume()
  },
  'clock jump': ({ random }, victim) => void victim.skewClock(random.pick([-1, 1]) * random.pick([2000, 3_600_000])),
  kill: (_, victim) => void victim.kill(),
  restart: (_, victim) => void victim.terminate(),
  'power loss': (world, victim) => {
    const { disks } = victim
    const cut = (): undefined => {
      disks.onLongWrite = undefined
      for (const each of world.random.chance(20) ? world.machines : [victim]) each.cutPower(world.random.below(5000))
    }
    if (!world.scenario.tearsWrites) return cut()
    disks.onLongWrite = cut
    return () => (disks.onLongWrite = undefined)
  },
  // Cuts the power during each start.
  'crash loop': (world, victim) => {
    const { random, timeline } = world
    let isOver = false
    void (async () => {
      while (!isOver) {
        victim.cutPower(10)
        await timeline.until(() => victim.process !== undefined, 5000)
        await timeline.sleep(random.below(random.pick([30, 1500])))
      }
    })()
    return () => (isOver = true)
  },
  'slow disk': ({ random }, { disks }) => {
    disks.syncMs = random.pick([30, 300, 2000])
    return () => (disks.syncMs = 2)
  },
  'hung disk': (_, { disks }) => {
    disks.syncMs = 20_000
    return () => (disks.syncMs = 2)
  },
  // Another fault may strike the old leader or its successor in the middle of it.
  'hand-over': (world) => {
    const { leader, random } = world
    const target = random.pick(world.machines)
    const targetId = target.process?.server.memberId
    if (leader === undefined || targetId === undefined) return undefined
    void world.admin.call(leader, MAINTENANCE.moveLeader, messageOf(etcdserverpb.MoveLeaderRequest, { targetId }))
    return random.chance(70) ? strike(world, random.pick([leader, leader, target]), 2) : undefined
  },
  'memory pressure': ({ random }, victim) => {
    victim.ballastBytes = (victim.process?.memory.freeBytes ?? 0) + random.below(20) * 2 ** 20
    return () => (victim.ballastBytes = 0)
  },
  'foreign files': ({ random }, victim) => {
    const disk = random.pick(victim.disks.all)
    victim.suffered.add('foreign files')
    disk.fill(random.pick([0, 100_000, 2_000_000]))
    return () => disk.unfill()
  },
}

const STALLING: readonly Fault[] = ['pause', 'slow disk', 'hung disk', 'memory pressure']

/** Returns the function that ends the fault; undefined if it is over at once. */
export function beginFault(world: World, fault: Fault, victim: Machine): (() => void) | undefined {
  world.note('fault', `${fault} at ${victim.name}`)
  world.count(fault)
  const end = FAULTS[fault](world, victim)
  if (end === undefined) return undefined
  const stalls = STALLING.includes(fault) ? 1 : 0
  victim.stalls.begun += stalls
  victim.stalls.open += stalls
  return () => {
    victim.stalls.open -= stalls
    world.note('fault', `${fault} at ${victim.name} ends`)
    end()
  }
}

/** Begins a fault of the scenario within `withinMs`, to meet a short step. Returns the function that ends it. */
export function strike(world: World, victim: Machine, withinMs: number): () => void {
  const { random, scenario, timeline } = world
  const faults = scenario.faults.filter((fault) => fault !== 'hand-over')
  let end: (() => void) | undefined
  const timer = timeline.after(random.fraction() * withinMs, () => {
    if (faults.length > 0) end = beginFault(world, random.pick(faults), victim)
  })
  return () => {
    timer.cancel()
    end?.()
  }
}

/** Injects the faults of the scenario while `world.hasFaults`. Resolves when all have ended. */
export async function injectFaults(world: World): Promise<void> {
  const { random, scenario, timeline } = world
  const running: Promise<void>[] = []
  while (scenario.faults.length > 0) {
    await timeline.until(() => !world.hasFaults, random.below(scenario.faultGapMs))
    if (!world.hasFaults) break
    const joiner = world.machines.find(({ hasServed }) => !hasServed)
    const victim = random.pick([world.leader, joiner, undefined]) ?? random.pick(world.machines)
    const end = beginFault(world, random.pick(scenario.faults), victim)
    if (end !== undefined)
      running.push(timeline.sleep(random.below(random.pick([1000, 1000, 5000, 5000, 15_000, 30_000]))).then(end))
  }
  await Promise.all(running)
}

/** Takes most of the CPU from busy members: no single turn is long, but what they receive waits for several. */
export async function starve(world: World, victims: readonly Machine[], forMs: number): Promise<void> {
  const { timeline, random, machines, network } = world
  const links = victims.flatMap((to) => machines.filter((from) => from !== to).map((from): Link => [from, to]))
  const end = markLinks(world, network.backlogged, links)
  const stall = async ({ process }: Machine): Promise<void> => {
    for (const endMs = timeline.nowMs + forMs; timeline.nowMs < endMs; await timeline.sleep(1)) {
      process?.clock.hang()
      await timeline.sleep(50 + random.below(50))
      process?.clock.resume()
    }
  }
  await Promise.all(victims.map(stall))
  end()
}
