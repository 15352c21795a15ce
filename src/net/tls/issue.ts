// Issues X.509 certificates (RFC 5280), for `quorate cert` and --auto-tls. pkijs encodes them, and is loaded by the
// first call; Node.js signs them.

import { type KeyObject, X509Certificate, createHash, randomBytes, sign } from 'node:crypto'
import type * as Asn1 from 'asn1js'
import type * as Pki from 'pkijs'
import { ipBytes } from '../../base/index.ts'
import { Extension, Signature, Usage } from '../../trust/index.ts'

/** The subject, names and permitted uses of a certificate. */
export interface CertificateProfile {
  readonly subject: { readonly commonName: string } | { readonly organization: string }
  /** DNS names and IP addresses; duplicates are kept. */
  readonly hosts: readonly string[]
  readonly keyUsages: readonly (keyof typeof KEY_USAGE_BITS)[]
  /** Sides of a TLS connection on which it may be used. */
  readonly sides: readonly ('server' | 'client')[]
  readonly isCa: boolean
}

export interface CertificateRequest {
  /** What to certify: a profile, or an existing certificate whose subject and extensions are copied. */
  readonly profile: CertificateProfile | X509Certificate
  /** Replaces the holder's alternative names. */
  readonly hosts?: readonly string[] | undefined
  readonly publicKey: KeyObject
  readonly notBefore: Date
  readonly notAfter: Date
}

export interface Issuer {
  /** Private key that signs. Its type must be supported; see `canIssue`. */
  readonly key: KeyObject
  /** The issuer's certificate. If omitted, the new certificate is self-signed. */
  readonly certificate?: X509Certificate
}

interface Library {
  readonly asn1: typeof Asn1
  readonly pki: typeof Pki
}

const KEY_USAGE_BITS = { digitalSignature: 0x80, keyEncipherment: 0x20, keyCertSign: 0x04, cRLSign: 0x02 }
const Attribute = { commonName: '2.5.4.3', organization: '2.5.4.10' }
const NameType = { dns: 2, ip: 7 } as const

/** Signature algorithm and its hash, by the curve or else the type of the issuer's key. */
const ALGORITHMS: ReadonlyMap<string | undefined, readonly [id: string, hash: string | undefined]> = new Map([
  ['prime256v1', [Signature.ecdsaSha256, 'sha256']],
  ['secp384r1', [Signature.ecdsaSha384, 'sha384']],
  ['secp521r1', [Signature.ecdsaSha512, 'sha512']],
  ['rsa', [Signature.rsaSha256, 'sha256']],
  ['ed25519', [Signature.ed25519, undefined]],
])
const algorithmOf = (key: KeyObject) => ALGORITHMS.get(key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType)

export const canIssue = (key: KeyObject): boolean => algorithmOf(key) !== undefined

export async function issueCertificate(request: CertificateRequest, issuer: Issuer): Promise<X509Certificate> {
  const [asn1, pki] = await Promise.all([import('asn1js'), import('pkijs')])
  const decode = ({ raw }: X509Certificate): Pki.Certificate => pki.Certificate.fromBER(raw)
  const { profile, hosts, publicKey } = request
  const { subject, extensions: own = [] } =
    profile instanceof X509Certificate ? decode(profile) : encode(profile, { asn1, pki })
  const extensions =
    hosts === undefined
      ? own
      : [...own.filter(({ extnID }) => extnID !== Extension.subjectAltName), ...hostsExtension(hosts, { asn1, pki })]
  const parent = issuer.certificate && decode(issuer.certificate)
  const subjectPublicKeyInfo = pki.PublicKeyInfo.fromBER(publicKey.export({ type: 'spki', format: 'der' }))
  const [algorithmId, hash] = algorithmOf(issuer.key)!
  const signature = new pki.AlgorithmIdentifier({ algorithmId })
  if (algorithmId === Signature.rsaSha256) signature.algorithmParams = new asn1.Null()
  const certificate = new pki.Certificate({
    version: 2,
    // The first byte keeps the number positive and its encoding minimal.
    serialNumber: new asn1.Integer({ valueHex: Uint8Array.of(1, ...randomBytes(16)) }),
    signature,
    signatureAlgorithm: signature,
    issuer: parent?.subject ?? subject,
    subject,
    subjectPublicKeyInfo,
    notBefore: timeOf(request.notBefore, pki),
    notAfter: timeOf(request.notAfter, pki),
    extensions: withKeyIds(extensions, subjectPublicKeyInfo, parent, { asn1, pki }),
  })
  certificate.tbsView = new Uint8Array(certificate.encodeTBS().toBER())
  certificate.signatureValue = new asn1.BitString({ valueHex: sign(hash, certificate.tbsView, issuer.key) })
  return new X509Certificate(Buffer.from(certificate.toSchema().toBER()))
}

