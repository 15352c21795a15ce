// Phase one: random events of a cluster, by weight. Faults and load are drawn from the same table.

import { memberId } from '#src/base/index.ts'
import type { MemberId } from '#src/base/index.ts'
import type { Message } from '#src/core/raft/pb.ts'
import { drawChange, drawChangeOfPair } from './changes.ts'
import { allOf } from './member.ts'
import type { SimMember } from './member.ts'
import { drawPartition, PARTITION_KINDS } from './partitions.ts'
import type { World } from './world.ts'

/** Maximum of members with a process or a disk; removed ones make room for others. */
const MAX_LIVE_MEMBERS = 9
const MAX_MEMBERS = 16

export interface WeightedEvent {
  readonly weight: number
  readonly run: () => void
}

export const faultsOf = (world: World): readonly WeightedEvent[] => {
  const { options } = world
  const faults = new Faults(world)
  const table: readonly [number, () => void][] = [
    [450, () => faults.deliver()],
    [options.ticks, () => faults.tick()],
    [1000 * options.diskSpeed, () => faults.finishWrite()],
    [150, () => faults.apply()],
    [options.proposals, () => faults.withSome((member) => world.propose(member))],
    [60, () => faults.withSome((member) => world.read(member))],
    [options.crashes, () => faults.crash()],
    [options.crashes * 4, () => faults.restart()],
    [options.pauses, () => faults.pause()],
    [options.diskStalls, () => faults.stallDisk()],
    [options.partitions, () => faults.partition()],
    [options.breaks, () => faults.breakConnection()],
    [options.confChanges, () => faults.changeMembership()],
    [options.confChanges, () => faults.retire()],
    [options.transfers, () => faults.transfer()],
    [options.compactions, () => faults.withSome((member) => member.compact(options.catchUpEntries))],
    [options.reports, () => faults.report()],
    [options.campaigns, () => faults.campaign()],
    [1, () => faults.withSome((member) => world.act(member, () => member.forgetLeader()))],
    [options.suspicions, () => faults.suspect()],
    [options.suspicions / 10, () => faults.resign()],
    [options.storedReads, () => faults.finishRead()],
    [options.storedReads > 0 ? 60 : 0, () => faults.evict()],
    [options.storedReads > 0 && !options.hasWitness ? options.spurts : 0, () => faults.spurt()],
    [options.hasWitness ? options.spurts : 0, () => faults.calm()],
    [options.hasWitness ? 150 : 0, () => void world.witness.moveOne()],
    [options.hasWitness ? options.suspicions : 0, () => faults.suspectPartner()],
    [options.hasWitness ? options.crashes / 4 : 0, () => faults.announceStop()],
  ]
  return table.map(([weight, run]) => ({ weight, run }))
}

class Faults {
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  #members(): SimMember[] {
    return [...this.#world.members.values()]
  }

  /** Tells some members that their leader is gone, whether it is or not. */
  suspect(): void {
    const world = this.#world
    for (let left = 1 + world.random.below(8); left > 0; left--)
      this.withSome((member) => world.act(member, () => member.node.reportGone(member.node.leader)))
  }

  suspectPartner(): void {
    const world = this.#world
    this.withSome((member) =>
      world.act(member, () => member.node.reportGone(world.random.pick([...world.members.keys()]))),
    )
  }

  announceStop(): void {
    this.withSome((member) => {
      member.isStopping = true
      member.node.announceStop()
    })
  }

  resign(): void {
    const world = this.#world
    this.withSome((member) => world.act(member, () => member.node.resign(world.options.electionTicks)))
  }

