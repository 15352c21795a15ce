// Test support: encodes certificates and revocation lists with pkijs, also those that `issueCertificate` would refuse.

import { type KeyObject, X509Certificate, createHash, createPublicKey, sign } from 'node:crypto'
import * as asn1 from 'asn1js'
import * as pki from 'pkijs'
import { ipBytes } from '#src/base/index.ts'
import { Extension, Signature, Usage } from '#src/trust/index.ts'
import { der, oid, sequence } from './der-writer.ts'

export interface Holder {
  /** As openssl writes it: `/CN=a/O=b`. Empty values are left out. */
  readonly subject: string
  readonly key: KeyObject
  readonly isCa: boolean
  /** `serverAuth` and `clientAuth`. */
  readonly usages: readonly string[]
  /** `IP:...` and `DNS:...`. */
  readonly names: readonly string[]
}

export interface Signer {
  /** An EC or RSA key. */
  readonly key: KeyObject
  /** Undefined makes a self-signed certificate. */
  readonly certificate?: X509Certificate
}

const VALID_MS = 30 * 86_400_000
const ATTRIBUTES: Readonly<Record<string, string>> = { CN: '2.5.4.3', O: '2.5.4.10' }
const USAGES: Readonly<Record<string, string>> = { serverAuth: Usage.server, clientAuth: Usage.client }

export function certificateOf({ subject, key, isCa, usages, names }: Holder, signer: Signer): X509Certificate {
  const parent = signer.certificate && decode(signer.certificate)
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' })
  const keyId = new asn1.OctetString({ valueHex: hashOf(publicKey) })
  const extensions = [extension(Extension.subjectKeyId, keyId), ...authorityOf(parent)]
  if (isCa)
    extensions.push(extension(Extension.basicConstraints, new pki.BasicConstraints({ cA: true }).toSchema(), true))
  const keyPurposes = usages.map((usage) => USAGES[usage]!)
  if (usages.length > 0)
    extensions.push(extension(Extension.extendedKeyUsage, new pki.ExtKeyUsage({ keyPurposes }).toSchema()))
  if (names.length > 0)
    extensions.push(
      extension(Extension.subjectAltName, new pki.GeneralNames({ names: names.map(generalName) }).toSchema()),
    )
  const [notBefore, notAfter] = validity()
  const certificate = new pki.Certificate({
    version: 2,
    serialNumber: new asn1.Integer({ valueHex: hashOf(publicKey, signer.certificate?.raw).fill(0x40, 0, 1) }),
    issuer: parent?.subject ?? nameOf(subject),
    subject: nameOf(subject),
    subjectPublicKeyInfo: pki.PublicKeyInfo.fromBER(publicKey),
    notBefore,
    notAfter,
    extensions,
  })
  return new X509Certificate(signed(certificate, signer.key))
}

/** Returns a list of version 2, the only one that Go reads, in DER. */
export function revocationListOf(revoked: readonly X509Certificate[], signer: Required<Signer>): Buffer {
  const parent = decode(signer.certificate)
  const [thisUpdate, nextUpdate] = validity()
  const crlExtensions = new pki.Extensions({ extensions: authorityOf(parent) })
  const list = new pki.CertificateRevocationList({
    version: 1,
    issuer: parent.subject,
    thisUpdate,
    nextUpdate,
    crlExtensions,
  })
  if (revoked.length > 0) {
    list.revokedCertificates = revoked.map(
      (one) => new pki.RevokedCertificate({ userCertificate: decode(one).serialNumber, revocationDate: thisUpdate }),
    )
  }
  return signed(list, signer.key)
}

function signed(object: pki.Certificate | pki.CertificateRevocationList, key: KeyObject): Buffer {
  object.signature = object.signatureAlgorithm = new pki.AlgorithmIdentifier(
    key.asymmetricKeyType === 'rsa'
      ? { algorithmId: Signature.rsaSha256, algorithmParams: new asn1.Null() }
      : { algorithmId: Signature.ecdsaSha256 },
  )
  const encoded = (): asn1.Sequence => (object as pki.Certificate).toSchema(true)
  const content = Buffer.from(encoded().valueBlock.value[0]!.toBER())
  object.signatureValue = new asn1.BitString({ valueHex: sign('sha256', content, key) })
  return Buffer.from(encoded().toBER())
}

const decode = ({ raw }: X509Certificate): pki.Certificate => pki.Certificate.fromBER(raw)

const hashOf = (first: Buffer, second?: Buffer): Buffer =>
  createHash('sha256')
    .update(first)
    .update(second ?? '')
    .digest()
    .subarray(0, 20)

const extension = (extnID: string, value: asn1.BaseBlock, critical = false): pki.Extension =>
  new pki.Extension({ extnID, critical, extnValue: value.toBER() })

function authorityOf(parent: pki.Certificate | undefined): pki.Extension[] {
  const keyIdentifier: unknown = parent?.extensions?.find(
    ({ extnID }) => extnID === Extension.subjectKeyId,
  )?.parsedValue
  if (!(keyIdentifier instanceof asn1.OctetString)) return []
  return [extension(Extension.authorityKeyId, new pki.AuthorityKeyIdentifier({ keyIdentifier }).toSchema())]
}

/** pkijs would put all attributes into one set, which has no order. */
function nameOf(subject: string): pki.RelativeDistinguishedNames {
  const sets = [...subject.matchAll(/\/(\w+)=([^/]+)/g)].map(([, type, value]) =>
    der(0x31, sequence(oid(ATTRIBUTES[type!]!), der(0x0c, Buffer.from(value!)))),
  )
  return pki.RelativeDistinguishedNames.fromBER(Uint8Array.from(sequence(...sets)))
}

function generalName(name: string): pki.GeneralName {
  const value = name.slice(name.indexOf(':') + 1)
  if (name.startsWith('DNS:')) return new pki.GeneralName({ type: 2, value })
  return new pki.GeneralName({ type: 7, value: new asn1.OctetString({ valueHex: ipBytes(value)! }) })
}

function validity(): [pki.Time, pki.Time] {
  const nowMs = Date.now()
  return [new pki.Time({ value: new Date(nowMs) }), new pki.Time({ value: new Date(nowMs + VALID_MS) })]
}
