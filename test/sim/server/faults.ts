// Faults that pass by themselves and destroy no durable data, so any number of them may overlap. Those that need an
// operator are in operator.ts.
//
// Faults begin at random times, or when a member changes its state. Only the slow clients of pressures.ts really fill a
// part of the memory limit: other runs tell the server that V8's heap is small, or take all free memory. Diverged data
// is simulated only by a member that reports another hash.

import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { WITNESS } from './bucket.ts'
import { MAINTENANCE } from './client.ts'
import { SYNC_MS } from './disks.ts'
import type { Machine } from './machine.ts'
import type { Fault } from './scenario.ts'
import type { World } from './world.ts'

/** Begins a fault, and returns the function that ends it. Calls `hit` once it has had an effect. */
type Begin = (world: World, victim: Machine, hit: () => void) => (() => void) | undefined

/** One direction between two machines. */
export type Link = readonly [Machine, Machine]

/** Adds names to a set of the network or the bucket. A name leaves it when the last fault that has added it ends. */
function mark(world: World, links: Set<string>, names: readonly string[], hit?: () => void): () => void {
  const cut = { links, hit, names }
  world.cuts.add(cut)
  for (const name of names) links.add(name)
  return () => {
    world.cuts.delete(cut)
    const kept = [...world.cuts].flatMap((other) => (other.links === links ? other.names : []))
    for (const name of names) if (!kept.includes(name)) links.delete(name)
  }
}

