// Collects dead buffers before V8 would. It lets 64 MiB of them pile up, whatever the size of its heap, and no flag
// changes that. Large requests leave several times their size behind, so a member with a full key index in 256 MiB would
// be killed for its garbage. And V8 then runs a full collection, although a minor one would free most of them.

import type { Heap } from './v8-heap.js'

/** Size of dead buffers from which V8 collects by itself. */
const V8_BYTES_MAX = 64 * 1024 * 1024
/** Growth of the buffers that gets a minor collection, with any limit. */
const YOUNG_BYTES_MAX = 16 * 1024 * 1024
/** Size of the objects from which a full collection in one piece would pause the member for too long. */
const OBJECT_BYTES_MAX = 192 * 1024 * 1024
/** Least time between two looks, so that callers may ask for each response. */
const LOOK_MS = 2

type Parts = Pick<Heap, 'nowMs' | 'bufferBytes' | 'objectBytes' | 'collect' | 'trim'>

export class DeadBuffers {
  readonly #heap: Parts
  #lookedMs = -Infinity
  /** Least size of the buffers since the last full collection, and since the last of any kind. All above may be dead. */
  #liveBytes = Infinity
  #oldBytes = Infinity

  constructor(heap: Parts) {
    this.#heap = heap
  }

  /** Collects if more than `bytesMax` may be dead. A full collection, which stops the event loop, is the last resort. */
  bound(bytesMax: () => number): void {
    const heap = this.#heap
    const nowMs = heap.nowMs()
    if (nowMs - this.#lookedMs < LOOK_MS) return
    this.#lookedMs = nowMs
    const sizeBytes = heap.bufferBytes()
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

  #collect(type: 'minor' | 'major'): void {
    this.#heap.collect(type)
    this.#oldBytes = this.#heap.bufferBytes()
  }
}
