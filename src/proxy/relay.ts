// Ties a call of a client to the work that answers it: headers, cancellation, back-pressure and errors.

import { EtcdError, statusOf } from '../client/index.js'
import {
  type Call,
  type CallGate,
  type CallMetadata,
  Code,
  type Status,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
} from '../env/index.js'
import { errors } from '../proto/index.js'
import { PROXY_LIMITS } from './limits.js'
import type { Headers, Origin } from './upstream.js'

export const tokenOf = (metadata: CallMetadata): string | undefined =>
  metadata.get('token') ?? metadata.get('authorization')

/** Returns the headers that decide a member's answer. */
export function headersOf({ metadata }: Call): Headers {
  const headers: Record<string, string> = {}
  const token = tokenOf(metadata)
  if (token !== undefined) headers.token = token
  if (metadata.get('hasleader') === 'true') headers.hasleader = 'true'
  return headers
}

function checkToken(metadata: CallMetadata): Status | undefined {
  const token = tokenOf(metadata)
  const isSendable =
    token === undefined || (token.length <= PROXY_LIMITS.headerBytes && /^(?! )[ -~]*(?<! )$/.test(token))
  return isSendable ? undefined : errors.invalidAuthToken
}

/** Refuses tokens that cannot be passed on. */
export const tokenGate: CallGate = {
  unary: (_method, _request, metadata) => checkToken(metadata),
  openStream: (_method, metadata) => checkToken(metadata),
  closeStream: () => undefined,
}

export function statusFor(error: unknown): Status {
  if (!(error instanceof EtcdError)) return { code: Code.unavailable, message: `grpc-proxy: ${String(error)}` }
  const { code, message } = statusOf(error)
  // Clients know the limit of `--max-recv-bytes` by Go's text.
  return { code, message: message.replace(/^Received (message larger than max \(\d+ vs)\.?/, 'grpc: received $1.') }
}

export function relayUnary<Res>(call: UnaryCall<Res>, answer: (origin: Origin) => Promise<Res>): void {
  const gone = new AbortController()
  call.onCancel(() => gone.abort())
  answer({ headers: headersOf(call), signal: gone.signal }).then(
    (response) => call.respond(response),
    (error: unknown) => call.fail(statusFor(error)),
  )
}

/** Passes the responses to one request on, no faster than the client reads them. */
export function relayStream<Req, Res>(
  call: StreamCall<Res>,
  answers: (request: Req, origin: Origin) => AsyncIterable<Res>,
): StreamHandler<Req> {
  const gone = new AbortController()
  let goOn = (): void => undefined
  const pump = async (request: Req): Promise<void> => {
    for await (const response of answers(request, { headers: headersOf(call), signal: gone.signal })) {
      if (!call.send(response)) await new Promise<void>((resolve) => (goOn = resolve))
    }
    call.end()
  }
  return {
    onMessage: (request) => void pump(request).catch((error: unknown) => call.fail(statusFor(error))),
    onHalfClose: () => undefined,
    onDrain: () => goOn(),
    onCancel() {
      gone.abort()
      goOn()
    },
  }
}
