// Writes that wait for a place in flight or for space, and the order in which they go on.
//
// A write that adds data is `held`, and leaves in its `QueueOrder`. A delete or a revocation needs neither a place nor
// space. It waits, as `following`, only for the earlier writes of its connection with which it conflicts (footprint.ts).
// Later writes that conflict with it wait for it in turn. Both kinds form the line of their connection.
//
// While the newest go first, the writes for which a line waits would never leave. So the lines take turns at every
// second place. If that is too little, those writes are refused: most would time out, and none may follow the delete.
// Rejected: sending them with the delete, without places. One connection could then keep all others out.
//
// Invariant: conflicting writes leave in their order of arrival, except in `releaseFollowing` (proposer-search.test.ts).

import { RingQueue } from '../../base/index.js'
import { QueueOrder, type Status } from '../../env/index.js'
import type { Footprint } from './footprint.js'
import { type Pending, type Stage, isWaiting } from './pending.js'
import { SpanTree, olderOf } from './span-tree.js'

/** Time for which a write stays in a line while the newest go first. */
const LINE_WAIT_MS = 500
/** Writes that one call of `shortenLines` refuses; the others wait for the next. */
const REFUSALS_MAX = 2048

export interface Tally {
  count: number
  bytes: number
}

/** The owner of the stages. It calls `remove` for each write that stops waiting. */
interface Outlet {
  /** Reports whether the next batch has room. */
  hasRoom(): boolean
  release(pending: Pending): void
  fail(pending: Pending, status: Status): void
  nowMs(): number
}

/** The waiting writes of one connection. */
class Connection {
  readonly uses = new SpanTree<Pending>()
  readonly removes = new SpanTree<Pending>()
  /** Writes that conflict with an earlier one, oldest first. */
  line: RingQueue<Pending> | undefined

  oldestConflict({ uses, removes }: Footprint): Pending | undefined {
    return olderOf(this.uses.find(removes), this.removes.find(uses))
  }
}

/** Returns the oldest write of a queue that still waits, and drops those before it. */
function headOf(queue: RingQueue<Pending>): Pending | undefined {
  while (queue.length > 0 && !isWaiting(queue.peek()!.stage)) queue.shift()
  return queue.peek()
}

export class WaitingWrites {
  /** All waiting writes, and those in the stage `held`. */
  readonly all: Tally = { count: 0, bytes: 0 }
  readonly held: Tally = { count: 0, bytes: 0 }
  readonly #outlet: Outlet
  /** Each waiting write is in one of these three, oldest first. */
  readonly #held = new RingQueue<Pending>()
  readonly #heldInLine = new RingQueue<Pending>()
  readonly #following = new RingQueue<Pending>()
  readonly #connections = new Map<string, Connection>()
  /** Connections that have a line, in the order of their turns. */
  readonly #turns = new RingQueue<Connection>()
  readonly #order = new QueueOrder()
  #isTurnOfLines = true
  /** Time at which a line has last got a place. Waiting since then does not count: a stall refuses nobody. */
  #lineServedMs = 0

  constructor(outlet: Outlet) {
    this.#outlet = outlet
  }

  /** Reports whether a new write conflicts with one that waits. */
  conflicts(footprint: Footprint | undefined): boolean {
    return footprint !== undefined && this.#connections.get(footprint.peer)?.oldestConflict(footprint) !== undefined
  }

  add(pending: Pending, footprint: Footprint | undefined): void {
    this.#count(pending, pending.stage, 1)
    if (footprint === undefined) return this.#held.push(pending)
    const queue = pending.stage !== 'held' ? this.#following : this.conflicts(footprint) ? this.#heldInLine : this.#held
    queue.push(pending)
    pending.footprint = footprint
    const connection = this.#connections.get(footprint.peer) ?? new Connection()
    this.#connections.set(footprint.peer, connection)
    connection.uses.add(pending, footprint.uses)
    connection.removes.add(pending, footprint.removes)
    if (queue === this.#held) return
    if (connection.line === undefined) this.#turns.push(connection)
    connection.line ??= new RingQueue()
    connection.line.push(pending)
  }

  remove(pending: Pending, from: Stage): void {
    const { footprint } = pending
    this.#count(pending, from, -1)
    if (footprint === undefined) return
    pending.footprint = undefined
    const { uses, removes, line } = this.#connections.get(footprint.peer)!
    uses.delete(pending, footprint.uses)
    removes.delete(pending, footprint.removes)
    if (line !== undefined) headOf(line)
    if (uses.oldest === undefined) this.#connections.delete(footprint.peer)
  }

  #count({ sizeBytes }: Pending, stage: Stage, change: 1 | -1): void {
    this.all.count += change
    this.all.bytes += change * sizeBytes
    if (this.all.count === 0) this.#order.onServed(0)
    if (stage !== 'held') return
    this.held.count += change
    this.held.bytes += change * sizeBytes
  }

