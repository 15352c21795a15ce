// The sending half of a connection: flow control, frames, and the count of the bytes that wait.

import { copyLent, EMPTY_BYTES, type LentBytes } from '../../base/index.ts'
import { SourceReader } from '../../api/invoker/index.ts'
import type { MessageSource } from '../../env/index.ts'
import { HpackEncoder, type PreparedField } from '../hpack/index.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { CHUNK_BYTES, DIRECT_OUTPUT_BYTES, type Output, BUFFER_FREE_BYTES_MIN } from './output.ts'
import { ResponseMemoryBudget } from './response-memory-budget.ts'
import {
  FRAME_BYTES_MIN,
  FRAME_HEAD_BYTES,
  Flag,
  FrameType,
  INITIAL_WINDOW_BYTES,
  WINDOW_BYTES_MAX,
  writeFrameHead,
} from './protocol.ts'
import { SendOrder } from './send-order.ts'
import { SendQueue, isSmallSource } from './send-queue.ts'
import { type Body, type Http2Stream, sizeOfBody, type SourceWriter } from './stream.ts'

/**
 * Maximum size of frames sent, whatever the peer accepts: a frame has to fit into a buffer, and others wait behind it.
 */
const OUR_FRAME_BYTES_MAX = CHUNK_BYTES / 2

export interface SenderOwner {
  /** Called when bytes were queued, so that the turn's output is flushed. */
  onQueued(): void
  /** Called when our last frame of the stream was written. */
  onStreamEnded(stream: Http2Stream): void
}

export class Sender implements SourceWriter {
  /** Part of the connection's window that large messages leave to small ones. */
  reservedBytes = 0
  /** Number of periodic checks since the last WINDOW_UPDATE for the connection. */
  checksWithoutCredit = 0
  /** Number of periodic checks since queued bytes were last sent. */
  idleChecks = 0
  readonly #output: Output
  readonly #owner: SenderOwner
  readonly #budget: ResponseMemoryBudget
  readonly #encoder = new HpackEncoder()
  readonly #order = new SendOrder()
  #window = INITIAL_WINDOW_BYTES
  #streamWindow = INITIAL_WINDOW_BYTES
  #frameBytes = FRAME_BYTES_MIN
  /**
   * Sums over all streams' `SendQueue`s. `#admittedBytes` is the part of `#heldBytes` in streams with `isAdmitted`.
   */
  #heldBytes = 0
  #admittedBytes = 0
  #pulledBytes = 0
  #sourceCount = 0
  /** Part of `#pulledBytes` that does not belong to watches. */
  #readBytes = 0
  /** Number of large responses that are producing their next bytes right now (`SourceReader.pull`). */
  #pulls = 0
  /**
   * Body bytes that bypassed the queues in this turn. They are limited to `turnBytes`, so that a fast socket cannot
   * take up the whole turn.
   */
  #directBytes = 0
  /** The stream that holds the most bytes, as of the last search. */
  #largest: Http2Stream | undefined

  constructor(output: Output, owner: SenderOwner, budget = new ResponseMemoryBudget()) {
    this.#budget = budget
    this.#output = output
    this.#owner = owner
  }

  /** Initial window of a new stream. */
  get streamWindow(): number {
    return this.#streamWindow
  }

  get hasSources(): boolean {
    return this.#sourceCount > 0
  }

  /** Remaining send window of the connection. */
  get window(): number {
    return this.#window
  }

  /** Tells whether only `reservedBytes` keeps a large message from being sent. */
  get isHeldByReserve(): boolean {
    return this.#order.hasLarge && this.#window > 0 && this.#window <= this.reservedBytes
  }

  /** Bytes in memory that are queued at all streams. */
  get queuedBytes(): number {
    return this.#heldBytes + this.#pulledBytes
  }

