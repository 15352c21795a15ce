// A client's gRPC connection: admits calls, enforces the ping policy, and pings silent clients.

import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isUnary } from '../../api/invoker/index.ts'
import type { CallMetadata, Status, Timer } from '../../env/index.ts'
import type { GrpcServerOptions } from '../grpc-server.ts'
import { checkGrpcHeaders } from './admission.ts'
import { grpcStatuses } from './grpc-text.ts'
import {
  type ConnectionOwner,
  Http2Connection,
  type Http2Stream,
  type Http2Request,
  type IoBatcher,
} from '../http2/index.ts'
import { PingPolicy } from './ping-policy.ts'
import { failureFields } from './response-fields.ts'
import { BaseCall, type ConnectionContext, type ServerContext } from './call.ts'
import { isKnownEncoding } from './framing.ts'
import type { HttpBridge } from './http-bridge.ts'
import { GRPC_LIMITS } from './limits.ts'
import { FieldMetadata } from './metadata.ts'
import type { InitialWindowTuner } from './initial-window-tuner.ts'
import { StreamRpc } from './stream-call.ts'
import { UnaryRpc } from './unary-call.ts'

export interface ConnectionSetup {
  readonly socket: Socket
  readonly options: GrpcServerOptions
  readonly batcher: IoBatcher
  readonly server: ServerContext
  readonly raisedWindows: InitialWindowTuner
  readonly http: HttpBridge | undefined
  /** Called when the connection is closed and all its calls have ended. */
  readonly onClosed: (connection: GrpcConnection) => void
}

const NO_METADATA = new FieldMetadata([])

export class GrpcConnection implements ConnectionOwner, ConnectionContext {
  readonly server: ServerContext
  partialBytes = 0
  readonly waiting = new Set<{ start(): void }>()
  readonly #setup: ConnectionSetup
  readonly #http2: Http2Connection
  /** Limit of the client's pings; undefined on TLS, where etcd serves gRPC without this policy. */
  readonly #pings: PingPolicy | undefined
  readonly #http: HttpBridge | undefined
  #sliceDue = false
  #isStopping = false
  #keepalive: Timer | undefined
  /** Metadata of the last request that needed it: most calls repeat its header block. */
  #metadata = NO_METADATA

