// The witness of a simulated cluster: two stores, the requests on their way to them, and the members' tickets.
//
// Requests and responses are delayed without limit, lost and repeated. A restart may name the other store, or none.

import { hexId, index as toIndex } from '#src/base/index.ts'
import type { Marks, RecordRead, WitnessRequest, WitnessResponse } from '#src/core/raft/index.ts'
import type { SimMember } from './member.ts'
import { Violation } from './oracle.ts'
import type { World } from './world.ts'

/** Maximum of requests and responses on their way; beyond it one is lost. */
const TRAVELLING_MAX = 12

interface Travelling {
  readonly member: SimMember
  readonly incarnation: number
  readonly store: number
  readonly request: WitnessRequest
  /** Undefined until the request has arrived. */
  readonly response?: WitnessResponse
  /** Step before which it does not move on. */
  readonly lateUntil: number
}

export class SimWitness {
  readonly #world: World
  readonly #stores: RecordRead[] = [0, 1].map(() => ({ tag: undefined, record: undefined, ageMs: 0 }))
  readonly #marks: Marks[] = [{}, {}]
  /** Content of the marks. A repeated write has that of the first. */
  readonly #contents = new Map<WitnessRequest, string>()
  #travelling: Travelling[] = []

  constructor(world: World) {
    this.#world = world
  }

  send(member: SimMember, request: WitnessRequest): void {
    this.#world.count(`witness ${request.kind}`)
    this.#world.note(0x3a7, Number(member.id), () => `${member.id} asks store ${member.store}: ${textOf(request)}`)
    this.#travel({ member, incarnation: member.incarnation, store: member.store!, request })
  }

  eraseTicket(member: SimMember): void {
    this.#world.count('ticket erased')
    member.ticket = undefined
    // Changes of the ticket run in order, so an earlier save has ended by now.
    this.#travelling = this.#travelling.filter(
      (one) => one.member !== member || one.request.kind !== 'save' || one.response !== undefined,
    )
  }

  /** Draws the flag of a member that is about to restart. */
  changeFlag(member: SimMember): void {
    const { random, options, healed } = this.#world
    if (healed || !random.chance(options.flagChanges)) member.store = healed || random.chance(70) ? 0 : member.store
    else member.store = random.pick([1, undefined])
    if (member.store === undefined) member.ticket = undefined
  }

  /** Moves one request or response on. Returns false if none can move. */
  moveOne(): boolean {
    const world = this.#world
    const { random, steps, healed } = world
    const movable = this.#travelling.filter((one) => (healed || one.lateUntil <= steps) && !this.#mustWait(one))
    if (movable.length === 0) return false
    if (!healed && world.options.deletions > 0 && random.chance(world.options.deletions)) {
      world.count('record deleted')
      this.#stores[0] = { tag: undefined, record: undefined, ageMs: 0 }
    }
    const one = random.pick(movable)
    const { member, request, response } = one
    if (!this.#hasTrouble() || request.kind === 'save') this.#travelling.splice(this.#travelling.indexOf(one), 1)
    const isAlive = member.up && member.incarnation === one.incarnation
    if (response !== undefined) {
      if (isAlive) world.act(member, () => member.node.onWitnessResponse(request, response))
      // No disk is reverted here. Such a member would keep its pair down.
      if (member.up && member.node.witnessStatus?.state === 'lost entries')
        throw new Violation(`witness: member ${member.id} takes its log for an old copy`)
    } else if (request.kind !== 'save') this.#travel({ ...one, response: this.#serve(one.store, request) })
    else if (isAlive) {
      member.syncedHardState = member.disk.hardState
      member.ticket = request.ticket
      this.#travel({ ...one, response: 'done' })
    }
    return true
  }

  /** A save follows the earlier writes of the log, and a paused member reads no response. */
  #mustWait({ member, request, response }: Travelling): boolean {
    if (!member.up) return false
    if (request.kind === 'save' && response === undefined && member.jobs.length > 0) return true
    return (response !== undefined || request.kind === 'save') && !this.#world.isRunning(member)
  }

  #serve(store: number, request: Exclude<WitnessRequest, { kind: 'save' }>): WitnessResponse {
    const now = this.#stores[store]!
    const marks = this.#marks[store]!
    const isLenient = this.#world.options.deletions > 0
    if (request.kind === 'read') return isLenient ? { ...now, marks } : now
    const tag = request.kind === 'swap' ? now.tag : marks[hexId(request.member)]
    if (request.tag !== tag && !(isLenient && tag === undefined)) return 'failed'
    if (request.tag !== tag) this.#world.count('deleted record written')
    if (request.kind === 'mark') {
      const content = this.#contents.getOrInsert(request, `${this.#contents.size}`)
      this.#marks[store] = { ...marks, [hexId(request.member)]: content }
      return 'done'
    }
    const { record } = request
    this.#world.note(0x3a8, store, () => `store ${store} holds ${textOf(record)}`)
    // Like an ETag, the tag depends only on the content.
    this.#stores[store] = { tag: textOf(record), record, ageMs: 0 }
    this.check()
    return 'done'
  }

  #travel(one: Omit<Travelling, 'lateUntil'>): void {
    const { random, steps } = this.#world
    // A save is local, so it ends in one way or the other.
    if (this.#hasTrouble()) return one.request.kind === 'save' ? this.#fail(one) : undefined
    const lateUntil = this.#hasTrouble() ? steps + random.below(1500) : 0
    // The client reports a failure, and the request arrives all the same.
    if (one.response === undefined && this.#hasTrouble()) this.#fail(one)
    this.#travelling.push({ ...one, lateUntil })
    if (this.#travelling.length <= TRAVELLING_MAX || this.#world.healed) return
    const lost = random.pick(this.#travelling)
    if (lost.request.kind !== 'save') this.#travelling.splice(this.#travelling.indexOf(lost), 1)
  }

  #fail(one: Omit<Travelling, 'lateUntil'>): void {
    this.#travelling.push({ ...one, lateUntil: 0, response: 'failed' })
  }

  #hasTrouble(): boolean {
    const { random, options, healed } = this.#world
    return !healed && random.chance(options.witnessTrouble)
  }

  /** Checks the invariant of the witness: a member that could claim the record has every committed entry. */
  check(): void {
    const { oracle, members } = this.#world
    const at = toIndex(oracle.maxApplied)
    const term = oracle.appliedAt(at)?.term
    if (term === undefined) return
    for (const [store, { record }] of this.#stores.entries()) {
      for (const { id, ticket, disk, retired } of members.values()) {
        const mayClaim = ticket?.id === record?.id && (record?.holder === 'free' || record?.holder === id)
        const partner = hexId(ticket?.partner ?? id)
        if (record?.marks !== undefined && record.marks[partner] !== this.#marks[store]![partner]) continue
        if (!mayClaim || retired || disk.compacted.index >= at || disk.term(at) === term) continue
        throw new Violation(`witness: member ${id} could claim the record, but lacks the committed entry ${term}/${at}`)
      }
    }
  }
}

const textOf = (value: object): string =>
  JSON.stringify(value, (_, field: unknown) => (typeof field === 'bigint' ? String(field) : field))