  /** Reports that the caller of a proposal in flight did not get its result. */
  onWasted(): void {
    this.#order.onWasted()
  }

  /**
   * Releases writes while `admits` accepts the size of each held one, and the next batch has room. Returns false if
   * `admits` has refused one.
   */
  release(admits: (sizeBytes: number) => boolean): boolean {
    while (this.all.count > 0 && this.#outlet.hasRoom()) {
      const ofQueue = this.#nextOfQueue()
      const ofLine = this.#nextOfLine()
      const isOfLine = ofLine !== undefined && (this.#isTurnOfLines || ofQueue === undefined || ofLine.stage !== 'held')
      const next = isOfLine ? ofLine : ofQueue!
      if (next.stage === 'held') {
        if (!admits(next.sizeBytes)) return false
        this.#order.onServed(this.all.count - 1)
        this.#isTurnOfLines = !isOfLine
        if (isOfLine) this.#lineServedMs = this.#outlet.nowMs()
      }
      this.#outlet.release(next)
      // A delete that has become free goes in the same turn of its line.
      if (isOfLine && this.#nextOf(this.#turns.peek()!)?.stage === 'held') this.#turns.push(this.#turns.shift()!)
    }
    return true
  }

  get #oldestInLine(): Pending | undefined {
    return olderOf(headOf(this.#following), headOf(this.#heldInLine))
  }

  #nextOfQueue(): Pending | undefined {
    const held = this.#held
    const oldest = olderOf(headOf(held), this.#oldestInLine)
    if (!this.#order.isNewestFirst) return oldest
    while (held.length > 0 && held.at(held.length - 1).stage !== 'held') held.pop()
    return held.length > 0 ? held.at(held.length - 1) : undefined
  }

  /** Returns the next write of the connection whose turn it is, and drops the empty lines before it. */
  #nextOfLine(): Pending | undefined {
    const turns = this.#turns
    while (turns.peek()?.line!.length === 0) turns.shift()!.line = undefined
    return turns.length > 0 ? this.#nextOf(turns.peek()!) : undefined
  }

  #nextOf({ line, uses }: Connection): Pending | undefined {
    const first = line!.peek()
    if (first === undefined) return undefined
    const next = this.#firstNeededBy(first)
    // While the oldest go first, the held writes of a connection all keep their order.
    return next.stage === 'held' && !this.#order.isNewestFirst ? uses.oldest : next
  }

  /** Returns the oldest write for which the first of a line waits, or that one itself. */
  #firstNeededBy(first: Pending): Pending {
    const footprint = first.footprint!
    return olderOf(first, this.#connections.get(footprint.peer)!.oldestConflict(footprint))!
  }

  /**
   * Ends the wait of writes that have been in a line for `LINE_WAIT_MS`, if the newest go first: fails the held ones and
   * those for which they wait, and releases the following ones. Returns the number of failed writes.
   */
  shortenLines(status: Status): number {
    let failed = 0
    while (this.#order.isNewestFirst && failed < REFUSALS_MAX && this.#outlet.hasRoom()) {
      const first = this.#oldestInLine
      if (first === undefined || this.#lineServedMs - first.startedMs < LINE_WAIT_MS) break
      const next = this.#firstNeededBy(first)
      if (next.stage === 'held') {
        // Counting it keeps one impatient caller from ending a whole burst.
        this.#order.onServed(this.all.count - 1)
        this.#outlet.fail(next, status)
        failed++
      } else this.#outlet.release(next)
    }
    return failed
  }

  /** Lets the following writes pass the held ones, while the next batch has room. */
  releaseFollowing(): void {
    while (headOf(this.#following) !== undefined && this.#outlet.hasRoom())
      this.#outlet.release(this.#following.shift()!)
  }

  /** Fails the held writes with ids below `endId`. */
  failHeld(endId: bigint, status: Status): void {
    for (const queue of [this.#held, this.#heldInLine])
      while ((headOf(queue)?.id ?? endId) < endId) this.#outlet.fail(queue.shift()!, status)
  }

  /** Drops the writes at the heads of the queues that no longer wait. The others follow within one timeout. */
  trim(): void {
    for (const queue of [this.#held, this.#heldInLine, this.#following]) headOf(queue)
    const turns = this.#turns
    // Without free places the turns do not go round, and a busy line would keep the empty ones behind it.
    if (turns.length <= 2 * this.#connections.size) return
    for (const connection of turns.drain())
      if (connection.line!.length > 0) turns.push(connection)
      else connection.line = undefined
  }
}
