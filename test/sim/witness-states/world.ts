// The states and events of the exhaustive check of the witness: members, their store, and the writes on their way.
//
// Any event may come next, or never. So a partition, a frozen member and a lost message need no events of their own.
//
// Simpler than the product:
// - A message of Raft and its response are one event, and so is an election. The seeds of raft-witness.test.ts delay them.
// - A response travels only for a claim, or a write of a member that is alone. Others come at once, or time out.
// - A read sees the record and the marks at one moment. A ticket is stored and confirmed at one moment.
// - No commit index is lost, and there are no snapshots, old copies of disks, forced members or other clusters.

import { hexId } from '#src/base/index.ts'
import type { Marks, RecordRead, WitnessRecord, WitnessRequest, WitnessResponse } from '#src/core/raft/index.ts'
import {
  type Decision,
  type Entry,
  type Member,
  type Name,
  advance,
  append,
  applyChange,
  become,
  changedAt,
  erase,
  lastTermOf,
  mayCampaign,
  onNote,
  onResponse,
  restart,
  shownTicket,
  sync,
  votersOf,
} from './member.ts'

/** Events that need a bound. All others are a member's own work, and end by themselves. */
type Bounded =
  | 'suspicion'
  | 'trust'
  | 'timer'
  | 'write'
  | 'election'
  | 'change'
  | 'crash'
  | 'timeout'
  | 'repeat'
  | 'deletion'
export type Bounds = Readonly<Partial<Record<Bounded, number>>>

export interface Store {
  /** Whether it accepts any ETag for a missing object, and whether the members know that. */
  readonly isLenient: boolean
  readonly needsMarks: boolean
  readonly record: WitnessRecord | undefined
  readonly marks: Marks
}

type Write = Extract<WitnessRequest, { kind: 'swap' | 'mark' }> & { readonly content?: number }

export interface World {
  readonly members: readonly Member[]
  readonly stores: readonly Store[]
  /** Writes that nobody waits for. They may land at any time. */
  readonly late: readonly { readonly bucket: number; readonly write: Write }[]
  /** The longest log that a leader has committed. Each entry counts as an acknowledged write. */
  readonly acknowledged: readonly Entry[]
  readonly left: Bounds
}

export interface Event {
  readonly text: string
  readonly cost: Bounded | undefined
  readonly run: () => World
}

/** Gives equal values one instance and one number, which makes states cheap to compare and to keep. */
class Instances {
  readonly #byText = new Map<string, object>()
  readonly #numbers = new Map<object, number>()

  of<T extends object>(value: T): T {
    if (this.#numbers.has(value)) return value
    let text = ''
    for (const key in value) {
      const field = value[key]
      if (field !== undefined && field !== false)
        text += `${key}:${typeof field === 'object' ? this.numberOf(field!) : String(field)},`
    }
    if (Array.isArray(value)) text += '[]'
    const instance = this.#byText.getOrInsert(text, value)
    if (instance === value) this.#numbers.set(value, this.#numbers.size)
    return instance as T
  }

  numberOf(value: object): number {
    return this.#numbers.get(value) ?? this.#numbers.get(this.of(value))!
  }
}

export class Model {
  readonly rules: Decision
  readonly instances = new Instances()
  readonly #shownTickets = new Map<Member, number>()
  readonly #reactions = new Map<Member, Map<string | number, Member>>()

  constructor(rules: Decision) {
    this.rules = rules
  }

