// Explains why a member could not be reached, with Go's texts: operators and tools search the log for them.

import { LookupFailed } from '../../host/index.ts'
import { CertificateRefused } from '../../trust/index.ts'
import { type TlsError, alertOf, alertText, opensslErrorText, opensslReasonOf } from '../tls/handshake-text.ts'

/** Causes of a failed link that a program acts on. `/quorate/journal` reports them as `dialCause`. */
export type DialCause =
  /** Nothing listens at the port. */
  | 'refused'
  | 'lookup'
  | 'tls'
  | 'only-http1'
  /** The tunnel over HTTP/1.1 has failed, or the server has none. The text of both includes a remedy. */
  | 'tunnel'
  | 'no-tunnel'
  /** The member is stopping gracefully. */
  | 'closing'

/** The text is for people, and no code may match it. */
export interface DialFailure {
  readonly text: string
  readonly cause?: DialCause | undefined
}

export class TunnelFailed extends Error {
  override readonly name = 'TunnelFailed'
  readonly dialCause: DialCause

  constructor(message: string, dialCause: DialCause) {
    super(message)
    this.dialCause = dialCause
  }
}

/** Returns the cause of an error that a lookup, a connection or its TLS handshake has failed with. */
export function dialCauseOf(error: TlsError): DialCause | undefined {
  if (error.code === 'ECONNREFUSED') return 'refused'
  if (error instanceof LookupFailed) return 'lookup'
  // The remedy for `tls` names the CA files, which do not help against a revocation.
  if (error instanceof CertificateRefused) return error.fault === 'revoked' ? undefined : 'tls'
  return error.code?.startsWith('ERR_SSL_') === true || opensslReasonOf(error) !== undefined ? 'tls' : undefined
}

const SYSTEM: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  EHOSTUNREACH: 'connect: no route to host',
  ENETUNREACH: 'connect: network is unreachable',
  ETIMEDOUT: 'connect: connection timed out',
  EACCES: 'connect: permission denied',
  ENOENT: 'connect: no such file or directory',
}

/** Returns Go's text for a failed outgoing TLS handshake. Certificate errors from `trust/` already have it. */
export function handshakeFailure(error: TlsError): string {
  const code = error.code ?? ''
  const alert = alertOf(code)
  if (alert !== undefined) return alert
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER') return 'tls: first record does not look like a TLS handshake'
  return code === 'ECONNRESET' ? 'EOF' : opensslErrorText(error)
}

/**
 * Explains a connection that the other member closed after the handshake, before its first frame. In TLS 1.3 it checks
 * our certificate only then, and a quorate member closes without an alert when it refuses the certificate.
 */
export const closedAfterTlsText = (error: TlsError | undefined): string =>
  alertText(/\balert ([a-z ]+)/.exec(error?.message ?? '')?.[1] ?? 'bad certificate')

/** Explains a connection that could not be made. */
export function connectFailure(error: Error): string {
  const { message } = error
  const system = /^connect (E[A-Z]+) (\S+)/.exec(message)
  const text = SYSTEM[system?.[1] ?? '']
  if (system !== null && text !== undefined) {
    return `dial ${system[2]!.startsWith('/') ? 'unix' : 'tcp'} ${system[2]}: ${text}`
  }
  return error instanceof LookupFailed ? `dial tcp: ${message}` : message
}

/** Explains for the log why an HTTP/1.1 request failed. */
export const requestFailure = (error: Error): string => {
  const text = connectFailure(error)
  return text === error.message ? handshakeFailure(error) : text
}
