// Interface to one server, whether it is reached over gRPC or runs in this process.

import { withoutSecrets } from '../../base/index.ts'
import { Code, type Codec, type Method, type Status } from '../../env/index.ts'
import { type CallOptions, EtcdError, type ErrorCode } from '../api.ts'
import { type ConnectFailure, withCause } from './causes.ts'

export interface ServiceName {
  readonly name: string
}

/** Method of a generated service. */
export interface TypedMethod<Req, Res, Kind extends Method['kind'] = Method['kind']> {
  readonly name: string
  readonly kind: Kind
  readonly request: Codec<Req>
  readonly response: Codec<Res>
}

export interface LinkOptions {
  readonly signal?: AbortSignal | undefined
  /** Timeout of the call; without it the server's limit applies. */
  readonly timeoutMs?: number | undefined
  /** Limit for connecting, after which the call fails with `NotSent`. Default: that of the link. */
  readonly connectMs?: number | undefined
  /** Metadata of the request. */
  readonly headers: Readonly<Record<string, string>>
  /** Runs when a part of a stream's response arrives, if the link can detect that. */
  readonly onBytes?: (() => void) | undefined
  /** A background stream does not keep the process alive. */
  readonly isBackground?: boolean | undefined
}

/** A connection to one server. Calls fail with `EtcdError` or `NotSent`, and neither modify nor retain requests. */
export interface Link {
  /** Endpoint as the caller gave it. */
  readonly endpoint: string
  unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res>
  /**
   * Iterates over the responses to one request. Leaving the loop cancels the call. `onOpen` receives a function that
   * sends further requests, and does nothing after the end.
   */
  stream<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LinkOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void>
  /**
   * Resolves when there is a connection. Unless `redials`, the first failure ends the wait.
   * @throws NotSent
   */
  dial?(timeoutMs: number, redials: boolean): Promise<void>
  /** Tells whether there is a connection, without starting one. */
  isConnected?(): boolean
  /** Returns an opaque identity of the newest connection, by which callers can detect a reconnect. */
  connection?(): object | undefined
  /** Returns a number that changes whenever bytes arrive. */
  received?(): number
  /** Returns the number of calls that the server takes at a time. */
  streamsMax?(): number
  /** Makes later calls on a new connection, which a load balancer may lead to another member. */
  redial?(): void
  close(): void
}

export interface UnaryOptions extends CallOptions {
  /** Allows the call to be executed twice. */
  readonly repeatable?: boolean
  /** Lets one member respond without a quorum. */
  readonly local?: boolean
}

/** Makes unary calls at whichever server is available. The timeout covers all attempts. */
export interface UnaryCalls {
  /** @throws EtcdError, or the reason of the signal */
  unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options?: UnaryOptions,
  ): Promise<Res>
}

/** The call never reached the server. */
export class NotSent extends Error {
  override readonly name = 'NotSent'
  /** Error for the caller if there is no further attempt. */
  readonly reason: EtcdError
  /** Set if the TLS settings do not fit the server, so that another attempt would fail too. */
  readonly isLasting: boolean

  constructor(message: string, isLasting = false) {
    super(message)
    this.isLasting = isLasting
    this.reason = new EtcdError('UNAVAILABLE', message)
  }
}

export function notConnected(endpoint: string, failure: ConnectFailure, isLasting = false): NotSent {
  const shown = withoutSecrets(endpoint)
  const error = new NotSent(`no connection to ${shown}: ${failure.text}`, isLasting)
  withCause(error.reason, [{ ...failure, endpoint: shown }])
  return error
}

const NAMES: Readonly<Record<Exclude<Code, 0>, ErrorCode>> = {
  [Code.canceled]: 'CANCELLED',
  [Code.unknown]: 'UNKNOWN',
  [Code.invalidArgument]: 'INVALID_ARGUMENT',
  [Code.deadlineExceeded]: 'DEADLINE_EXCEEDED',
  [Code.notFound]: 'NOT_FOUND',
  [Code.alreadyExists]: 'ALREADY_EXISTS',
  [Code.permissionDenied]: 'PERMISSION_DENIED',
  [Code.resourceExhausted]: 'RESOURCE_EXHAUSTED',
  [Code.failedPrecondition]: 'FAILED_PRECONDITION',
  [Code.aborted]: 'ABORTED',
  [Code.outOfRange]: 'OUT_OF_RANGE',
  [Code.unimplemented]: 'UNIMPLEMENTED',
  [Code.internal]: 'INTERNAL',
  [Code.unavailable]: 'UNAVAILABLE',
  [Code.dataLoss]: 'DATA_LOSS',
  [Code.unauthenticated]: 'UNAUTHENTICATED',
}

export const statusOf = ({ code, message }: EtcdError): Status => ({
  code: Object.values(Code).find((number) => number !== Code.ok && NAMES[number] === code) ?? Code.unknown,
  message,
})

export const etcdErrorFromCode = (code: number, message: string): EtcdError =>
  new EtcdError(NAMES[code as Exclude<Code, 0>] ?? 'UNKNOWN', message)
