// The memory that large reads may hold together, and the queue of those that wait for it. The queue is fair among
// clients: the next read is the oldest one of the client that holds the least, and no client gets all of the memory.

import type { Allowance, Clock, Timer } from '../env/index.js'

const LARGE_READ_BYTES = 256 * 1024 * 1024
export const READ_QUEUE = {
  /** Maximum of waiting reads that can be refused. Beyond it the client with the most of them loses its newest. */
  lengthMax: 1024,
  /** Waiting reads are refused after this long, counted from the last time that a client took a block. */
  waitMs: 30_000,
  /** A read whose client has taken nothing for this long loses its memory to one that waits. */
  stallMs: 10_000,
} as const
/** Share of the limit beyond which a client gets no further read. */
const CLIENT_SHARE = 0.75
/** Share of the limit up to which reads get more than they need, to go faster. */
const SPARE_SHARE = 0.5
const CHECK_MS = 500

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
  readonly sinceMs: number
}

export class ReadBudget {
  readonly #clock: Clock
  readonly #bytesMax: number
  readonly #allowance: Allowance | undefined
  readonly #held = new Map<LargeRead, number>()
  readonly #heldByClient = new Map<string, number>()
  #heldBytes = 0
  /** Last time at which the client of an admitted read was seen to take a block. */
  #movedMs = -Infinity
  /** Waiting reads, oldest first. */
  #queue: QueuedRead[] = []
  /** Timer that runs while reads wait. */
  #timer: Timer | undefined

  constructor(clock: Clock, bytesMax = LARGE_READ_BYTES, allowance?: Allowance) {
    this.#clock = clock
    this.#bytesMax = bytesMax
    this.#allowance = allowance
  }

  /** Reserved bytes; above the limit only while a single read needs more than that. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  get waiting(): number {
    return this.#queue.length
  }

  /** Calls `onAdmitted` or `onDropped` of `read`, possibly before it returns. */
  request(read: LargeRead, sizeBytes: number): void {
    this.#queue.push({ read, sizeBytes, sinceMs: this.#clock.monotonicMs() })
    this.#admit()
    if (this.#queue.length > READ_QUEUE.lengthMax) this.#refuseOne()
  }

  /** Changes the reservation of an admitted read. Returns false if it asks for more than can be spared. */
  resize(read: LargeRead, sizeBytes: number): boolean {
    const change = sizeBytes - this.#held.get(read)!
    if (change === 0) return true
    if (change > 0 && (this.#queue.length > 0 || !this.#hasRoom(change, SPARE_SHARE))) return false
    this.#hold(read, sizeBytes)
    this.#admit()
    return true
  }

  /** Ends a read, admitted or waiting. Idempotent. */
  release(read: LargeRead): void {
    if (this.#held.has(read)) this.#hold(read, 0)
    else this.#queue = this.#queue.filter((waiting) => waiting.read !== read)
    this.#admit()
  }

  #hold(read: LargeRead, sizeBytes: number): void {
    const change = sizeBytes - (this.#held.get(read) ?? 0)
    this.#heldBytes += change
    setOrDelete(this.#held, read, sizeBytes)
    setOrDelete(this.#heldByClient, read.client, this.#heldBy(read) + change)
  }

  #heldBy({ client }: LargeRead): number {
    return this.#heldByClient.get(client) ?? 0
  }

  #admit(): void {
    for (let next = this.#next(); next !== undefined && this.#fits(next); next = this.#next()) {
      this.#queue.splice(this.#queue.indexOf(next), 1)
      this.#hold(next.read, next.sizeBytes)
      next.read.onAdmitted()
    }
    if (this.#queue.length > 0) this.#timer ??= this.#clock.every(CHECK_MS, () => this.#check())
    else {
      this.#timer?.cancel()
      this.#timer = undefined
    }
  }

  #next(): QueuedRead | undefined {
    let next: QueuedRead | undefined
    let leastBytes = Infinity
    for (const waiting of this.#queue) {
      const heldBytes = this.#heldBy(waiting.read)
      if (heldBytes < leastBytes) [next, leastBytes] = [waiting, heldBytes]
      if (heldBytes === 0) break
    }
    return next
  }

  #fits({ read, sizeBytes }: QueuedRead): boolean {
    const ownBytes = this.#heldBy(read)
    if (ownBytes > 0 && ownBytes + sizeBytes > this.#bytesMax * CLIENT_SHARE) return false
    return this.#heldBytes === 0 || this.#hasRoom(sizeBytes, 1)
  }

  #hasRoom(addedBytes: number, share: number): boolean {
    return this.#heldBytes + addedBytes <= this.#bytesMax * share && this.#allowance?.fits(addedBytes) !== false
  }

  #refuseOne(): void {
    const counts = new Map<string, number>()
    let last: LargeRead | undefined
    let most = 0
    for (const { read } of this.#queue) {
      if (!read.isRefusable) continue
      const count = (counts.get(read.client) ?? 0) + 1
      counts.set(read.client, count)
      if (count >= most) [last, most] = [read, count]
    }
    if (last !== undefined) this.#drop(last, 'refused')
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const read of this.#held.keys()) this.#movedMs = Math.max(this.#movedMs, read.idleSinceMs ?? -Infinity)
    const isOverdue = ({ read, sinceMs }: QueuedRead): boolean =>
      read.isRefusable && nowMs - Math.max(sinceMs, this.#movedMs) >= READ_QUEUE.waitMs
    const dropped = new Set(this.#queue.filter((waiting) => waiting.read.canceled || isOverdue(waiting)))
    this.#queue = this.#queue.filter((waiting) => !dropped.has(waiting))
    for (const { read } of dropped) read.onDropped(read.canceled ? 'canceled' : 'refused')
    this.#admit()
    for (const read of [...this.#held.keys()]) {
      if (this.#queue.length > 0 && nowMs - (read.idleSinceMs ?? nowMs) >= READ_QUEUE.stallMs)
        this.#drop(read, 'stalled')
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
