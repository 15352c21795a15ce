// The memory that large reads may hold together, and the queue of those that wait for it. The queue is fair among
// clients: the next read is the oldest one of the client that holds the least, and no client gets all of the memory.
//
// A waiting read takes memory only for its call. When even that memory runs out, a read of the client with the most
// waiting reads is refused.
//
// Small responses bypass the queue and are read whole, as long as their separate allowance has space.

import { type MemoryAllowance, type Clock, type Timer, WaitingCallMemory } from '../env/index.ts'

const LARGE_READ_BYTES = 256 * 1024 * 1024
export const READ_QUEUE = {
  /**
   * A waiting read is refused after this long. The time restarts whenever the client of an admitted read takes data.
   */
  waitMs: 30_000,
  /** While reads are waiting for memory, a read whose client has taken no data for this long is aborted. */
  stallMs: 10_000,
} as const
/** Share of the limit beyond which a client gets no further read. */
const CLIENT_SHARE = 0.75
/** While less than this fraction of the limit is reserved, reads may get extra memory to go faster. */
const SPARE_SHARE = 0.5
/** Responses up to this size never wait: a waiting call would take about as much memory. */
const TINY_BYTES = 8 * 1024
const CHECK_MS = 500
/** Responses up to the first size may use all of `ReadAllowance.passingBytes`; up to the second, half of it. */
const PASSING_BYTES_MAX = 64 * 1024
const HALF_PASSING_BYTES_MAX = 256 * 1024
/** Maximum of canceled or overdue reads that one `#check` ends; the next check ends the others. */
const DROPS_PER_CHECK = 4096
/**
 * Maximum of clients that `#next` compares, so that its cost does not grow with their number. A client that was served
 * moves to the end, so all get their turn.
 */
const COMPARED_CLIENTS = 8

export interface LargeRead {
  /** Address and port of the client. */
  readonly client: string
  /** Whether the read may be refused. The response of a write may not, and waits as long as it takes. */
  readonly isRefusable: boolean
  readonly canceled: boolean
  /** Time since which the read waits for its client; undefined while the client waits for the read. */
  readonly idleSinceMs: number | undefined
  onAdmitted(): void
  /** Called when the read has lost its position in the queue, or its memory. */
  onDropped(cause: 'refused' | 'stalled' | 'canceled'): void
}

interface QueuedRead {
  readonly read: LargeRead
  readonly sizeBytes: number
  readonly callBytes: number
  readonly sinceMs: number
}

export interface ReadAllowance extends MemoryAllowance {
  /** Memory for small responses, which are read whole. `ReadBudget.wholeBytes` counts against it. */
  readonly whole?: MemoryAllowance
  /**
   * Bytes of small responses per second that bypass the queue even when `whole` is used up. Otherwise slow clients that
   * fill `whole` would block clients that read little.
   */
  readonly passingBytes?: number
}

export class ReadBudget {
  /** Memory of the small responses that are being read whole. Each `ResponseReader` adds and subtracts its part. */
  wholeBytes = 0
  readonly #clock: Clock
  readonly #bytesMax: number
  readonly #allowance: ReadAllowance | undefined
  readonly #held = new Map<LargeRead, number>()
  readonly #heldByClient = new Map<string, number>()
  #heldBytes = 0
  /** Use of `passingBytes` in the latest second. */
  #passed = { second: 0, bytes: 0 }
  /** Last time at which the client of an admitted read was seen to take a block. */
  #movedMs = -Infinity
  readonly #waitingMemory: WaitingCallMemory
  /** Waiting reads, oldest first: all of them, and those of each client that has some. */
  readonly #queue = new Map<LargeRead, QueuedRead>()
  readonly #queueByClient = new Map<string, Set<QueuedRead>>()
  /** Queues of the clients that have no memory reserved. They are served first, in this order. */
  readonly #unserved = new Set<Set<QueuedRead>>()
  /** The longest per-client queue. Approximate, since it is updated only when a read is added. */
  #longest = new Set<QueuedRead>()
  /** Timer that runs while reads wait. */
  #timer: Timer | undefined

  constructor(clock: Clock, bytesMax = LARGE_READ_BYTES, allowance?: ReadAllowance) {
    this.#clock = clock
    this.#bytesMax = bytesMax
    this.#allowance = allowance
    this.#waitingMemory = allowance?.waitingRoom ?? new WaitingCallMemory()
  }

