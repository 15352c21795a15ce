// Sends plain HTTP requests to another member's peer port (etcd's server/etcdserver/cluster_util.go).

import { type IncomingMessage, request as httpRequest } from 'node:http'
import { type RequestOptions, request as httpsRequest } from 'node:https'
import { isIP } from 'node:net'
import { memberAddress } from './member-address.js'
import { memberAddresses, socketLookup } from './name-lookup.js'

export interface Page {
  readonly status: number
  /** Header names in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: string
}

export interface PageRequest {
  readonly method: 'GET' | 'POST'
  /** Path on the peer port. */
  readonly page: string
  readonly headers: Readonly<Record<string, string>>
  /** Empty: none. */
  readonly body: string | Uint8Array
  /** Limit of the answer's body. */
  readonly bytesMax: number
}

/** Maximum size of a page without a request body; none is longer. */
const BODY_BYTES_MAX = 8 * 1024 * 1024

/**
 * Fetches `page` from the member at `url`. `options` are those of TLS, if the URL needs it, and the local address.
 * Redirects are not followed.
 * @throws Error when there is no answer within `timeoutMs`, or when it is too long.
 */
export async function fetchPage(
  url: string,
  page: string,
  timeoutMs: number,
  options: RequestOptions = {},
): Promise<Page> {
  const request: PageRequest = { method: 'GET', page, headers: {}, body: '', bytesMax: BODY_BYTES_MAX }
  const answer = await requestPage(url, request, timeoutMs, { ...options, agent: false })
  return { ...answer, body: answer.body.toString() }
}

/** Like `fetchPage`, but waits for the lookup of the member's name, however slow: `timeoutMs` starts after it. */
export async function fetchPageAfterLookup(
  url: string,
  page: string,
  timeoutMs: number,
  options: RequestOptions,
): Promise<Page> {
  const { place } = memberAddress(url)
  const found = 'host' in place && isIP(place.host) === 0 ? await memberAddresses(place.host) : []
  const lookup = socketLookup(isIP(options.localAddress ?? ''), async () => found)
  return fetchPage(url, page, timeoutMs, { ...options, lookup })
}

/**
 * Like `fetchPage`, with a body in both directions. Connections are those of `options.agent`; a request is repeated when
 * the member closed a kept one just then.
 */
export function requestPage(
  url: string,
  request: PageRequest,
  timeoutMs: number,
  options: RequestOptions,
): Promise<Omit<Page, 'body'> & { readonly body: Buffer }> {
  const { method, page, body, bytesMax } = request
  const headers =
    body.length === 0 ? request.headers : { ...request.headers, 'Content-Length': Buffer.byteLength(body) }
  const signal = AbortSignal.timeout(timeoutMs)
  return new Promise((resolve, reject) => {
    const { secure, name, place } = memberAddress(url)
    const whole = { host: name, ...place, path: page, ...options, method, headers, signal }
    const send = (): void => {
      const sent = (secure ? httpsRequest : httpRequest)(whole, (response) => {
        collect(response, bytesMax).then(
          (bytes) => resolve({ status: response.statusCode ?? 0, headers: response.headers, body: bytes }),
          (error: Error) => reject(asTimeout(error, signal)),
        )
      })
      sent.on('error', (error) => {
        const isStale = sent.reusedSocket && 'code' in error && STALE.has(error.code) && !signal.aborted
        if (isStale) send()
        else reject(asTimeout(error, signal))
      })
      sent.end(body)
    }
    send()
  })
}

/** Errors of a kept connection that the other side has closed. */
const STALE: ReadonlySet<unknown> = new Set(['ECONNRESET', 'EPIPE'])

const asTimeout = (error: Error, { aborted }: AbortSignal): Error =>
  aborted ? new Error('i/o timeout', { cause: error }) : error

async function collect(response: IncomingMessage, bytesMax: number): Promise<Buffer> {
  const parts: Uint8Array[] = []
  let bytes = 0
  for await (const part of response) {
    parts.push(part as Uint8Array)
    bytes += (part as Uint8Array).length
    if (bytes > bytesMax) {
      response.destroy()
      throw new Error('the page is too long')
    }
  }
  return Buffer.concat(parts)
}