function encode(profile: CertificateProfile, { asn1, pki }: Library): Pick<Pki.Certificate, 'subject' | 'extensions'> {
  const { subject, hosts, keyUsages, sides, isCa } = profile
  const name =
    'commonName' in subject
      ? { type: Attribute.commonName, value: new asn1.Utf8String({ value: subject.commonName }) }
      : { type: Attribute.organization, value: stringOf(subject.organization, asn1) }
  const extensions: Pki.Extension[] = []
  const add = (extnID: string, critical: boolean, value: Asn1.BaseBlock): void => {
    extensions.push(new pki.Extension({ extnID, critical, extnValue: value.toBER() }))
  }
  const bits = keyUsages.reduce((all, usage) => all | KEY_USAGE_BITS[usage], 0)
  // DER leaves out the zeros after the last set bit.
  const unusedBits = Math.log2(bits & -bits)
  add(Extension.keyUsage, true, new asn1.BitString({ valueHex: Uint8Array.of(bits), unusedBits }))
  const keyPurposes = sides.map((side) => Usage[side])
  if (sides.length > 0) add(Extension.extendedKeyUsage, false, new pki.ExtKeyUsage({ keyPurposes }).toSchema())
  add(Extension.basicConstraints, true, new pki.BasicConstraints({ cA: isCa }).toSchema())
  extensions.push(...hostsExtension(hosts, { asn1, pki }))
  const typesAndValues = [new pki.AttributeTypeAndValue(name)]
  return { subject: new pki.RelativeDistinguishedNames({ typesAndValues }), extensions }
}

/** Encodes `value` as a PrintableString if its characters allow that, otherwise as UTF-8, like Go. */
const stringOf = (value: string, asn1: Library['asn1']): Asn1.PrintableString | Asn1.Utf8String =>
  /^[a-z\d '()+,./:=?-]*$/i.test(value) ? new asn1.PrintableString({ value }) : new asn1.Utf8String({ value })

/** Returns the subjectAltName extension, or none if there are no hosts: it must not be empty. */
function hostsExtension(hosts: readonly string[], { asn1, pki }: Library): Pki.Extension[] {
  if (hosts.length === 0) return []
  const names = hosts.map((host) => {
    const ip = ipBytes(host)
    if (ip === undefined) return new pki.GeneralName({ type: NameType.dns, value: host })
    return new pki.GeneralName({ type: NameType.ip, value: new asn1.OctetString({ valueHex: ip }) })
  })
  const extnValue = new pki.GeneralNames({ names }).toSchema().toBER()
  return [new pki.Extension({ extnID: Extension.subjectAltName, critical: false, extnValue })]
}

/**
 * Adds a subject key ID to a root, and an authority key ID to other certificates. Strict verifiers, such as Python's,
 * demand both. A renewed root keeps its ID, because the certificates that it has issued refer to it.
 */
function withKeyIds(
  extensions: readonly Pki.Extension[],
  { subjectPublicKey }: Pki.PublicKeyInfo,
  parent: Pki.Certificate | undefined,
  { asn1, pki }: Library,
): Pki.Extension[] {
  const idIn = (list: readonly Pki.Extension[] = []) => list.find(({ extnID }) => extnID === Extension.subjectKeyId)
  const others = extensions.filter(
    ({ extnID }) => extnID !== Extension.subjectKeyId && extnID !== Extension.authorityKeyId,
  )
  if (parent === undefined) {
    // The key ID is the first 160 bits of the public key's SHA-256 (RFC 7093, section 2, method 1).
    const valueHex = createHash('sha256').update(subjectPublicKey.valueBlock.valueHexView).digest().subarray(0, 20)
    const extnValue = new asn1.OctetString({ valueHex }).toBER()
    return [...others, idIn(extensions) ?? new pki.Extension({ extnID: Extension.subjectKeyId, extnValue })]
  }
  const keyIdentifier: unknown = idIn(parent.extensions)?.parsedValue
  if (!(keyIdentifier instanceof asn1.OctetString)) return others
  const extnValue = new pki.AuthorityKeyIdentifier({ keyIdentifier }).toSchema().toBER()
  return [...others, new pki.Extension({ extnID: Extension.authorityKeyId, extnValue })]
}

/** Encodes a validity date in whole seconds: as UTCTime up to 2049, then as GeneralizedTime (RFC 5280, 4.1.2.5). */
function timeOf(date: Date, pki: Library['pki']): Pki.Time {
  const type = date.getUTCFullYear() < 2050 ? pki.TimeType.UTCTime : pki.TimeType.GeneralizedTime
  return new pki.Time({ type, value: new Date(date.getTime() - date.getUTCMilliseconds()) })
}
