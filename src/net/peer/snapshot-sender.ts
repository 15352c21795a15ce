// Sends one snapshot on a connection of its own: hello, the raft message, the data in chunks, its size; then waits
// until it is durable at the receiver. Holds one chunk; the next one is read only when the receiver has room.
//
//   -> Hello            <- HelloAck
//   -> SnapshotBegin    <- SnapshotAccept: number of bytes that may be in flight
//   -> SnapshotChunk*   <- SnapshotProgress*: number of bytes stored
//   -> SnapshotEnd      <- SnapshotResult

import { crc32c } from '@node-rs/crc32'
import { type MemberId, formatMs, hexId, errorText, humanBytes, poison } from '../../base/index.ts'
import { Writer, messageOf, quoratepeer, raftpb } from '../../proto/index.ts'
import type { PeerContext, Route } from './context.ts'
import { type CallListener, DialedCall } from '../grpc/dialed-call.ts'
import type { DialedChannel } from '../grpc/dialed-channel.ts'
import { Lane, PeerCode, codeText } from './handshake.ts'
import { PEER_LIMITS } from './limits.ts'

const { RaftService, SnapshotCode } = quoratepeer
const PATH = `/${RaftService.name}/${RaftService.methods.installSnapshot.name}`
const CHECK_MS = 500
/** Upper bound of the bytes that a frame adds to its chunk's data. */
const FRAME_HEAD_BYTES = 64

const frameOf = (fields: Partial<quoratepeer.SnapshotFrame>): Uint8Array =>
  quoratepeer.SnapshotFrameCodec.encode(messageOf(quoratepeer.SnapshotFrame, fields))

export class SnapshotSender implements CallListener<quoratepeer.SnapshotReply> {
  readonly #context: PeerContext
  readonly #to: MemberId
  readonly #route: Route
  #channel: DialedChannel | undefined
  #call: DialedCall<quoratepeer.SnapshotReply> | undefined
  #problem: string | undefined
  #isAcknowledged = false
  #accept: quoratepeer.SnapshotAccept | undefined
  #result: quoratepeer.SnapshotResult | undefined
  #takenBytes = 0
  #sentBytes = 0
  #progressMs: number
  /** Wakes `#until`, so that it checks its condition again. */
  #wake: (() => void) | undefined

  constructor(context: PeerContext, to: MemberId, route: Route) {
    this.#context = context
    this.#to = to
    this.#route = route
    this.#progressMs = context.nowMs()
  }