  /**
   * Returns true when too many response bytes wait for the client. The largest response does not count: one long list
   * must not block other calls on the connection. Searches `streams` only when the largest one has ended.
   */
  isFull(streams: Iterable<Http2Stream>): boolean {
    if (this.#admittedBytes > HTTP2_LIMITS.queuedShortBytes && this.#budget.isShort) return true
    if (this.#heldBytes <= HTTP2_LIMITS.queuedBytes) return false
    if (heldAt(this.#largest) === 0) for (const stream of streams) this.#noteHeld(stream)
    return this.#heldBytes - heldAt(this.#largest) > HTTP2_LIMITS.queuedBytes
  }

  /**
   * Reports whether new streams must be refused: like `isFull`, but ignoring calls that can wait instead
   * (`isAdmitted`).
   */
  holdsTooMuch(streams: Iterable<Http2Stream>): boolean {
    return this.#heldBytes - this.#admittedBytes > HTTP2_LIMITS.queuedBytes && this.isFull(streams)
  }

  onHeaderTableSize(maxBytes: number): void {
    this.#encoder.onTableSize(maxBytes)
  }

  onMaxFrameSize(sizeBytes: number): void {
    this.#frameBytes = Math.min(sizeBytes, OUR_FRAME_BYTES_MAX)
  }

  /** Applies the peer's SETTINGS_INITIAL_WINDOW_SIZE to the windows of all open streams. */
  onInitialWindow(windowBytes: number, streams: Iterable<Http2Stream>): void {
    const change = windowBytes - this.#streamWindow
    this.#streamWindow = windowBytes
    for (const stream of streams) this.onStreamCredit(stream, change)
  }

  /** Applies a WINDOW_UPDATE for the connection. Returns false if the window overflowed and was capped. */
  onConnectionCredit(bytes: number): boolean {
    const windowBytes = this.#window + bytes
    this.#window = Math.min(windowBytes, WINDOW_BYTES_MAX)
    this.checksWithoutCredit = 0
    if (this.#order.hasSmall || this.#order.hasLarge) this.#owner.onQueued()
    return windowBytes <= WINDOW_BYTES_MAX
  }

  /** Applies a WINDOW_UPDATE for a stream. Returns false if the window overflowed and was capped. */
  onStreamCredit(stream: Http2Stream, bytes: number): boolean {
    const windowBytes = stream.sendWindow + bytes
    stream.sendWindow = Math.min(windowBytes, WINDOW_BYTES_MAX)
    this.#makeReady(stream)
    return windowBytes <= WINDOW_BYTES_MAX
  }

  writeHeaders(stream: Http2Stream, fields: readonly PreparedField[], end: boolean): void {
    const bound = this.#encoder.bound(fields)
    const flags = Flag.endHeaders | (end ? Flag.endStream : 0)
    if (bound > FRAME_BYTES_MIN) this.#writeLongHeaders(stream.id, fields, bound, end)
    else {
      const pos = this.#output.reserve(FRAME_HEAD_BYTES + bound)
      const { chunk } = this.#output
      const start = pos + FRAME_HEAD_BYTES
      const blockEnd = this.#encoder.encode(fields, chunk, start)
      writeFrameHead(chunk, pos, blockEnd - start, FrameType.headers, flags, stream.id)
      this.#output.unreserve(start + bound - blockEnd)
    }
    if (end) this.#finish(stream)
  }

  /** Writes body bytes to the output where windows and fairness allow, otherwise to the stream's queue. */
  writeBody(stream: Http2Stream, prefix: Uint8Array, bytes: Body): void {
    const sizeBytes = prefix.length + sizeOfBody(bytes)
    if (sizeBytes <= this.#frameBytes && this.#mayBypassQueue(stream, sizeBytes)) {
      if (sizeBytes === 0) return
      let at = this.#beginDirectFrame(stream, prefix, sizeBytes)
      const { chunk } = this.#output
      if (bytes instanceof Uint8Array) chunk.set(bytes, at)
      else for (let i = 0; i < bytes.length; at += bytes[i++]!.length) chunk.set(bytes[i]!, at)
      return
    }
    const queue = (stream.queue ??= new SendQueue())
    if (prefix.length > 0) queue.push(Uint8Array.from(prefix))
    for (const piece of bytes instanceof Uint8Array ? [bytes] : bytes) if (piece.length > 0) queue.push(piece)
    this.#count(stream, queue)
    this.#makeReady(stream)
  }

  /** Like `writeBody`, but returns false instead of queueing. */
  tryWriteLent(stream: Http2Stream, prefix: Uint8Array, bytes: LentBytes, start: number, end: number): boolean {
    const sizeBytes = prefix.length + end - start
    if (sizeBytes > HTTP2_LIMITS.smallBytes || !this.#mayBypassQueue(stream, sizeBytes)) return false
    do {
      const partBytes = Math.min(end - start, this.#frameBytes - prefix.length)
      const pos = this.#beginDirectFrame(stream, prefix, prefix.length + partBytes)
      copyLent(bytes, start, start + partBytes, this.#output.chunk, pos)
      start += partBytes
      prefix = EMPTY_BYTES
    } while (start < end)
    return true
  }

  #mayBypassQueue(stream: Http2Stream, sizeBytes: number): boolean {
    return (
      stream.queuedBytes === 0 &&
      !this.#order.hasSmall &&
      sizeBytes <= stream.sendWindow &&
      sizeBytes <= this.#window &&
      this.#directBytes < HTTP2_LIMITS.turnBytes &&
      this.#output.heldBytes < DIRECT_OUTPUT_BYTES
    )
  }

  /** Reserves a frame with `sizeBytes` of data that begin with `prefix`, and returns the position of the rest. */
  #beginDirectFrame(stream: Http2Stream, prefix: Uint8Array, sizeBytes: number): number {
    let pos = this.#output.reserve(FRAME_HEAD_BYTES + sizeBytes)
    const { chunk } = this.#output
    writeFrameHead(chunk, pos, sizeBytes, FrameType.data, 0, stream.id)
    pos += FRAME_HEAD_BYTES
    for (let i = 0; i < prefix.length; i++) chunk[pos++] = prefix[i]!
    stream.sendWindow -= sizeBytes
    this.#window -= sizeBytes
    this.#directBytes += sizeBytes
    return pos
  }

  writeSource(stream: Http2Stream, prefix: Uint8Array, source: MessageSource): void {
    const queue = (stream.queue ??= new SendQueue())
    const onPulled = (): void => {
      if (!isSmallSource(reader)) this.#pulls--
      this.#count(stream, queue)
      this.#order.add(stream)
      this.#owner.onQueued()
    }
    const reader: SourceReader = new SourceReader(
      source,
      {
        onPulled,
        onPullFailed: (status) => {
          if (!isSmallSource(reader)) this.#pulls--
          this.#owner.onQueued()
          stream.reader?.onSourceFailed?.(status)
        },
      },
      Uint8Array.from(prefix),
    )
    reader.isDeferred = !source.isInMemory && this.#budget.isShort
    queue.push(reader)
    this.#count(stream, queue)
    this.#makeReady(stream)
  }

  dropSources(stream: Http2Stream): void {
    const { queue } = stream
    if (queue === undefined || queue.sourceCount === 0) return
    if (queue.source?.isPulling === true && !isSmallSource(queue.source)) this.#pulls--
    queue.dropSources()
    this.#count(stream, queue)
    this.#owner.onQueued()
  }

  endStream(stream: Http2Stream, trailers: readonly PreparedField[] | undefined): void {
    stream.isEnding = true
    stream.trailers = trailers
    if (stream.queuedBytes === 0) this.#writeEnd(stream)
  }

  /** Drops the queued bytes of a stream, and closes its sources. */
  drop(stream: Http2Stream): void {
    const { queue } = stream
    if (queue === undefined) return
    this.dropSources(stream)
    stream.queue = undefined
    queue.heldBytes = 0
    this.#count(stream, queue)
  }

  endTurn(): void {
    if (this.#directBytes > 0) this.#order.onSmallSent(this.#directBytes)
    this.#directBytes = 0
  }

  /**
   * Moves queued bytes into the output, one frame per stream and round, until the current buffer is full. Small
   * messages go first. Without `withLarge`, large ones get only the occasional frame that keeps them from starving.
   * Returns true if bytes were moved.
   */
  pump(withLarge = true): boolean {
    const order = this.#order
    if (order.isEmpty) return false
    let moved = false
    while (this.#window > 0 && this.#output.roomBytes >= BUFFER_FREE_BYTES_MIN) {
      const isLarge = this.canPumpLarge && (order.isLargeOverdue || (withLarge && !order.hasSmall))
      const stream = isLarge ? order.nextLarge() : order.nextSmall()
      if (stream === undefined) break
      const sizeBytes = this.#sendQueued(stream, isLarge ? this.#window - this.reservedBytes : this.#window)
      if (!isLarge) order.onSmallSent(sizeBytes)
      moved ||= sizeBytes > 0
    }
    return moved
  }

  /** Tells whether `pump` could move bytes of small messages. */
  get canPumpSmall(): boolean {
    return this.#order.hasSmall && this.#window > 0
  }

  get canPumpLarge(): boolean {
    return this.#order.hasLarge && this.#window > this.reservedBytes
  }

  /** Tells whether `pump` could move bytes. */
  get canPump(): boolean {
    return !this.#order.isEmpty && (this.canPumpSmall || this.canPumpLarge)
  }

  get canPull(): boolean {
    if (!this.#order.wantsPull || this.#pulls >= HTTP2_LIMITS.pulls) return false
    return this.#mayPullAny() || this.#mayPullRead()
  }

  /** Reports whether a response other than a watch's may be pulled, even if watches have used up the memory. */
  #mayPullRead(): boolean {
    if (!this.#order.hasStarvedRead || this.#readBytes > 0) return false
    return this.#budget.areReadsBelowFloor || (this.#pulls === 0 && !this.#budget.stopsPulls)
  }

  #mayPullAny(): boolean {
    // Above `shareBytes` (response-memory-budget.ts), only a connection with no pulled bytes may pull, up to the
    // server's limit. So clients that read nothing do not block the others.
    if (this.#budget.isShareUsed) return this.#pulledBytes === 0 && this.#pulls === 0 && !this.#budget.stopsPulls
    return this.#pulledBytes < HTTP2_LIMITS.pulledBytes
  }

  /** Whether a large response cannot be produced because the server's memory for responses is used up. */
  get isStarved(): boolean {
    return this.#order.wantsPull && this.#budget.stopsPulls
  }

  /** Lets the next large response produce more bytes. Returns false if none may, or if it needs another turn. */
  pull(): boolean {
    return this.canPull && this.#pull(this.#order.nextStarved(this.#mayPullAny())!)
  }

  /** Pulls a bounded number of small sources. */
  pullSmall(): void {
    for (let i = 0; i < HTTP2_LIMITS.pulls && this.#order.hasUrgent; i++) this.#pull(this.#order.nextUrgent()!)
    if (this.#order.hasUrgent) this.#owner.onQueued()
  }

  #pull(stream: Http2Stream): boolean {
    const source = stream.queue?.source
    if (source === undefined || stream.isClosed || stream.sendWindow <= 0) return true
    if (!isSmallSource(source)) this.#pulls++
    return source.pull()
  }

  /** Writes one frame of at most `windowBytes`, and returns the size of its data. */
  #sendQueued(stream: Http2Stream, windowBytes: number): number {
    const { queue } = stream
    if (queue === undefined || stream.isClosed || stream.sendWindow <= 0) return 0
    const roomBytes = this.#output.roomBytes - FRAME_HEAD_BYTES
    const sizeBytes = queue.readyBytes(Math.min(stream.sendWindow, windowBytes, this.#frameBytes, roomBytes))
    if (sizeBytes === 0) {
      this.#makeReady(stream)
      return 0
    }
    stream.sendWindow -= sizeBytes
    this.#window -= sizeBytes
    const isLast = stream.isEnding && queue.sizeBytes === sizeBytes
    const endsHere = isLast && stream.trailers === undefined
    const pos = this.#output.reserve(FRAME_HEAD_BYTES + sizeBytes)
    const { chunk } = this.#output
    writeFrameHead(chunk, pos, sizeBytes, FrameType.data, endsHere ? Flag.endStream : 0, stream.id)
    this.idleChecks = 0
    queue.take(sizeBytes, chunk, pos + FRAME_HEAD_BYTES)
    this.#count(stream, queue)
    if (endsHere) this.#finish(stream)
    else if (isLast) this.#writeEnd(stream)
    else this.#makeReady(stream)
    stream.reader?.onTaken(sizeBytes)
    return sizeBytes
  }

  #writeEnd(stream: Http2Stream): void {
    if (stream.trailers !== undefined) {
      this.writeHeaders(stream, stream.trailers, true)
      return
    }
    const pos = this.#output.reserve(FRAME_HEAD_BYTES)
    writeFrameHead(this.#output.chunk, pos, 0, FrameType.data, Flag.endStream, stream.id)
    this.#finish(stream)
  }

  #finish(stream: Http2Stream): void {
    stream.isEnding = true
    stream.isEnded = true
    this.#owner.onStreamEnded(stream)
  }

  /** Brings the totals up to date after a change of `queue`. */
  #count(stream: Http2Stream, queue: SendQueue): void {
    const { heldBytes, pulledBytes, sourceCount } = queue
    this.#heldBytes += heldBytes - queue.countedHeldBytes
    if (stream.isAdmitted) this.#admittedBytes += heldBytes - queue.countedHeldBytes
    this.#pulledBytes += pulledBytes - queue.countedPulledBytes
    if (!stream.isWatch) this.#readBytes += pulledBytes - queue.countedPulledBytes
    this.#sourceCount += sourceCount - queue.countedSources
    queue.countedSources = sourceCount
    this.#budget.add(pulledBytes - queue.countedPulledBytes, heldBytes - queue.countedHeldBytes, !stream.isWatch)
    queue.countedHeldBytes = heldBytes
    queue.countedPulledBytes = pulledBytes
    this.#noteHeld(stream)
  }

  #noteHeld(stream: Http2Stream): void {
    if (heldAt(stream) > heldAt(this.#largest)) this.#largest = stream
  }

  #makeReady(stream: Http2Stream): void {
    if (this.#order.add(stream)) this.#owner.onQueued()
  }

  #writeLongHeaders(id: number, fields: readonly PreparedField[], bound: number, end: boolean): void {
    const block = Buffer.allocUnsafe(bound)
    const length = this.#encoder.encode(fields, block, 0)
    for (let start = 0; start < length; start += FRAME_BYTES_MIN) {
      const sizeBytes = Math.min(FRAME_BYTES_MIN, length - start)
      const pos = this.#output.reserve(FRAME_HEAD_BYTES + sizeBytes)
      const last = start + sizeBytes === length ? Flag.endHeaders : 0
      const type = start === 0 ? FrameType.headers : FrameType.continuation
      const flags = last | (start === 0 && end ? Flag.endStream : 0)
      writeFrameHead(this.#output.chunk, pos, sizeBytes, type, flags, id)
      this.#output.chunk.set(block.subarray(start, start + sizeBytes), pos + FRAME_HEAD_BYTES)
    }
  }
}

const heldAt = (stream: Http2Stream | undefined): number => stream?.queue?.heldBytes ?? 0
