// Interface between the listeners, a gRPC server and its owner.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Invoker } from '../api/invoker/index.ts'
import type { MemoryAllowance, Clock, Status } from '../env/index.ts'

/** Memory that the clients of a server may use now. */
interface ClientMemory {
  /** Lowest value that `outputBytesMax` can return. Default: `sendQueueBytes`. */
  readonly outputFloorBytes?: number
  /** Limit of all queued responses. At the limit, large ones wait, and streams whose clients read nothing are reset. */
  outputBytesMax(): number
  /** Reports whether there is memory for one more connection, streaming call, or large request of a long-lived call. */
  hasRoomFor(kind: 'connection' | 'stream' | 'request'): boolean
  /** Collects dead buffers if they take too much memory. Cheap enough to call for each request. */
  readonly boundGarbage?: () => void
  /** Lowers `partialRequestBytes` while memory is short. */
  readonly partialRequests?: MemoryAllowance
  /** Lowers `largeRequestBytes` while memory is short. */
  readonly largeRequests?: MemoryAllowance
}

export interface GrpcServerOptions {
  /** Dispatches calls to the registered services. */
  readonly invoker: Invoker
  readonly clock: Clock
  /** Largest request message in bytes, after decompression. */
  readonly receiveBytesMax: number
  /** Limit of incomplete requests on all connections. A call that exceeds it ends with RESOURCE_EXHAUSTED. */
  readonly partialRequestBytes?: number | undefined
  /**
   * Limit of the buffered bytes of large responses on all connections. At the limit, only connections that have none
   * buffered may produce more.
   */
  readonly sendQueueBytes?: number | undefined
  /** Limit of the total size of large unary requests in progress. Flow control makes further ones wait. */
  readonly largeRequestBytes?: number | undefined
  /** Flow-control window of each stream, on a server without `largeRequestBytes`. Default 1 MiB. */
  readonly windowBytes?: number | undefined
  readonly memory?: ClientMemory | undefined
  /** Maximum of open calls per connection, 1..2^32-1. */
  readonly concurrentStreamsMax: number
  /** Time without any frame after which the server pings a connection; 0 disables it. */
  readonly keepaliveTimeMs: number
  /** Time after which an unanswered ping closes the connection. */
  readonly keepaliveTimeoutMs: number
  /** Minimum interval between pings of a client on a plain connection; 0 or less means five minutes. */
  readonly keepaliveMinTimeMs: number
  /** Called when a connection is ended for too many resets, pings or other frames. */
  readonly onFlood?: (() => void) | undefined
  /** Status with which open-ended streams, such as watches, fail when the server stops. */
  readonly stoppedStatus: Status
  /** Handles HTTP/2 requests other than gRPC, on TLS connections only. Without it they are refused with 415. */
  readonly http?: RequestListener | undefined
}

/**
 * Handles HTTP/1.1 requests, and HTTP/2 requests in Node's compatible form (without `connection` and
 * `transfer-encoding` headers).
 */
export type RequestListener = (request: IncomingMessage, response: ServerResponse) => void

export interface GrpcServer {
  /** Serves a connection, and takes ownership of `socket`. Its HTTP/2 preface must still be unread. */
  accept(socket: Socket): void
  readonly connectionCount: number
  readonly openCallCount: number
  /** Estimated memory of the connections and streaming calls themselves. */
  readonly connectionBytes: number
  /** Bytes of responses in memory that wait for their clients. Visits every connection. */
  readonly queuedBytes: number
  /** Part of `queuedBytes` that is not in HTTP/2 frames yet. Cheap to read, since it is a running total. */
  readonly outputBytes: number
  /** Bytes that large requests have reserved. */
  readonly reservedBytes: number
  /** Bytes of requests that are incomplete, or wait to start. */
  readonly partialBytes: number
  /** Memory set aside for connections whose initial stream window has been raised (grpc/initial-window-tuner.ts). */
  readonly raisedBytes: number
  /**
   * Sends GOAWAY to all clients, ends endless streams at once, lets other calls finish for at most `graceMs`, then
   * closes the connections. Resolves when every connection is closed. Idempotent: the first call's limit applies.
   */
  close(graceMs: number): Promise<void>
}