  /** Reserved bytes; above the limit only while a single read needs more than that. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  get waiting(): number {
    return this.#queue.size
  }

  /** Reports whether a small response may be read whole. If not, it must queue like a large one. */
  fitsWhole(sizeBytes: number): boolean {
    if (sizeBytes <= TINY_BYTES || this.#allowance?.whole?.fits(sizeBytes) !== false) return true
    if (sizeBytes > HALF_PASSING_BYTES_MAX) return false
    const second = Math.floor(this.#clock.monotonicMs() / 1000)
    if (second !== this.#passed.second) this.#passed = { second, bytes: 0 }
    const { passingBytes = 0 } = this.#allowance
    if (this.#passed.bytes + sizeBytes > (sizeBytes > PASSING_BYTES_MAX ? passingBytes / 2 : passingBytes)) return false
    this.#passed.bytes += sizeBytes
    return true
  }

  /**
   * Requests `sizeBytes` for `read`, and calls its `onAdmitted` or `onDropped`, possibly before returning. `callBytes`
   * is the memory that its call takes while it waits.
   */
  request(read: LargeRead, sizeBytes: number, callBytes: number): void {
    const waiting = { read, sizeBytes, callBytes, sinceMs: this.#clock.monotonicMs() }
    const own = this.#queueByClient.get(read.client) ?? new Set()
    this.#queueByClient.set(read.client, own.add(waiting))
    this.#queue.set(read, waiting)
    this.#waitingMemory.enter(callBytes)
    if (this.#heldBy(read) === 0) this.#unserved.add(own)
    if (own.size >= this.#longest.size) this.#longest = own
    this.#admit()
    if (this.#queue.has(read) && !this.#waitingMemory.hasRoom()) this.#refuseFor(waiting)
  }

  /** Changes the reservation of an admitted read. Returns false if it asks for more than can be spared. */
  resize(read: LargeRead, sizeBytes: number): boolean {
    const change = sizeBytes - this.#held.get(read)!
    if (change === 0) return true
    if (change > 0 && (this.#queue.size > 0 || !this.#hasRoom(change, SPARE_SHARE))) return false
    this.#hold(read, sizeBytes)
    this.#admit()
    return true
  }

  /** Ends a read, admitted or waiting. Idempotent. */
  release(read: LargeRead): void {
    if (this.#held.has(read)) this.#hold(read, 0)
    else this.#dequeue(read)
    this.#admit()
  }

  #hold(read: LargeRead, sizeBytes: number): void {
    const change = sizeBytes - (this.#held.get(read) ?? 0)
    this.#heldBytes += change
    setOrDelete(this.#held, read, sizeBytes)
    setOrDelete(this.#heldByClient, read.client, this.#heldBy(read) + change)
    const own = this.#queueByClient.get(read.client)
    if (own === undefined) return
    if (this.#heldBy(read) === 0) this.#unserved.add(own)
    else this.#unserved.delete(own)
  }

  #dequeue(read: LargeRead): void {
    const waiting = this.#queue.get(read)
    if (waiting === undefined) return
    this.#queue.delete(read)
    this.#waitingMemory.leave(waiting.callBytes)
    const own = this.#queueByClient.get(read.client)!
    own.delete(waiting)
    if (own.size > 0) return
    this.#queueByClient.delete(read.client)
    this.#unserved.delete(own)
  }

  #heldBy({ client }: LargeRead): number {
    return this.#heldByClient.get(client) ?? 0
  }

  #admit(): void {
    for (let next = this.#next(); next !== undefined && this.#fits(next); next = this.#next()) {
      this.#dequeue(next.read)
      this.#hold(next.read, next.sizeBytes)
      this.#moveToEnd(next.read.client)
      next.read.onAdmitted()
    }
    if (this.#queue.size > 0) this.#timer ??= this.#clock.every(CHECK_MS, () => this.#check())
    else {
      this.#timer?.cancel()
      this.#timer = undefined
    }
  }

  #moveToEnd(client: string): void {
    const own = this.#queueByClient.get(client)
    if (own === undefined || this.#queueByClient.size <= COMPARED_CLIENTS) return
    this.#queueByClient.delete(client)
    this.#queueByClient.set(client, own)
  }

  #next(): QueuedRead | undefined {
    let [next] = this.#unserved
    if (next === undefined) {
      let [leastBytes, left] = [Infinity, COMPARED_CLIENTS]
      for (const [client, own] of this.#queueByClient) {
        const heldBytes = this.#heldByClient.get(client)!
        if (heldBytes < leastBytes) [next, leastBytes] = [own, heldBytes]
        if (--left === 0) break
      }
    }
    const [oldest] = next ?? []
    return oldest
  }

  #fits({ read, sizeBytes }: QueuedRead): boolean {
    const ownBytes = this.#heldBy(read)
    if (ownBytes > 0 && ownBytes + sizeBytes > this.#bytesMax * CLIENT_SHARE) return false
    return this.#heldBytes === 0 || this.#hasRoom(sizeBytes, 1)
  }

  #hasRoom(addedBytes: number, share: number): boolean {
    return this.#heldBytes + addedBytes <= this.#bytesMax * share && this.#allowance?.fits(addedBytes) !== false
  }

  /**
   * Handles a full queue: refuses the oldest read of the client with the most waiting reads, if that frees enough
   * memory for `added`. Otherwise refuses `added`.
   */
  #refuseFor(added: QueuedRead): void {
    const [other = added] = this.#longest.has(added) ? [] : this.#longest
    const { read } = other.read.isRefusable && other.callBytes >= added.callBytes ? other : added
    if (read.isRefusable) this.#drop(read, 'refused')
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const read of this.#held.keys()) this.#movedMs = Math.max(this.#movedMs, read.idleSinceMs ?? -Infinity)
    const isOverdue = ({ read, sinceMs }: QueuedRead): boolean =>
      read.isRefusable && nowMs - Math.max(sinceMs, this.#movedMs) >= READ_QUEUE.waitMs
    const dropped: LargeRead[] = []
    for (const waiting of this.#queue.values()) {
      if (!waiting.read.canceled && !isOverdue(waiting)) continue
      this.#dequeue(waiting.read)
      if (dropped.push(waiting.read) === DROPS_PER_CHECK) break
    }
    for (const read of dropped) read.onDropped(read.canceled ? 'canceled' : 'refused')
    this.#admit()
    for (const read of [...this.#held.keys()]) {
      if (this.#queue.size > 0 && nowMs - (read.idleSinceMs ?? nowMs) >= READ_QUEUE.stallMs) this.#drop(read, 'stalled')
    }
  }

  #drop(read: LargeRead, cause: 'refused' | 'stalled'): void {
    this.release(read)
    read.onDropped(cause)
  }
}

function setOrDelete<K>(map: Map<K, number>, key: K, value: number): void {
  if (value === 0) map.delete(key)
  else map.set(key, value)
}
