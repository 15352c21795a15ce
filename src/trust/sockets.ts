// Decides whether the other side of a TLS connection is trusted: for listeners, peer links, commands, the proxy and the
// client. It is trusted if OpenSSL has verified it during the handshake, or else if Go's rules admit it. So what etcd
// admits is admitted, and no certificate stops working with an upgrade. Without a list of CAs, the system's are used.

import {
  type ConnectionOptions,
  DEFAULT_CIPHERS,
  type PeerCertificate,
  type SecureContext,
  type TLSSocket,
  checkServerIdentity,
  connect,
  createSecureContext,
} from 'node:tls'
import { asError } from '../base/index.js'
import { ParsedLately } from './parsed-lately.js'
import { serialText } from './revocation-list.js'
import { type Purpose, UNKNOWN_CA } from './rules.js'
import { type Chain, type Judge, SentChains } from './sent-chains.js'
import { systemCas } from './system-cas.js'
import { type Refusal, TrustedCas } from './verify.js'

/** Options of `tls.connect`, with two of our own. */
export interface ServerChecks extends ConnectionOptions {
  /** A name that is accepted beside the server's own. */
  readonly otherName?: string | undefined
  /** A further demand on a verified certificate. */
  readonly checkCertificate?: (certificate: PeerCertificate) => Error | undefined
}

const UNVERIFIED = 'tls: failed to verify certificate: '
/** One for the process, since the memory that it guards is lost to the process. */
const chains = new SentChains(32 * 1024 * 1024)
/** Also one for the process: agents and libraries pass on nothing but the options of a connection. */
const parsedCas = new ParsedLately<TrustedCas>()
const contexts = new ParsedLately<SecureContext>()

const casOf = (pems: readonly (string | Buffer)[]): TrustedCas =>
  parsedCas.get(pems, () => new TrustedCas(pems.map(String)))

/**
 * Adds to a cipher list the security level at which OpenSSL takes the keys that Go takes: RSA from 1024 bits. That is
 * the default of Node.js 20, and Node.js 24 has a higher one. Bun and Deno have no levels.
 */
export const withGoKeySizes = (ciphers = DEFAULT_CIPHERS): string =>
  'bun' in process.versions || 'deno' in process.versions || ciphers.includes('@SECLEVEL')
    ? ciphers
    : // OpenSSL wants a suite of TLS 1.2 in the list. Without a pre-shared key, this one is never negotiated.
      `${ciphers}${ciphers.split(':').every((name) => name.startsWith('TLS_')) ? ':PSK-AES128-GCM-SHA256' : ''}:@SECLEVEL=1`

/** Returns the CAs for the context of a listener, and for `clientRefusal`. `pems` is undefined without a CA file. */
export function clientCasOf(pems: readonly string[] | undefined): { readonly ca: string[]; readonly cas: TrustedCas } {
  if (pems !== undefined) return { ca: [...pems], cas: new TrustedCas(pems) }
  const { all, extra } = systemCas()
  // OpenSSL names its CAs to clients, and some then offer no certificate of another one. So it gets all, or none as in Go.
  return { ca: extra.length === 0 ? [] : all.anchors.map(String), cas: all }
}

/**
 * Judges a client after its handshake, and sets `socket.authorized`. Returns undefined if it is admitted. As in etcd's
 * `checkCRL`, `revoked` applies to the certificates that the client sent, whoever issued them. Never throws.
 */
export function clientRefusal(socket: TLSSocket, cas: TrustedCas, revoked?: ReadonlySet<string>): string | undefined {
  const isVerified = socket.authorized
  socket.authorized = false
  try {
    if (socket.isSessionReused()) return 'tls: a resumed session cannot be verified'
    if (!hasCertificate(socket.getPeerCertificate())) return "tls: client didn't provide a certificate"
    if (!isVerified || revoked !== undefined) {
      const nowMs = Date.now()
      const judge = isVerified
        ? afterOpenssl(cas, nowMs, revoked)
        : byGo(cas, { usage: 'client', hosts: [], nowMs }, revoked)
      const refusal = chains.refusalOf(socket, judge)
      if (refusal !== undefined) return refusal
    }
    socket.authorized = true
    return undefined
  } catch (error) {
    return UNVERIFIED + asError(error).message
  }
}

/** Null for a closed socket, and an empty object without a certificate. */
const hasCertificate = (certificate: PeerCertificate | null): boolean => certificate?.raw !== undefined

