// Queue of messages for one lane.

import { RingQueue } from '../../base/index.ts'
import type { raftpb } from '../../proto/index.ts'
import { messageBytes } from './frames.ts'
import { PEER_LIMITS } from './limits.ts'

export class LaneQueue {
  readonly #bytesMax: number
  readonly #messages = new RingQueue<raftpb.Message>(64)
  readonly #sizes = new RingQueue<number>(64)
  readonly #all: { bytes: number }
  #bytes = 0

  /** `all` is a byte counter that several queues share and keep up to date. */
  constructor(bytesMax: number, all = { bytes: 0 }) {
    this.#all = all
    this.#bytesMax = bytesMax
  }

  get length(): number {
    return this.#messages.length
  }

  /** Returns false when the queue is full. A single message of any size fits into an empty queue. */
  push(message: raftpb.Message): boolean {
    const size = messageBytes(message)
    const length = this.#messages.length
    if (length >= PEER_LIMITS.queueMessages || (length > 0 && this.#bytes + size > this.#bytesMax)) return false
    this.#messages.push(message)
    this.#sizes.push(size)
    this.#bytes += size
    this.#all.bytes += size
    return true
  }

  /** Moves the messages of the next batch into `batch`, which is emptied first. */
  take(batch: raftpb.Message[]): void {
    batch.length = 0
    let total = 0
    for (let size = this.#sizes.peek(); size !== undefined; size = this.#sizes.peek()) {
      if (batch.length > 0 && total + size > PEER_LIMITS.batchBytes) break
      batch.push(this.#messages.shift()!)
      this.#sizes.shift()
      total += size
    }
    this.#bytes -= total
    this.#all.bytes -= total
  }

  /** Drops all messages and returns their number. */
  clear(): number {
    const { length } = this.#messages
    this.#messages.clear()
    this.#sizes.clear()
    this.#all.bytes -= this.#bytes
    this.#bytes = 0
    return length
  }
}
