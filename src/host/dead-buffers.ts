// Collects dead buffers before V8 would. It lets 32 MiB of young ones and 64 MiB of old ones pile up, whatever the size
// of its heap, and no flag changes that. Large requests leave several times their size behind, so a member with a full
// key index in 256 MiB would be killed for its garbage.

import type { Heap } from './v8-heap.js'

/** Size of dead buffers from which V8 collects by itself. */
const V8_BYTES_MAX = 64 * 1024 * 1024
/** Size of the objects from which a full collection in one piece would pause the member for too long. */
const OBJECT_BYTES_MAX = 192 * 1024 * 1024
/** Least time between two looks, so that callers may ask for each response. */
const LOOK_MS = 2

type Parts = Pick<Heap, 'nowMs' | 'bufferBytes' | 'objectBytes' | 'collect'>

export class DeadBuffers {
  readonly #heap: Parts
  #lookedMs = -Infinity
  /** Least size of the buffers since the last full collection. All above it may be dead. */
  #liveBytes = Infinity

  constructor(heap: Parts) {
    this.#heap = heap
  }

  /** Collects if more than `bytesMax` may be dead. A full collection, which stops the event loop, is the last resort. */
  bound(bytesMax: () => number): void {
    const heap = this.#heap
    const nowMs = heap.nowMs()
    if (nowMs - this.#lookedMs < LOOK_MS) return
    this.#lookedMs = nowMs
    const limitBytes = bytesMax()
    if (limitBytes >= V8_BYTES_MAX) this.#liveBytes = Infinity
    if (limitBytes >= V8_BYTES_MAX || this.#grownBytes() <= limitBytes) return
    heap.collect('minor')
    if (this.#grownBytes() <= limitBytes * 0.75) return
    // Beside such a heap the dead buffers matter less than the leadership. V8 collects it in steps.
    if (heap.objectBytes() <= OBJECT_BYTES_MAX) heap.collect('major')
    this.#liveBytes = heap.bufferBytes()
  }

  #grownBytes(): number {
    const sizeBytes = this.#heap.bufferBytes()
    this.#liveBytes = Math.min(this.#liveBytes, sizeBytes)
    return sizeBytes - this.#liveBytes
  }
}
