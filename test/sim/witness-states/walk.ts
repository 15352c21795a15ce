// Visits every state that a scene can reach, breadth first, so that the first violation has a shortest trace.

import { hexId } from '#src/base/index.ts'
import { type Decision, type Entry, IDS, type Member, type Name, factsOf, newMember } from './member.ts'
import { type Bounds, type Event, Model, type Store, type World } from './world.ts'

/** A change that makes a walk endless must fail, and not fill the memory. */
const STATES_MAX = 30_000

export interface Scene {
  readonly store: Pick<Store, 'isLenient' | 'needsMarks'>
  readonly bounds: Bounds
  /** Leads to the first state of the walk, from one in which A has just been elected. */
  readonly prelude: (play: Prelude) => void
  /** Events that the scene leaves out, to stay small. */
  readonly omits?: RegExp
  readonly hasThird?: boolean
  readonly startsWithThree?: boolean
  readonly slowDisks?: readonly Name[]
  readonly old?: Name
  /** Conditions that some state must meet, or the walk would prove less than it seems to. */
  readonly reaches: Readonly<Record<string, (world: World) => boolean>>
}

export interface Outcome {
  readonly states: number
  readonly unreached: readonly string[]
  /** The violation, and the events that lead to it. */
  readonly violation: string | undefined
  readonly trace: string
}

export class Prelude {
  world: World
  readonly #model: Model

  constructor(model: Model, world: World) {
    this.#model = model
    this.world = world
  }

  /** Plays the events with these texts, whatever the bounds. */
  play(...texts: string[]): void {
    for (const text of texts) {
      const left = { suspicion: 1, timer: 1, election: 1, change: 1, crash: 1, timeout: 1 }
      const event = this.#model.eventsOf({ ...this.world, left }).find((event) => event.text === text)
      if (event === undefined) throw new Error(`the prelude cannot play "${text}"`)
      this.world = acknowledge(event.run())
    }
  }

  /** Lets the members work until nothing changes, without the events that match `withheld`. */
  settle(withheld?: RegExp): void {
    for (let before = ''; before !== (before = keyOf(this.#model, this.world));)
      for (const { text } of this.#model.eventsOf({ ...this.world, left: {} }))
        if (withheld?.test(text) !== true && this.#model.eventsOf(this.world).some((event) => event.text === text))
          this.play(text)
  }

  change(name: Name, change: (member: Member) => unknown): void {
    const member = this.world.members.find((member) => member.name === name)!
    this.world = this.#model.react(this.world, member, String(change), change)
  }
}

/** With `onlySafety`, a needless refusal to serve is no violation. */
export function walk(scene: Scene, rules: Decision, onlySafety = false): Outcome {
  const model = new Model(rules)
  const first = begin(scene, model)
  const unreached = new Map(Object.entries(scene.reaches))
  const keys = new Set([keyOf(model, first)])
  const queue: Visit[] = [{ world: first }]
  for (const visit of queue) {
    for (const event of model.eventsOf(visit.world)) {
      if (scene.omits?.test(event.text) === true) continue
      const world = acknowledge(event.run())
      const { size } = keys
      if (keys.add(keyOf(model, world)).size === size) continue
      if (size > STATES_MAX) return { states: size, unreached: [], violation: 'too many states', trace: '' }
      queue.push({ world, text: event.text, before: visit })
      const hasDeleted = world.left.deletion !== scene.bounds.deletion
      const violation = unsafe(world) ?? (onlySafety ? undefined : refusal(world, rules, hasDeleted))
      if (violation !== undefined) return { states: size, unreached: [], violation, trace: traceOf(queue.at(-1)!) }
      for (const [name, isReached] of unreached) if (isReached(world)) unreached.delete(name)
    }
  }
  return { states: keys.size, unreached: [...unreached.keys()], violation: undefined, trace: '' }
}

interface Visit {
  readonly world: World
  readonly text?: Event['text']
  readonly before?: Visit
}

function begin(scene: Scene, model: Model): World {
  const names: Name[] = scene.hasThird ? ['A', 'B', 'C'] : ['A', 'B']
  const members = names.map((name) =>
    newMember(name, {
      hasSlowDisk: scene.slowDisks?.includes(name) === true,
      isOld: scene.old === name,
      voters: scene.startsWithThree ? 3 : 2,
    }),
  )
  const stores = [0, 1].map(() => ({ ...scene.store, record: undefined, marks: {} }))
  const prelude = new Prelude(model, { members, stores, late: [], acknowledged: [], left: {} })
  prelude.play('A is elected by B')
  scene.prelude(prelude)
  return { ...prelude.world, left: scene.bounds }
}

function keyOf({ instances }: Model, { members, stores, late, acknowledged, left }: World): string {
  return [...members, stores, late, acknowledged, left].map((part) => instances.numberOf(part)).join()
}

function acknowledge(world: World): World {
  const leader = world.members.find(({ role, committed }) => role === 'leader' && committed > world.acknowledged.length)
  // A leader that has lost entries must not replace the evidence.
  if (leader === undefined || !has(leader, world.acknowledged)) return world
  return { ...world, acknowledged: leader.log.slice(0, leader.committed) }
}

/** Two entries with the same index and term follow the same entries. */
const has = ({ log }: Member, entries: readonly Entry[]): boolean =>
  log[entries.length - 1]?.term === entries.at(-1)?.term

function unsafe({ members, acknowledged }: World): string | undefined {
  if (members.filter(({ isAlone }) => isAlone).length > 1) return 'two members serve alone'
  for (const m of members) {
    if (m.role !== 'leader') continue
    // A crash would let it lead this term again, with other entries at the same indexes.
    if (m.syncedTerm < m.term) return `${m.name} leads a term that its disk lacks`
    // A leader that is not alone needs a response for each read, and gets none from a member of a later term.
    const serves = m.isAlone || members.some((other) => other !== m && other.term <= m.term && mayConfirm(m, other))
    if (serves && !has(m, acknowledged)) return `${m.name} serves without an acknowledged write`
  }
  return undefined
}

const mayConfirm = (leader: Member, other: Member): boolean => other.name !== 'C' || leader.voters === 3

/** No disk is reverted here, so nothing but a deletion may keep a member from claiming a free record. */
function refusal({ members, stores }: World, rules: Decision, hasDeleted: boolean): string | undefined {
  const lost = members.find((m) => m.startCheck === 'waiting' && m.seen && rules.stateOf(factsOf(m)) === 'lost entries')
  if (lost !== undefined) return `needless refusal: ${lost.name} takes its log for an old copy`
  const { record, marks } = stores[0]!
  if (hasDeleted || record?.holder !== 'free' || record.marks === undefined) return undefined
  const isNamed = [IDS.A, IDS.B].map(hexId).every((id) => record.marks![id] === marks[id])
  return isNamed ? undefined : 'needless refusal: a free record names an outdated mark'
}

function traceOf(last: Visit): string {
  const lines: string[] = []
  for (let visit: Visit | undefined = last; visit !== undefined; visit = visit.before) {
    const { members, stores } = visit.world
    const { record } = stores[0]!
    const states = members.map(
      (m) =>
        `${m.name}: ${m.isAlone ? 'alone' : m.role} in term ${m.term}, log ${m.log.map(({ term }) => term).join('')}`,
    )
    const holder = members.find(({ name }) => IDS[name] === record?.holder)?.name ?? record?.holder ?? 'missing'
    lines.unshift(`${(visit.text ?? 'at first').padEnd(40)} record ${String(holder).padEnd(7)}  ${states.join('; ')}`)
  }
  return lines.join('\n')
}
