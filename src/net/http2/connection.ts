// One HTTP/2 connection, the server's side (RFC 9113): owns the socket and the streams, and writes output once per
// turn: small messages at its end, large ones in slices that all connections share. receiver.ts parses frames,
// sender.ts creates them, and requests go to the owner.

import type { Socket } from 'node:net'
import type { LentBytes } from '../../base/index.ts'
import type { Clock, Steps } from '../../env/index.ts'
import type { PreparedField } from '../hpack/index.ts'
import { remoteAddressText } from '../remote.ts'
import { HTTP2_PREFACE } from '../sniff.ts'
import { commonNameOf } from '../tls/tls-settings.ts'
import { StreamEnd } from './closed-streams.ts'
import { ControlFrames } from './control-frames.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { type ChunkReader, Output, type IoBatcher } from './output.ts'
import { Http2Error, INITIAL_WINDOW_BYTES, STREAM_ID_MAX } from './protocol.ts'
import { Receiver, type ReceiverHost } from './receiver.ts'
import type { Http2Request } from './request.ts'
import { Sender, type SenderOwner } from './sender.ts'
import { settingsFrame } from './settings.ts'
import { StreamTable } from './stream-table.ts'
import { StreamWindows } from './stream-windows.ts'
import { type Body, Http2Stream, type SourceWriter, type StreamOwner } from './stream.ts'

export interface ConnectionOwner {
  /** Called for a new request; the owner sets the stream's reader unless it ends the stream at once. */
  onRequest(stream: Http2Stream, request: Http2Request): void
  /**
   * Called for a PING of the client, which is already acknowledged. A returned text ends the connection
   * (ENHANCE_YOUR_CALM).
   */
  onPing(connection: Http2Connection): string | undefined
  /** Called when a stream's window is widened for a large request of `sizeBytes`; see `Http2Stream.widen`. */
  onWidened?(stream: Http2Stream, sizeBytes: number): void
  /**
   * Called for an unexpected exception while frames are read or written; the connection is then closed.
   * @throws the exception again if it is fatal. If the owner lacks this method, every exception is rethrown.
   */
  onException?(error: unknown): void
  /** Called when the connection ends with ENHANCE_YOUR_CALM. */
  onFlood?(): void
  /** Called after output was written or dropped, so that `isFull` may have become false. */
  onWritten?(): void
  /** Called once, when the socket is closed and every stream has been told. */
  onClosed(connection: Http2Connection): void
}

export interface ConnectionOptions {
  /** The connection takes ownership of the socket. */
  readonly socket: Socket
  readonly clock: Clock
  readonly batcher: IoBatcher
  readonly owner: ConnectionOwner
  /** Maximum of open streams, 1..2^32-1. */
  readonly concurrentStreamsMax: number
  /**
   * Initial window of a stream, at least 65,535. Default: `streamWindowBytes`. A smaller one grows to that size with
   * the stream's first WINDOW_UPDATE.
   */
  readonly firstWindowBytes?: number | undefined
}

/** Payload of our PINGs, which tells what an acknowledgement belongs to. */
const PingMark = { none: 0, keepalive: 1, goAway: 2 } as const
type PingMark = (typeof PingMark)[keyof typeof PingMark]

export class Http2Connection implements StreamOwner, SenderOwner, ReceiverHost, ChunkReader {
  /** Address and port of the client. */
  readonly peer: string
  readonly streams = new StreamTable()
  readonly sender: Sender
  readonly control: ControlFrames
  readonly windows: StreamWindows
  /** Monotonic time at which bytes from the client were last read. */
  lastReceivedMs: number
  /** Set when HEADERS or DATA were sent since the owner last cleared it. */
  hasSent = false