  eventsOf(world: World): Event[] {
    const events: Event[] = []
    const add: Add = (text, cost, run) => {
      if (cost === undefined) events.push({ text, cost, run })
      else if (world.left[cost]! > 0) {
        const spend = () => this.instances.of({ ...world.left, [cost]: world.left[cost]! - 1 })
        events.push({ text, cost, run: () => ({ ...run(), left: spend() }) })
      }
    }
    for (const member of world.members) {
      this.#addOwn(world, member, add)
      if (member.pending !== undefined) this.#addRequests(world, member, add)
      for (const other of world.members) {
        const isHeard = other.startCheck !== 'waiting' && member.startCheck !== 'waiting'
        if (other !== member && isHeard && votersOf(member).includes(other.name))
          this.#addRaft(world, member, other, add)
      }
    }
    for (const one of world.late) {
      const late = () => world.late.filter((other) => other !== one)
      add('a late write arrives', undefined, () => this.#write({ ...world, late: late() }, one.bucket, one.write)[0])
    }
    const [store] = world.stores as [Store]
    const remove = (text: string, change: Partial<Store>): void =>
      add(text, 'deletion', () => this.#withStore(world, 0, change))
    if (store.record !== undefined) remove('the record is deleted', { record: undefined })
    if (store.needsMarks) remove('all objects are deleted', { record: undefined, marks: {} })
    for (const id of Object.keys(store.marks))
      if (store.marks[id]) remove(`mark ${id} is deleted`, { marks: { ...store.marks, [id]: undefined } })
    return events
  }

  #addOwn(world: World, m: Member, add: Add): void {
    const own = (what: string, cost: Bounded | undefined, change: (m: Member) => unknown): void =>
      add(`${m.name} ${what}`, cost, () => this.react(world, m, what, change))
    if (m.stable < m.log.length || m.syncedTerm < m.term) own('syncs', undefined, sync)
    if (m.applied < m.committed) own('applies the change of voters', undefined, applyChange)
    if (m.role === 'leader') own('takes a write', 'write', (m) => append(m))
    if (m.role === 'leader' && !m.isAlone && changedAt(m) <= m.applied)
      own(m.voters === 2 ? 'adds C' : 'removes C', 'change', (m) => append(m, m.voters === 2 ? 3 : 2))
    if (m.name === 'C') return
    if (m.suspects) own('trusts its partner again', 'trust', (m) => (m.suspects = false))
    else if (m.isAlone) own('takes its partner to be back', 'trust', (m) => (m.isPartnerBack = true))
    else own('suspects its partner', 'suspicion', (m) => (m.suspects = true))
    if (m.startCheck === 'waiting') own('stops waiting for the first read', 'timer', (m) => (m.isStartOverdue = true))
    if (!m.isPollDue) own('is due to read', 'timer', (m) => (m.isPollDue = true))
    if (!m.isWriteDue) own('is due to write', 'timer', (m) => (m.isWriteDue = true))
    own('restarts', 'crash', restart)
  }

  #addRequests(world: World, m: Member, add: Add): void {
    const { request, step } = m.pending!
    const what = `the ${step} of ${m.name}`
    const deliver = (world: World, response: WitnessResponse, isServed = true): World => {
      const key = typeof response === 'object' ? this.instances.numberOf(response) : response
      const next = withMember(
        world,
        m,
        this.#after(m, key, (m) => (onResponse(m, response, this.rules), advance(m, this.rules))),
      )
      return isServed ? next : this.#withLate(next, m)
    }
    // A read or a save that fails is only made again.
    if (request.kind === 'save') return add(`${m.name} stores its ticket`, undefined, () => deliver(world, 'done'))
    if (request.kind === 'read') return add(`${what} arrives`, undefined, () => deliver(world, this.#read(world, m)))
    add(`${what} times out`, 'timeout', () => deliver(world, 'failed', m.response !== undefined))
    if (m.response !== undefined) return add(`${what} returns`, undefined, () => deliver(world, 'done'))
    const serve = (): World => {
      const [next, response] = this.#write(world, m.bucket, request)
      if ((step !== 'claim' && !m.isAlone) || response === 'failed') return deliver(next, response)
      return withMember(
        next,
        m,
        this.#after(m, 'landed', (m) => (m.response = 'done')),
      )
    }
    add(`${what} arrives`, undefined, serve)
    add(`${what} arrives, and is repeated`, 'repeat', () => this.#withLate(serve(), m))
  }

  #addRaft(world: World, m: Member, other: Member, add: Add): void {
    const { instances } = this
    const { term, name } = m
    const isUpToDate = (lastTermOf(m) - lastTermOf(other) || m.log.length - other.log.length) >= 0
    if (mayCampaign(m) && other.term <= term && isUpToDate)
      add(`${name} is elected by ${other.name}`, 'election', () => {
        const voted = this.react(world, other, `votes ${term}`, (o) => (become(o, 'follower', term + 1), sync(o)))
        return this.react(
          voted,
          m,
          'wins',
          (m) => (become(m, 'candidate', term + 1), sync(m), become(m, 'leader', m.term)),
        )
      })
    if (m.role !== 'leader') return
    if (other.term > term) {
      const stepDown = (m: Member) => become(m, 'follower', other.term)
      return add(`${name} hears of a later term`, undefined, () => this.react(world, m, `term ${other.term}`, stepDown))
    }
    if (m.match[other.name] < m.log.length)
      add(`${name} replicates to ${other.name}`, undefined, () => {
        const key = `log ${term} ${m.committed} ${instances.numberOf(m.log)}`
        const stored = this.react(world, other, key, (o) => {
          become(o, 'follower', term)
          const isNew = (i: number): boolean => o.log[i]?.term !== m.log[i]!.term
          if (m.log.some(({ voters }, i) => voters !== undefined && isNew(i))) erase(o)
          if (isNew(m.log.length - 1)) o.log = m.log
          o.committed = Math.max(o.committed, m.committed)
          sync(o)
        })
        return this.react(stored, m, `ack ${other.name}`, (m) => (m.match = { ...m.match, [other.name]: m.log.length }))
      })
    add(`${name} sends a heartbeat to ${other.name}`, undefined, () => {
      const isPair = name !== 'C' && other.name !== 'C'
      const [id, commit] = [this.#shownTicket(m), Math.min(m.committed, m.match[other.name])]
      const heard = this.react(world, other, `beat ${name} ${term} ${id} ${commit}`, (o) => {
        become(o, 'follower', term)
        o.committed = Math.max(o.committed, commit)
        if (isPair) onNote(o, id, commit)
      })
      if (!isPair) return heard
      const reply = this.#shownTicket(heard.members[world.members.indexOf(other)]!)
      return this.react(heard, m, `reply ${reply}`, (m) => onNote(m, reply, 0))
    })
  }

  #shownTicket(m: Member): number {
    return this.#shownTickets.getOrInsertComputed(m, () => shownTicket(m, this.rules))
  }

  /** Changes a member, and lets it take its steps. `key` must tell this change from all others of that member. */
  react(world: World, m: Member, key: string, change: (m: Member) => unknown): World {
    const next = this.#after(m, key, (m) => (change(m), advance(m, this.rules)))
    const changed = withMember(world, m, next)
    const { pending } = m
    if (pending === undefined || m.response !== undefined || ['read', 'save'].includes(pending.request.kind))
      return changed
    // A write that the member has given up may still land.
    const isKept = next.pending !== undefined && this.instances.of(next.pending) === this.instances.of(pending)
    return isKept ? changed : this.#withLate(changed, m)
  }

  #after(m: Member, key: string | number, change: (m: Member) => unknown): Member {
    return this.#reactions
      .getOrInsertComputed(m, () => new Map())
      .getOrInsertComputed(key, () => {
        const copy = { ...m, tenure: { ...m.tenure } }
        change(copy)
        return this.instances.of(copy)
      })
  }

  #withLate(world: World, { bucket, pending }: Member): World {
    return { ...world, late: this.instances.of([...world.late, { bucket, write: pending!.request as Write }]) }
  }