  /**
   * Sends the snapshot; called once. Resolves with true when the receiver has stored it durably and passed the message
   * to Raft. Never rejects.
   */
  async run(
    message: raftpb.Message,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    expectedBytes: number,
  ): Promise<boolean> {
    const { logger, memberId, clock } = this.#context.options
    const instruments = this.#context.metrics.of(this.#to)
    const startMs = this.#context.nowMs()
    const onAbort = (): void => this.end('canceled')
    signal.addEventListener('abort', onAbort, { once: true })
    if (signal.aborted) onAbort()
    const check = clock.every(CHECK_MS, () => this.#check())
    const fields = (): Record<string, unknown> => ({
      'local-member-id': hexId(memberId),
      'remote-peer-id': hexId(this.#to),
      'snapshot-index': message.snapshot?.metadata?.index ?? 0,
      bytes: this.#sentBytes,
      size: humanBytes(this.#sentBytes),
    })
    logger.info('sending database snapshot', fields())
    const source = new ChunkSource(chunks)
    let isDone = false
    try {
      isDone = await this.#transfer(message, source, expectedBytes)
    } catch (error) {
      this.#problem ??= errorText(error)
    } finally {
      check.cancel()
      signal.removeEventListener('abort', onAbort)
      this.#call?.cancel()
      this.#channel?.cut()
    }
    const tookMs = this.#context.nowMs() - startMs
    const sourceProblem = await source.close()
    if (sourceProblem !== undefined) logger.warn('cannot close a snapshot', { error: sourceProblem })
    if (isDone) {
      logger.info('sent database snapshot', { ...fields(), took: formatMs(tookMs) })
      instruments.snapshotSent.inc()
      instruments.snapshotSendSeconds.observe(tookMs / 1000)
    } else {
      logger.warn('failed to send database snapshot', { ...fields(), error: this.#problem ?? 'ended' })
      instruments.snapshotSendFailures.inc()
    }
    return isDone
  }

  /** Aborts the transfer. */
  end(reason: string): void {
    this.#problem ??= reason
    this.#wake?.()
  }

  async #transfer(message: raftpb.Message, source: ChunkSource, expectedBytes: number): Promise<boolean> {
    if (this.#problem !== undefined) return false
    this.#channel = this.#context.dial(this.#route)
    const call = new DialedCall(this.#channel, PATH, quoratepeer.SnapshotReplyCodec, this)
    this.#call = call
    call.write(frameOf({ hello: this.#context.hello(Lane.LANE_SNAPSHOT, this.#to, this.#route) }))
    await this.#until(() => this.#isAcknowledged && call.isWritable)
    const raftMessage = raftpb.MessageCodec.encode(message)
    const transferId = this.#context.options.random.uint64()
    call.write(frameOf({ begin: messageOf(quoratepeer.SnapshotBegin, { raftMessage, transferId, expectedBytes }) }))
    await this.#until(() => this.#accept !== undefined && call.isWritable)
    const windowBytes = Math.max(this.#accept?.windowBytes ?? 0, 1)
    const chunkBytes = Math.max(1, Math.min(this.#accept?.maxChunkBytes ?? 1, PEER_LIMITS.snapshotChunkBytes))

    const chunk = Buffer.allocUnsafeSlow(chunkBytes)
    // Reuse one buffer for all frames, which is safe once the call is writable again. A new buffer for each would pass
    // the whole snapshot through V8's external memory once more, and every 64 MiB of that cause a full garbage
    // collection.
    const frames = new Writer(chunkBytes + FRAME_HEAD_BYTES)
    for (;;) {
      const sizeBytes = await this.#fill(source, chunk)
      if (sizeBytes === 0) break
      const data = chunk.subarray(0, sizeBytes)
      const next = new quoratepeer.SnapshotFrame()
      next.chunk = messageOf(quoratepeer.SnapshotChunk, { offset: this.#sentBytes, data, crc: crc32c(data) })
      await this.#until(
        () =>
          call.isWritable &&
          (this.#sentBytes === this.#takenBytes || this.#sentBytes + sizeBytes - this.#takenBytes <= windowBytes),
      )
      frames.clear()
      quoratepeer.writeSnapshotFrame(frames, next)
      poison?.(data)
      call.write(frames.view())
      this.#sentBytes += sizeBytes
      this.#context.metrics.of(this.#to).sentBytes.inc(sizeBytes)
      this.#progressMs = this.#context.nowMs()
    }
    await this.#until(() => call.isWritable)
    call.write(frameOf({ end: messageOf(quoratepeer.SnapshotEnd, { totalBytes: this.#sentBytes }) }))
    await this.#until(() => this.#result !== undefined)
    return this.#result?.code === SnapshotCode.SNAPSHOT_OK
  }

  /** Fills `chunk` from the source and returns the number of bytes. */
  async #fill(source: ChunkSource, chunk: Buffer): Promise<number> {
    let filled = 0
    while (filled < chunk.length) {
      if (source.restBytes === 0) {
        const arrival = source.next()
        arrival.then(
          () => this.#wake?.(),
          () => this.#wake?.(),
        )
        await this.#until(() => !source.isPending)
        if (!(await arrival)) break
      }
      filled += source.take(chunk, filled)
    }
    return filled
  }

  /**
   * Waits until `condition` holds.
   * @throws when the transfer ends before.
   */
  async #until(condition: () => boolean): Promise<void> {
    while (this.#problem === undefined && !condition()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    if (this.#problem !== undefined) throw new Error(this.#problem)
  }

  #check(): void {
    const idleMs = this.#context.nowMs() - this.#progressMs
    const { options, readTimeoutMs } = this.#context
    const dialMs = this.#channel?.isConnected === true ? readTimeoutMs : options.dialTimeoutMs
    if (!this.#isAcknowledged && idleMs > dialMs) this.end('dial timeout')
    else if (idleMs > PEER_LIMITS.snapshotStallMs) this.end('no progress')
  }

  // ---- called by the stream

  onReply({ ack, accept, progress, result }: quoratepeer.SnapshotReply): void {
    if (ack !== undefined) {
      if (ack.code === PeerCode.ACCEPTED) this.#isAcknowledged = true
      else this.end(codeText(ack.code))
    } else if (accept !== undefined) this.#accept ??= accept
    else if (progress !== undefined) {
      // Ignore a report that does not advance, or that claims more than was sent.
      if (progress.offset <= this.#takenBytes || progress.offset > this.#sentBytes) return
      this.#takenBytes = progress.offset
    } else if (result !== undefined) {
      this.#result ??= result
      if (result.code !== SnapshotCode.SNAPSHOT_OK) this.end(result.message)
    }
    this.#progressMs = this.#context.nowMs()
    this.#wake?.()
  }

  onWritable(): void {
    this.#wake?.()
  }

  onEnd(reason: string): void {
    if (this.#result === undefined) this.end(reason)
  }
}

/** The snapshot's data, read in pieces of any size. */
class ChunkSource {
  readonly #iterator: AsyncIterator<Uint8Array>
  #rest: Uint8Array | undefined
  #isEnded = false
  /** Set while `next` is pending. */
  isPending = false

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#iterator = chunks[Symbol.asyncIterator]()
  }

  get restBytes(): number {
    return this.#rest?.length ?? 0
  }

  /** Reads the next piece; only allowed when the last one is used up. False at the end. */
  async next(): Promise<boolean> {
    if (this.#isEnded) return false
    this.isPending = true
    try {
      const result = await this.#iterator.next()
      this.#isEnded = result.done === true
      this.#rest = result.done === true ? undefined : result.value
    } catch (error) {
      this.#isEnded = true
      throw error
    } finally {
      this.isPending = false
    }
    return !this.#isEnded
  }

  /** Copies bytes to `target` at `pos`, as many as fit, and returns their number. */
  take(target: Uint8Array, pos: number): number {
    const rest = this.#rest
    if (rest === undefined) return 0
    const sizeBytes = Math.min(rest.length, target.length - pos)
    target.set(rest.subarray(0, sizeBytes), pos)
    this.#rest = rest.subarray(sizeBytes)
    return sizeBytes
  }

  /** Closes the iterator, without waiting if a read is pending, as that may hang. Returns an error text on failure. */
  async close(): Promise<string | undefined> {
    if (this.#isEnded) return undefined
    const end = Promise.resolve(this.#iterator.return?.()).then(
      () => undefined,
      (error: unknown) => String(error),
    )
    return this.isPending ? undefined : end
  }
}