  readonly #socket: Socket
  /** Cache for the getter `commonName`, filled on first use. */
  #commonName: { readonly value: string | undefined } | undefined
  readonly #clock: Clock
  readonly #batcher: IoBatcher
  readonly #owner: ConnectionOwner
  readonly #output: Output
  readonly #receiver: Receiver
  /** Bytes received that wait to be read. */
  #unreadBytes = 0
  #prefaceBytes = 0
  #turnDue = false
  #sliceDue = false
  /** Streams of a failed or lost connection whose readers have not been told yet. */
  #lost: Http2Stream[] = []
  #isPaused = false
  /** Streams with a complete response whose client has not ended its side. */
  #unended: Http2Stream[] = []
  #awaitedPong: PingMark = PingMark.none
  #onPong: (() => void) | undefined
  /** No new streams are accepted; the socket closes after the last one. */
  #isLeaving = false
  /** No more frames are read; the socket closes once everything is written. */
  #isEnding = false
  #isClosed = false

  constructor(options: ConnectionOptions) {
    const { socket, clock } = options
    this.#socket = socket
    this.#clock = clock
    this.#batcher = options.batcher
    this.#owner = options.owner
    this.peer = remoteAddressText(socket)
    this.lastReceivedMs = clock.monotonicMs()
    this.#output = new Output(socket, options.batcher, clock, () => this.#onOutputTaken())
    this.control = new ControlFrames(this.#output, () => this.onQueued())
    this.sender = new Sender(this.#output, this, options.batcher.budget)
    this.sender.reservedBytes = HTTP2_LIMITS.reservedWindowBytes
    this.#receiver = new Receiver(this, clock, options.concurrentStreamsMax)
    const firstWindowBytes = options.firstWindowBytes ?? HTTP2_LIMITS.streamWindowBytes
    this.windows = new StreamWindows(this.control, this.streams, firstWindowBytes)
    this.control.raw(settingsFrame(options.concurrentStreamsMax, firstWindowBytes))
    this.control.windowUpdate(0, HTTP2_LIMITS.connectionWindowBytes - INITIAL_WINDOW_BYTES)
  }

  /** Starts reading. */
  open(): void {
    const socket = this.#socket
    socket.on('error', nothing) // 'close' follows
    socket.on('close', () => this.#onSocketClosed())
    // A half-closed connection is useless in HTTP/2: the client no longer reads responses.
    socket.on('end', () => socket.destroy())
    this.#batcher.readBuffers.lend(socket, (chunk) => this.#onArrived(chunk))
    if (socket.destroyed) this.#clock.soon(() => this.#onSocketClosed())
  }

  get commonName(): string | undefined {
    this.#commonName ??= { value: commonNameOf(this.#socket) }
    return this.#commonName.value
  }

  get isLeaving(): boolean {
    return this.#isLeaving || this.#isEnding
  }

  get sources(): SourceWriter {
    return this.sender
  }

  /** Bytes of responses in memory that the socket has not taken. */
  get queuedBytes(): number {
    return this.sender.queuedBytes + this.#output.heldBytes
  }

  /** Tells whether calls that may have large responses have to wait. */
  get isFull(): boolean {
    return this.sender.isFull(this.streams)
  }

  /** Closes a connection that has been silent or stalled for too long. Called every `checkPeriodMs`. */
  check(nowMs: number, isMemoryShort = false): void {
    const stalled = this.#output.stalledMs(nowMs) > HTTP2_LIMITS.stalledWriteMs
    if (stalled || this.#receiver.isOverdue(nowMs)) this.destroy()
    else {
      this.control.releaseProbe(nowMs)
      this.#checkWindows()
      this.#resetStalled(isMemoryShort)
    }
  }

  /** Restarts large responses that would otherwise wait forever for window or memory. */
  #checkWindows(): void {
    const { sender } = this
    const checks = ++sender.checksWithoutCredit
    // Some clients send WINDOW_UPDATE only when their window is used up. Saving a part of it for small responses would
    // then deadlock, so stop doing that.
    if (checks > 1 && sender.isHeldByReserve) {
      sender.reservedBytes = 0
      this.onQueued()
    }
    // Try again to produce large responses: other connections may have freed the shared memory meanwhile.
    if (sender.canPull) this.onQueued()
  }

  /**
   * Resets streams whose client reads nothing. A response that pins a store revision gets `stalledWriteMs`. While
   * memory is short, any response that occupies memory gets only `stalledShortMs`.
   */
  #resetStalled(isMemoryShort: boolean): void {
    const { sender } = this
    if (!sender.hasSources && sender.queuedBytes === 0) return
    const checksMax = HTTP2_LIMITS.stalledWriteMs / HTTP2_LIMITS.checkPeriodMs
    const fewChecks = HTTP2_LIMITS.stalledShortMs / HTTP2_LIMITS.checkPeriodMs
    const hasNoCredit = sender.window <= 0 && sender.checksWithoutCredit > checksMax
    const isStuck = ++sender.idleChecks > fewChecks && (sender.window <= sender.reservedBytes || this.#output.isBlocked)
    for (const stream of [...this.streams]) {
      const { queue } = stream
      if (queue === undefined || queue.sizeBytes === 0) continue
      const idleChecks = ++queue.idleChecks
      const isClosed = stream.sendWindow <= 0
      const pinsTooLong = queue.lazyCount > 0 && idleChecks > checksMax && (isClosed || hasNoCredit)
      const holdsMemory = isMemoryShort && queue.heldBytes + queue.pulledBytes > 0
      if (!pinsTooLong && !(holdsMemory && idleChecks > fewChecks && (isClosed || isStuck))) continue
      const { reader } = stream
      stream.reset(Http2Error.internalError)
      reader?.onReset(true)
    }
  }

  /** Sends a PING; `onPong` is called with its acknowledgement. */
  ping(onPong: () => void): void {
    this.#sendPing(PingMark.keepalive, onPong)
  }

  /**
   * Shuts down gracefully (RFC 9113, 6.8): the client opens no new streams once it has seen GOAWAY, open ones finish,
   * then the socket closes.
   */
  leave(): void {
    if (this.#isLeaving || this.#isEnding) return
    this.#isLeaving = true
    this.control.goAway(STREAM_ID_MAX, Http2Error.noError, '')
    const settle = (): void => {
      timer.cancel()
      if (this.#isEnding || this.#isClosed) return
      this.#receiver.streamIdLimit = this.#receiver.lastStreamId
      this.control.goAway(this.#receiver.lastStreamId, Http2Error.noError, '')
    }
    const timer = this.#clock.after(HTTP2_LIMITS.goAwayProbeMs, settle)
    this.#sendPing(PingMark.goAway, settle)
  }

  /** Closes the connection at once and tells its streams. */
  destroy(): void {
    this.#socket.destroy()
  }

  // ---- called by the streams

  writeHeaders(stream: Http2Stream, fields: readonly PreparedField[], end: boolean): void {
    this.sender.writeHeaders(stream, fields, end)
    this.#receiver.onResponse()
    this.#onSent()
  }

  writeBody(stream: Http2Stream, prefix: Uint8Array, bytes: Body): void {
    this.sender.writeBody(stream, prefix, bytes)
    this.#onSent()
  }

  tryWriteLent(stream: Http2Stream, prefix: Uint8Array, bytes: LentBytes, start: number, end: number): boolean {
    if (!this.sender.tryWriteLent(stream, prefix, bytes, start, end)) return false
    this.#onSent()
    return true
  }

  endStream(stream: Http2Stream, trailers: readonly PreparedField[] | undefined): void {
    stream.reader = undefined
    this.sender.endStream(stream, trailers)
    this.#onSent()
  }

  resetStream(stream: Http2Stream, code: Http2Error): void {
    this.control.rstStream(stream.id, code)
    this.closeStream(stream, StreamEnd.resetByUs)
  }

  giveCredit(stream: Http2Stream): void {
    this.windows.giveCredit(stream)
  }

  onWidened(stream: Http2Stream, sizeBytes: number): void {
    this.#owner.onWidened?.(stream, sizeBytes)
  }

  // ---- called by the sender

  onQueued(): void {
    if (this.#turnDue || this.#isClosed) return
    this.#turnDue = true
    this.#batcher.add(this)
  }

  onStreamEnded(stream: Http2Stream): void {
    if (stream.isEndedByPeer) this.closeStream(stream, StreamEnd.byPeer)
    else {
      this.#unended.push(stream)
      this.onQueued()
    }
  }

  #onSent(): void {
    this.hasSent = true
    this.#receiver.onSent()
    this.onQueued()
  }

  // ---- called by the receiver

  openStream(id: number, request: Http2Request, ended: boolean): void {
    const stream = new Http2Stream(id, this, this.sender.streamWindow, request.contentLength, ended)
    stream.openedMs = Math.floor(this.lastReceivedMs)
    this.windows.open(stream)
    this.streams.add(stream)
    this.#owner.onRequest(stream, request)
    if (ended) stream.reader?.onEnd()
  }

  closeStream(stream: Http2Stream, end: StreamEnd): void {
    stream.isClosed = true
    stream.reader = undefined
    if (stream.queuedBytes > 0) {
      this.sender.drop(stream)
      this.onQueued()
    }
    this.streams.delete(stream)
    this.#receiver.remember(stream.id, end)
    if (this.#isLeaving) this.onQueued()
  }

  onPing(): string | undefined {
    return this.#owner.onPing(this)
  }

  onPong(mark: number): void {
    if (mark !== this.#awaitedPong || mark === PingMark.none) return
    const onPong = this.#onPong
    this.#awaitedPong = PingMark.none
    this.#onPong = undefined
    onPong?.()
  }

  onFailure(code: Http2Error, text: string): void {
    this.#isEnding = true
    if (code === Http2Error.enhanceYourCalm) this.#owner.onFlood?.()
    this.control.goAway(this.#receiver.lastStreamId, code, text)
    // Cancel all calls now: after a connection error the client reads no more responses.
    this.#loseStreams()
    this.#clock.after(HTTP2_LIMITS.lingerMs, () => this.#socket.destroy())
  }

  // ---- writing

  onTurnEnd(): void {
    if (this.control.isHoldingProbe && !this.#isEnding) this.control.releaseProbe(this.#clock.monotonicMs())
    this.#turnDue = false
    if (this.#isClosed) return
    try {
      this.#resetUnended()
      this.sender.endTurn()
      this.sender.pullSmall()
      this.#flush(false, HTTP2_LIMITS.turnBytes)
      this.#afterWriting()
    } catch (error) {
      this.#abandon(error)
    }
  }

  /** Sends large messages. Each step lets one of them produce more bytes, and writes about `sliceBytes`. */
  *#largeSteps(): Steps<void> {
    const { sender } = this
    try {
      while (!this.#isClosed) {
        const hasPulled = sender.pull()
        // While the socket is blocked, add nothing large to the output buffer, so that small messages still fit.
        const writtenBytes = this.#output.isBlocked ? 0 : this.#flush(true, HTTP2_LIMITS.sliceBytes)
        const goesOn = (hasPulled || writtenBytes > 0) && this.#hasLargeWork()
        this.#sliceDue = goesOn
        this.#afterWriting()
        if (!goesOn) return
        yield
      }
    } catch (error) {
      this.#abandon(error)
    }
  }

  #hasLargeWork(): boolean {
    return this.sender.canPull || (this.sender.canPumpLarge && !this.#output.isBlocked)
  }

  /**
   * Called when a delayed write completes, as every TLS write does. Schedules a flush only if something waits for one.
   */
  #onOutputTaken(): void {
    const { sender } = this
    if (this.#output.heldBytes > 0 || sender.canPump || this.#isPaused || this.isLeaving) this.onQueued()
  }

  #afterWriting(): void {
    const { sender } = this
    const { isBlocked } = this.#output
    if (this.#unended.length > 0 || (sender.canPumpSmall && !isBlocked)) this.onQueued()
    if (!this.#sliceDue && this.#hasLargeWork()) {
      this.#sliceDue = true
      this.#batcher.slices.add(this.#largeSteps())
    }
    if (sender.isStarved) this.#batcher.budget.wait(this)
    this.#owner.onWritten?.()
    this.#balanceReading()
    const isLeft = this.#isLeaving && this.streams.size === 0 && this.#receiver.streamIdLimit !== STREAM_ID_MAX
    if (this.#isEnding || isLeft) this.#endSocket()
  }

  /**
   * Resets streams whose response is complete while the client is still sending the request: the rest is not needed.
   */
  #resetUnended(): void {
    if (this.#unended.length === 0) return
    const streams = this.#unended
    this.#unended = []
    for (const stream of streams) stream.reset(Http2Error.noError)
  }

  /** Frames and writes queued bytes, until the socket blocks or `maxBytes` is reached. Returns the bytes written. */
  #flush(withLarge: boolean, maxBytes: number): number {
    const { sender } = this
    let writtenBytes = 0
    do {
      if (sender.pump(withLarge)) {
        this.hasSent = true
        this.#receiver.onSent()
      }
      const sizeBytes = this.#output.flush()
      writtenBytes += sizeBytes
      if (sizeBytes === 0 || this.#output.isBlocked) break
    } while ((withLarge ? sender.canPump : sender.canPumpSmall) && writtenBytes < maxBytes)
    return writtenBytes
  }

  /** Pauses the socket while too much input waits to be read, or too much output to be sent. */
  #balanceReading(): void {
    const { heldBytes } = this.#output
    const { outputBytes, unreadBytes } = HTTP2_LIMITS
    if (!this.#isPaused && (heldBytes > outputBytes || this.#unreadBytes > unreadBytes)) {
      this.#isPaused = true
      this.#socket.pause()
    } else if (this.#isPaused && heldBytes < outputBytes / 2 && this.#unreadBytes < unreadBytes / 2) {
      this.#isPaused = false
      this.#socket.resume()
    }
  }

  #endSocket(): void {
    this.#isEnding = true
    this.#receiver.stop()
    if (this.#output.heldBytes > 0 || this.#socket.writableEnded) return
    if (this.#isPaused) this.#socket.resume()
    this.#socket.end()
    this.#clock.after(HTTP2_LIMITS.lingerMs, () => this.#socket.destroy())
  }

  // ---- the socket

  #onArrived(chunk: LentBytes): void {
    this.#unreadBytes += chunk.length
    this.#batcher.read(this, chunk)
    if (this.#unreadBytes > 0) this.#balanceReading()
  }

  readChunk(chunk: LentBytes): void {
    this.#unreadBytes -= chunk.length
    if (this.#isEnding || this.#isClosed) return
    if (this.#isPaused) this.#balanceReading()
    this.lastReceivedMs = this.#clock.monotonicMs()
    let pos = 0
    while (this.#prefaceBytes < HTTP2_PREFACE.length && pos < chunk.length) {
      if (chunk[pos++] === HTTP2_PREFACE[this.#prefaceBytes++]) continue
      this.#receiver.stop()
      this.onFailure(Http2Error.protocolError, 'bad preface')
      return
    }
    try {
      this.#receiver.read(chunk, pos, this.lastReceivedMs)
    } catch (error) {
      this.#abandon(error)
    }
  }

  /**
   * Closes the connection after an exception, without another frame. HPACK's table may be wrong by now, and a frame
   * that was begun but not filled holds the bytes of another connection, since buffers are reused. The streams are
   * told when the socket has closed, and then give back their memory.
   */
  #abandon(error: unknown): void {
    if (this.#owner.onException === undefined) throw error
    this.#owner.onException(error)
    this.#isEnding = true
    this.#receiver.stop()
    this.#output.close()
    this.#socket.destroy()
  }

  #onSocketClosed(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#isEnding = true
    this.#receiver.stop()
    this.#output.close()
    this.#batcher.budget.forget(this)
    this.#onPong = undefined
    this.#loseStreams()
  }

  /** Closes all streams, and notifies their readers in batches. Then calls `onClosed` if the socket has closed. */
  #loseStreams(): void {
    if (this.#lost.length > 0) return
    this.#lost = this.streams.clear()
    for (const stream of this.#lost) stream.isClosed = true
    this.#tellLost()
  }

  #tellLost(): void {
    for (const stream of this.#lost.splice(-HTTP2_LIMITS.lostStreamsPerSlice)) {
      const { reader } = stream
      stream.reader = undefined
      this.sender.drop(stream)
      reader?.onReset(true)
    }
    if (this.#lost.length > 0) this.#batcher.slices.soon(() => this.#tellLost())
    else if (this.#isClosed) this.#owner.onClosed(this)
  }

  #sendPing(mark: PingMark, onPong: () => void): void {
    this.#awaitedPong = mark
    this.#onPong = onPong
    this.control.ping(mark)
  }
}

const nothing = (): void => undefined