/** Adds links to a set of the network, until the returned function is called. */
export const markLinks = (world: World, links: Set<string>, pairs: readonly Link[], hit?: () => void): (() => void) => {
  const names = pairs.map(([from, to]) => `${from.host}>${to.host}`)
  const end = mark(world, links, names, hit)
  world.network.resetRejected()
  return () => {
    end()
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

const onLinks =
  (links: 'rejected' | 'lossy' | 'narrow'): Begin =>
  (world, victim, hit) =>
    markLinks(world, world.network[links], bothWays(linksFrom(world, victim)), hit)

/** Such a fault has an effect whenever the member runs. */
const onProcess =
  (begin: (victim: Machine, world: World) => ReturnType<Begin>): Begin =>
  (world, victim, hit) => {
    if (victim.process !== undefined) hit()
    return begin(victim, world)
  }

const onDisks =
  (syncMs: readonly number[]): Begin =>
  ({ random }, { disks }, hit) => {
    const { begun } = disks.delays
    disks.syncMs = random.pick(syncMs)
    return () => {
      disks.syncMs = SYNC_MS
      if (disks.delays.begun > begun) hit()
    }
  }

/** Keeps one host or all from using the bucket. That has an effect if a request is made meanwhile. */
const onBucket =
  (hosts: 'cut' | 'refused'): Begin =>
  (world, victim, hit) => {
    const { bucket, machines, random } = world
    const { requests } = bucket
    const names = (random.chance(25) ? machines : [victim]).map(({ host }) => host)
    const end = mark(world, bucket[hosts], names)
    return () => {
      end()
      if (bucket.requests > requests) hit()
    }
  }

const FAULTS: Readonly<Record<Fault, Begin>> = {
  partition: (world, victim, hit) => {
    const side = [victim, ...world.machines.filter(() => world.random.chance(15))]
    const links = side.flatMap((one) => linksFrom(world, one)).filter(([, to]) => !side.includes(to))
    return markLinks(world, world.network.cut, bothWays(links), hit)
  },
  'one-way link': (world, victim, hit) => {
    const links = linksFrom(world, victim)
    return markLinks(world, world.network.cut, world.random.chance(50) ? links : reversed(links), hit)
  },
  firewall: (world, victim, hit) => {
    const end = markLinks(world, world.network.filtered, reversed(linksFrom(world, victim)), hit)
    FAULTS.resets(world, victim, () => undefined)
    return end
  },
  'rejecting firewall': onLinks('rejected'),
  'packet loss': onLinks('lossy'),
  'little bandwidth': onLinks('narrow'),
  resets: ({ network, random }, victim, hit) => {
    const sockets = [...network.sockets].filter(({ localAddress }) => localAddress === victim.host && random.chance(70))
    for (const socket of sockets) socket.reset()
    if (sockets.length > 0) hit()
    return undefined
  },
  delay: ({ network, random }, _, hit) => {
    const { busyUntilMs } = network
    network.delayMs = { min: 0.1, max: random.pick([20, 200, 800]) }
    return () => {
      network.delayMs = { min: 0.1, max: 1 }
      if (network.busyUntilMs > busyUntilMs) hit()
    }
  },
  pause: onProcess(({ process }) => {
    process?.clock.hang()
    return () => process?.clock.resume()
  }),
  'clock jump': onProcess(
    (victim, { random }) => void victim.skewClock(random.pick([-1, 1]) * random.pick([2000, 3_600_000])),
  ),
  kill: onProcess((victim) => void victim.kill()),
  restart: onProcess((victim) => void victim.terminate()),
  'power loss': (world, victim, hit) => {
    const { disks } = victim
    const cut = (): undefined => {
      disks.onLongWrite = undefined
      if (victim.process !== undefined) hit()
      for (const each of world.random.chance(20) ? world.machines : [victim]) each.cutPower(world.random.below(5000))
    }
    if (!world.scenario.tearsWrites) return cut()
    disks.onLongWrite = cut
    return () => (disks.onLongWrite = undefined)
  },
  // Cuts the power during each start.
  'crash loop': (world, victim, hit) => {
    const { random, timeline } = world
    const { incarnation } = victim
    let isOver = false
    void (async () => {
      while (!isOver) {
        if (victim.incarnation > incarnation) hit()
        victim.cutPower(10)
        await timeline.until(() => victim.process !== undefined, 5000)
        await timeline.sleep(random.below(random.pick([30, 1500])))
      }
    })()
    return () => (isOver = true)
  },
  'slow disk': onDisks([30, 300, 2000]),
  'hung disk': onDisks([20_000]),
  // Another fault may strike the old leader or its successor in the middle of it.
  'hand-over': (world, _, hit) => {
    const { leader, random } = world
    const target = random.pick(world.machines)
    const targetId = target.process?.server.memberId
    if (leader === undefined || targetId === undefined) return undefined
    const request = messageOf(etcdserverpb.MoveLeaderRequest, { targetId })
    void world.admin.call(leader, MAINTENANCE.moveLeader, request).then((outcome) => {
      if (typeof outcome !== 'string' && target !== leader) hit()
    })
    return random.chance(70) ? strike(world, random.pick([leader, leader, target]), 2) : undefined
  },
  'memory pressure': (_, { process }, hit) => {
    if (process === undefined) return undefined
    const { ballast, memory } = process
    ballast.take()
    return () => {
      if (memory.cachePart < 1) hit()
      ballast.release()
    }
  },
  'foreign files': (world, victim, hit) => {
    const disk = world.random.pick(victim.disks.all)
    const complaints = (): number => world.countOf(/ENOSPC|disk space|disk is full|space exceeded/)
    const before = complaints()
    victim.suffered.add('foreign files')
    disk.fill(world.random.pick([0, 100_000, 2_000_000]))
    return () => {
      disk.unfill()
      if (complaints() > before) hit()
    }
  },
  'bucket cut off': onBucket('cut'),
  'expired credentials': onBucket('refused'),
  // Restarts one member or all without the witness, or with another one, and later with the usual one.
  'changed flag': (world, victim, hit) => {
    const { random } = world
    if (world.keepsWitness) return undefined
    const victims = random.chance(40) ? [...world.machines] : [victim]
    const restartWith = (flags: readonly string[] | undefined): void => {
      for (const machine of victims) {
        if (machine.witnessFlags === flags) continue
        if (machine.process?.witnessFlags !== undefined) hit()
        machine.witnessFlags = flags
        if (random.chance(50)) machine.kill()
        else machine.terminate()
      }
    }
    restartWith(random.pick([[], [`${WITNESS}-2`]]))
    return () => restartWith(undefined)
  },
}

const STALLING: readonly Fault[] = ['pause', 'slow disk', 'hung disk', 'memory pressure']

/** Log lines with which a member changes its state. */
const MOMENTS =
  /became (?:leader|candidate)|elected leader|took over|handing over|leadership transfer|resigned|snapshot|reopening|new WAL segment|compact|defragment|(?:added|removed|promoted?) member|rebuilding|alarm|ready to serve|the witness/
/** A fault causes further changes of state, so without a pause the cluster would never serve. */
const MOMENT_GAP_MS = 1500

/** Returns the function that ends the fault; undefined if it is over at once. */
export function beginFault(world: World, fault: Fault, victim: Machine): (() => void) | undefined {
  world.note('fault', `${fault} at ${victim.name}`)
  world.count(`drawn: ${fault}`)
  const settle = world.disturb()
  const end = FAULTS[fault](world, victim, () => world.onEffect(fault))
  if (end === undefined) return void settle()
  const stalls = STALLING.includes(fault) ? 1 : 0
  victim.stalls.begun += stalls
  victim.stalls.open += stalls
  return () => {
    victim.stalls.open -= stalls
    world.note('fault', `${fault} at ${victim.name} ends`)
    end()
    settle()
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

/**
 * Injects the faults of the scenario while `world.hasFaults`: at random times, when a member changes its state, and at
 * the end of another fault. Resolves when all have ended.
 */
export async function injectFaults(world: World): Promise<void> {
  const { random, scenario, timeline } = world
  if (scenario.faults.length === 0) return
  const running: Promise<void>[] = []
  let aimedMs = -Infinity
  world.onMessage = (machine, message) => {
    if (timeline.nowMs < aimedMs + MOMENT_GAP_MS || !MOMENTS.test(message)) return
    if (!random.chance(scenario.aimedPercent)) return
    aimedMs = timeline.nowMs
    world.count('fault at a change of state')
    running.push(runFault(world, random.pick([machine, machine, world.leader]) ?? machine))
  }
  while (!(await timeline.until(() => !world.hasFaults, random.below(scenario.faultGapMs)))) {
    const joiner = world.machines.find(({ hasServed }) => !hasServed)
    running.push(runFault(world, random.pick([world.leader, joiner, undefined]) ?? random.pick(world.machines)))
  }
  world.onMessage = undefined
  await Promise.all(running)
}

/** Runs a fault and those that follow it, with calls in flight as they begin and end. */
async function runFault(world: World, victim: Machine): Promise<void> {
  const { random, scenario, timeline } = world
  const stir = (): Promise<void> => {
    if (world.hasFaults && random.chance(40)) world.callInBurst?.()
    return timeline.sleep(random.fraction() * random.pick([1, 5, 20 + scenario.roundTripMs]))
  }
  await stir()
  const end = beginFault(world, random.pick(scenario.faults), victim)
  if (end === undefined) await timeline.sleep(random.below(500))
  else if (random.chance(scenario.lastingPercent)) {
    world.count('lasting fault')
    await timeline.sleep(20_000 + random.below(10_000))
  } else await timeline.until(() => !world.hasFaults, random.below(random.pick([1000, 1000, 3000, 5000, 15_000])))
  await stir()
  end?.()
  if (!world.hasFaults || !random.chance(scenario.aimedPercent)) return
  world.count('fault after a fault')
  await runFault(world, random.pick([victim, world.leader]) ?? victim)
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
