// Reads private fields of grpc-js to reach the HTTP/2 stream of a call, and the dials of a channel.
//
// The main use is to detect a stream that a server or proxy ends without a status. grpc-js has no event for this, and
// waits for the status as long as the client's side is open, which for a watch is forever.
//
// Another version of grpc-js may have other fields. Then nothing is detected, and a watch resumes only after the server
// was silent for too long. The test of this file fails in that case.

import type { Writable } from 'node:stream'

/** The members of Node's HTTP/2 session that the client uses. */
export interface Http2Session {
  readonly remoteSettings: { readonly maxConcurrentStreams?: number | undefined }
  readonly destroyed: boolean
  ping(onEnd: () => void): boolean
  ref(): void
  unref(): void
}

/** grpc-js' `Http2SubchannelCall`. */
interface InnermostCall {
  readonly http2Stream: Writable & { readonly session?: Http2Session | undefined }
  /** Status of the call; null until it arrives. */
  readonly finalStatus: object | null
}

const INNER_CALLS = ['call', 'nextCall', 'child', 'underlyingCalls']
/** Bounds the search for the innermost call, since the objects of another grpc-js version may form cycles. */
const DEPTH_MAX = 20

/**
 * Runs `onEnd` when the server has ended its side without a status. `call` must have received its metadata. Returns
 * false if that cannot be detected.
 */
export const onEndWithoutStatus = (call: object, onEnd: () => void): boolean => {
  const innermost = innermostOf(call, DEPTH_MAX)
  innermost?.http2Stream.once('end', () => {
    if (innermost.finalStatus === null) onEnd()
  })
  return innermost !== undefined
}

/** Runs `listener` for each chunk that arrives for a call that has received its metadata. */
export const onChunk = (call: object, listener: () => void): void =>
  void innermostOf(call, DEPTH_MAX)?.http2Stream.on('data', listener)

/** Returns the connection of a call that has been sent. grpc-js has no option to `unref` a call, or to ping at once. */
export const http2SessionOf = (call: object): Http2Session | undefined =>
  innermostOf(call, DEPTH_MAX)?.http2Stream.session

/**
 * Returns a function that writes messages straight to the HTTP/2 stream of a call that has received its metadata.
 * grpc-js sends a message only after the one before has left, which costs a system call for each.
 */
export const directStreamWriter = (call: object): ((message: Uint8Array) => void) | undefined => {
  const stream = innermostOf(call, DEPTH_MAX)?.http2Stream
  if (stream === undefined) return undefined
  return (message) => {
    // gRPC's frame: a flag for compression, and the length.
    const frame = Buffer.allocUnsafe(5 + message.length)
    frame[0] = 0
    frame.writeUInt32BE(message.length, 1)
    frame.set(message, 5)
    if (stream.writable) stream.write(frame)
  }
}

/** grpc-js' `Http2SubchannelConnector`. It passes `address` to `net.connect` as its options. */
interface Dialer {
  tcpConnect(address: object, options: unknown): Promise<unknown>
}

interface SubchannelPool {
  getOrCreateSubchannel(...parts: unknown[]): { readonly connector?: Partial<Dialer> }
}

/**
 * Returns a function that aborts the TCP connects of a new channel with its own pool of subchannels. grpc-js leaves
 * them to the kernel when the channel closes, so a host that is off would keep the process alive for minutes.
 */
export const abortableDials = (channel: object): (() => void) => {
  const pool = (channel as { internalChannel?: { subchannelPool?: SubchannelPool } }).internalChannel?.subchannelPool
  const dials = new Set<AbortController>()
  const create = pool?.getOrCreateSubchannel?.bind(pool)
  if (pool === undefined || create === undefined) return () => undefined
  let isClosed = false
  pool.getOrCreateSubchannel = (...parts) => {
    const subchannel = create(...parts)
    const { connector } = subchannel
    if (connector?.tcpConnect === undefined || Object.hasOwn(connector, 'tcpConnect')) return subchannel
    const connect = connector.tcpConnect.bind(connector)
    connector.tcpConnect = (address, options) => {
      if (isClosed) return Promise.reject(new Error('the channel is closed'))
      const dial = new AbortController()
      dials.add(dial)
      return connect({ ...address, signal: dial.signal }, options).finally(() => dials.delete(dial))
    }
    return subchannel
  }
  return () => {
    isClosed = true
    for (const dial of dials) dial.abort()
  }
}

const innermostOf = (call: unknown, depthMax: number): InnermostCall | undefined => {
  if (typeof call !== 'object' || call === null || depthMax === 0) return undefined
  if (isInnermost(call)) return call
  if (Array.isArray(call)) return innermostOf(call.at(-1), depthMax - 1)
  for (const name of INNER_CALLS) {
    const found = innermostOf((call as Readonly<Record<string, unknown>>)[name], depthMax - 1)
    if (found !== undefined) return found
  }
  return undefined
}

const isInnermost = (call: object): call is InnermostCall => {
  const { http2Stream, finalStatus } = call as Partial<InnermostCall>
  return typeof http2Stream?.once === 'function' && typeof finalStatus === 'object'
}
