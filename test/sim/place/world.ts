// A world of places where members start, crash, lose their disks, get old ones back and see only some of each other.
// Volumes are unmounted and come back, and a foreign cluster takes over addresses. Members decide with the real rules.
// Consensus is reduced to what matters here: a cluster has a leader when a majority of its members run and reach each
// other, and each member that took part then has data. After the failures an operator follows docs/operating/lost-majority.md.

import { seededRandom, type SeededRandom } from '#src/base/testing.js'
import {
  type Answer,
  type Beginning,
  type Decision,
  type PlaceUrls,
  type Plan,
  type Seen,
  type Stage,
  UNREAD,
  clusterIdOf,
  decide,
} from '#src/server/bootstrap/formation/beginning.js'
import { isBinding } from '#src/server/bootstrap/formation/cluster-record.js'
import type { ClusterRecord } from '#src/server/bootstrap/formation/texts.js'

/** Deviations from the rules, which the simulation has to find. */
export interface Mistakes {
  readonly decide?: (own: Answer, seen: ReadonlyMap<PlaceUrls, Seen>) => Decision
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
  readonly record?: Beginning | undefined
  readonly log?: Log | undefined
  /** `member/cluster.json`. */
  readonly memory?: Omit<ClusterRecord, 'removals'> | undefined
}

interface Process {
  stage: Stage
  /** Consensus runs. */
  isMember: boolean
  readonly token: string
  readonly onlyJoins: boolean
  remembers: string | undefined
  /** Answers of the current round. */
  readonly seen: Map<PlaceUrls, Seen>
  /** Places that were not asked in this round. */
  readonly unasked: Set<PlaceUrls>
  /** Steps of a decision that are not done. */
  readonly todo: (() => void)[]
}

interface Place {
  readonly urls: PlaceUrls
  disk: Disk
  old: Disk | undefined
  /** The volume while it is not mounted; `disk` is then the directory below it. */
  unmounted: Disk | undefined
  /** A member of a foreign cluster has the address, and this place's member does not run. */
  isForeign: boolean
  /** The operator keeps the member stopped. */
  isHeld: boolean
  process: Process | undefined
  /** Value of --quorate-expect, which an operator may change before a start. */
  expected: number
  /** State of the archive that the process has read. */
  from: string
  /** Places whose names this one resolves. */
  known: ReadonlySet<PlaceUrls>
  /** Contents of the registry when this member last read it. */
  registered: readonly PlaceUrls[]
}

interface Cluster {
  /** Member id by place. */
  readonly members: Map<PlaceUrls, string>
  readonly token: string
  hasHadLeader: boolean
}

export class Violation extends Error {
  override readonly name = 'Violation'
}

/**
 * list: the same list for all; names may be unknown for a while.
 * records: the list is what is known.
 * registry: members register when they start without data; the first ones are the founders.
 * few: fewer founders than other members, which always answer or are silent, but are never taken for absent.
 */
export type Source = 'list' | 'records' | 'registry' | 'few'

