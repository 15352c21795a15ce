// Turns the reason of a failed connection into one line that names the flag or the scheme that is missing, or the
// certificate that has expired.

import { parseEndpoint } from '../../../base/index.ts'
import type { ClientTls, ConnectFailure } from '../../../client/index.ts'
import { CertificateRefused, certificatesIn, certificateValidityProblem } from '../../../trust/index.ts'

/** The other side has closed the connection, or sent bytes of another protocol, without a reason. */
const CLOSED =
  /^$|^Failed to connect|ECONNRESET|EPIPE|Protocol error|socket disconnected|socket hang up|Session closed/i
const NOT_TLS = /wrong version number|packet length too long/
/** Alerts with which a server refuses the client's certificate, or its absence. */
const CLIENT_REFUSED = /alert (?:.*certificate|unknown ca|handshake failure|decrypt error)/
const UNKNOWN_CA = /self.signed|unable to (?:verify|get .*issuer)/
const OTHER_NAME = /altnames/

/**
 * Adds a remedy to the `reason` of a failed connection, which has the words of Node.js, grpc-js or OpenSSL, or those of
 * `error`, the one behind it, if that is known. A reason unrelated to TLS is returned unchanged.
 */
export function explainDialError(
  reason: string,
  error: unknown,
  url: string,
  tls: ClientTls | undefined,
): ConnectFailure {
  const { target, fileName, secure } = parseEndpoint(url)
  const withScheme = (s: string): string =>
    fileName === undefined ? `http${s}://${target}` : target.replace(/^unix/, `unix${s}`)
  if (!(secure ?? tls !== undefined)) {
    if (!CLOSED.test(reason)) return { text: reason }
    return {
      text: `the server closed the connection; if it expects TLS, use ${withScheme('s')} with --cacert`,
      cause: 'closed without TLS',
    }
  }
  const plain = `use ${withScheme('')}${secure === undefined && fileName !== undefined ? ' without the TLS flags' : ''}`
  const hasCert = tls?.cert !== undefined
  if (NOT_TLS.test(reason)) return { text: `the server does not use TLS: ${plain}` }
  if (/before secure TLS connection/.test(reason))
    return { text: `the server closed the connection; if it has no TLS, ${plain}`, cause: 'closed' }
  const refusal = error instanceof CertificateRefused ? error : undefined
  const server = refusal?.outOfDate
  const isRefused = server !== undefined || CLIENT_REFUSED.test(reason) || CLOSED.test(reason)
  // Check the client's certificate as well as the server's: certificates that were made together expire together.
  const invalid = [
    ...(server ? [{ ...server, whose: server.isCa ? 'the CA of the server' : "the server's certificate" }] : []),
    ...(isRefused ? clientInvalidity(tls) : []),
  ]
  if (invalid.length > 0) {
    const text = invalid.map(({ whose, why }) => `${whose} ${why}`).join(', and ')
    if (!invalid.some(({ hasExpired }) => hasExpired))
      return { text: `${text}: check the clocks`, cause: 'certificate' }
    const remedy = `replace what has expired, for example with "quorate cert renew${server?.isCa ? ' --ca' : ''}"`
    return { text: `${text}: ${remedy}`, cause: 'expired' }
  }
  if (CLIENT_REFUSED.test(reason)) {
    const text = hasCert
      ? 'the server refuses the certificate of --cert: it must be valid, for clients, and from a CA that the server trusts'
      : 'the server requires a client certificate: give --cert and --key'
    return { text, cause: 'certificate' }
  }
  if (refusal?.fault === 'unknown CA' || UNKNOWN_CA.test(reason)) {
    const remedy = tls?.ca === undefined ? "give the server's CA with --cacert" : "--cacert lacks the server's CA"
    return { text: `${reason}: ${remedy}`, cause: 'untrusted' }
  }
  if (refusal?.fault === 'other name' || OTHER_NAME.test(reason))
    return { text: `${reason}: --endpoints must use a name or address of the server's certificate`, cause: 'untrusted' }
  if (refusal !== undefined) return { text: reason, cause: 'untrusted' }
  if (!CLOSED.test(reason)) return { text: reason }
  // With TLS 1.3 the server checks the client after the handshake, and a reset may overtake its alert.
  const remedy = hasCert
    ? 'it may refuse the certificate of --cert'
    : 'if it requires a client certificate, give --cert and --key'
  return { text: `the server closed the connection; ${remedy}`, cause: 'closed' }
}

function clientInvalidity(tls: ClientTls | undefined): { whose: string; why: string; hasExpired: boolean }[] {
  const [leaf] = certificatesIn(Buffer.from(tls?.cert ?? '').toString('latin1'))
  const why = leaf && certificateValidityProblem(leaf, Date.now())
  if (leaf === undefined || why === undefined) return []
  return [{ whose: 'the client certificate', why, hasExpired: Date.now() > Date.parse(leaf.validTo) }]
}
