// Verifies a certificate chain by the rules of Go's crypto/x509, which etcd uses. Every certificate of the trusted file
// is an anchor, issuers are found by name and signature, and one valid path is enough. OpenSSL checks the signatures.
//
// Paths are built from the anchors down, where Go builds them from the leaf up. So only keys that a trusted CA has
// signed are used, and nothing is decoded for a leaf that no trusted CA has signed.

import { type KeyObject, X509Certificate } from 'node:crypto'
import { errorText } from '../base/index.js'
import { type Certificate, readCertificate } from './certificate.js'
import { constraintRefusal, hostRefusal } from './names.js'

export interface Purpose {
  readonly usage: 'server' | 'client'
  /** The leaf must be valid for one of these hosts, if there are any. */
  readonly hosts: readonly string[]
  readonly nowMs: number
}

/** The path from the leaf to its anchor, or Go's text for the refusal. */
export type Verified = { readonly path: readonly X509Certificate[] } | { readonly refusal: string }

/** Signatures checked and paths tried for one chain, as in Go. */
const STEPS_MAX = 100
const USAGES = { server: '2b06010505070301', client: '2b06010505070302', any: '551d2500' }
const CURVES: ReadonlySet<unknown> = new Set(['prime256v1', 'secp384r1', 'secp521r1'])
const RSA_BITS_MAX = 8192
const UNSOUND_KEY = 'x509: unsupported or insecure public key'
const UNKNOWN_CA = 'x509: certificate signed by unknown authority'

/** Returns the certificates of a PEM text, without those that cannot be read. */
export const certificatesIn = (pem: string): X509Certificate[] =>
  (pem.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? []).flatMap((block) => {
    try {
      return [new X509Certificate(block)]
    } catch {
      return []
    }
  })

export class TrustedCas {
  readonly #pems: readonly (string | Buffer)[]
  /** Read on first use: most connections never need them. */
  #anchors: readonly X509Certificate[] | undefined

  constructor(pems: readonly (string | Buffer)[]) {
    this.#pems = pems
  }

  /** `sent` is the other side's chain: its leaf, then the rest in any order. Never throws. */
  verify(sent: readonly X509Certificate[], purpose: Purpose): Verified {
    let first: string | undefined
    try {
      for (const path of this.#paths(sent)) {
        const refusal = refusalOf(path, purpose)
        if (refusal !== undefined) first ??= refusal
        else {
          for (const extra of sent) if (!path.includes(extra)) checkUnused(extra)
          return { path }
        }
      }
    } catch (error) {
      return { refusal: errorText(error) }
    }
    return { refusal: first ?? UNKNOWN_CA }
  }

  /** Tells whether each certificate is valid now and signed by the next, up to a trusted one. Applies no other rule. */
  isSignedPath(chain: readonly X509Certificate[], nowMs: number): boolean {
    const end = chain.findIndex(({ raw }) => this.#read().some((anchor) => anchor.raw.equals(raw)))
    const isValid = (one: X509Certificate, i: number): boolean =>
      Date.parse(one.validFrom) <= nowMs && nowMs <= Date.parse(one.validTo) && one.verify(chain[i + 1]!.publicKey)
    return end >= 0 && chain.slice(0, end).every(isValid)
  }

  #read(): readonly X509Certificate[] {
    return (this.#anchors ??= this.#pems.flatMap((pem) => certificatesIn(pem.toString())))
  }

  /** Yields the paths whose signatures are valid, each from the leaf to an anchor. */
  *#paths([leaf, ...others]: readonly X509Certificate[]): Generator<X509Certificate[]> {
    if (leaf === undefined) return
    const anchors = this.#read()
    if (anchors.some(({ raw }) => raw.equals(leaf.raw))) {
      yield [leaf]
      return
    }
    let steps = 0
    const signs = (parent: X509Certificate, child: X509Certificate): boolean => {
      if (child.issuer !== parent.subject) return false
      if (++steps > STEPS_MAX) {
        throw new Error('x509: signature check attempts limit reached while verifying certificate chain')
      }
      return child.verify(parent.publicKey)
    }
    const paths = anchors.map((anchor) => [anchor])
    // Shorter paths first; the loop sees what it appends.
    for (const path of paths) {
      if (signs(path[0]!, leaf)) yield [leaf, ...path]
      for (const next of others) {
        const isRepeated = [leaf, ...path].some((known) => isSameCa(known, next))
        if (!isRepeated && signs(path[0]!, next)) paths.push([next, ...path])
      }
    }
  }
}

