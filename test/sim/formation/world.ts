// A world of member slots in which members start, crash, lose their disks, get old ones back and see only some of each
// other. Volumes are unmounted and come back, and a foreign cluster takes over addresses. Members decide with the real
// rules. Consensus is reduced to what matters here: a cluster has a leader when a majority of its members run and reach
// each other, and each member that took part then has data. After the failures an operator follows
// docs/operating/lost-majority.md.

import { seededRandom, type SeededRandom } from '#support/base.ts'
import {
  type ProbeResponse,
  type BootstrapAgreement,
  type FormationDecision,
  type PeerUrlsKey,
  type BootstrapPlan,
  type ProbeResult,
  type FormationStage,
  ARCHIVE_UNREAD,
  clusterIdOf,
  decideFormation,
} from '#src/server/bootstrap/formation/decide.ts'
import { forbidsBootstrap } from '#src/server/bootstrap/formation/cluster-record.ts'
import type { ClusterRecord } from '#src/server/bootstrap/formation/codec.ts'

/** Deviations from the rules, which the simulation has to find. */
export interface Mistakes {
  readonly decide?: (own: ProbeResponse, seen: ReadonlyMap<PeerUrlsKey, ProbeResult>) => FormationDecision
  readonly hasOldNonces?: boolean
  readonly takesPartForAll?: boolean
  readonly forgetsAtRestart?: boolean
  readonly forgetsWithData?: boolean
}

interface Log {
  /** Differs for each log that was ever made. */
  readonly id: number
  readonly clusterId: string
  /** Id of the member in its cluster. */
  readonly member: string
  readonly isLed: boolean
}

interface Disk {
  readonly record?: BootstrapAgreement | undefined
  readonly log?: Log | undefined
  /** `member/cluster.json`. */
  readonly memory?: Omit<ClusterRecord, 'removals'> | undefined
}

interface Process {
  stage: FormationStage
  /** Consensus runs. */
  isMember: boolean
  readonly token: string
  readonly onlyJoins: boolean
  remembers: string | undefined
  /** Probe results of the current round. */
  readonly seen: Map<PeerUrlsKey, ProbeResult>
  /** Slots that were not probed in this round. */
  readonly unprobed: Set<PeerUrlsKey>
  /** Steps of a decision that are not done. */
  readonly todo: (() => void)[]
}

interface Slot {
  readonly urls: PeerUrlsKey
  disk: Disk
  old: Disk | undefined
  /** The volume while it is not mounted; `disk` is then the directory below it. */
  unmounted: Disk | undefined
  /** A member of a foreign cluster has the address, and this slot's member does not run. */
  isForeign: boolean
  /** The operator keeps the member stopped. */
  isHeld: boolean
  process: Process | undefined
  /** Value of --quorate-expect, which an operator may change before a start. */
  expected: number
  /** State of the archive that the process has read. */
  from: string
  /** Slots whose names this one resolves. */
  known: ReadonlySet<PeerUrlsKey>
  /** Contents of the discovery service when this member last read it. */
  registered: readonly PeerUrlsKey[]
}

interface Cluster {
  /** Member id by slot. */
  readonly members: Map<PeerUrlsKey, string>
  readonly token: string
  hasHadLeader: boolean
}

class Violation extends Error {
  override readonly name = 'Violation'
}

/**
 * list: the same list for all; names may be unknown for a while.
 * records: the list is what is known.
 * discovery: members register when they start without data; the first ones are the initial members.
 * few: fewer initial members than other members, which always respond or are silent, but are never taken for absent.
 */
export type Source = 'list' | 'records' | 'discovery' | 'few'

