// Turns the reason of a failed connection into one line that names the flag or the scheme that is missing, or the
// certificate that has expired.

import { parseEndpoint } from '../../../base/index.js'
import type { ClientTls } from '../../../client/index.js'
import { certificatesIn, certificateValidityProblem } from '../../../trust/index.js'

/** The other side has closed the connection, or sent bytes of another protocol, without a reason. */
const CLOSED =
  /^$|^Failed to connect|ECONNRESET|EPIPE|Protocol error|socket disconnected|socket hang up|Session closed/i
const NOT_TLS = /wrong version number|packet length too long/
/** Alerts with which a server refuses the client's certificate, or its absence. */
const CLIENT_REFUSED = /alert (?:.*certificate|unknown ca|handshake failure|decrypt error)/
const UNKNOWN_CA = /unknown authority|self.signed|unable to (?:verify|get .*issuer)/
const OTHER_NAME = /certificate is valid for|certificate is not valid for any|cannot validate certificate for|altnames/
const OUT_OF_DATE = /certificate has expired or is not yet valid: (it|its CA) (.*)/

export interface DialFailure {
  readonly text: string
  /**
   * - `certificate`: one is refused, missing or out of date. Only a server that is up can cause that.
   * - `closed`: the server closed the connection without a reason.
   * - `closed without TLS`: the same on a plain connection, so the server may expect TLS.
   */
  readonly cause?: 'certificate' | 'closed' | 'closed without TLS'
}

/** Adds a remedy to the `reason` of a failed connection. A reason unrelated to TLS is returned unchanged. */
export function explainDialError(reason: string, url: string, tls: ClientTls | undefined): DialFailure {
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
  const [, whose, why] = OUT_OF_DATE.exec(reason) ?? []
  const isRefused = why !== undefined || CLIENT_REFUSED.test(reason) || CLOSED.test(reason)
  // Check the client's certificate as well as the server's: certificates that were made together expire together.
  const invalid = [
    ...(why === undefined ? [] : [`${whose === 'it' ? "the server's certificate" : 'the CA of the server'} ${why}`]),
    ...(isRefused ? clientInvalidity(tls) : []),
  ].join(', and ')
  if (invalid !== '') {
    const remedy = `replace what has expired, for example with "quorate cert renew${whose === 'its CA' ? ' --ca' : ''}"`
    return { text: `${invalid}: ${invalid.includes('expired') ? remedy : 'check the clocks'}`, cause: 'certificate' }
  }
  if (CLIENT_REFUSED.test(reason)) {
    const text = hasCert
      ? 'the server refuses the certificate of --cert: it must be valid, for clients, and from a CA that the server trusts'
      : 'the server requires a client certificate: give --cert and --key'
    return { text, cause: 'certificate' }
  }
  if (UNKNOWN_CA.test(reason))
    return {
      text: `${reason}: ${tls?.ca === undefined ? "give the server's CA with --cacert" : "--cacert lacks the server's CA"}`,
    }
  if (OTHER_NAME.test(reason))
    return { text: `${reason}: --endpoints must use a name or address of the server's certificate` }
  if (!CLOSED.test(reason)) return { text: reason }
  // With TLS 1.3 the server checks the client after the handshake, and a reset may overtake its alert.
  const remedy = hasCert
    ? 'it may refuse the certificate of --cert'
    : 'if it requires a client certificate, give --cert and --key'
  return { text: `the server closed the connection; ${remedy}`, cause: 'closed' }
}

function clientInvalidity(tls: ClientTls | undefined): string[] {
  const [leaf] = certificatesIn(Buffer.from(tls?.cert ?? '').toString('latin1'))
  const why = leaf && certificateValidityProblem(leaf, Date.now())
  return why === undefined ? [] : [`the client certificate ${why}`]
}
