// Returns memory that holds nothing to the system. V8 runs a full collection only when its old generation has grown, so
// a member would keep the garbage of its last burst, and glibc keeps the pages of freed blocks.
//
// Under load, only those pages are returned. Rejected: collecting then too. It adds pauses and CPU time.

import type { Heap } from './v8-heap.js'

/** Growth that is worth a full collection: in bytes, and relative to the objects that it visits. */
const GROWTH_BYTES_MIN = 4 * 1024 * 1024
const GROWTH_PART_MIN = 1 / 8
/** Multiple of that growth from which a collection also shrinks the heap, and so loses optimised code. */
const SHRINK_GROWTH = 4
/** Multiple of that growth that a member under load keeps, since it would take the memory again at once. */
const LOADED_GROWTH = 6
/** A member is under load while its thread is busy for more than this part of its time. */
const BUSY_PART_MAX = 1 / 2
/** A member is idle while its thread is busy for at most this part of its time. */
const IDLE_PART_MAX = 1 / 32

type Parts = Pick<Heap, 'residentBytes' | 'objectBytes' | 'busyPart' | 'trim' | 'startCollection'>

export class Slack {
  readonly #heap: Parts
  readonly #busyPartMax: number
  /** Resident memory beyond the server's holders after the last collection: Node.js and compiled code. */
  #leastBytes = 0
  /** What the holders had at that collection. What they have dropped since is new garbage. */
  #heldBytes = 0
  #state: 'lean' | 'grown' | 'collected' = 'lean'
  /** `#leastBytes` has risen, perhaps by the garbage of work that followed the collection. */
  #hasRisen = false

  constructor(heap: Parts, cores = Infinity) {
    this.#heap = heap
    // Under a CPU limit below one core, a collection stops the member until it has new quota.
    this.#busyPartMax = cores < 1 ? IDLE_PART_MAX : BUSY_PART_MAX
  }

  /**
   * Called every `UNUSED_MS`. At rest, the first call that finds growth waits for the caches to age, the second
   * collects, and the third returns the buffers that other threads have freed meanwhile. Growth that is still
   * there gets one more collection, once the member is idle.
   */
  giveBack(heldBytes: number): void {
    const heap = this.#heap
    const state = this.#state
    const busyPart = heap.busyPart()
    this.#state = 'lean'
    if (busyPart > BUSY_PART_MAX) {
      if (this.#growth(heldBytes) > LOADED_GROWTH) heap.trim()
      return
    }
    if (state !== 'collected' && this.#hasRisen && busyPart <= IDLE_PART_MAX) {
      this.#hasRisen = false
      return this.#collect(heldBytes, true)
    }
    if (state !== 'collected' && this.#growth(heldBytes) <= 1) return
    heap.trim()
    if (state === 'collected') {
      const mostHeldBytes = Math.max(heldBytes, this.#heldBytes)
      if (this.#growth(mostHeldBytes) > 1) this.#hasRisen = true
      this.#leastBytes = heap.residentBytes() - mostHeldBytes
    }
    const growth = this.#growth(heldBytes)
    if (growth <= 1 || busyPart > this.#busyPartMax) return
    if (state === 'grown') this.#collect(heldBytes, growth > SHRINK_GROWTH)
    else this.#state = 'grown'
  }

  #collect(heldBytes: number, shrinks: boolean): void {
    this.#state = 'collected'
    this.#heldBytes = heldBytes
    this.#heap.startCollection(shrinks)
  }

  /** Returns the growth as a multiple of that which is worth a collection. */
  #growth(heldBytes: number): number {
    const extraBytes = this.#heap.residentBytes() - heldBytes
    this.#leastBytes = Math.min(this.#leastBytes, extraBytes)
    return (extraBytes - this.#leastBytes) / Math.max(GROWTH_BYTES_MIN, this.#heap.objectBytes() * GROWTH_PART_MIN)
  }
}