/** @throws Error for a certificate beside the path that would end Go's handshake. */
function checkUnused(certificate: X509Certificate): void {
  readCertificate(certificate)
  if ((certificate.publicKey.asymmetricKeyDetails?.modulusLength ?? 0) > RSA_BITS_MAX) throw new Error(UNSOUND_KEY)
}

const isSameCa = (a: X509Certificate, b: X509Certificate): boolean =>
  a.subject === b.subject && a.subjectAltName === b.subjectAltName && a.publicKey.equals(b.publicKey)

function refusalOf(signed: readonly X509Certificate[], { usage, hosts, nowMs }: Purpose): string | undefined {
  let path: Certificate[]
  try {
    path = signed.map(readCertificate)
  } catch (error) {
    return errorText(error)
  }
  for (const [i, certificate] of path.entries()) {
    const { notBeforeMs, notAfterMs, usages, x509 } = certificate
    if (certificate.hasUnknownCritical) return 'x509: unhandled critical extension'
    if (!(nowMs >= notBeforeMs && nowMs <= notAfterMs)) return 'x509: certificate has expired or is not yet valid'
    if (!isSoundKey(x509.publicKey, i === 0)) return UNSOUND_KEY
    // Differs: Go evaluates the policies of such a path. It ignores those of the anchor.
    if (certificate.hasPolicyRules && i < path.length - 1)
      return 'x509: policy constraints and policy mappings are not supported'
    if (usages.length > 0 && !usages.includes(USAGES[usage]) && !usages.includes(USAGES.any)) {
      return 'x509: certificate specifies an incompatible key usage'
    }
    const refusal = i === 0 ? undefined : issuerRefusal(certificate, path.slice(0, i), i === path.length - 1)
    if (refusal !== undefined) return refusal
  }
  const refusals = hosts.map((host) => hostRefusal(path[0]!.names, host))
  return refusals.includes(undefined) ? undefined : refusals[0]
}

/** `below` is the path from the leaf to the certificate that `ca` has signed. */
function issuerRefusal(ca: Certificate, below: readonly Certificate[], isAnchor: boolean): string | undefined {
  const child = below.at(-1)!
  if (!child.issuer.equals(ca.subject)) return UNKNOWN_CA
  if (!child.isSoundlySigned) return 'x509: cannot verify signature: insecure algorithm'
  // Only an anchor may be older than basic constraints.
  if (!(ca.isCa ?? (isAnchor && !ca.isV3)) || !ca.maySign) {
    return 'x509: invalid signature: parent certificate cannot sign this kind of certificate'
  }
  if (below.length - 1 > ca.pathLengthMax) return 'x509: too many intermediates for path length constraint'
  const { constraints } = ca
  const refusal = constraints && below.map(({ names }) => constraintRefusal(constraints, names)).find(Boolean)
  return refusal && `x509: a root or intermediate certificate is not authorized to sign for this name: ${refusal}`
}

function isSoundKey({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject, isLeaf: boolean): boolean {
  if (type === 'ec') return CURVES.has(details?.namedCurve) || (!isLeaf && details?.namedCurve === 'secp224r1')
  if (type !== 'rsa') return type === 'ed25519'
  const { modulusLength = 0, publicExponent = 0n } = details ?? {}
  return modulusLength >= 1024 && modulusLength <= RSA_BITS_MAX && publicExponent >= 3n && publicExponent < 2n ** 31n
}