export class World {
  readonly counts = new Map<string, number>()
  readonly trace: string[] = []
  readonly #random: SeededRandom
  readonly #mistakes: Mistakes
  readonly #source: Source
  readonly #slots: readonly Slot[]
  readonly #initialCount: number
  readonly #clusters = new Map<string, Cluster>()
  /** Log that was used under each member id. */
  readonly #used = new Map<string, number>()
  readonly #cut = new Set<string>()
  /** Newest state of the archive that a cluster is restored from; empty without one. */
  #archive: string
  readonly #discovery: PeerUrlsKey[] = []
  /** A listed address that belongs to a foreign cluster for good; undefined without one. */
  readonly #stray: PeerUrlsKey | undefined
  /** Flags for the next start of each member. */
  #token = 't'
  #state: 'auto' | 'join' = 'auto'
  /** The operator changes the state to `join` once the cluster is complete. */
  readonly #takesAdvice: boolean
  #ids = 0
  #isHealed = false

  constructor(seed: number, mistakes: Mistakes = {}) {
    const random = seededRandom(seed)
    this.#random = random
    this.#mistakes = mistakes
    this.#source = random.pick(['list', 'records', 'discovery', 'few'] as const)
    const count = this.#source === 'few' ? 1 + random.below(2) : 1 + random.below(5)
    const more = this.#source === 'records' ? 0 : this.#source === 'few' ? count + 1 : random.below(count + 1)
    const names = Array.from({ length: count + more }, (_, i) => `http://m${i}:2380`)
    this.#initialCount = count
    this.#archive = random.chance(30) ? 'a state' : ''
    this.#stray = this.#source === 'list' && random.chance(30) ? 'http://stray:2380' : undefined
    this.#takesAdvice = random.chance(40)
    this.#slots = names.map((urls) => ({
      urls,
      disk: {},
      old: undefined,
      unmounted: undefined,
      isForeign: false,
      isHeld: false,
      process: undefined,
      expected: count,
      from: '',
      known: new Set(names),
      registered: [],
    }))
  }

  /**
   * Runs with failures, then without.
   * @throws Violation
   */
  run(steps: number): void {
    this.#steps(steps)
    this.#heal()
    this.#steps(steps * 4)
    // Some clusters first complete without failures, so that those in the state `join` are not rare.
    if (this.#takesAdvice && this.#isComplete()) {
      this.#state = 'join'
      this.#isHealed = false
      this.#steps(steps)
      this.#heal()
      this.#steps(steps * 4)
    }
    this.#operate(steps * 2)
    this.#steps(steps * 20)
    if (!this.#isComplete())
      throw new Violation(`no progress: ${this.#slots.map((slot) => this.#describe(slot)).join('; ')}`)
  }

  #steps(count: number): void {
    for (let i = 0; i < count && !(this.#isHealed && i % 50 === 0 && this.#isComplete()); i++) this.#step()
  }

  #step(): void {
    const random = this.#random
    const slot = random.pick(this.#slots)
    if (!this.#isHealed && random.chance(12)) this.#fail(slot)
    if (!this.#isHealed && this.#archive !== '' && random.chance(2)) this.#archive = `state ${++this.#ids}`
    const { process } = slot
    if (process === undefined) {
      if (!slot.isHeld && !slot.isForeign && (this.#isHealed || random.chance(30))) this.#start(slot)
      return
    }
    const next = process.todo.shift()
    if (next !== undefined) return next()
    if (process.isMember && random.chance(30)) this.#elect(slot)
    if (slot.disk.log !== undefined && random.chance(30) && this.#hearsOfRemoval(slot)) return this.#setAside(slot)
    if (process.stage.kind === 'led') return
    const [other] = [...process.unprobed].sort(() => random.fraction() - 0.5)
    if (other === undefined) this.#decide(slot, process)
    else {
      process.unprobed.delete(other)
      process.seen.set(other, other === this.#stray ? foreignAt(other) : this.#probe(slot, this.#at(other)))
    }
  }

  // --- failures

  #fail(slot: Slot): void {
    const random = this.#random
    const isAlways = this.#source === 'few' && this.#slots.indexOf(slot) >= this.#initialCount
    if (slot.isForeign || slot.unmounted !== undefined) return this.#giveBack(slot)
    if (this.#state === 'join' && random.chance(10)) return this.#unmount(random.chance(50) ? this.#slots : [slot])
    if (!isAlways && random.chance(3)) {
      this.#stop(slot, 'loses its address')
      slot.isForeign = true
      return
    }
    const kind = random.below(100)
    if (kind < 35) {
      if (!isAlways) this.#stop(slot, 'crashes')
    } else if (kind < 50) {
      if (isAlways) return
      this.#stop(slot, 'loses its disk')
      slot.disk = {}
    } else if (kind < 53) {
      if (isAlways) return
      this.#stop(slot, 'loses its log')
      slot.disk = { ...slot.disk, log: undefined }
    } else if (kind < 60) slot.old = slot.disk
    else if (kind < 63) this.#putBack(slot)
    else if (kind < 80) {
      const other = random.pick(this.#slots)
      const link = linkOf(slot, other)
      if (this.#cut.has(link)) this.#cut.delete(link)
      else this.#cut.add(link)
    } else if (this.#source !== 'few') {
      const share = random.pick([0.5, 1])
      slot.known = new Set(this.#slots.filter(() => random.fraction() < share).map(({ urls }) => urls))
    }
  }

  /** Old disks of a majority are a restored cluster, which nobody can tell from a living one. */
  #putBack(slot: Slot): void {
    const { old } = slot
    if (old === undefined || this.#slots.some((other) => other !== slot && other.old === RETURNED)) return
    const members = this.#membersOf(old)
    const isMajority =
      members !== undefined && this.#disksOf(members).filter((other) => other !== slot).length + 1 > members.size / 2
    if (isMajority && [...this.#clusters.keys()].at(-1) !== old.log?.clusterId) return
    this.#stop(slot, 'gets an old disk back')
    slot.disk = old
    slot.old = RETURNED
  }

  #unmount(slots: readonly Slot[]): void {
    for (const slot of slots) {
      this.#stop(slot, 'loses its volume')
      slot.unmounted ??= slot.disk
      slot.disk = {}
    }
  }

  /** Returns the slot's address and volume to it. */
  #giveBack(slot: Slot): void {
    slot.isForeign = false
    if (slot.unmounted === undefined) return
    this.#stop(slot, 'gets its volume back')
    slot.disk = slot.unmounted
    slot.unmounted = undefined
  }

  #heal(): void {
    this.#isHealed = true
    this.#cut.clear()
    for (const slot of this.#slots) {
      slot.known = new Set(this.#slots.map(({ urls }) => urls))
      this.#giveBack(slot)
      if (slot.expected !== this.#initialCount) this.#stop(slot, 'gets the right flags')
    }
  }

  #stop(slot: Slot, how: string): void {
    this.#note(`${slot.urls} ${how}`, how)
    slot.process = undefined
  }

  // --- the operator

  /**
   * Does what docs/operating/lost-majority.md says, and nothing for a cluster that has its majority and no rival's
   * data.
   */
  #operate(steps: number): void {
    const withData = this.#slots.filter(({ disk }) => disk.log?.isLed === true)
    const living = withData.find(({ disk }) => this.#isAlive(this.#clusters.get(disk.log!.clusterId)!))
    const survivor = living ?? withData.find(({ urls, disk }) => holds(disk, this.#membersOf(disk)?.get(urls)))
    if (survivor === undefined) return this.#startAnew(steps)
    const { clusterId, member } = survivor.disk.log!
    const others = this.#slots.filter(({ disk }) => disk.log !== undefined && disk.log.clusterId !== clusterId)
    if (living !== undefined) {
      const rivals = others.filter(({ disk }) => disk.log!.isLed)
      this.#note('the majority is there', rivals.length === 0 ? 'healed' : 'rivals')
      for (const slot of rivals) this.#wipe(slot)
      return this.#steps(steps * 2)
    }
    this.#note(`the operator continues with ${survivor.urls}`, 'runbook')
    const left = this.#slots.filter(({ disk }) => disk.log !== undefined)
    for (const slot of left) {
      this.#stop(slot, 'is stopped')
      slot.isHeld = true
    }
    for (const slot of this.#slots) if (this.#random.chance(50)) this.#stop(slot, 'is restarted')
    this.#steps(steps)
    const { members } = this.#clusters.get(clusterId)!
    members.clear()
    members.set(survivor.urls, member)
    survivor.isHeld = false
    this.#steps(steps / 2)
    for (const slot of others) this.#wipe(slot)
    for (const slot of left) slot.isHeld = false
    this.#steps(steps * 2)
  }

  /** Gives up a cluster of which no usable data is left. Without such a cluster the members need no help. */
  #startAnew(steps: number): void {
    const isLost = this.#slots.some(({ disk: { memory, log } }) =>
      [memory, log].some((of) => this.#clusters.get(of?.clusterId ?? '')?.hasHadLeader),
    )
    if (!isLost && this.#state === 'auto') return
    const hasNewToken = this.#random.chance(50)
    this.#note('the operator starts anew', hasNewToken ? 'new token' : 'new directories')
    this.#state = 'auto'
    if (hasNewToken) this.#token = 'anew'
    for (const slot of this.#slots) {
      if (hasNewToken && slot.disk.log === undefined) this.#stop(slot, 'gets another token')
      else this.#wipe(slot)
    }
    this.#steps(steps * 2)
  }

  #wipe(slot: Slot): void {
    this.#stop(slot, 'is wiped')
    slot.disk = {}
  }

  // --- members

  #start(slot: Slot): void {
    const { record, log } = slot.disk
    const isOther = this.#source === 'list' && !this.#isHealed && this.#random.chance(10)
    slot.expected = Math.min(this.#initialCount + (isOther ? 1 : 0), this.#slots.length)
    slot.from = this.#archive === '' ? '' : ARCHIVE_UNREAD
    slot.registered = []
    const process: Process = {
      stage: { kind: 'empty', plan: this.#planOf(slot), nonce: this.#nonce(slot) },
      isMember: false,
      token: this.#token,
      onlyJoins: this.#state === 'join',
      remembers: log?.isLed === true ? undefined : this.#recall(slot),
      seen: new Map(),
      unprobed: new Set(),
      todo: [],
    }
    slot.process = process
    if (log !== undefined) {
      const isOfRecord = record !== undefined && idOf(record) === log.clusterId
      if (isOfRecord && !log.isLed) process.stage = { kind: 'begun', bootstrap: record }
      else {
        process.stage = { kind: 'led', clusterId: log.clusterId, hasLeader: false }
        this.#use(slot, process)
      }
    }
    this.#newRound(slot, process)
    this.#note(`${slot.urls} starts as ${process.stage.kind}`, `starts as ${process.stage.kind}`)
  }

  /** Returns the cluster that a member without data remembers. */
  #recall(slot: Slot): string | undefined {
    const { memory } = slot.disk
    if (memory === undefined || !forbidsBootstrap(memory, this.#token)) return undefined
    if (this.#mistakes.forgetsAtRestart === true) return undefined
    if (memory.hasData && this.#mistakes.forgetsWithData === true) return undefined
    slot.disk = { ...slot.disk, memory: { ...memory, flag: this.#token, hasData: false } }
    return memory.clusterId
  }

  #hearsOfRemoval(slot: Slot): boolean {
    const { clusterId, member } = slot.disk.log!
    if (this.#membersOf(slot.disk)?.get(slot.urls) === member) return false
    return this.#helperOf(slot, clusterId) !== undefined
  }

  /** The record of the rebuild names the cluster where `cluster.json` does not. */
  #setAside(slot: Slot): void {
    this.#stop(slot, 'sets its data aside')
    slot.disk = { memory: this.#memoryOf(slot.disk.log!.clusterId) }
  }

  #memoryOf(clusterId: string): Disk['memory'] {
    return { clusterId, flag: this.#token, proven: this.#clusters.get(clusterId)!.token, hasData: true }
  }

  #nonce({ urls }: Slot): string {
    return this.#mistakes.hasOldNonces === true ? urls : `n${++this.#ids}`
  }

  #planOf({ known, urls, expected: given, from, registered }: Slot): BootstrapPlan {
    const all = this.#source === 'discovery' ? registered : this.#slots.map((slot) => slot.urls)
    const initialMembers =
      this.#source === 'records' ? all.filter((other) => known.has(other) || other === urls) : all.slice(0, given)
    const expected = this.#mistakes.takesPartForAll === true ? initialMembers.length : given
    return { token: this.#token, initialMembers, expected, from }
  }

  #newRound(slot: Slot, process: Process): void {
    const { stage } = process
    if (this.#source === 'discovery' && stage.kind !== 'led' && (this.#isHealed || this.#random.chance(30))) {
      if (!this.#discovery.includes(slot.urls)) this.#discovery.push(slot.urls)
      slot.registered = [...this.#discovery]
    }
    if (stage.kind === 'empty') {
      if (slot.from !== this.#archive && this.#random.chance(30)) slot.from = ARCHIVE_UNREAD
      const plan = this.#planOf(slot)
      if (plan.initialMembers.join() !== stage.plan.initialMembers.join() || plan.from !== stage.plan.from)
        process.stage = { kind: 'empty', plan, nonce: this.#nonce(slot) }
    }
    process.seen.clear()
    // A log belongs to its initial members, whatever the flags say.
    const listed = stage.kind === 'begun' ? [] : this.#listed(slot)
    const agreed = 'bootstrap' in stage ? stage.bootstrap.initialMembers.map((member) => member.slot) : []
    for (const urls of [...listed, ...agreed]) if (urls !== slot.urls) process.unprobed.add(urls)
  }

  #listed(slot: Slot): readonly PeerUrlsKey[] {
    if (this.#source === 'discovery') return slot.registered
    if (this.#source === 'records') return this.#planOf(slot).initialMembers
    return [...this.#slots.map(({ urls }) => urls), ...(this.#stray === undefined ? [] : [this.#stray])]
  }

  #probe(from: Slot, to: Slot): ProbeResult {
    if (!from.known.has(to.urls)) return { absent: 'no such host' }
    if (this.#cut.has(linkOf(from, to))) return { silent: 'i/o timeout' }
    if (to.isForeign) return foreignAt(to.urls)
    if (to.isHeld) return { absent: 'refused' }
    const { process } = to
    if (process === undefined)
      return this.#source === 'few' || this.#random.chance(50) ? { silent: 'i/o timeout' } : { absent: 'refused' }
    return this.#responseOf(to, process)
  }

  #responseOf(slot: Slot, { stage, token, remembers, onlyJoins }: Process): ProbeResponse {
    const { urls } = slot
    if (stage.kind !== 'led') return { name: urls, slot: urls, stage, remembers, onlyJoins }
    const hasLeader = this.#quorumAt(slot) !== undefined
    // Members that joined may not have learned the proof yet.
    const proven = slot.disk.record === undefined ? undefined : this.#clusters.get(stage.clusterId)!.token
    return { name: urls, slot: urls, stage: { ...stage, hasLeader, token: { flag: token, proven } } }
  }

  #decide(slot: Slot, process: Process): void {
    const own = this.#responseOf(slot, process)
    const decision = (this.#mistakes.decide ?? decideFormation)(own, new Map(process.seen))
    if (decision.kind !== 'wait' && !process.isMember) this.#note(`${slot.urls}: ${describe(decision)}`, decision.kind)
    switch (decision.kind) {
      case 'wait':
        break
      case 'remember': {
        const { clusterId, proven } = decision
        slot.disk = { ...slot.disk, memory: { clusterId, flag: process.token, proven, hasData: false } }
        process.remembers = clusterId
        return this.#decide(slot, process)
      }
      case 'read':
        slot.from = this.#archive
        break
      case 'agree':
        this.#mustNotHaveData(slot)
        process.stage = { kind: 'agreed', bootstrap: decision.bootstrap }
        break
      case 'begin':
        if (process.stage.kind === 'begun') this.#use(slot, process)
        else process.todo.push(...this.#bootstrap(slot, process, decision.bootstrap))
        break
      case 'leave':
        slot.disk = { memory: slot.disk.memory }
        if (process.isMember) return this.#stop(slot, 'ends to start anew')
        process.remembers ??= this.#recall(slot)
        process.stage = { kind: 'empty', plan: this.#planOf(slot), nonce: this.#nonce(slot) }
        break
      case 'join':
        this.#join(slot, decision.clusterId)
    }
    this.#newRound(slot, process)
  }

  /** Checks the disk, not the process's belief, so that a lost memory is found. */
  #mustNotHaveData({ urls, disk: { memory } }: Slot): void {
    if (memory?.hasData === true) throw new Violation(`${urls} bootstraps after it belonged to ${memory.clusterId}`)
  }

  #bootstrap(slot: Slot, process: Process, bootstrap: BootstrapAgreement): (() => void)[] {
    const clusterId = idOf(bootstrap)
    const member = `${clusterId} ${slot.urls}`
    return [
      () => {
        slot.disk = { record: bootstrap, memory: slot.disk.memory }
      },
      () => {
        const members = new Map(bootstrap.initialMembers.map((member) => [member.slot, `${clusterId} ${member.slot}`]))
        if (!this.#clusters.has(clusterId))
          this.#clusters.set(clusterId, { members, token: bootstrap.plan.token, hasHadLeader: false })
        slot.disk = { ...slot.disk, log: { id: ++this.#ids, clusterId, member, isLed: false } }
        process.stage = { kind: 'begun', bootstrap }
      },
    ]
  }

  /** Starts consensus with the log. */
  #use(slot: Slot, process: Process): void {
    const { log } = slot.disk
    if (log === undefined) throw new Error('there is a log')
    const used = this.#used.get(log.member)
    if (used !== undefined && used !== log.id) throw new Violation(`${log.member} came back with another log`)
    this.#used.set(log.member, log.id)
    process.isMember = true
  }

  #join(slot: Slot, clusterId: string): void {
    const cluster = this.#clusters.get(clusterId)
    if (cluster?.token !== slot.process!.token) throw new Violation(`${slot.urls} joins a foreign cluster`)
    if (this.#helperOf(slot, clusterId) === undefined) return
    const member = `${clusterId} ${++this.#ids}`
    cluster.members.set(slot.urls, member)
    slot.disk = { log: { id: ++this.#ids, clusterId, member, isLed: true }, memory: this.#memoryOf(clusterId) }
    slot.process!.stage = { kind: 'led', clusterId, hasLeader: true }
    this.#use(slot, slot.process!)
  }

  /** Returns a member of the cluster that has a leader, and that `slot` reaches. */
  #helperOf(slot: Slot, clusterId: string): Slot | undefined {
    return this.#slots.find(
      (other) =>
        other.disk.log?.clusterId === clusterId &&
        !this.#cut.has(linkOf(slot, other)) &&
        this.#quorumAt(other) !== undefined,
    )
  }

  #membersOf({ log }: Disk): Cluster['members'] | undefined {
    return this.#clusters.get(log?.clusterId ?? '')?.members
  }

  // --- consensus

  /** Members of the cluster that could elect a leader together with the member at `slot`; undefined if too few. */
  #quorumAt(slot: Slot): Slot[] | undefined {
    const { log } = slot.disk
    const cluster = log === undefined ? undefined : this.#clusters.get(log.clusterId)
    if (log === undefined || cluster === undefined || cluster.members.get(slot.urls) !== log.member) return undefined
    const reached = this.#slots.filter(
      (other) =>
        other.process?.isMember === true &&
        cluster.members.get(other.urls) === other.disk.log?.member &&
        !this.#cut.has(linkOf(slot, other)),
    )
    return reached.includes(slot) && reached.length > cluster.members.size / 2 ? reached : undefined
  }

  #elect(slot: Slot): void {
    const quorum = this.#quorumAt(slot)
    if (quorum === undefined) return
    const { clusterId } = slot.disk.log!
    const cluster = this.#clusters.get(clusterId)!
    if (!cluster.hasHadLeader) this.#note(`${clusterId} has a leader at ${slot.urls}`, 'clusters')
    cluster.hasHadLeader = true
    for (const [id, other] of this.#clusters)
      if (other !== cluster && other.hasHadLeader && this.#isAlive(other))
        throw new Violation(`there are two clusters: ${clusterId} and ${id}`)
    const needed = Math.floor(cluster.members.size / 2) + 1
    for (const each of [slot, ...quorum.filter((other) => other !== slot)].slice(0, needed)) {
      each.disk = { ...each.disk, log: { ...each.disk.log!, isLed: true }, memory: this.#memoryOf(clusterId) }
      each.process!.stage = { kind: 'led', clusterId, hasLeader: true }
    }
  }

  /** Reports whether the disks of a majority exist. */
  #isAlive({ members }: Cluster): boolean {
    return this.#disksOf(members).length > members.size / 2
  }

  /** Returns the slots that have the disk of one of the members, mounted or not. */
  #disksOf(members: Cluster['members']): Slot[] {
    return this.#slots.filter(({ disk, unmounted, urls }) =>
      [disk, unmounted ?? {}].some((one) => holds(one, members.get(urls))),
    )
  }

  /** Reports whether all members run, and belong to one cluster. */
  #isComplete(): boolean {
    const members = this.#membersOf(this.#slots[0]!.disk)
    return this.#slots.every(
      ({ urls, disk, process }) => process !== undefined && disk.log?.isLed === true && holds(disk, members?.get(urls)),
    )
  }

  #describe({ urls, process, disk }: Slot): string {
    const seen = process === undefined ? new Map<string, ProbeResult>() : process.seen
    const why = process === undefined ? 'down' : process.stage.kind
    return `${urls} ${why} ${disk.log?.clusterId ?? ''} ${seen.size}`
  }

  #at(urls: PeerUrlsKey): Slot {
    return this.#slots.find((slot) => slot.urls === urls)!
  }

  #note(text: string, count: string): void {
    this.trace.push(text)
    this.counts.set(count, (this.counts.get(count) ?? 0) + 1)
  }
}

/** Ids are hashes, and asked for often. */
const ids = new WeakMap<BootstrapAgreement, string>()
function idOf(bootstrap: BootstrapAgreement): string {
  const id = ids.get(bootstrap) ?? clusterIdOf(bootstrap)
  ids.set(bootstrap, id)
  return id
}

const RETURNED: Disk = {}

const foreignAt = (slot: PeerUrlsKey): ProbeResponse => ({
  name: 'foreign',
  slot,
  stage: { kind: 'led', clusterId: 'f0', hasLeader: true, token: { flag: 'foreign', proven: 'foreign' } },
})

const holds = ({ log }: Disk, member: string | undefined): boolean => member !== undefined && log?.member === member

const linkOf = (a: Slot, b: Slot): string => [a.urls, b.urls].sort().join(' ')

const describe = (decision: FormationDecision): string =>
  'bootstrap' in decision
    ? `${decision.kind} ${idOf(decision.bootstrap)}`
    : `${decision.kind} ${'why' in decision ? decision.why : 'clusterId' in decision ? decision.clusterId : ''}`
