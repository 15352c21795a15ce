// Writes that wait for a place in flight or for space, and the order in which they go on.
//
// A write that adds data is `held`, and leaves in its `QueueOrder`. A delete or a revocation is `following` while its
// connection has earlier writes that wait. As long as the oldest go first, it leaves right after them.
//
// While the newest go first, those writes may never leave. The newest delete then takes turns with the held writes, and
// brings along the few of its connection that use the same keys or lease (conflicts.ts). Rejected: sending it at once.
// A connection with many deletes would take all places, and every write would time out.

import { RingQueue } from '../../base/index.js'
import { QueueOrder, type Status } from '../../env/index.js'
import type { Conflicts } from './conflicts.js'
import { type Pending, type Stage, dropCompleted } from './pending.js'

/**
 * Maximum of earlier writes that a delete takes along when it goes ahead of the queue. A delete that must follow more
 * of them waits as they do.
 */
const HURRIED_MAX = 64

export interface Tally {
  count: number
  bytes: number
}

/**
 * The part of `PendingProposals` that changes stages. It calls `WaitingWrites.remove` for each write that stops
 * waiting.
 */
interface Outlet {
  /** Reports whether the next batch has room. */
  hasRoom(): boolean
  release(pending: Pending): void
  fail(pending: Pending, status: Status): void
}

export class WaitingWrites {
  /** All waiting writes, and those in the stage `held`. */
  readonly all: Tally = { count: 0, bytes: 0 }
  readonly held: Tally = { count: 0, bytes: 0 }
  readonly #outlet: Outlet
  readonly #held = new RingQueue<Pending>()
  readonly #following = new RingQueue<Pending>()
  /** The held and following proposals of each connection that has any, oldest first. */
  readonly #heldByPeer = new Map<string, Set<Pending>>()
  /** Writes that go before all others, in this order: each delete comes after the few writes that it must follow. */
  readonly #hurried = new Set<Pending>()
  readonly #order = new QueueOrder()
  readonly #conflicts: Conflicts
  /** Following proposals whose conflicts were not looked up yet, oldest first. */
  readonly #untried = new RingQueue<Pending>()
  /**
   * Number of held proposals that must leave before `#hurryDelete` runs again: one for each write that it has put
   * ahead.
   */
  #owed = 0

  constructor(outlet: Outlet, conflicts: Conflicts) {
    this.#conflicts = conflicts
    this.#outlet = outlet
  }

  hasHeldOf(peer: string | undefined): boolean {
    return peer !== undefined && this.#heldByPeer.has(peer)
  }

  add(pending: Pending): void {
    const peer = (pending.peer = pending.waiter!.peer)
    this.#count(pending, pending.stage, 1)
    if (peer !== undefined) this.#heldByPeer.set(peer, (this.#heldByPeer.get(peer) ?? new Set<Pending>()).add(pending))
    if (pending.stage === 'held') return this.#held.push(pending)
    this.#following.push(pending)
    const ofPeer = this.#heldByPeer.get(peer ?? '')
    if (ofPeer !== undefined && ofPeer.size <= HURRIED_MAX) for (const each of ofPeer) this.#hurried.add(each)
    else this.#untried.push(pending)
  }

  remove(pending: Pending, from: Stage): void {
    this.#count(pending, from, -1)
    if (pending.peer === undefined) return
    const ofPeer = this.#heldByPeer.get(pending.peer)!
    while (this.#untried.length > 0 && this.#untried.peek()!.stage !== 'following') this.#untried.shift()
    this.#hurried.delete(pending)
    this.#conflicts.remove(pending, ofPeer)
    ofPeer.delete(pending)
    if (ofPeer.size === 0) this.#heldByPeer.delete(pending.peer)
  }

  #count({ sizeBytes }: Pending, stage: Stage, change: 1 | -1): void {
    this.all.count += change
    this.all.bytes += change * sizeBytes
    if (stage !== 'held') return
    this.held.count += change
    this.held.bytes += change * sizeBytes
  }

  /** Reports that the caller of a proposal in flight did not get its result. */
  onWasted(): void {
    this.#order.onWasted()
  }

  /**
   * Releases held proposals in their `QueueOrder`, while `admits` accepts their size, and the
   * next batch has room for them. Returns false if `admits` has refused one.
   */
  release(admits: (bytes: number) => boolean): boolean {
    const held = this.#held
    this.#conflicts.refill()
    // Index the new writes for conflicts.ts even if none can be released now, or the index would fall behind.
    const last = this.#order.isNewestFirst && this.#untried.length > 0 && this.#untried.at(this.#untried.length - 1)
    if (last && last.stage === 'following') this.#conflicts.prepare(last, this.#heldByPeer.get(last.peer!)!)
    while (this.all.count > 0) {
      if (this.#hurried.size > 0 && !this.#releaseHurried(admits)) return false
      while (held.length > 0 && held.peek()!.stage !== 'held') held.shift()
      this.releaseFollowing(held.peek()?.id)
      if (held.length === 0 || !this.#outlet.hasRoom()) break
      const { isNewestFirst } = this.#order
      const next = held.at(isNewestFirst ? held.length - 1 : 0)
      if (next.stage === 'held') {
        if (!admits(next.sizeBytes)) return false
        if (isNewestFirst && this.#owed === 0 && this.#hurryDelete(next)) continue
        this.#owed = Math.max(0, this.#owed - 1)
        this.#outlet.release(next)
        this.#order.onServed(held.length - 1)
      }
      if (isNewestFirst) held.pop()
      else held.shift()
    }
    return true
  }

  /** Hurries the newest delete that has few conflicts, if there is one. `newest` is the newest held proposal. */
  #hurryDelete(newest: Pending): boolean {
    const untried = this.#untried
    for (; untried.length > 0; untried.pop()) {
      const deletion = untried.at(untried.length - 1)
      if (deletion.stage !== 'following') continue
      const ofPeer = this.#heldByPeer.get(deletion.peer!)!
      if (!this.#conflicts.prepare(deletion, ofPeer)) break
      const earlier = this.#conflicts.find(deletion, ofPeer, HURRIED_MAX)
      if (earlier === undefined) continue
      for (const each of [...earlier, deletion]) this.#hurried.add(each)
      this.#owed = earlier.length + (deletion.id < newest.id ? 1 : 0)
      return true
    }
    return false
  }

  #releaseHurried(admits: (bytes: number) => boolean): boolean {
    for (const next of this.#hurried) {
      if (!this.#outlet.hasRoom()) break
      if (next.stage === 'held' && !admits(next.sizeBytes)) return false
      this.#outlet.release(next)
    }
    if (this.all.count > 0) return true
    this.clear()
    this.#order.onServed(0)
    return true
  }

  /** Releases the following proposals, or those with ids below `endId`, while the next batch has room for them. */
  releaseFollowing(endId?: bigint): void {
    const following = this.#following
    while (following.length > 0 && this.#outlet.hasRoom()) {
      if (endId !== undefined && following.peek()!.id >= endId) return
      const next = following.shift()!
      if (next.stage === 'following') this.#outlet.release(next)
    }
  }

  /** Fails the held proposals with ids below `endId`. */
  failHeld(endId: bigint, status: Status): void {
    for (let head = this.#held.peek(); head !== undefined && head.id < endId; head = this.#held.peek()) {
      this.#held.shift()
      if (head.stage === 'held') this.#outlet.fail(head, status)
    }
  }

  dropCompleted(): void {
    dropCompleted(this.#held)
    dropCompleted(this.#following)
  }

  clear(): void {
    this.#held.clear()
    this.#following.clear()
    this.#untried.clear()
  }
}
