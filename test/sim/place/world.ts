// A world of places where members start, crash, lose their disks, get old ones back and see only some of each other.
// Members decide with the real rules. Consensus is reduced to what matters here: a cluster has a leader when a majority of
// its members run and reach each other, and each member that took part then has data.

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

/** Deviations from the rules, which the simulation has to find. */
export interface Mistakes {
  readonly decide?: (own: Answer, seen: ReadonlyMap<PlaceUrls, Seen>) => Decision
  readonly hasOldNonces?: boolean
  readonly takesPartForAll?: boolean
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
}

interface Process {
  stage: Stage
  /** Consensus runs. */
  isMember: boolean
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
    this.#places = names.map((urls) => ({
      urls,
      disk: {},
      old: undefined,
      process: undefined,
      expected: founders,
      from: '',
      known: new Set(names),
      registered: [],
    }))
  }

  /** Runs with failures, then without. @throws Violation */
  run(steps: number): void {
    for (let i = 0; i < steps; i++) this.#step()
    this.#heal()
    for (let i = 0; i < steps * 4; i++) this.#step()
    this.#mustHaveOneCluster()
  }

  #step(): void {
    const random = this.#random
    const place = random.pick(this.#places)
    if (!this.#isHealed && random.chance(12)) this.#fail(place)
    if (!this.#isHealed && this.#archive !== '' && random.chance(2)) this.#archive = `state ${++this.#ids}`
    const { process } = place
    if (process === undefined) {
      if (this.#isHealed || random.chance(30)) this.#start(place)
      return
    }
    const next = process.todo.shift()
    if (next !== undefined) return next()
    if (process.isMember && random.chance(30)) this.#elect(place)
    if (process.stage.kind === 'led') return
    const [other] = [...process.unasked].sort(() => random.fraction() - 0.5)
    if (other === undefined) this.#decide(place, process)
    else {
      process.unasked.delete(other)
      process.seen.set(other, this.#ask(place, this.#at(other)))
    }
  }

  // --- failures

  #fail(place: Place): void {
    const random = this.#random
    const isAlways = this.#source === 'few' && this.#places.indexOf(place) >= this.#founders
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
      place.disk = { record: place.disk.record }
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
    this.#stop(place, 'gets an old disk back')
    place.disk = old
    place.old = RETURNED
  }

  #heal(): void {
    this.#isHealed = true
    this.#cut.clear()
    for (const place of this.#places) {
      place.known = new Set(this.#places.map(({ urls }) => urls))
      if (place.expected !== this.#founders) this.#stop(place, 'gets the right flags')
    }
  }

  #stop(place: Place, how: string): void {
    this.#note(`${place.urls} ${how}`, how)
    place.process = undefined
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

  #nonce({ urls }: Place): string {
    return this.#mistakes.hasOldNonces === true ? urls : `n${++this.#ids}`
  }

  #planOf({ known, urls, expected: given, from, registered }: Place): Plan {
    const all = this.#source === 'registry' ? registered : this.#places.map((place) => place.urls)
    const founders =
      this.#source === 'records' ? all.filter((other) => known.has(other) || other === urls) : all.slice(0, given)
    const expected = this.#mistakes.takesPartForAll === true ? founders.length : given
    return { token: 't', founders, expected, from }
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
    const listed = this.#listed(place)
    const agreed = 'beginning' in stage ? stage.beginning.founders.map((founder) => founder.place) : []
    for (const urls of [...listed, ...agreed]) if (urls !== place.urls) process.unasked.add(urls)
  }

  #listed(place: Place): readonly PlaceUrls[] {
    if (this.#source === 'registry') return place.registered
    return this.#source === 'records' ? this.#planOf(place).founders : this.#places.map(({ urls }) => urls)
  }

  #ask(asking: Place, asked: Place): Seen {
    if (!asking.known.has(asked.urls)) return { absent: 'no such host' }
    if (this.#cut.has(linkOf(asking, asked))) return { silent: 'i/o timeout' }
    const { process } = asked
    if (process === undefined)
      return this.#source === 'few' || this.#random.chance(50) ? { silent: 'i/o timeout' } : { absent: 'refused' }
    return this.#answerOf(asked, process)
  }

  #answerOf(place: Place, { stage }: Process): Answer {
    const hasLeader = stage.kind === 'led' && this.#quorumAt(place) !== undefined
    return { name: place.urls, place: place.urls, stage: stage.kind === 'led' ? { ...stage, hasLeader } : stage }
  }

  #decide(place: Place, process: Process): void {
    const own = this.#answerOf(place, process)
    const decision = (this.#mistakes.decide ?? decide)(own, new Map(process.seen))
    if (decision.kind !== 'wait' && !process.isMember) this.#note(`${place.urls}: ${describe(decision)}`, decision.kind)
    switch (decision.kind) {
      case 'wait':
        break
      case 'read':
        place.from = this.#archive
        break
      case 'agree':
        process.stage = { kind: 'agreed', beginning: decision.beginning }
        break
      case 'begin':
        if (process.stage.kind === 'begun') this.#use(place, process)
        else process.todo.push(...this.#beginning(place, process, decision.beginning))
        break
      case 'leave':
        place.disk = {}
        if (process.isMember) return this.#stop(place, 'ends to start anew')
        process.stage = { kind: 'empty', plan: this.#planOf(place), nonce: this.#nonce(place) }
        break
      case 'join':
        this.#join(place, decision.clusterId)
    }
    this.#newRound(place, process)
  }

  #beginning(place: Place, process: Process, beginning: Beginning): (() => void)[] {
    const clusterId = idOf(beginning)
    const member = `${clusterId} ${place.urls}`
    return [
      () => {
        place.disk = { record: beginning }
      },
      () => {
        const members = new Map(beginning.founders.map((founder) => [founder.place, `${clusterId} ${founder.place}`]))
        if (!this.#clusters.has(clusterId)) this.#clusters.set(clusterId, { members, hasHadLeader: false })
        place.disk = { record: beginning, log: { id: ++this.#ids, clusterId, member, isLed: false } }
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
    const cluster = this.#clusters.get(clusterId)!
    const helper = this.#places.find(
      (other) => other.disk.log?.clusterId === clusterId && this.#quorumAt(other) !== undefined,
    )
    if (helper === undefined || this.#cut.has(linkOf(place, helper))) return
    const member = `${clusterId} ${++this.#ids}`
    cluster.members.set(place.urls, member)
    place.disk = { log: { id: ++this.#ids, clusterId, member, isLed: true } }
    place.process!.stage = { kind: 'led', clusterId, hasLeader: true }
    this.#use(place, place.process!)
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
      each.disk = { ...each.disk, log: { ...each.disk.log!, isLed: true } }
      each.process!.stage = { kind: 'led', clusterId, hasLeader: true }
    }
  }

  /** Whether the disks of a majority are there. */
  #isAlive({ members }: Cluster): boolean {
    return this.#places.filter(({ disk, urls }) => holds(disk, members.get(urls))).length > members.size / 2
  }

  /** After the failures, all members belong to one cluster, unless a majority of one with data is lost. */
  #mustHaveOneCluster(): void {
    const data = this.#places.flatMap(({ disk }) => (disk.log?.isLed === true ? [disk.log.clusterId] : []))
    const ids = new Set(data)
    if ([...ids].some((id) => !this.#isAlive(this.#clusters.get(id)!))) return this.#note('a majority is lost', 'lost')
    if (ids.size !== 1 || data.length !== this.#places.length)
      throw new Violation(`no progress: ${this.#places.map((place) => this.#describe(place)).join('; ')}`)
    this.#note('all are members', 'healed')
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

const holds = ({ log }: Disk, member: string | undefined): boolean => member !== undefined && log?.member === member

const linkOf = (a: Place, b: Place): string => [a.urls, b.urls].sort().join(' ')

const describe = (decision: Decision): string =>
  'beginning' in decision
    ? `${decision.kind} ${idOf(decision.beginning)}`
    : `${decision.kind} ${'why' in decision ? decision.why : 'clusterId' in decision ? decision.clusterId : ''}`
