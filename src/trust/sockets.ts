// Decides whether the other side of a TLS connection is trusted: for listeners, peer links, commands, the proxy and the
// client. It is trusted if OpenSSL has verified it during the handshake, or else if Go's rules admit it. So what etcd
// admits is admitted, and no certificate stops working with an upgrade. Without a list of CAs, OpenSSL decides alone.

import { X509Certificate } from 'node:crypto'
import { type ConnectionOptions, type PeerCertificate, type TLSSocket, checkServerIdentity, connect } from 'node:tls'
import { asError } from '../base/index.js'
import { SentChains, type VerifiedChain } from './sent-chains.js'
import { type Purpose, TrustedCas } from './verify.js'

/** Options of `tls.connect`, with two of our own. */
export interface ServerChecks extends ConnectionOptions {
  /** A name that is accepted beside the server's own. */
  readonly otherName?: string | undefined
  /** A further demand on a verified certificate. */
  readonly checkCertificate?: (certificate: PeerCertificate) => Error | undefined
}

export interface Admitted {
  /**
   * Returns the first serial number (hex) of the client's chain that is revoked, if any.
   * @throws Error when the chain cannot be read
   */
  findRevoked(isRevoked: (serial: string) => boolean): string | undefined
}

export type Verdict = Admitted | { readonly refusal: string }

const UNVERIFIED = 'tls: failed to verify certificate: '
/** One for the process, since the memory that it guards is lost to the process. */
const chains = new SentChains(32 * 1024 * 1024)

const verifyByGo = (socket: TLSSocket, cas: TrustedCas, usage: Purpose['usage'], hosts: string[]) =>
  chains.verify(socket, cas, { usage, hosts, nowMs: Date.now() })

/**
 * Judges a client after its handshake, and sets `socket.authorized`. The session must not be a resumed one, which has
 * no chain. Never throws.
 */
export function clientVerdict(socket: TLSSocket, cas: TrustedCas | undefined): Verdict {
  const isVerified = socket.authorized
  socket.authorized = false
  try {
    if (socket.isSessionReused()) return { refusal: 'tls: a resumed session cannot be verified' }
    if (Object.keys(socket.getPeerCertificate() ?? {}).length === 0) {
      return { refusal: "tls: client didn't provide a certificate" }
    }
    const verified = isVerified || cas === undefined ? undefined : verifyByGo(socket, cas, 'client', [])
    if (verified !== undefined && 'refusal' in verified) return { refusal: UNVERIFIED + verified.refusal }
    if (!isVerified && verified === undefined)
      return { refusal: `${UNVERIFIED}x509: certificate signed by unknown authority` }
    socket.authorized = true
    return {
      findRevoked: (isRevoked) => {
        const serial = (verified === undefined ? opensslSerials(socket, cas) : sentSerials(verified)).find(isRevoked)
        // A client that has replaced a revoked intermediate is judged by its new chain.
        if (serial !== undefined) chains.forget(socket, 'client')
        return serial
      },
    }
  } catch (error) {
    return { refusal: UNVERIFIED + asError(error).message }
  }
}

/**
 * Returns the serial numbers of a client that OpenSSL has verified, without the root's. Node.js links the first
 * certificate that has the issuer's name, which may be a decoy for a revoked one. So unless the linked chain is a valid
 * one, all that were sent count. Differs: an intermediate that only this server has is included.
 * @throws Error when the sent certificates cannot be read
 */
function opensslSerials(socket: TLSSocket, cas: TrustedCas | undefined): string[] {
  const linked: X509Certificate[] = []
  let next = socket.getPeerCertificate(true)
  // A root is its own issuer. A missing issuer is undefined, whatever its type says.
  do linked.push(new X509Certificate(next.raw))
  while (next !== next.issuerCertificate && (next = next.issuerCertificate) !== undefined)
  const isValid = cas === undefined || cas.isSignedPath(linked, Date.now())
  const read = isValid ? undefined : verifyByGo(socket, cas, 'client', [])
  if (read !== undefined && 'refusal' in read && read.isPartial) throw new Error(UNVERIFIED + read.refusal)
  return [...linked, ...(read?.sent ?? [])]
    .filter((one, i) => i === 0 || !one.checkIssued(one))
    .map(({ serialNumber }) => serialNumber)
}

const sentSerials = ({ sent, path }: Extract<VerifiedChain, { path: unknown }>): string[] =>
  [...sent, ...path.filter(({ issuer, subject }) => issuer !== subject)].map(({ serialNumber }) => serialNumber)

/** Returns the options for a handshake after which `serverRefusal` must be asked, before anything is sent. */
export const trustingOptions = <Options extends ServerChecks>(options: Options): Options =>
  options.ca === undefined ? options : { ...options, rejectUnauthorized: false }

/** Judges a server after a handshake with `trustingOptions(options)`. Never throws. */
export function serverRefusal(socket: TLSSocket, options: ServerChecks): Error | undefined {
  const { ca, servername, host, otherName, rejectUnauthorized, checkCertificate } = options
  if (rejectUnauthorized === false) return undefined
  try {
    const certificate = socket.getPeerCertificate()
    const name = (servername || host || 'localhost').replace(/%.*$/, '')
    const hosts = otherName === undefined ? [name] : [name, otherName]
    // Without `ca`, Node.js has ended the handshake of any server that it does not trust.
    const isNamed = (): boolean => hosts.some((one) => checkServerIdentity(one, certificate) === undefined)
    if (ca !== undefined && !(socket.authorized && isNamed())) {
      const verified = verifyByGo(socket, new TrustedCas([ca].flat()), 'server', hosts)
      if (verified === undefined) return new Error("tls: server didn't provide a certificate")
      if ('refusal' in verified) return new Error(UNVERIFIED + verified.refusal)
    }
    return checkCertificate?.(certificate)
  } catch (error) {
    return asError(error)
  }
}

/** Like `tls.connect`. The socket of a refused server is destroyed before what was written to it is sent. */
export function connectTrusted(options: ServerChecks): TLSSocket {
  const socket = connect(trustingOptions(options))
  // Listeners of 'secureConnect' must not take a refused socket for a trusted one.
  const emit = socket.emit.bind(socket) as (event: string | symbol, ...args: unknown[]) => boolean
  socket.emit = (event: string | symbol, ...args: unknown[]): boolean => {
    const refusal = event === 'secureConnect' ? serverRefusal(socket, options) : undefined
    if (refusal === undefined) return emit(event, ...args)
    socket.destroy(refusal)
    return false
  }
  return socket
}
