// Reads the fields of a certificate that Go's verification uses and Node.js does not expose. OpenSSL has parsed
// it before. A certificate that Go's parser would refuse is refused here too.

import type { X509Certificate } from 'node:crypto'
import { ipBytes } from '../base/index.js'
import { type DerItem, derItems } from './der.js'

/** Alternative names, or the subtrees of a name constraint. An address of a subtree is followed by its mask. */
export interface Names {
  readonly dns: string[]
  readonly ips: Buffer[]
  readonly emails: string[]
  readonly uris: string[]
}

export interface Certificate {
  readonly x509: X509Certificate
  readonly isV3: boolean
  /** Names as encoded: Go compares their bytes. */
  readonly issuer: Buffer
  readonly subject: Buffer
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /** Whether Go accepts the algorithm that signed this certificate. */
  readonly isSoundlySigned: boolean
  /** Undefined without basic constraints. */
  isCa: boolean | undefined
  pathLengthMax: number
  /** False if a key usage is given that lacks `keyCertSign`. */
  maySign: boolean
  /** Extended key usages, as encoded OIDs in hex. */
  usages: readonly string[]
  names: Names
  constraints: { readonly permitted: Names; readonly excluded: Names } | undefined
  hasUnknownCritical: boolean
  /** Whether it constrains or maps certificate policies. */
  hasPolicyRules: boolean
}

const [BOOLEAN, INTEGER, BITS, OCTETS, OID, SEQUENCE, SET] = [0x01, 0x02, 0x03, 0x04, 0x06, 0x30, 0x31]
const [EMAIL, DNS, URI, IP] = [0x81, 0x82, 0x86, 0x87]
const [FIELD_0, FIELD_1, FIELD_3] = [0xa0, 0xa1, 0xa3]

/** RSA and ECDSA with SHA-256 to SHA-512, and Ed25519. */
const SIGNATURES = /^30..(06092a864886f70d01010[bcd](0500)?|06082a8648ce3d04030[234]|06032b6570)$/
/** RSA-PSS with one of these hashes, the same for its mask, and a salt of the hash's length. */
const PSS = ['120', '230', '340'].map(([hash, ...salt]) => {
  const digest = `30..060960864801650304020${hash}(0500)?`
  return new RegExp(
    `^30..06092a864886f70d01010a30..a0..${digest}a1..30..06092a864886f70d010108${digest}a2030201${salt.join('')}$`,
  )
})

