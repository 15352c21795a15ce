// Collects dead buffers before V8 would. It lets 64 MiB of them pile up, whatever the size of its heap, and no flag
// changes that. Large requests leave several times their size behind, so a member with a full key index in 256 MiB would
// be killed for its garbage. And V8 then runs a full collection, although a minor one would free most of them.
//
// Buffers that were alive at the last collection and pages that glibc keeps escape that count. So the resident memory
// has a bound too.

import type { Heap } from './v8-heap.js'

/** Size of dead buffers from which V8 collects by itself. */
const V8_BYTES_MAX = 64 * 1024 * 1024
/** Growth of the buffers that gets a minor collection, with any limit. */
const YOUNG_BYTES_MAX = 8 * 1024 * 1024
/** Size of the objects from which a full collection in one piece would pause the member for too long. */
const OBJECT_BYTES_MAX = 192 * 1024 * 1024
/** Least time between two looks, so that callers may ask for each response. */
const LOOK_MS = 2
/** New buffers between two looks at the resident memory, which take system calls. */
const RESIDENT_LOOK_BYTES = 2 * 1024 * 1024
/** Growth of the resident memory beyond its bound that is worth another collection. */
const RESIDENT_GROWTH_BYTES = 16 * 1024 * 1024

type Parts = Pick<Heap, 'nowMs' | 'residentBytes' | 'bufferBytes' | 'objectBytes' | 'collect' | 'trim'>

export class DeadBuffers {
  readonly #heap: Parts
  #lookedMs = -Infinity
  /** Least size of the buffers since the last full collection, and since the last of any kind. All above may be dead. */
  #liveBytes = Infinity
  #oldBytes = Infinity
  /** Least size of the buffers since the last look at the resident memory. */
  #lookedBytes = 0
  /** Least resident memory since it last caused a collection. */
  #leastResidentBytes = 0

  constructor(heap: Parts) {
    this.#heap = heap
  }

  /**
   * Collects if more than `bytesMax` may be dead, or the process grows beyond `residentBytesMax`. A full collection,
   * which stops the event loop, is the last resort.
   */
  bound(bytesMax: () => number, residentBytesMax = (): number => Infinity): void {
    const heap = this.#heap
    const nowMs = heap.nowMs()
    if (nowMs - this.#lookedMs < LOOK_MS) return
    this.#lookedMs = nowMs
    const sizeBytes = heap.bufferBytes()
    this.#lookedBytes = Math.min(this.#lookedBytes, sizeBytes)
    if (sizeBytes - this.#lookedBytes >= RESIDENT_LOOK_BYTES) {
      this.#lookedBytes = sizeBytes
      if (this.#shrinkTo(residentBytesMax())) return
    }
    const limitBytes = bytesMax()
    this.#oldBytes = Math.min(this.#oldBytes, sizeBytes)
    this.#liveBytes = limitBytes < V8_BYTES_MAX ? Math.min(this.#liveBytes, sizeBytes) : Infinity
    const isOver = sizeBytes - this.#liveBytes > limitBytes
    if (!isOver && sizeBytes - this.#oldBytes <= YOUNG_BYTES_MAX) return
    this.#collect('minor')
    if (!isOver) return
    if (this.#oldBytes - this.#liveBytes > limitBytes * 0.75) {
      // Beside such a heap the dead buffers matter less than the leadership. V8 collects it in steps.
      if (heap.objectBytes() <= OBJECT_BYTES_MAX) this.#collect('major')
      this.#liveBytes = Infinity
    }
    this.#liveBytes = Math.min(this.#liveBytes, this.#oldBytes)
    heap.trim()
  }

  /** Reports whether it had to collect. */
  #shrinkTo(residentBytesMax: number): boolean {
    const heap = this.#heap
    const residentBytes = heap.residentBytes()
    this.#leastResidentBytes = Math.min(this.#leastResidentBytes, residentBytes)
    if (residentBytes <= Math.max(residentBytesMax, this.#leastResidentBytes + RESIDENT_GROWTH_BYTES)) return false
    this.#collect('minor')
    heap.trim()
    if (heap.residentBytes() > residentBytes - RESIDENT_GROWTH_BYTES && heap.objectBytes() <= OBJECT_BYTES_MAX) {
      this.#collect('major')
      heap.trim()
    }
    this.#leastResidentBytes = heap.residentBytes()
    return true
  }

  #collect(type: 'minor' | 'major'): void {
    this.#heap.collect(type)
    this.#oldBytes = this.#heap.bufferBytes()
  }
}
