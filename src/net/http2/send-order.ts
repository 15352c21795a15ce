// Decides which stream of a connection sends the next frame, and which source is pulled next. A source is a response
// that is produced lazily; pulling it produces its next bytes.
//
// A stream with queued bytes and an open window waits in one of these queues, each served round-robin:
//
//   small    at most `smallBytes` are queued   goes first
//   urgent   its source is that small          is pulled at once, then joins `small`
//   large    more are queued, in memory        shares the rest with `pulled`
//   pulled   its source has delivered bytes
//   starved  its source has to be pulled       is pulled once `pulled` is empty; reads and watches queue apart, and
//                                              take turns
//
// Invariant: while windows are open, the results of at most `pulls` large pulls are in memory, however many streams
// there are (large-responses.test.ts). Pulling each stream at its place in one common queue would keep one result for
// every stream.

import { RingQueue } from '../../base/index.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { isSmallSource } from './send-queue.ts'
import type { Http2Stream } from './stream.ts'

export class SendOrder {
  readonly #small = new RingQueue<Http2Stream>()
  readonly #urgent = new RingQueue<Http2Stream>(4)
  readonly #large = new RingQueue<Http2Stream>(4)
  readonly #pulled = new RingQueue<Http2Stream>(4)
  readonly #starvedReads = new RingQueue<Http2Stream>(4)
  readonly #starvedWatches = new RingQueue<Http2Stream>(4)
  /** Bytes that small messages have sent while large ones waited. */
  #overtakenBytes = 0
  #prefersPulled = false
  #prefersReads = false

  /** Whether no stream is ready to send. This is the usual case, since most messages bypass the queues. */
  get isEmpty(): boolean {
    return this.#small.length + this.#large.length + this.#pulled.length === 0
  }

  get hasSmall(): boolean {
    return this.#small.length > 0
  }

  get hasUrgent(): boolean {
    return this.#urgent.length > 0
  }

  get hasLarge(): boolean {
    return this.#large.length > 0 || this.#pulled.length > 0
  }

  get wantsPull(): boolean {
    return this.#starvedReads.length + this.#starvedWatches.length > 0 && this.#pulled.length === 0
  }

  get hasStarvedRead(): boolean {
    return this.#starvedReads.length > 0
  }

  /** Tells whether large messages have waited long enough to get one frame ahead of small ones. */
  get isLargeOverdue(): boolean {
    return this.#overtakenBytes >= HTTP2_LIMITS.smallBytes
  }

  /** Adds a stream, unless it waits already or has nothing to send. True when it was added. */
  add(stream: Http2Stream): boolean {
    const { queue } = stream
    if (stream.isReady || queue === undefined || queue.sizeBytes === 0 || stream.sendWindow <= 0) return false
    const { source } = queue
    if (source?.isPulling === true) return false
    stream.isReady = true
    if (source === undefined) (queue.sizeBytes <= HTTP2_LIMITS.smallBytes ? this.#small : this.#large).push(stream)
    else if (isSmallSource(source)) (source.readyBytes > 0 ? this.#small : this.#urgent).push(stream)
    else if (source.readyBytes > 0) this.#pulled.push(stream)
    else (stream.isWatch ? this.#starvedWatches : this.#starvedReads).push(stream)
    return true
  }

  /** Counts bytes of small messages that were sent. */
  onSmallSent(sizeBytes: number): void {
    if (this.hasLarge) this.#overtakenBytes += sizeBytes
  }

  nextSmall(): Http2Stream | undefined {
    return leave(this.#small)
  }

  nextUrgent(): Http2Stream | undefined {
    return leave(this.#urgent)
  }

  nextLarge(): Http2Stream | undefined {
    this.#overtakenBytes = 0
    this.#prefersPulled = !this.#prefersPulled
    return this.#prefersPulled
      ? (leave(this.#pulled) ?? leave(this.#large))
      : (leave(this.#large) ?? leave(this.#pulled))
  }

  nextStarved(withWatches: boolean): Http2Stream | undefined {
    if (!withWatches) return leave(this.#starvedReads)
    this.#prefersReads = !this.#prefersReads
    return this.#prefersReads
      ? (leave(this.#starvedReads) ?? leave(this.#starvedWatches))
      : (leave(this.#starvedWatches) ?? leave(this.#starvedReads))
  }
}

function leave(queue: RingQueue<Http2Stream>): Http2Stream | undefined {
  const stream = queue.shift()
  if (stream !== undefined) stream.isReady = false
  return stream
}