  #read({ stores }: World, { bucket, isOld, voters }: Member): RecordRead {
    const { record, marks, needsMarks } = stores[bucket]!
    const read = { tag: tagOf(record), record, ageMs: 0 }
    if (isOld) return { ...read, record: record && { ...record, marks: undefined } }
    return needsMarks ? { ...read, marks: voters === 2 ? marks : {} } : read
  }

  #write(world: World, bucket: number, write: Write): [World, 'done' | 'failed'] {
    const { record, marks, isLenient } = world.stores[bucket]!
    const tag = write.kind === 'swap' ? tagOf(record) : marks[hexId(write.member)]
    if (tag !== write.tag && !(isLenient && tag === undefined)) return [world, 'failed']
    const change =
      write.kind === 'swap'
        ? { record: write.record }
        : { marks: { ...marks, [hexId(write.member)]: `${write.content}` } }
    return [this.#withStore(world, bucket, change), 'done']
  }

  #withStore(world: World, bucket: number, change: Partial<Store>): World {
    return { ...world, stores: this.instances.of(world.stores.with(bucket, { ...world.stores[bucket]!, ...change })) }
  }
}

type Add = (text: string, cost: Bounded | undefined, run: () => World) => void

const tagOf = (record: WitnessRecord | undefined): string | undefined => record && `${record.nonce}`

const withMember = (world: World, { name }: { readonly name: Name }, next: Member): World => ({
  ...world,
  members: world.members.map((member) => (member.name === name ? next : member)),
})