  withSome(run: (member: SimMember) => void, wanted?: (member: SimMember) => boolean): void {
    const candidates: SimMember[] = []
    for (const member of this.#world.members.values()) {
      if (this.#world.isRunning(member) && (wanted === undefined || wanted(member))) candidates.push(member)
    }
    if (candidates.length > 0) run(this.#world.random.pick(candidates))
  }

  // --- Normal operation ---

  deliver(): void {
    const { network, members, steps } = this.#world
    const arrived = network.take((to) => (members.get(to)?.pausedUntil ?? 0) <= steps)
    if (arrived !== undefined && !arrived.lost) this.#world.deliver(arrived.message)
  }

  tick(): void {
    const { random, options } = this.#world
    this.withSome((member) => {
      if (options.missedTicks > 0 && random.fraction() < options.missedTicks) this.#world.count('missed tick')
      else this.#world.tick(member)
    })
  }

  finishWrite(): void {
    const { steps } = this.#world
    this.withSome(
      (member) => this.#world.finishJob(member),
      ({ jobs, diskStuckUntil }) => jobs.length > 0 && diskStuckUntil <= steps,
    )
  }

  finishRead(): void {
    const { steps } = this.#world
    this.withSome(
      ({ catchUp }) => catchUp!.finishRead(),
      ({ catchUp, diskStuckUntil }) => catchUp!.reads.length > 0 && diskStuckUntil <= steps,
    )
  }

  /** Moves applied entries from memory to the stored log, and rarely removes that, even during a read. */
  evict(): void {
    const { random } = this.#world
    this.withSome((member) => {
      if (random.chance(2)) member.catchUp!.log.loseUpTo(member.disk.compacted.index)
      member.compact(random.pick([0, 0, 1, 5]))
    })
  }

  apply(): void {
    const { random, options } = this.#world
    this.withSome(
      (member) => this.#world.apply(member),
      ({ id, applyQueue }) => applyQueue.length > 0 && !(id <= options.lazyMembers && random.chance(97)),
    )
  }

  campaign(): void {
    this.withSome((member) => this.#world.act(member, () => member.node.campaign()))
  }

  /** Lets all members but one commit entries, often under a new leader. Random steps alone seldom open such a gap. */
  spurt(): void {
    const world = this.#world
    const { random, network } = world
    const absent = random.pick(this.#members())
    const isPresent = (member?: SimMember): boolean =>
      member !== undefined && member !== absent && world.isRunning(member)
    const leader = this.#members().find((member) => isPresent(member) && member.node.role === 'leader')
    if (leader === undefined) this.campaign()
    // The same member often wins again, while its reads are still under way.
    else if (random.chance(20))
      world.act(leader, () => {
        leader.node.resign(0)
        leader.node.campaign()
      })
    else if (random.chance(50))
      this.withSome(({ id }) => world.act(leader, () => leader.node.transferLeader(id)), isPresent)
    for (let round = 0; round < 8; round++) {
      for (const member of this.#members()) {
        if (isPresent(member) && member.node.role === 'leader' && round % 3 === 0) world.propose(member)
        if (isPresent(member) && round === 0) world.tick(member)
        while (isPresent(member) && member.jobs.length > 0) world.finishJob(member)
        while (isPresent(member) && member.applyQueue.length > 0) world.apply(member)
      }
      for (const message of network.drain())
        if (!network.isCut(message) && isPresent(world.members.get(message.to))) world.deliver(message)
      if (random.chance(50)) this.finishRead()
      this.evict()
    }
  }

  /**
   * Lets everything run for a few ticks, except that one member may be absent, and one may apply nothing. Random steps
   * alone seldom finish the many stages between a change of voters and a free record.
   */
  calm(): void {
    const world = this.#world
    const { random, network } = world
    const some = (): SimMember | undefined => (random.chance(40) ? random.pick(this.#members()) : undefined)
    const [absent, lazy, isBusy] = [some(), some(), world.options.proposals > 0 && random.chance(50)]
    const isPresent = (member?: SimMember): boolean =>
      member !== undefined && member !== absent && world.isRunning(member)
    const held: Message[] = []
    for (let round = random.below(24); round > 0; round--) {
      for (const member of this.#members()) {
        if (isPresent(member) && round % 3 === 0) world.tick(member)
        if (isPresent(member) && isBusy && member.node.role === 'leader' && round % 3 === 1) world.propose(member)
        while (isPresent(member) && member.jobs.length > 0) world.finishJob(member)
        while (isPresent(member) && member !== lazy && member.applyQueue.length > 0) world.apply(member)
        if (isPresent(member) && member.catchUp?.reads[0] !== undefined) member.catchUp.finishRead()
      }
      for (let moves = 0; moves < 3; moves++) world.witness.moveOne()
      for (const message of network.drain()) {
        if (!network.isCut(message) && isPresent(world.members.get(message.to))) world.deliver(message)
        else if (world.options.partitionsHold) held.push(message)
      }
    }
    for (const message of held) network.send(message.from, message)
  }

  // --- Processes and disks ---

  crash(): void {
    const { random } = this.#world
    const kind = random.below(12)
    if (kind === 0) {
      this.#world.count('crash of all at once')
      for (const member of this.#members()) if (member.up) this.#world.crash(member)
    } else if (kind === 1) {
      this.withSome((member) => this.#crashLoop(member))
    } else {
      this.withSome((member) => this.#world.crash(member))
    }
  }

  /** Crashes repeatedly during the recovery. */
  #crashLoop(member: SimMember): void {
    this.#world.count('crash loop')
    for (let n = 0; n < 3; n++) {
      if (member.up) this.#world.crash(member)
      this.#world.restart(member)
      if (member.up && this.#world.random.chance(50)) this.#world.act(member, () => member.node.campaign())
    }
  }

  restart(): void {
    const down = this.#members().filter(({ up, retired }) => !up && !retired)
    if (down.length > 0) this.#world.restart(this.#world.random.pick(down))
  }

  /** Pauses a member for a tenth of an election timeout to ten of them; its messages wait. */
  pause(): void {
    this.withSome((member) => {
      this.#world.count('pause')
      member.pausedUntil = this.#world.steps + this.#drawDuration(0.1, 10)
      this.#world.note(0x9a5, Number(member.id), () => `${member.id} is frozen until ${member.pausedUntil}`)
    })
  }

  stallDisk(): void {
    this.withSome((member) => {
      this.#world.count('disk stall')
      member.diskStuckUntil = this.#world.steps + this.#drawDuration(0.1, 5)
      this.#world.note(0xd15, Number(member.id), () => `${member.id}'s disk is stuck until ${member.diskStuckUntil}`)
    })
  }

  /** Returns a duration in steps, from bounds in election timeouts; short ones are more likely. */
  #drawDuration(from: number, to: number): number {
    const { random, options, members } = this.#world
    const timeout = (options.electionTicks * members.size * 1000) / options.ticks
    return Math.ceil(timeout * from * Math.pow(to / from, random.fraction()))
  }

  // --- The network ---

  partition(): void {
    const { random, network } = this.#world
    if (network.cuts.size > 0) {
      // Ends all cuts at once, or one direction after the other.
      const rest = random.chance(50) ? [] : [...network.cuts].filter(() => random.chance(70))
      network.cuts = new Set(rest)
      this.#world.note(0xc07, rest.length, () => `${rest.length} directions stay cut`)
      return
    }
    const kind = random.pick(PARTITION_KINDS)
    const leaders = this.#members().filter((member) => member.up && member.node.role === 'leader')
    const leader = leaders.length === 0 ? undefined : random.pick(leaders)
    network.cuts = drawPartition(random, kind, [...this.#world.members.keys()], leader?.id)
    this.#world.count(`partition ${kind}`)
    this.#world.note(0xc08, network.cuts.size, () => `partition ${kind}: ${[...network.cuts].join(' ')}`)
    // An isolated leader does not notice when another one takes over.
    if (leader !== undefined && kind === 'leaderAlone') {
      this.withSome(
        (member) => this.#world.act(member, () => member.node.campaign()),
        (member) => member !== leader,
      )
    }
  }

  breakConnection(): void {
    const lane = this.#world.network.breakLane()
    if (lane === undefined) return
    this.#world.count('connection broken')
    this.#world.note(0xb4e, Number(lane.to), () => `the connection ${lane.from}->${lane.to} breaks`)
    const sender = this.#world.members.get(lane.from)
    if (sender !== undefined && this.#world.isRunning(sender)) {
      this.#world.act(sender, () => sender.node.reportUnreachable(lane.to))
    }
  }

  report(): void {
    const { random, members } = this.#world
    this.withSome((member) => {
      const id = random.pick([...members.keys()])
      this.#world.act(member, () => {
        if (random.chance(50)) member.node.reportUnreachable(id)
        else this.#world.report(member, id)
      })
    })
  }

  // --- Leadership and membership ---

  transfer(): void {
    const { random, members } = this.#world
    this.withSome((member) =>
      this.#world.act(member, () => member.node.transferLeader(random.pick([...members.keys()]))),
    )
  }

  changeMembership(): void {
    this.withSome(
      (leader) => {
        const draw = this.#world.options.hasWitness ? drawChangeOfPair : drawChange
        const change = draw(this.#world.random, leader.image.confState, () => this.#addMember())
        this.#world.act(leader, () => leader.node.proposeConfChange(change))
      },
      ({ node }) => node.role === 'leader',
    )
  }

  #addMember(): MemberId | undefined {
    const { members } = this.#world
    const live = this.#members().filter(({ retired }) => !retired).length
    if (live >= MAX_LIVE_MEMBERS || members.size >= MAX_MEMBERS) return undefined
    return this.#world.start(memberId(BigInt(members.size + 1))).id
  }

  /** Stops a removed member for good, once no remaining member could need its vote any more. */
  retire(): void {
    const leader = this.#members().find(({ up, node }) => up && node.role === 'leader')
    if (leader === undefined) return
    const stay = allOf(leader.image.confState)
    for (const id of leader.image.removed) {
      const member = this.#world.members.get(id)
      if (member === undefined || member.retired) continue
      const isKnown = stay.every((other) => this.#world.members.get(other)?.saved.removed.includes(id) === true)
      if (!isKnown) continue
      if (member.up) this.#world.crash(member)
      member.retired = true
      this.#world.count('member retired')
    }
  }
}
