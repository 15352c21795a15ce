// Causes of the client's own errors, for the code that handles them. Messages are for people, and no code may match
// them. A cause is a hidden property, so that it does not become part of `EtcdError`'s interface.

import type { EtcdError } from '../api/call-api.ts'

/** Why one endpoint took no call. */
export interface ConnectFailure {
  /** The reason for people, without the endpoint. */
  readonly text: string
  /**
   * - `no answer`: the server or its proxy is silent.
   * - `lookup`: the name of the server or of its proxy cannot be resolved.
   * - `withheld`: the endpoint has no TLS, so it gets no credentials.
   * - `certificate`: one is refused, missing or not yet valid. Only a server that is up can cause that.
   * - `expired`: the same for one that has expired.
   * - `untrusted`: the server's certificate is refused for another reason than its dates.
   * - `closed`: the server or its proxy closed the connection without a reason.
   * - `closed without TLS`: the server did so on a plain connection, so it may expect TLS.
   */
  readonly cause?:
    | 'no answer'
    | 'lookup'
    | 'withheld'
    | 'certificate'
    | 'expired'
    | 'untrusted'
    | 'closed'
    | 'closed without TLS'
    | undefined
}

type EndpointFailure = ConnectFailure & { readonly endpoint: string }
type Cause = 'renewed too late' | 'condition failed' | 'restored' | readonly EndpointFailure[]

const CAUSE = Symbol('cause')

export const withCause = (error: EtcdError, cause: Cause): EtcdError =>
  Object.defineProperty(error, CAUSE, { value: cause })

export const causeOf = (error: unknown): Cause | undefined => (error as { [CAUSE]?: Cause } | undefined)?.[CAUSE]

/** Returns why each endpoint took no call; empty for any other error. */
export function connectFailuresOf(error: unknown): readonly EndpointFailure[] {
  const cause = causeOf(error)
  return typeof cause === 'object' ? cause : []
}
