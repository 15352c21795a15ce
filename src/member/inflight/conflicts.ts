// Finds the waiting writes of a connection that a delete must follow, because they use the same keys or lease.
//
// The index is built from the encoded requests, and only for a connection whose delete waits under overload. Rejected:
// indexing each write as it arrives. That makes a burst of plain puts a third dearer.

import type { Key, LeaseId } from '../../base/index.js'
import { etcdserverpb, operationsOf } from '../../proto/index.js'
import { type Footprint, deleteFootprintOf, footprintOf } from './footprint.js'
import type { Pending } from './pending.js'
import { SpanTree, VISITS_MAX } from './span-tree.js'

/**
 * Steps that the search may take at once, and the rate at which they return. A step decodes a request, or one operation
 * or comparison of a transaction. The rate keeps the search cheap, since the overload may be one of the processor.
 */
const STEPS_MAX = 1024
const STEPS_PER_MS = 5
/** Writes that a lookup finds in the time of one step. */
const FOUND_PER_STEP = 16
/** A delete takes along no write that is more than this older. That write would take a place, and then time out. */
const OLDER_MS_MAX = 1000

/** The waiting writes of one connection, oldest first. */
type Writes = ReadonlySet<Pending>

interface WriteIndex {
  readonly tree: SpanTree<Pending>
  /** Yields the writes after `lastId`, also those that arrive later. */
  readonly rest: Iterator<Pending, undefined>
  lastId: bigint
  /** Writes up to `lastId` that still wait. */
  count: number
}

export interface ConflictsOptions {
  /**
   * Maximum of key ranges and leases in all indexes, at about 300 bytes each. Beyond it, deletes wait for all earlier
   * writes of their connection.
   */
  readonly spansMax: number
  readonly leaseOf: ((key: Key) => LeaseId) | undefined
  readonly nowMs: () => number
}

export class Conflicts {
  readonly #options: ConflictsOptions
  readonly #indexes = new WeakMap<Writes, WriteIndex>()
  #spans = 0
  #steps = STEPS_MAX
  #refilledMs = 0

  constructor(options: ConflictsOptions) {
    this.#options = options
  }

  refill(): void {
    const nowMs = this.#options.nowMs()
    this.#steps = Math.min(STEPS_MAX, this.#steps + STEPS_PER_MS * (nowMs - this.#refilledMs))
    this.#refilledMs = nowMs
  }

  /** Indexes the writes before `deletion`, which is among them. Returns false if steps or memory do not suffice now. */
  prepare(deletion: Pending, writes: Writes): boolean {
    const { nowMs, spansMax } = this.#options
    const index = this.#indexes.get(writes) ?? {
      tree: new SpanTree(nowMs() * 1000),
      rest: writes.values(),
      lastId: 0n,
      count: 0,
    }
    this.#indexes.set(writes, index)
    while (index.lastId < deletion.id) {
      if (this.#steps <= 0 || this.#spans >= spansMax) return false
      const next = index.rest.next().value!
      index.lastId = next.id
      index.count++
      next.spans = this.#footprintOf(next).uses
      this.#spans += next.spans.length
      index.tree.add(next, next.spans)
    }
    return this.#steps > 0
  }

  /**
   * Returns the writes that a prepared `deletion` must follow, and those that the deletes among them must follow, oldest
   * first. Undefined if there are more than `max`, if one is too old, or if hundreds overlap one span.
   */
  find(deletion: Pending, writes: Writes, max: number): Pending[] | undefined {
    const all = new Set([deletion])
    const isOld = ({ startedMs }: Pending): boolean => startedMs < deletion.startedMs - OLDER_MS_MAX
    for (const later of all) {
      if (later.stage === 'held') continue
      const found = this.#indexes.get(writes)!.tree.find(this.#footprintOf(later).removes)
      this.#steps -= (found?.length ?? VISITS_MAX) / FOUND_PER_STEP
      if (found === undefined || found.some(isOld)) return undefined
      for (const each of found) if (each.id < later.id) all.add(each)
      if (all.size - 1 > max) return undefined
    }
    return [...all].slice(1).sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  remove(pending: Pending, writes: Writes): void {
    const index = this.#indexes.get(writes)
    if (index === undefined) return
    if (pending.id <= index.lastId) index.count--
    // Drop an empty index: its paused iterator, `rest`, keeps alive every hash table that V8 has since made for the
    // set.
    if (index.count === 0) this.#indexes.delete(writes)
    if (pending.spans === undefined) return
    index.tree.delete(pending, pending.spans)
    this.#spans -= pending.spans.length
    pending.spans = undefined
  }

  #footprintOf({ data, stage }: Pending): Footprint {
    const request = etcdserverpb.InternalRaftRequestCodec.decode(data!)
    this.#steps -= 1 + operationsOf(request.txn).length + (request.txn?.compare.length ?? 0)
    return (stage === 'held' ? footprintOf : deleteFootprintOf)(request, this.#options.leaseOf)
  }
}
