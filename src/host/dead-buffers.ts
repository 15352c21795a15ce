// Garbage-collects dead (unreachable) buffers earlier than V8 would.
//
// V8 lets 64 MiB of them pile up, whatever the size of its heap, and no flag changes that. Large requests leave several
// times their size as garbage, so a member with a full key index in 256 MiB would be killed for lack of memory. Also,
// V8 then runs a full collection, although a minor one would free most of the buffers.
//
// The growth of the buffers since the last collection serves as an estimate of the dead ones. That misses older buffers
// that have died since, and free pages that glibc retains. So the resident memory is checked too.

import type { Heap } from './v8-heap.js'

/** Size of dead buffers from which V8 collects by itself. */
const V8_BYTES_MAX = 64 * 1024 * 1024
/** Growth of the buffers that triggers a minor collection, however much memory is free. */
const YOUNG_BYTES_MAX = 8 * 1024 * 1024
/** Largest JavaScript heap for which a full collection is forced. With more, the member would pause for too long. */
const OBJECT_BYTES_MAX = 192 * 1024 * 1024
/** Minimum time between two measurements. It makes `bound` cheap enough to call for each response. */
const LOOK_MS = 2
/** Measuring the resident memory takes system calls, so it is done only after the buffers have grown by this much. */
const RESIDENT_LOOK_BYTES = 2 * 1024 * 1024
/** If the resident memory stays above its limit after a collection, it must grow by this much to trigger the next. */
const RESIDENT_GROWTH_BYTES = 16 * 1024 * 1024

type Parts = Pick<Heap, 'nowMs' | 'residentBytes' | 'bufferBytes' | 'objectBytes' | 'collect' | 'trim'>

export class DeadBufferCollector {
  readonly #heap: Parts
  #lookedMs = -Infinity
  /** Estimate of the live buffers: their lowest total size since the last full collection. Any more may be dead. */
  #liveBytes = Infinity
  /** Lowest total size of the buffers since the last collection, minor or full. */
  #oldBytes = Infinity
  /** Lowest total size of the buffers since the resident memory was last measured. */
  #lookedBytes = 0
  /** Lowest resident memory since `#shrinkTo` last collected garbage. */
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
      // A forced full collection of a large heap could pause the member until it loses the leadership. Leave such a
      // heap to V8, which collects incrementally.
      if (heap.objectBytes() <= OBJECT_BYTES_MAX) this.#collect('major')
      this.#liveBytes = Infinity
    }
    this.#liveBytes = Math.min(this.#liveBytes, this.#oldBytes)
    heap.trim()
  }

  /** Collects garbage if the resident memory is above `residentBytesMax` and still growing. Returns whether it did. */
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