  constructor(setup: ConnectionSetup) {
    const { socket, options } = setup
    this.#setup = setup
    this.server = setup.server
    const secure = socket instanceof TLSSocket
    this.#pings = secure ? undefined : new PingPolicy(options.keepaliveMinTimeMs)
    this.#http = secure ? setup.http : undefined
    this.#http2 = new Http2Connection({
      socket,
      clock: options.clock,
      batcher: setup.batcher,
      owner: this,
      concurrentStreamsMax: options.concurrentStreamsMax,
      firstWindowBytes: options.largeRequestBytes === undefined ? options.windowBytes : GRPC_LIMITS.firstWindowBytes,
    })
  }

  /** Bytes of responses in memory that the socket has not taken. */
  get queuedBytes(): number {
    return this.#http2.queuedBytes
  }

  get isFull(): boolean {
    return this.#http2.isFull
  }

  onWritten(): void {
    if (this.waiting.size === 0 || this.#sliceDue || this.isFull) return
    this.#sliceDue = true
    this.server.slices.soon(() => this.#startWaiting())
  }

  /**
   * Starts only the oldest waiting call, so that its response can count towards `isFull` before the next call starts.
   */
  #startWaiting(): void {
    this.#sliceDue = false
    const [call] = this.waiting
    if (call === undefined || this.isFull) return
    this.waiting.delete(call)
    call.start()
    this.onWritten()
  }

  metadataOf(request: Http2Request): CallMetadata {
    if (request.fields !== this.#metadata.fields) this.#metadata = new FieldMetadata(request.fields)
    return this.#metadata
  }

  open(): void {
    this.#http2.open()
    if (this.#setup.options.keepaliveTimeMs > 0) this.#watchSilence(this.#setup.options.keepaliveTimeMs)
  }

  /** Runs the periodic check for timeouts and stalled streams; see `Http2Connection.check`. */
  check(nowMs: number, isMemoryShort: boolean): void {
    this.#http2.check(nowMs, isMemoryShort)
  }

  leave(): void {
    this.#http2.leave()
  }

  /**
   * Leaves because the server stops, and ends the endless calls. Those that are still on their way are refused: one
   * would hold up the stop for its whole grace period, while the port is already closed.
   */
  stop(): void {
    this.#isStopping = true
    for (const call of this.calls()) if (call.isEndless) call.onShutdown(this.#setup.options.stoppedStatus)
    this.leave()
  }

  destroy(): void {
    this.#http2.destroy()
  }

  /** Returns the calls without a complete response. */
  calls(): BaseCall[] {
    const calls: BaseCall[] = []
    for (const { reader } of this.#http2.streams) if (reader instanceof BaseCall) calls.push(reader)
    return calls
  }

  onRequest(stream: Http2Stream, request: Http2Request): void {
    if (!request.isGrpc && this.#http !== undefined) {
      this.#http.serve(stream, request)
      return
    }
    const timeoutMs = checkGrpcHeaders(request)
    if (typeof timeoutMs !== 'number') {
      this.#refuse(stream, request, timeoutMs.httpStatus, timeoutMs.status)
      return
    }
    const deadlineMs = timeoutMs === Number.POSITIVE_INFINITY ? timeoutMs : this.server.clock.monotonicMs() + timeoutMs
    const endpoint = this.server.invoker.find(request.path)
    if (endpoint === undefined) this.#refuse(stream, request, 200, this.#unknown(request.path))
    else if (!isKnownEncoding(request.grpcEncoding)) {
      this.#refuse(stream, request, 200, grpcStatuses.noDecompressor(request.grpcEncoding ?? ''))
    } else if (this.#isStopping && endpoint.method.endless === true) {
      this.#refuse(stream, request, 200, this.#setup.options.stoppedStatus)
    } else if (isUnary(endpoint)) {
      stream.reader = new UnaryRpc(stream, request, endpoint, this, deadlineMs)
    } else if (this.#setup.options.memory?.hasRoomFor('stream') === false) {
      this.#refuse(stream, request, 200, grpcStatuses.tooManyStreams)
    } else {
      const call = new StreamRpc(stream, request, endpoint, this, deadlineMs)
      stream.reader = call
      stream.isWatch = call.isEndless
      call.open()
    }
  }

  onWidened(stream: Http2Stream, sizeBytes: number): void {
    this.#setup.raisedWindows.onRequest(this.#http2.windows, sizeBytes, stream.isHeld)
  }

  onPing(connection: Http2Connection): string | undefined {
    const pings = this.#pings
    if (pings === undefined) return undefined
    if (connection.hasSent) pings.onSent()
    connection.hasSent = false
    return pings.onPing(this.server.clock.monotonicMs(), connection.streams.size) ? TOO_MANY_PINGS : undefined
  }

  onException(error: unknown): void {
    this.server.invoker.edge.contain(error, this.#http2.peer)
  }

  onFlood(): void {
    this.#setup.options.onFlood?.()
  }

  onClosed(): void {
    this.#keepalive?.cancel()
    this.#setup.raisedWindows.release(this.#http2.windows)
    this.#setup.onClosed(this)
  }

  /** Ends a request before it becomes a call. */
  #refuse(stream: Http2Stream, request: Http2Request, httpStatus: number, status: Status): void {
    const { invoker } = this.server
    const endpoint = invoker.find(request.path)
    if (endpoint !== undefined) {
      const { peer, commonName } = stream.owner
      invoker.refused(endpoint, { metadata: this.metadataOf(request), peer, commonName, deadlineMs: undefined }, status)
    }
    stream.respond(failureFields(status, httpStatus), true)
  }

  #unknown(path: string): Status {
    const name = path.slice(1)
    const slash = name.lastIndexOf('/')
    if (!path.startsWith('/') || slash === -1) return grpcStatuses.malformedMethod(path)
    const service = name.slice(0, slash)
    return this.server.invoker.hasService(service)
      ? grpcStatuses.unknownMethod(service, name.slice(slash + 1))
      : grpcStatuses.unknownService(service)
  }

  /** Sets the keepalive timer. When it fires, pings the client if it has sent nothing for `keepaliveTimeMs`. */
  #watchSilence(afterMs: number): void {
    const { clock } = this.server
    const { keepaliveTimeMs } = this.#setup.options
    this.#keepalive = clock.after(Math.min(afterMs, TIMER_MAX_MS), () => {
      const leftMs = this.#http2.lastReceivedMs + keepaliveTimeMs - clock.monotonicMs()
      if (leftMs > 0) this.#watchSilence(leftMs)
      else this.#pingSilentClient()
    })
  }

  #pingSilentClient(): void {
    if (this.#http2.isLeaving) return
    const { clock } = this.server
    const { keepaliveTimeMs, keepaliveTimeoutMs } = this.#setup.options
    const askedMs = clock.monotonicMs()
    this.#http2.ping(() => {
      this.#keepalive?.cancel()
      this.#watchSilence(keepaliveTimeMs)
    })
    this.#keepalive = clock.after(Math.min(keepaliveTimeoutMs, TIMER_MAX_MS), () => {
      // Any received frame counts, not only the acknowledgement.
      if (this.#http2.lastReceivedMs > askedMs) this.#watchSilence(keepaliveTimeMs)
      else this.#http2.destroy()
    })
  }
}

const TOO_MANY_PINGS = 'too_many_pings'
const TIMER_MAX_MS = 2 ** 31 - 1
