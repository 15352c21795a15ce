// Writes that wait for a place in flight or for space, and the order in which they go on.
//
// A write that adds data is `held`, and leaves in its `QueueOrder`. A delete or a revocation is `following` while its
// connection has earlier writes that wait. As long as the oldest go first, it leaves right after them. While the newest
// go first, those writes may never leave. If they are few, the delete takes them along. Otherwise it times out with them.
//
// Rejected: sending the delete at once. A connection with many deletes would take all places, and every write would time
// out. Also rejected: letting it pass the writes of other keys. Finding those takes CPU time, which an overload lacks.

import { RingQueue } from '../../base/index.js'
import { QueueOrder, type Status } from '../../env/index.js'
import { type Pending, type Stage, dropCompleted } from './pending.js'

/** A connection with more waiting proposals is part of the overload, and its deletes share the wait. */
const HURRIED_MAX = 64

export interface Tally {
  count: number
  bytes: number
}

/** The part of `PendingProposals` that changes stages. It calls `remove` for each write that stops waiting. */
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

  constructor(outlet: Outlet) {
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
  }

  remove(pending: Pending, from: Stage): void {
    this.#count(pending, from, -1)
    if (pending.peer === undefined) return
    const ofPeer = this.#heldByPeer.get(pending.peer)!
    this.#hurried.delete(pending)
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
    if (this.#hurried.size > 0 && !this.#releaseHurried(admits)) return false
    while (this.all.count > 0) {
      while (held.length > 0 && held.peek()!.stage !== 'held') held.shift()
      this.releaseFollowing(held.peek()?.id)
      if (held.length === 0 || !this.#outlet.hasRoom()) break
      const { isNewestFirst } = this.#order
      const next = held.at(isNewestFirst ? held.length - 1 : 0)
      if (next.stage === 'held') {
        if (!admits(next.sizeBytes)) return false
        this.#outlet.release(next)
        this.#order.onServed(held.length - 1)
      }
      if (isNewestFirst) held.pop()
      else held.shift()
    }
    return true
  }

  #releaseHurried(admits: (bytes: number) => boolean): boolean {
    for (const next of this.#hurried) {
      if (!this.#outlet.hasRoom()) break
      if (next.stage === 'held' && !admits(next.sizeBytes)) return false
      this.#outlet.release(next)
    }
    if (this.all.count > 0) return true
    this.#held.clear()
    this.#following.clear()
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
  }
}
