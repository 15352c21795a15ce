// Decodes a certificate (RFC 5280, 4.1) into a record. It checks only the structure; rules.ts judges the values.

import type { X509Certificate } from 'node:crypto'
import { type DerItem, DerReader, Tag, requireValidDer, constructedContextTag, primitiveContextTag } from './der.ts'
import { Extension, KeyType, Pss } from './oids.ts'

/** Subject alternative names, or the entries of a name constraint. In a constraint, each IP is followed by its mask. */
export interface X509GeneralNames {
  readonly dns: readonly string[]
  readonly ips: readonly Buffer[]
  readonly emails: readonly string[]
  readonly uris: readonly string[]
  /** Number of names of other kinds, which Go does not understand. */
  readonly otherCount: number
}

interface Algorithm {
  readonly id: string
  readonly parameters: DerItem | undefined
  readonly bytes: Buffer
}

interface DistinguishedName {
  /** The name's DER encoding. Go compares names by these bytes. */
  readonly bytes: Buffer
  readonly values: readonly DerItem[]
}

export interface Certificate {
  readonly x509: X509Certificate
  readonly version: number
  readonly serial: bigint
  /**
   * The signature algorithm, which a certificate states twice: inside its signed part, and outside (`outerSignature`).
   */
  readonly signature: Algorithm
  readonly outerSignature: Algorithm
  /** Parameters of an RSA-PSS signature, if they are all given. */
  readonly pss: { readonly hash: string; readonly maskHash: string; readonly saltBytes: number } | undefined
  readonly issuer: DistinguishedName
  readonly subject: DistinguishedName
  /** NaN for a time that does not exist, or is not in UTC. */
  readonly notBeforeMs: number
  readonly notAfterMs: number
  readonly key: Algorithm & { readonly curve: string | undefined; readonly value: Buffer }
  readonly extensions: readonly { readonly id: string; readonly isCritical: boolean }[]
  readonly basicConstraints: { readonly isCa: boolean; readonly pathLengthMax: number } | undefined
  /** Undefined if the extension is missing or has no bit set; Go treats both cases alike. */
  readonly keyUsage: { readonly maySignCertificates: boolean } | undefined
  readonly extendedUsages: readonly string[]
  readonly names: X509GeneralNames
  readonly constraints: { readonly permitted: X509GeneralNames; readonly excluded: X509GeneralNames } | undefined
  readonly policies: readonly string[]
}

/** @throws MalformedDer */
export function decodeCertificate(x509: X509Certificate): Certificate {
  const whole = new DerReader(x509.raw).enter()
  const body = whole.enter()
  const version = (body.maybeEnter(constructedContextTag(0))?.int64() ?? 0) + 1
  const serial = body.integer()
  const signature = algorithmOf(body)
  const issuer = distinguishedNameOf(body)
  const validity = body.enter()
  const subject = distinguishedNameOf(body)
  const key = keyOf(body.enter())
  // Unique identifiers of issuer and subject.
  for (const tag of [primitiveContextTag(1), primitiveContextTag(2)]) if (body.has(tag)) body.item()
  const extensions =
    (version === 3 ? body.maybeEnter(constructedContextTag(3))?.enter().all(extensionOf) : undefined) ?? []
  for (const { id, value } of extensions) UNUSED_EXTENSIONS.get(id)?.(new DerReader(value))
  const read = <T>(wanted: string, decode: (value: DerReader) => T): T | undefined => {
    const found = extensions.find(({ id }) => id === wanted)
    return found && decode(new DerReader(found.value))
  }
  const outerSignature = algorithmOf(whole)
  whole.bits()
  return {
    x509,
    version,
    serial,
    signature,
    outerSignature,
    pss: pssOf(signature),
    issuer,
    subject,
    notBeforeMs: timeOf(validity.item()),
    notAfterMs: timeOf(validity.item()),
    key,
    extensions,
    basicConstraints: read(Extension.basicConstraints, basicConstraintsOf),
    keyUsage: read(Extension.keyUsage, keyUsageOf),
    extendedUsages: read(Extension.extendedKeyUsage, (value) => value.enter().all((list) => list.oid())) ?? [],
    names: namesOf(read(Extension.subjectAltName, (value) => value.enter().all((list) => list.item())) ?? []),
    constraints: read(Extension.nameConstraints, constraintsOf),
    policies: read(Extension.policies, (value) => value.enter().all((list) => list.enter().oid(POLICY_BITS_MAX))) ?? [],
  }
}

/** Size limit of one component of a policy OID. It is large enough for a component that is a UUID. */
const POLICY_BITS_MAX = 256n

function algorithmOf(reader: DerReader): Algorithm {
  const { bytes, content } = reader.item(Tag.sequence)
  const fields = new DerReader(content)
  return { bytes, id: fields.oid(), parameters: fields.isDone ? undefined : fields.item() }
}

/** Decodes RSA-PSS parameters (RFC 4055, 3.1). Undefined if a field is omitted, since the defaults mean SHA-1. */
function pssOf({ id, parameters }: Algorithm): Certificate['pss'] {
  if (id !== Pss.signature || parameters === undefined) return undefined
  const fields = new DerReader(parameters.bytes).enter()
  const [hash, mask, salt] = [0, 1, 2].map((n) => fields.maybeEnter(constructedContextTag(n)))
  if (hash === undefined || mask === undefined || salt === undefined || !fields.isDone) return undefined
  const maskFields = mask.enter()
  if (maskFields.oid() !== Pss.mask) return undefined
  const [own, ofMask] = [algorithmOf(hash), algorithmOf(maskFields)]
  if ([own, ofMask].some((one) => (one.parameters?.tag ?? Tag.null) !== Tag.null)) return undefined
  return { hash: own.id, maskHash: ofMask.id, saltBytes: salt.int64() }
}