/** A key on a curve must name one that Go knows, and be an uncompressed point. An RSA key has NULL as parameters. */
const KEYS: Readonly<Record<string, RegExp>> = {
  '2a8648ce3d0201': /^(06082a8648ce3d030107|06052b8104002[123]) 0004/,
  '2a864886f70d010101': /^0500 /,
}
/** A URI that Go parses: without a host, or with a domain that has no empty label or an IPv6 address, and a port. */
const URI_FORM =
  /^([a-z][a-z0-9+.-]*:(?!\/\/)|([a-z][a-z0-9+.-]*:)?\/\/([\w.~!$&'()*+,;=:%-]*@)?([\w*-]+(\.[\w*-]+)*|\[[0-9a-f]*:[0-9a-f:]*\])?(:\d*)?([/?#]|$)|(?!\/\/)[^:/?#]*([/?#]|$))/i

/** Characters of the string types that names may have, by tag. */
const STRINGS: Readonly<Record<number, (bytes: Buffer) => boolean>> = {
  0x0c: (bytes) => Buffer.from(bytes.toString()).equals(bytes),
  0x12: (bytes) => /^[0-9 ]*$/.test(bytes.toString('latin1')),
  0x13: (bytes) => /^[A-Za-z0-9 '()+,./:=?*&-]*$/.test(bytes.toString('latin1')),
  0x14: () => true,
  0x16: (bytes) => bytes.every((byte) => byte < 0x80),
  0x1e: (bytes) => bytes.length % 2 === 0,
}

/** @throws Error with Go's text */
export function readCertificate(x509: X509Certificate): Certificate {
  try {
    return read(x509)
  } catch (error) {
    throw new Error('x509: malformed certificate', { cause: error })
  }
}

function read(x509: X509Certificate): Certificate {
  const [body, algorithm] = itemsOf(decode(x509.raw))
  const fields = [...itemsOf(body)]
  const version = tagOf(fields[0]) === FIELD_0 ? numberOf(itemsOf(fields.shift(), FIELD_0)[0]) + 1 : 1
  const [serial, innerAlgorithm, issuer, validity, subject, key] = fields
  demand(version <= 3 && contentOf(serial, INTEGER)[0]! < 0x80 && bytesOf(algorithm).equals(bytesOf(innerAlgorithm)))
  for (const attribute of [issuer, subject].flatMap((name) => itemsOf(name).flatMap((set) => itemsOf(set, SET)))) {
    const value = itemsOf(attribute)[1]
    demand(STRINGS[tagOf(value)]?.(contentOf(value, tagOf(value))) === true)
  }
  demand(itemsOf(validity).every((time) => /^\d+Z$/.test(contentOf(time, tagOf(time)).toString('latin1'))))
  checkKey(key)
  const signature = bytesOf(algorithm).toString('hex')
  const certificate: Certificate = {
    x509,
    isV3: version === 3,
    issuer: bytesOf(issuer),
    subject: bytesOf(subject),
    notBeforeMs: Date.parse(x509.validFrom),
    notAfterMs: Date.parse(x509.validTo),
    isSoundlySigned: [SIGNATURES, ...PSS].some((pattern) => pattern.test(signature)),
    isCa: undefined,
    pathLengthMax: Infinity,
    maySign: true,
    usages: [],
    names: namesOf([]),
    constraints: undefined,
    hasUnknownCritical: false,
    hasPolicyRules: false,
  }
  const extensions = fields.find((field) => tagOf(field) === FIELD_3)
  if (version < 3 || extensions === undefined) return certificate
  const seen = new Set<string>()
  for (const extension of itemsOf(itemsOf(extensions, FIELD_3)[0])) {
    const parts = itemsOf(extension)
    const id = contentOf(parts[0], OID).toString('hex')
    const isCritical = parts.length === 3 && isTrue(parts[1])
    demand(!seen.has(id))
    seen.add(id)
    const isKnown = readExtension(certificate, id, contentOf(parts.at(-1), OCTETS), isCritical)
    if (isCritical && !isKnown) certificate.hasUnknownCritical = true
  }
  return certificate
}

function checkKey(key: DerItem | undefined): void {
  const [algorithm, bits] = itemsOf(key)
  const [id, parameters] = itemsOf(algorithm)
  const form = KEYS[contentOf(id, OID).toString('hex')]
  demand(form?.test(`${bytesOf(parameters).toString('hex')} ${contentOf(bits, BITS).toString('hex')}`) ?? true)
}

/** Returns false if Go does not understand the whole extension. */
function readExtension(into: Certificate, id: string, value: Buffer, isCritical: boolean): boolean {
  switch (id) {
    case '551d0f': {
      const [, first = 0, second = 0] = contentOf(decode(value), BITS)
      into.maySign = (first === 0 && second < 0x80) || (first & 0x04) !== 0
      return true
    }
    case '551d13': {
      const items = [...itemsOf(decode(value))]
      into.isCa = tagOf(items[0]) === BOOLEAN && isTrue(items.shift())
      if (items.length > 0) into.pathLengthMax = numberOf(items[0])
      return true
    }
    case '551d11': {
      into.names = namesOf(itemsOf(decode(value)))
      demand(into.names.ips.every(({ length }) => length === 4 || length === 16))
      demand(into.names.uris.every((uri) => URI_FORM.test(uri) && !/[^ -~]|%(?![0-9a-f]{2})/i.test(uri)))
      return countOf(into.names) > 0
    }
    case '551d1e': {
      const halves = itemsOf(decode(value))
      demand(/^(a0)?(a1)?$/.test(Buffer.from(halves.map(tagOf)).toString('hex')))
      const [permitted, excluded] = [FIELD_0, FIELD_1].map((tag) =>
        halves.flatMap((half) => (tagOf(half) === tag ? itemsOf(half, tag) : [])).map((tree) => itemsOf(tree)[0]!),
      ) as [DerItem[], DerItem[]]
      into.constraints = { permitted: subtreesOf(permitted), excluded: subtreesOf(excluded) }
      const known = countOf(into.constraints.permitted) + countOf(into.constraints.excluded)
      demand(permitted.length + excluded.length > 0)
      return known === permitted.length + excluded.length
    }
    case '551d25':
      into.usages = itemsOf(decode(value)).map((usage) => contentOf(usage, OID).toString('hex'))
      return true
    // Policy mappings and policy constraints.
    case '551d21':
    case '551d24':
      for (const item of itemsOf(decode(value))) {
        if (id === '551d21') demand(itemsOf(item).map(tagOf).join() === [OID, OID].join())
        else demand(/^8[01]0[1-4]/.test(bytesOf(item).toString('hex')))
      }
      into.hasPolicyRules = true
      return true
    // Distribution points of revocation lists: a name must be a full one.
    case '551d1f':
      for (const [name] of itemsOf(decode(value)).map((point) => itemsOf(point))) {
        if (tagOf(name) === FIELD_0) itemsOf(itemsOf(name, FIELD_0)[0], FIELD_0)
      }
      return true
    case '551d20': {
      const policies = itemsOf(decode(value)).map((policy) => contentOf(itemsOf(policy)[0], OID).toString('hex'))
      demand(new Set(policies).size === policies.length)
      return true
    }
    // Inhibit anyPolicy, which matters only with policy constraints.
    case '551d36':
      numberOf(decode(value))
      return true
    // Key identifiers, and authority information access.
    case '551d0e':
    case '551d23':
    case '2b06010505070101':
      demand(!isCritical && tagOf(decode(value)) === (id === '551d0e' ? OCTETS : SEQUENCE))
      if (id === '2b06010505070101') for (const access of itemsOf(decode(value))) contentOf(itemsOf(access)[0], OID)
      return true
    default:
      return false
  }
}

function namesOf(items: readonly DerItem[]): Names {
  const all = (tag: number): Buffer[] => items.filter((item) => tagOf(item) === tag).map((item) => contentOf(item, tag))
  const texts = (tag: number): string[] =>
    all(tag).map((bytes) => {
      demand(bytes.every((byte) => byte < 0x80))
      return bytes.toString('latin1')
    })
  return { dns: texts(DNS), ips: all(IP), emails: texts(EMAIL), uris: texts(URI) }
}

function subtreesOf(items: readonly DerItem[]): Names {
  const names = namesOf(items)
  for (const range of names.ips) {
    const mask = [...range.subarray(range.length / 2)].map((byte) => byte.toString(2).padStart(8, '0')).join('')
    demand((range.length === 8 || range.length === 32) && /^1*0*$/.test(mask))
  }
  demand([...names.dns, ...names.uris, ...names.emails].every((domain) => !/[^!-~]|\.\.|\.$/.test(domain)))
  demand(names.uris.every((domain) => ipBytes(domain) === undefined))
  demand(names.emails.every((tree) => /^([\w+-]+(\.[\w+-]+)*@[^.@])?[^@]*$/.test(tree)))
  return names
}

const countOf = ({ dns, ips, emails, uris }: Names): number => dns.length + ips.length + emails.length + uris.length

function demand(condition: boolean): asserts condition {
  if (!condition) throw new Error('not what Go accepts')
}

function decode(bytes: Buffer): DerItem {
  const [item, ...others] = derItems(bytes)
  demand(item !== undefined && others.length === 0)
  return item
}

const tagOf = (item: DerItem | undefined): number => item?.bytes[0] ?? -1

function bytesOf(item: DerItem | undefined): Buffer {
  demand(item !== undefined)
  return item.bytes
}

function contentOf(item: DerItem | undefined, tag: number): Buffer {
  demand(item !== undefined && tagOf(item) === tag)
  return item.content
}

const itemsOf = (item: DerItem | undefined, tag = SEQUENCE): readonly DerItem[] => derItems(contentOf(item, tag))

function numberOf(item: DerItem | undefined): number {
  const bytes = contentOf(item, INTEGER)
  const value = bytes.readIntBE(0, bytes.length)
  demand(value >= 0)
  return value
}

function isTrue(item: DerItem | undefined): boolean {
  const text = contentOf(item, BOOLEAN).toString('hex')
  demand(text === 'ff' || text === '00')
  return text === 'ff'
}
