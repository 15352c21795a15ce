// State shared by all links of a server.

import { setMaxListeners } from 'node:events'
import type { Socket } from 'node:net'
import { type MemberId, hexId } from '../../base/index.ts'
import type { quoratepeer, raftpb } from '../../proto/index.ts'
import type { PreparedField } from '../hpack/index.ts'
import { IoBatcher } from '../http2/index.ts'
import { DialedChannel } from '../grpc/dialed-channel.ts'
import { BatchWriter } from './frames.ts'
import { type OriginAndServedFields, buildHello } from './handshake.ts'
import { dialTunnel } from './http-tunnel.ts'
import { PEER_LIMITS } from './limits.ts'
import { messageName } from './messages.ts'
import type { PeerNetworkOptions, TunnelServer } from './options.ts'
import { PeerMetrics } from './peer-metrics.ts'
import { RedialThrottle } from './redials.ts'
import type { AcceptedControlLane } from './tunnel.ts'

/** One way to connect to a member: a URL to dial, or a callback (routes.ts). */
export interface Route {
  readonly url: string
  /** Whether this route is something other than a peer URL from the member list. */
  readonly isDetour: boolean
  /**
   * Makes the connection instead of a dial of `url`.
   * @throws Error when it cannot
   */
  readonly connect?: () => Socket
  /** If set, dials use the HTTP/1.1 tunnel instead of HTTP/2, and this text says why. `fallback.ts` sets it. */
  tunnelCause?: string | undefined
}

export class PeerContext {
  readonly options: PeerNetworkOptions
  readonly metrics: PeerMetrics
  readonly redials: RedialThrottle
  readonly batches = new BatchWriter()
  /** Distinguishes this process from another one with the same member id. */
  readonly incarnationId: bigint
  readonly readTimeoutMs: number
  readonly writeTimeoutMs: number
  /** Limit of the bytes in one lane's queue. `queued` counts the bytes in all queues. */
  readonly queueBytesMax: number
  readonly queued = { bytes: 0 }
  /** Aborted when the network closes. */
  readonly closed = new AbortController()
  /**
   * Server for connections through callbacks; set when the network opens. Without one, this member does not call back.
   */
  server: TunnelServer | undefined
  /**
   * Set once another running process is known to have our member ID. This one may then run on a copy of the data
   * directory, so it accepts no detours: others reach it only at the listed URLs.
   */
  isCopy = false
  #batcher: IoBatcher | undefined

  constructor(options: PeerNetworkOptions) {
    this.options = options
    setMaxListeners(0, this.closed.signal)
    this.metrics = new PeerMetrics(options.metrics, options.memberId)
    this.redials = new RedialThrottle(options.clock)
    this.incarnationId = options.random.uint64()
    this.queueBytesMax = Math.min(options.queueBytes ?? Infinity, PEER_LIMITS.appendQueueBytes)
    this.readTimeoutMs = options.readTimeoutMs ?? PEER_LIMITS.silenceMs
    this.writeTimeoutMs = options.writeTimeoutMs ?? PEER_LIMITS.silenceMs
  }

  /**
   * Opens a channel whose calls carry `metadata`.
   * @throws as the constructor of `DialedChannel`
   */
  dial(
    { url, connect, tunnelCause }: Route,
    receiveBytesMax: number = PEER_LIMITS.replyBytes,
    metadata?: readonly PreparedField[],
  ): DialedChannel {
    const { clock, sockets, tls, localAddress } = this.options
    const batcher = (this.#batcher ??= new IoBatcher(clock))
    const overHttp1 = connect === undefined ? () => dialTunnel(url, this.options, tunnelCause) : undefined
    return new DialedChannel(
      url,
      { clock, sockets, tls, localAddress, batcher, connect, overHttp1, skipsHttp2: tunnelCause !== undefined },
      receiveBytesMax,
      metadata,
    ).open()
  }

  /** Returns the first frame of a stream on `route`. */
  hello(lane: number, to: MemberId, route: Route): quoratepeer.Hello {
    const hello = buildHello(this.options, lane, to, this.incarnationId)
    hello.isDetour = route.isDetour
    hello.callsBack = this.callsBackOn(route)
    if (route.connect === undefined) hello.dialedUrl = route.url
    return hello
  }

  callsBackOn(route: Route): boolean {
    return route.connect === undefined && this.server !== undefined && !this.isCopy
  }

  /** Returns `delayMs`, varied by 20 %. */
  jittered(delayMs: number): number {
    return delayMs * (0.8 + (0.4 * this.options.random.below(1000)) / 1000)
  }

  logBufferFull({ type, from }: raftpb.Message, to: MemberId, isActive: boolean): void {
    this.options.logger.warn('dropped internal Raft message since sending buffer is full', {
      'message-type': messageName(type),
      'local-member-id': hexId(this.options.memberId),
      from: hexId(from),
      'remote-peer-id': hexId(to),
      'remote-peer-active': isActive,
    })
  }

  nowMs(): number {
    return this.options.clock.monotonicMs()
  }
}

/** Events of the links for their owner. */
export interface NetworkHooks {
  /** A message for the member was dropped. */
  onUnreachable(id: MemberId): void
  /** The member's process seems to have ended. */
  onGone(id: MemberId): void
  /** Tells whether the member has an open stream to us. */
  hears(id: MemberId): boolean
  /** A handshake with the member, in either direction, was refused because its release is too old. */
  onOlderRelease(id: MemberId, release: string): void
  /** A member of our cluster reports that we were removed. */
  onRemoved(): void
  /**
   * A handshake with the member, in either direction, was refused because its data has a different origin, as after a
   * restore of only one of the two.
   */
  onOtherOrigin(id: MemberId, history: OriginAndServedFields): void
  /** Returns the control lane that the member has opened to us. */
  controlOf(id: MemberId): AcceptedControlLane | undefined
  /** The process `incarnationId` responds at a listed URL of the member. */
  onListed(id: MemberId, incarnationId: bigint): void
  /** Another running process has been found to use our member ID. */
  onCopy(): void
}