function distinguishedNameOf(reader: DerReader): DistinguishedName {
  const { bytes, content } = reader.item(Tag.sequence)
  const valueOf = (set: DerReader): DerItem => {
    const attribute = set.enter()
    attribute.oid()
    return attribute.item()
  }
  return { bytes, values: new DerReader(content).all((sets) => sets.enter(Tag.set).all(valueOf)).flat() }
}

/** Decodes a validity time (RFC 5280, 4.1.2.5). Like Go, it accepts a UTCTime without seconds. */
function timeOf({ tag, content }: DerItem): number {
  requireValidDer(tag === Tag.utcTime || tag === Tag.generalizedTime, 'unsupported time format')
  let text = content.toString('latin1')
  if (tag === Tag.utcTime) text = (text < '50' ? '20' : '19') + text.replace(/(?<=^\d{10})Z$/, '00Z')
  const [, year, month, day, hour, minute, second] = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(text) ?? []
  const iso = `${year}-${month}-${day}T${hour}:${minute}:${second}.000Z`
  return new Date(iso).toJSON() === iso ? Date.parse(iso) : NaN
}

function keyOf(info: DerReader): Certificate['key'] {
  const algorithm = algorithmOf(info)
  const { id, parameters } = algorithm
  const curve = id === KeyType.ec && parameters?.tag === Tag.oid ? new DerReader(parameters.bytes).oid() : undefined
  const { bytes, unused } = info.bits()
  requireValidDer(unused === 0, 'a key ends within a byte')
  if (id === KeyType.rsa) {
    const numbers = new DerReader(bytes).enter()
    requireValidDer(numbers.integer() > 0n && numbers.int64() > 0, 'invalid RSA public key')
  }
  return { ...algorithm, curve, value: bytes }
}

function extensionOf(list: DerReader): Certificate['extensions'][number] & { readonly value: Buffer } {
  const fields = list.enter()
  return { id: fields.oid(), isCritical: fields.flag(), value: fields.item(Tag.octets).content }
}

function basicConstraintsOf(value: DerReader): Certificate['basicConstraints'] {
  const fields = value.enter()
  return { isCa: fields.flag(), pathLengthMax: fields.has(Tag.integer) ? fields.int64() : Infinity }
}

const KEY_CERT_SIGN = 0x04
const DECIPHER_ONLY = 0x80

function keyUsageOf(value: DerReader): Certificate['keyUsage'] {
  const [first = 0, second = 0] = value.bits().bytes
  if (first === 0 && (second & DECIPHER_ONLY) === 0) return undefined
  return { maySignCertificates: (first & KEY_CERT_SIGN) !== 0 }
}

function constraintsOf(value: DerReader): Certificate['constraints'] {
  const halves = value.enter()
  const half = (n: number): X509GeneralNames =>
    namesOf(halves.maybeEnter(constructedContextTag(n))?.all((list) => list.enter().item()) ?? [])
  const constraints = { permitted: half(0), excluded: half(1) }
  requireValidDer(value.isDone && halves.isDone, 'data after name constraints')
  return constraints
}

/** Groups GeneralName items by their kind (RFC 5280, 4.2.1.6). */
function namesOf(items: readonly DerItem[]): X509GeneralNames {
  const all = (n: number): Buffer[] =>
    items.filter(({ tag }) => tag === primitiveContextTag(n)).map(({ content }) => content)
  const texts = (n: number): string[] => all(n).map((bytes) => bytes.toString('latin1'))
  const names = { emails: texts(1), dns: texts(2), uris: texts(6), ips: all(7) }
  return { ...names, otherCount: items.length - Object.values(names).flat().length }
}

/**
 * Parsers of extensions that no rule uses. They read as much as Go's `processExtensions` does, so that a malformed
 * extension rejects the certificate here too.
 */
const UNUSED_EXTENSIONS = new Map<string, (value: DerReader) => unknown>([
  [Extension.subjectKeyId, (value) => value.item(Tag.octets)],
  [Extension.authorityKeyId, (value) => value.enter().maybeEnter(primitiveContextTag(0))],
  [Extension.inhibitAnyPolicy, (value) => value.int64()],
  [
    Extension.authorityInfoAccess,
    (value) =>
      value.enter().all((list) => {
        const access = list.enter()
        return [access.oid(), access.maybeEnter(primitiveContextTag(6))]
      }),
  ],
  [
    Extension.crlDistributionPoints,
    (value) =>
      value.enter().all((list) => {
        // A distribution point's name must be the `fullName` alternative.
        const names = list.enter().maybeEnter(constructedContextTag(0))?.enter(constructedContextTag(0))
        while (names?.has(primitiveContextTag(6)) === true) names.item()
      }),
  ],
  [
    Extension.policyConstraints,
    (value) => {
      const fields = value.enter()
      for (const tag of [primitiveContextTag(0), primitiveContextTag(1)]) if (fields.has(tag)) fields.int64(tag)
    },
  ],
  [
    Extension.policyMappings,
    (value) =>
      value.enter().all((list) => {
        const pair = list.enter()
        return [pair.item(Tag.oid), pair.item(Tag.oid)]
      }),
  ],
])