export class World {
  readonly counts = new Map<string, number>()
  readonly trace: string[] = []
  readonly #random: SeededRandom
  readonly #mistakes: Mistakes
  readonly #source: Source
  readonly #places: readonly Place[]
  readonly #founders: number
  readonly #clusters = new Map<string, Cluster>()
  /** Log that was used under each member id. */
  readonly #used = new Map<string, number>()
  readonly #cut = new Set<string>()
  /** Newest state of the archive that a cluster begins with; empty without one. */
  #archive: string
  readonly #registry: PlaceUrls[] = []
  /** A listed address that belongs to a foreign cluster for good; undefined without one. */
  readonly #stray: PlaceUrls | undefined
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
    this.#source = random.pick(['list', 'records', 'registry', 'few'] as const)
    const founders = this.#source === 'few' ? 1 + random.below(2) : 1 + random.below(5)
    const more = this.#source === 'records' ? 0 : this.#source === 'few' ? founders + 1 : random.below(founders + 1)
    const names = Array.from({ length: founders + more }, (_, i) => `http://m${i}:2380`)
    this.#founders = founders
    this.#archive = random.chance(30) ? 'a state' : ''
    this.#stray = this.#source === 'list' && random.chance(30) ? 'http://stray:2380' : undefined
    this.#takesAdvice = random.chance(40)
    this.#places = names.map((urls) => ({
      urls,
      disk: {},
      old: undefined,
      unmounted: undefined,
      isForeign: false,
      isHeld: false,
      process: undefined,
      expected: founders,
      from: '',
      known: new Set(names),
      registered: [],
    }))
  }

  /** Runs with failures, then without. @throws Violation */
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
      throw new Violation(`no progress: ${this.#places.map((place) => this.#describe(place)).join('; ')}`)
  }

  #steps(count: number): void {
    for (let i = 0; i < count && !(this.#isHealed && i % 50 === 0 && this.#isComplete()); i++) this.#step()
  }

  #step(): void {
    const random = this.#random
    const place = random.pick(this.#places)
    if (!this.#isHealed && random.chance(12)) this.#fail(place)
    if (!this.#isHealed && this.#archive !== '' && random.chance(2)) this.#archive = `state ${++this.#ids}`
    const { process } = place
    if (process === undefined) {
      if (!place.isHeld && !place.isForeign && (this.#isHealed || random.chance(30))) this.#start(place)
      return
    }
    const next = process.todo.shift()
    if (next !== undefined) return next()
    if (process.isMember && random.chance(30)) this.#elect(place)
    if (place.disk.log !== undefined && random.chance(30) && this.#hearsOfRemoval(place)) return this.#setAside(place)
    if (process.stage.kind === 'led') return
    const [other] = [...process.unasked].sort(() => random.fraction() - 0.5)
    if (other === undefined) this.#decide(place, process)
    else {
      process.unasked.delete(other)
      process.seen.set(other, other === this.#stray ? foreignAt(other) : this.#ask(place, this.#at(other)))
    }
  }

  // --- failures

  #fail(place: Place): void {
    const random = this.#random
    const isAlways = this.#source === 'few' && this.#places.indexOf(place) >= this.#founders
    if (place.isForeign || place.unmounted !== undefined) return this.#giveBack(place)
    if (this.#state === 'join' && random.chance(10)) return this.#unmount(random.chance(50) ? this.#places : [place])
    if (!isAlways && random.chance(3)) {
      this.#stop(place, 'loses its address')
      place.isForeign = true
      return
    }
    const kind = random.below(100)
    if (kind < 35) {
      if (!isAlways) this.#stop(place, 'crashes')
    } else if (kind < 50) {
      if (isAlways) return
      this.#stop(place, 'loses its disk')
      place.disk = {}
    } else if (kind < 53) {
      if (isAlways) return
      this.#stop(place, 'loses its log')
      place.disk = { ...place.disk, log: undefined }
    } else if (kind < 60) place.old = place.disk
    else if (kind < 63) this.#putBack(place)
    else if (kind < 80) {
      const other = random.pick(this.#places)
      const link = linkOf(place, other)
      if (this.#cut.has(link)) this.#cut.delete(link)
      else this.#cut.add(link)
    } else if (this.#source !== 'few') {
      const share = random.pick([0.5, 1])
      place.known = new Set(this.#places.filter(() => random.fraction() < share).map(({ urls }) => urls))
    }
  }

  /** Old disks of a majority are a restored cluster, which nobody can tell from a living one. */
  #putBack(place: Place): void {
    const { old } = place
    if (old === undefined || this.#places.some((other) => other !== place && other.old === RETURNED)) return
    const members = this.#membersOf(old)
    const isMajority =
      members !== undefined && this.#disksOf(members).filter((other) => other !== place).length + 1 > members.size / 2
    if (isMajority && [...this.#clusters.keys()].at(-1) !== old.log?.clusterId) return
    this.#stop(place, 'gets an old disk back')
    place.disk = old
    place.old = RETURNED
  }

  #unmount(places: readonly Place[]): void {
    for (const place of places) {
      this.#stop(place, 'loses its volume')
      place.unmounted ??= place.disk
      place.disk = {}
    }
  }

  /** Returns the place's address and volume to it. */
  #giveBack(place: Place): void {
    place.isForeign = false
    if (place.unmounted === undefined) return
    this.#stop(place, 'gets its volume back')
    place.disk = place.unmounted
    place.unmounted = undefined
  }

  #heal(): void {
    this.#isHealed = true
    this.#cut.clear()
    for (const place of this.#places) {
      place.known = new Set(this.#places.map(({ urls }) => urls))
      this.#giveBack(place)
      if (place.expected !== this.#founders) this.#stop(place, 'gets the right flags')
    }
  }

  #stop(place: Place, how: string): void {
    this.#note(`${place.urls} ${how}`, how)
    place.process = undefined
  }

  // --- the operator

  /** Does what docs/operating/lost-majority.md says, and nothing for a cluster that has its majority and no rival's data. */
  #operate(steps: number): void {
    const withData = this.#places.filter(({ disk }) => disk.log?.isLed === true)
    const living = withData.find(({ disk }) => this.#isAlive(this.#clusters.get(disk.log!.clusterId)!))
    const survivor = living ?? withData.find(({ urls, disk }) => holds(disk, this.#membersOf(disk)?.get(urls)))
    if (survivor === undefined) return this.#startAnew(steps)
    const { clusterId, member } = survivor.disk.log!
    const others = this.#places.filter(({ disk }) => disk.log !== undefined && disk.log.clusterId !== clusterId)
    if (living !== undefined) {
      const rivals = others.filter(({ disk }) => disk.log!.isLed)
      this.#note('the majority is there', rivals.length === 0 ? 'healed' : 'rivals')
      for (const place of rivals) this.#wipe(place)
      return this.#steps(steps * 2)
    }
    this.#note(`the operator continues with ${survivor.urls}`, 'runbook')
    const left = this.#places.filter(({ disk }) => disk.log !== undefined)
    for (const place of left) {
      this.#stop(place, 'is stopped')
      place.isHeld = true
    }
    for (const place of this.#places) if (this.#random.chance(50)) this.#stop(place, 'is restarted')
    this.#steps(steps)
    const { members } = this.#clusters.get(clusterId)!
    members.clear()
    members.set(survivor.urls, member)
    survivor.isHeld = false
    this.#steps(steps / 2)
    for (const place of others) this.#wipe(place)
    for (const place of left) place.isHeld = false
    this.#steps(steps * 2)
  }

  /** Gives up a cluster of which no usable data is left. Without such a cluster the members need no help. */
  #startAnew(steps: number): void {
    const isLost = this.#places.some(({ disk: { memory, log } }) =>
      [memory, log].some((of) => this.#clusters.get(of?.clusterId ?? '')?.hasHadLeader),
    )
    if (!isLost && this.#state === 'auto') return
    const hasNewToken = this.#random.chance(50)
    this.#note('the operator starts anew', hasNewToken ? 'new token' : 'new directories')
    this.#state = 'auto'
    if (hasNewToken) this.#token = 'anew'
    for (const place of this.#places) {
      if (hasNewToken && place.disk.log === undefined) this.#stop(place, 'gets another token')
      else this.#wipe(place)
    }
    this.#steps(steps * 2)
  }

  #wipe(place: Place): void {
    this.#stop(place, 'is wiped')
    place.disk = {}
  }

  // --- members

  #start(place: Place): void {
    const { record, log } = place.disk
    const isOther = this.#source === 'list' && !this.#isHealed && this.#random.chance(10)
    place.expected = Math.min(this.#founders + (isOther ? 1 : 0), this.#places.length)
    place.from = this.#archive === '' ? '' : UNREAD
    place.registered = []
    const process: Process = {
      stage: { kind: 'empty', plan: this.#planOf(place), nonce: this.#nonce(place) },
      isMember: false,
      token: this.#token,
      onlyJoins: this.#state === 'join',
      remembers: log?.isLed === true ? undefined : this.#recall(place),
      seen: new Map(),
      unasked: new Set(),
      todo: [],
    }
    place.process = process
    if (log !== undefined) {
      const isOfRecord = record !== undefined && idOf(record) === log.clusterId
      if (isOfRecord && !log.isLed) process.stage = { kind: 'begun', beginning: record }
      else {
        process.stage = { kind: 'led', clusterId: log.clusterId, hasLeader: false }
        this.#use(place, process)
      }
    }
    this.#newRound(place, process)
    this.#note(`${place.urls} starts as ${process.stage.kind}`, `starts as ${process.stage.kind}`)
  }

  /** Returns the cluster that a member without data remembers. */
  #recall(place: Place): string | undefined {
    const { memory } = place.disk
    if (memory === undefined || !isBinding(memory, this.#token)) return undefined
    if (this.#mistakes.forgetsAtRestart === true) return undefined
    if (memory.hasData && this.#mistakes.forgetsWithData === true) return undefined
    place.disk = { ...place.disk, memory: { ...memory, flag: this.#token, hasData: false } }
    return memory.clusterId
  }

  #hearsOfRemoval(place: Place): boolean {
    const { clusterId, member } = place.disk.log!
    if (this.#membersOf(place.disk)?.get(place.urls) === member) return false
    return this.#helperOf(place, clusterId) !== undefined
  }

  /** The record of the rebuild names the cluster where `cluster.json` does not. */
  #setAside(place: Place): void {
    this.#stop(place, 'sets its data aside')
    place.disk = { memory: this.#memoryOf(place.disk.log!.clusterId) }
  }

  #memoryOf(clusterId: string): Disk['memory'] {
    return { clusterId, flag: this.#token, proven: this.#clusters.get(clusterId)!.token, hasData: true }
  }

  #nonce({ urls }: Place): string {
    return this.#mistakes.hasOldNonces === true ? urls : `n${++this.#ids}`
  }

  #planOf({ known, urls, expected: given, from, registered }: Place): Plan {
    const all = this.#source === 'registry' ? registered : this.#places.map((place) => place.urls)
    const founders =
      this.#source === 'records' ? all.filter((other) => known.has(other) || other === urls) : all.slice(0, given)
    const expected = this.#mistakes.takesPartForAll === true ? founders.length : given
    return { token: this.#token, founders, expected, from }
  }

  #newRound(place: Place, process: Process): void {
    const { stage } = process
    if (this.#source === 'registry' && stage.kind !== 'led' && (this.#isHealed || this.#random.chance(30))) {
      if (!this.#registry.includes(place.urls)) this.#registry.push(place.urls)
      place.registered = [...this.#registry]
    }
    if (stage.kind === 'empty') {
      if (place.from !== this.#archive && this.#random.chance(30)) place.from = UNREAD
      const plan = this.#planOf(place)
      if (plan.founders.join() !== stage.plan.founders.join() || plan.from !== stage.plan.from)
        process.stage = { kind: 'empty', plan, nonce: this.#nonce(place) }
    }
    process.seen.clear()
    // A log belongs to its founders, whatever the flags say.
    const listed = stage.kind === 'begun' ? [] : this.#listed(place)
    const agreed = 'beginning' in stage ? stage.beginning.founders.map((founder) => founder.place) : []
    for (const urls of [...listed, ...agreed]) if (urls !== place.urls) process.unasked.add(urls)
  }

  #listed(place: Place): readonly PlaceUrls[] {
    if (this.#source === 'registry') return place.registered
    if (this.#source === 'records') return this.#planOf(place).founders
    return [...this.#places.map(({ urls }) => urls), ...(this.#stray === undefined ? [] : [this.#stray])]
  }

  #ask(asking: Place, asked: Place): Seen {
    if (!asking.known.has(asked.urls)) return { absent: 'no such host' }
    if (this.#cut.has(linkOf(asking, asked))) return { silent: 'i/o timeout' }
    if (asked.isForeign) return foreignAt(asked.urls)
    if (asked.isHeld) return { absent: 'refused' }
    const { process } = asked
    if (process === undefined)
      return this.#source === 'few' || this.#random.chance(50) ? { silent: 'i/o timeout' } : { absent: 'refused' }
    return this.#answerOf(asked, process)
  }

  #answerOf(place: Place, { stage, token, remembers, onlyJoins }: Process): Answer {
    const { urls } = place
    if (stage.kind !== 'led') return { name: urls, place: urls, stage, remembers, onlyJoins }
    const hasLeader = this.#quorumAt(place) !== undefined
    // Members that joined may not have learned the proof yet.
    const proven = place.disk.record === undefined ? undefined : this.#clusters.get(stage.clusterId)!.token
    return { name: urls, place: urls, stage: { ...stage, hasLeader, token: { flag: token, proven } } }
  }

  #decide(place: Place, process: Process): void {
    const own = this.#answerOf(place, process)
    const decision = (this.#mistakes.decide ?? decide)(own, new Map(process.seen))
    if (decision.kind !== 'wait' && !process.isMember) this.#note(`${place.urls}: ${describe(decision)}`, decision.kind)
    switch (decision.kind) {
      case 'wait':
        break
      case 'remember': {
        const { clusterId, proven } = decision
        place.disk = { ...place.disk, memory: { clusterId, flag: process.token, proven, hasData: false } }
        process.remembers = clusterId
        return this.#decide(place, process)
      }
      case 'read':
        place.from = this.#archive
        break
      case 'agree':
        this.#mustNotHaveData(place)
        process.stage = { kind: 'agreed', beginning: decision.beginning }
        break
      case 'begin':
        if (process.stage.kind === 'begun') this.#use(place, process)
        else process.todo.push(...this.#beginning(place, process, decision.beginning))
        break
      case 'leave':
        place.disk = { memory: place.disk.memory }
        if (process.isMember) return this.#stop(place, 'ends to start anew')
        process.remembers ??= this.#recall(place)
        process.stage = { kind: 'empty', plan: this.#planOf(place), nonce: this.#nonce(place) }
        break
      case 'join':
        this.#join(place, decision.clusterId)
    }
    this.#newRound(place, process)
  }

  /** Checks the disk, not the process's belief, so that a lost memory is found. */
  #mustNotHaveData({ urls, disk: { memory } }: Place): void {
    if (memory?.hasData === true) throw new Violation(`${urls} bootstraps after it belonged to ${memory.clusterId}`)
  }

  #beginning(place: Place, process: Process, beginning: Beginning): (() => void)[] {
    const clusterId = idOf(beginning)
    const member = `${clusterId} ${place.urls}`
    return [
      () => {
        place.disk = { record: beginning, memory: place.disk.memory }
      },
      () => {
        const members = new Map(beginning.founders.map((founder) => [founder.place, `${clusterId} ${founder.place}`]))
        if (!this.#clusters.has(clusterId))
          this.#clusters.set(clusterId, { members, token: beginning.plan.token, hasHadLeader: false })
        place.disk = { ...place.disk, log: { id: ++this.#ids, clusterId, member, isLed: false } }
        process.stage = { kind: 'begun', beginning }
      },
    ]
  }

  /** Starts consensus with the log. */
  #use(place: Place, process: Process): void {
    const { log } = place.disk
    if (log === undefined) throw new Error('there is a log')
    const used = this.#used.get(log.member)
    if (used !== undefined && used !== log.id) throw new Violation(`${log.member} came back with another log`)
    this.#used.set(log.member, log.id)
    process.isMember = true
  }

  #join(place: Place, clusterId: string): void {
    const cluster = this.#clusters.get(clusterId)
    if (cluster?.token !== place.process!.token) throw new Violation(`${place.urls} joins a foreign cluster`)
    if (this.#helperOf(place, clusterId) === undefined) return
    const member = `${clusterId} ${++this.#ids}`
    cluster.members.set(place.urls, member)
    place.disk = { log: { id: ++this.#ids, clusterId, member, isLed: true }, memory: this.#memoryOf(clusterId) }
    place.process!.stage = { kind: 'led', clusterId, hasLeader: true }
    this.#use(place, place.process!)
  }

  /** Returns a member of the cluster that has a leader, and that `place` reaches. */
  #helperOf(place: Place, clusterId: string): Place | undefined {
    return this.#places.find(
      (other) =>
        other.disk.log?.clusterId === clusterId &&
        !this.#cut.has(linkOf(place, other)) &&
        this.#quorumAt(other) !== undefined,
    )
  }

  #membersOf({ log }: Disk): Cluster['members'] | undefined {
    return this.#clusters.get(log?.clusterId ?? '')?.members
  }

  // --- consensus

  /** Members of the cluster that could elect a leader together with the member at `place`; undefined if too few. */
  #quorumAt(place: Place): Place[] | undefined {
    const { log } = place.disk
    const cluster = log === undefined ? undefined : this.#clusters.get(log.clusterId)
    if (log === undefined || cluster === undefined || cluster.members.get(place.urls) !== log.member) return undefined
    const reached = this.#places.filter(
      (other) =>
        other.process?.isMember === true &&
        cluster.members.get(other.urls) === other.disk.log?.member &&
        !this.#cut.has(linkOf(place, other)),
    )
    return reached.includes(place) && reached.length > cluster.members.size / 2 ? reached : undefined
  }

  #elect(place: Place): void {
    const quorum = this.#quorumAt(place)
    if (quorum === undefined) return
    const { clusterId } = place.disk.log!
    const cluster = this.#clusters.get(clusterId)!
    if (!cluster.hasHadLeader) this.#note(`${clusterId} has a leader at ${place.urls}`, 'clusters')
    cluster.hasHadLeader = true
    for (const [id, other] of this.#clusters)
      if (other !== cluster && other.hasHadLeader && this.#isAlive(other))
        throw new Violation(`there are two clusters: ${clusterId} and ${id}`)
    const needed = Math.floor(cluster.members.size / 2) + 1
    for (const each of [place, ...quorum.filter((other) => other !== place)].slice(0, needed)) {
      each.disk = { ...each.disk, log: { ...each.disk.log!, isLed: true }, memory: this.#memoryOf(clusterId) }
      each.process!.stage = { kind: 'led', clusterId, hasLeader: true }
    }
  }

  /** Whether the disks of a majority exist. */
  #isAlive({ members }: Cluster): boolean {
    return this.#disksOf(members).length > members.size / 2
  }

  /** Returns the places that have the disk of one of the members, mounted or not. */
  #disksOf(members: Cluster['members']): Place[] {
    return this.#places.filter(({ disk, unmounted, urls }) =>
      [disk, unmounted ?? {}].some((one) => holds(one, members.get(urls))),
    )
  }

  /** Whether all members run, and belong to one cluster. */
  #isComplete(): boolean {
    const members = this.#membersOf(this.#places[0]!.disk)
    return this.#places.every(
      ({ urls, disk, process }) => process !== undefined && disk.log?.isLed === true && holds(disk, members?.get(urls)),
    )
  }

  #describe({ urls, process, disk }: Place): string {
    const seen = process === undefined ? new Map<string, Seen>() : process.seen
    const why = process === undefined ? 'down' : process.stage.kind
    return `${urls} ${why} ${disk.log?.clusterId ?? ''} ${seen.size}`
  }

  #at(urls: PlaceUrls): Place {
    return this.#places.find((place) => place.urls === urls)!
  }

  #note(text: string, count: string): void {
    this.trace.push(text)
    this.counts.set(count, (this.counts.get(count) ?? 0) + 1)
  }
}

/** Ids are hashes, and asked for often. */
const ids = new WeakMap<Beginning, string>()
function idOf(beginning: Beginning): string {
  const id = ids.get(beginning) ?? clusterIdOf(beginning)
  ids.set(beginning, id)
  return id
}

const RETURNED: Disk = {}

const foreignAt = (place: PlaceUrls): Answer => ({
  name: 'foreign',
  place,
  stage: { kind: 'led', clusterId: 'f0', hasLeader: true, token: { flag: 'foreign', proven: 'foreign' } },
})

const holds = ({ log }: Disk, member: string | undefined): boolean => member !== undefined && log?.member === member

const linkOf = (a: Place, b: Place): string => [a.urls, b.urls].sort().join(' ')

const describe = (decision: Decision): string =>
  'beginning' in decision
    ? `${decision.kind} ${idOf(decision.beginning)}`
    : `${decision.kind} ${'why' in decision ? decision.why : 'clusterId' in decision ? decision.clusterId : ''}`
