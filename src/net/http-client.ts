// HTTP/1.1 requests whose response is read as a whole. Redirects are not followed.

import {
  Agent,
  type AgentOptions,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request as plainRequest,
} from 'node:http'
import { Agent as SecureAgent, type RequestOptions, request as secureRequest } from 'node:https'
import { type NetConnectOpts, isIP } from 'node:net'
import { urlToHttpOptions } from 'node:url'
import { memberAddress } from '../base/index.ts'
import type { Clock } from '../env/index.ts'
import { withTcpProbes } from '../host/index.ts'
import { type ServerVerifyOptions, connectTrusted } from '../trust/index.ts'
import { memberAddresses, socketLookup } from './name-lookup.ts'
import { type Sockets, systemSockets } from './sockets.ts'

export interface HttpOptions extends RequestOptions {
  readonly body?: string | Uint8Array
  /** Limit of the response's body. Default: 8 MiB. */
  readonly bytesMax?: number
  /** Retries if a reused keep-alive connection turns out to be closed. The server may then get the request twice. */
  readonly retriesStale?: boolean
  /** Clock of the timeout. Default: the system's. */
  readonly clock?: Pick<Clock, 'after'>
}

export interface HttpResponse<Body = Buffer> {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Body
}

export type TextResponse = HttpResponse<string>

const BODY_BYTES_MAX = 8 * 1024 * 1024
/** Error codes that show that the server has closed a keep-alive connection. */
const STALE: ReadonlySet<unknown> = new Set(['ECONNRESET', 'EPIPE'])

/** Returns an agent for plain HTTP that connects through `sockets`, by default the system's. */
export const plainAgent = (sockets: Sockets = systemSockets, settings?: AgentOptions): Agent =>
  Object.assign(new Agent(settings), { createConnection: (target: NetConnectOpts) => sockets.connect(target) })

/** Returns an agent for HTTPS that verifies each new connection with `connectTrusted`, and resumes no session. */
export const secureAgent = (settings?: AgentOptions & Pick<ServerVerifyOptions, 'ca'>): SecureAgent =>
  Object.assign(new SecureAgent(settings), {
    createConnection: (target: ServerVerifyOptions) => withTcpProbes(connectTrusted(target)),
  })

/**
 * Gets `url` on a connection of its own.
 * @throws Error when the response is not complete within `timeoutMs`, or is too long.
 */
export const httpGet = (url: URL, timeoutMs: number, options: HttpOptions): Promise<HttpResponse> =>
  send({ ...urlToHttpOptions(url), agent: false, ...options }, timeoutMs, `no response within ${timeoutMs} ms`)

/**
 * Sends a request to the member at `url`, which may name a socket file. A timeout fails with Go's "i/o timeout".
 * @throws like `httpGet`
 */
export async function requestMember(url: string, timeoutMs: number, options: HttpOptions): Promise<HttpResponse> {
  const { secure, name, socket } = memberAddress(url)
  const target = { protocol: secure ? 'https:' : 'http:', host: name, ...socket, lookup: socketLookup(0) }
  return send({ ...target, ...options }, timeoutMs, 'i/o timeout')
}

/**
 * Gets the text at `path` from the member at `url`, by default on a connection of its own.
 * @throws like `httpGet`
 */
export async function getFromMember(
  url: string,
  path: string,
  timeoutMs: number,
  options: HttpOptions = {},
): Promise<TextResponse> {
  const response = await requestMember(url, timeoutMs, { agent: false, ...options, path })
  return { ...response, body: response.body.toString() }
}

/** Like `getFromMember`, but waits for the lookup of the member's name, however slow: `timeoutMs` starts after it. */
export async function getFromMemberAfterLookup(
  url: string,
  path: string,
  timeoutMs: number,
  options: HttpOptions,
): Promise<TextResponse> {
  const { socket } = memberAddress(url)
  const found = 'host' in socket && isIP(socket.host) === 0 ? await memberAddresses(socket.host) : []
  const lookup = socketLookup(isIP(options.localAddress ?? ''), async () => found)
  return getFromMember(url, path, timeoutMs, { ...options, lookup })
}

async function send(options: HttpOptions, timeoutMs: number, timeoutText: string): Promise<HttpResponse> {
  const { body = '', bytesMax = BODY_BYTES_MAX, retriesStale = false, clock } = options
  const late = new AbortController()
  const timer = clock?.after(timeoutMs, () => late.abort())
  const signal = timer === undefined ? AbortSignal.timeout(timeoutMs) : late.signal
  const attempt = (): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      const request =
        options.protocol === 'https:'
          ? secureRequest({ ...options, agent: options.agent || secureAgent(), signal }, resolve)
          : plainRequest({ ...options, signal }, resolve)
      request.on('error', (error: NodeJS.ErrnoException) => {
        const isStale = request.reusedSocket && STALE.has(error.code) && !signal.aborted
        if (retriesStale && isStale) attempt().then(resolve, reject)
        else reject(error)
      })
      // Node.js sets no length for the body of a GET.
      if (body.length > 0) request.setHeader('Content-Length', Buffer.byteLength(body))
      request.end(body)
    })
  try {
    const response = await attempt()
    const parts: Buffer[] = []
    let sizeBytes = 0
    for await (const part of response as AsyncIterable<Buffer>) {
      parts.push(part)
      sizeBytes += part.length
      if (sizeBytes > bytesMax) throw new Error(`a response of more than ${bytesMax} bytes`)
    }
    return { status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(parts) }
  } catch (error) {
    throw signal.aborted ? new Error(timeoutText, { cause: error }) : error
  } finally {
    timer?.cancel()
  }
}
