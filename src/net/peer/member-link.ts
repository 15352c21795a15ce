// The gRPC proxy's connection to the client port of one member. It dials on demand, also after a failure or GOAWAY, and
// sends keepalive pings.

import type { CallHeaders, Clock, MemberCall, MemberLink, ResponseListener, Timer } from '../../env/index.ts'
import { PreparedField } from '../hpack/index.ts'
import { Http2Error, IoBatcher } from '../http2/index.ts'
import type { DialOptions } from '../grpc/dial.ts'
import { DialedChannel } from '../grpc/dialed-channel.ts'
import { RelayedCall } from './relayed-call.ts'

export interface Keepalive {
  /** Silence after which a ping is sent. */
  readonly timeMs: number
  /** Time to wait for any response to a ping before the connection is closed. */
  readonly timeoutMs: number
  /** Sends pings also while no call is open. */
  readonly withoutCalls: boolean
}

export interface LinkTarget extends Pick<DialOptions, 'tls' | 'tunnel'> {
  readonly endpoint: string
  readonly url: string
  readonly keepalive?: Keepalive | undefined
}

const REDIAL_MS_MIN = 50
const REDIAL_MS_MAX = 1000
/** Timeout for establishing a connection, as in grpc-go. */
const CONNECT_MS = 20_000
/** Interval at which a channel is checked for its deadlines. */
const CHECK_MS = 250

/** Returns a factory for links that share their I/O buffers. `windowBytes` is the initial window of each response. */
export function memberLinks(clock: Clock, windowBytes: number): (target: LinkTarget) => MemberLink {
  // Requests of all clients leave in one write at the end of the turn, instead of one write for each client.
  const batcher = new IoBatcher(clock, undefined, true)
  return (target) => new DialedLink(target, { clock, batcher, windowBytes, tls: target.tls, tunnel: target.tunnel })
}

class DialedLink implements MemberLink {
  readonly #target: LinkTarget
  readonly #options: DialOptions
  readonly #headers = new WeakMap<CallHeaders, readonly PreparedField[]>()
  #channel: DialedChannel | undefined
  #failure = 'no answer'
  #dialAtMs = -Infinity
  #redialMs = REDIAL_MS_MIN
  #pingMs: number
  #isClosed = false

  constructor(target: LinkTarget, options: DialOptions) {
    this.#target = target
    this.#options = options
    this.#pingMs = target.keepalive?.timeMs ?? Infinity
  }

  get endpoint(): string {
    return this.#target.endpoint
  }

  get failure(): string {
    return this.#channel?.failure ?? this.#failure
  }

  connect(): boolean {
    const channel = this.#channel
    if (channel !== undefined && !channel.isSpent) return channel.connection !== undefined
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#isClosed || nowMs < this.#dialAtMs) return false
    this.#failure = this.failure
    this.#redialMs = channel?.connection === undefined ? Math.min(1.2 * this.#redialMs, REDIAL_MS_MAX) : REDIAL_MS_MIN
    this.#dialAtMs = nowMs + this.#redialMs
    try {
      this.#channel = new DialedChannel(this.#target.url, this.#options, Infinity).open()
      this.#supervise(this.#channel)
    } catch (error) {
      // The URL may be invalid: the member list can contain any text.
      this.#failure = (error as Error).message
    }
    return false
  }

  call(path: string, headers: CallHeaders, receiveBytesMax: number, listener: ResponseListener): MemberCall {
    const channel = this.#channel!
    let more = this.#headers.get(headers)
    if (more === undefined) {
      more = Object.entries(headers).map(([name, value]) => new PreparedField(name, value))
      this.#headers.set(headers, more)
    }
    const fields = channel.fieldsOf(path)
    return new RelayedCall(channel, more.length === 0 ? fields : [...fields, ...more], receiveBytesMax, listener)
  }

  close(): void {
    this.#isClosed = true
    this.#channel?.close()
    this.#channel?.onChanged()
  }

  /** Enforces a channel's connect and keepalive timeouts until its last call has ended, even long after a GOAWAY. */
  #supervise(channel: DialedChannel): void {
    const { clock } = this.#options
    const { timeoutMs = Infinity, withoutCalls = false } = this.#target.keepalive ?? {}
    let reads = 0
    let heardMs = clock.monotonicMs()
    let pingedMs = Infinity
    const giveUp = (reason: string): void => {
      channel.cut()
      channel.onLost(reason)
    }
    const timer: Timer = clock.every(CHECK_MS, () => {
      const { connection } = channel
      const nowMs = clock.monotonicMs()
      if (channel.isSpent && connection?.isIdle !== false) {
        // ENHANCE_YOUR_CALM means that we ping too often. Double the interval, as gRPC's clients do.
        if (connection?.goAwayCode === Http2Error.enhanceYourCalm) this.#pingMs *= 2
        timer.cancel()
      } else if (connection === undefined) {
        if (nowMs - heardMs >= CONNECT_MS) giveUp('no answer')
      } else if (connection.reads !== reads) {
        reads = connection.reads
        heardMs = nowMs
        pingedMs = Infinity
      } else if (pingedMs !== Infinity) {
        if (nowMs - pingedMs >= timeoutMs) giveUp('keepalive ping failed to receive ACK within timeout')
      } else if (nowMs - heardMs >= this.#pingMs && (withoutCalls || !connection.isIdle)) {
        pingedMs = nowMs
        connection.ping()
      }
    })
  }
}