export const byGo = (cas: TrustedCas, purpose: Purpose, revoked?: ReadonlySet<string>): Judge => ({
  cas,
  nowMs: purpose.nowMs,
  leafRefusal: (leaf) => textOf(cas.leafRefusal(leaf, purpose)),
  settle: (sent) => {
    const refusal = revocationIn(sent, revoked)
    return refusal === undefined ? undefined : { refusal }
  },
  refusalOf: (sent) => textOf(cas.refusalOf(sent, purpose)) ?? revocationIn(sent, revoked),
})

/**
 * Looks for revoked certificates in a chain that OpenSSL has verified. A linked certificate may be a decoy for a revoked
 * one, so a part of the chain counts only if it leads to a trusted CA.
 */
const afterOpenssl = (cas: TrustedCas, nowMs: number, revoked: ReadonlySet<string> | undefined): Judge => ({
  cas,
  nowMs,
  leafRefusal: () => undefined,
  settle: (sent) => {
    const refusal = revocationIn(sent, revoked)
    if (refusal !== undefined) return { refusal }
    // Only the whole chain tells whether a trusted certificate was sent.
    return revocationIn(cas.anchors, revoked) === undefined && cas.hasSignedPath(sent, nowMs) ? { refusal } : undefined
  },
  refusalOf: (sent, isExact) =>
    revocationIn(sent, revoked) ?? (isExact || cas.hasSignedPath(sent, nowMs) ? undefined : UNVERIFIED + UNKNOWN_CA),
})

const textOf = (refusal: Refusal | undefined): string | undefined => refusal && UNVERIFIED + refusal.text

function revocationIn(chain: Chain, revoked: ReadonlySet<string> | undefined): string | undefined {
  const serial = chain.map(({ serialNumber }) => serialText(serialNumber)).find((one) => revoked?.has(one))
  return serial && `transport: certificate serial ${serial} revoked`
}

/** Returns the options for the context and the handshake after which `serverRefusal` must be asked. */
export const trustingOptions = <Options extends ServerChecks>(options: Options): Options => ({
  ...options,
  ca: forOpenssl([options.ca ?? (options.rejectUnauthorized === false ? [] : systemCas().extra)].flat()),
  ciphers: withGoKeySizes(options.ciphers),
  rejectUnauthorized: false,
})

/**
 * Node.js itself walks the issuers of a server that OpenSSL has verified, and never returns from a cycle of trusted CAs.
 * So those CAs are left to Go's rules.
 */
const forOpenssl = (pems: (string | Buffer)[]): (string | Buffer)[] => casOf(pems).withoutCycles() ?? pems

/**
 * Returns the context for a handshake with `rejectUnauthorized: false`. It has only the settings named here, and
 * connections with equal ones share it.
 */
export const trustingContext = (options: ServerChecks): SecureContext => contextOf(trustingOptions(options))

function contextOf({ ca, cert, key, ciphers, minVersion, maxVersion }: ServerChecks): SecureContext {
  const create = (): SecureContext => createSecureContext({ ca, cert, key, ciphers, minVersion, maxVersion })
  if (Array.isArray(cert) || Array.isArray(key)) return create()
  return contexts.get([cert, key, ciphers, minVersion, maxVersion, ...[ca].flat()], create)
}

/** Judges a server after a handshake with `trustingOptions(options)`, before anything is sent. Never throws. */
export function serverRefusal(socket: TLSSocket, options: ServerChecks): Error | undefined {
  const { ca, servername, host, otherName, rejectUnauthorized, checkCertificate } = options
  if (rejectUnauthorized === false) return undefined
  try {
    const certificate = socket.getPeerCertificate()
    if (!hasCertificate(certificate)) return new Error("tls: server didn't provide a certificate")
    const name = (servername || host || 'localhost').replace(/%.*$/, '')
    const hosts = otherName === undefined ? [name] : [name, otherName]
    if (!(socket.authorized && hosts.some((one) => checkServerIdentity(one, certificate) === undefined))) {
      const cas = ca === undefined ? systemCas().all : casOf([ca].flat())
      const refusal = chains.refusalOf(socket, byGo(cas, { usage: 'server', hosts, nowMs: Date.now() }))
      if (refusal !== undefined) return new Error(refusal)
    }
    return checkCertificate?.(certificate)
  } catch (error) {
    return asError(error)
  }
}

/** Like `tls.connect`. The socket of a refused server is destroyed before what was written to it is sent. */
export function connectTrusted(options: ServerChecks): TLSSocket {
  const trusting = trustingOptions(options)
  // `serverRefusal` checks the names, so `authorized` need only tell of the chain.
  const socket = connect({ ...trusting, secureContext: contextOf(trusting), checkServerIdentity: () => undefined })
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
