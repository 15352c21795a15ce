// Derives an instance's certificates from the shared secret.
//
// The CA's key is derived from the secret, so every instance can act as the same CA, and issues its own certificates.
// Ordinary mutual TLS then admits exactly those who know the secret. The CA's key is never stored.

import { type KeyObject, createECDH, createHash, createPrivateKey, createPublicKey } from 'node:crypto'
import { X509Certificate, generateKeyPairSync, hkdfSync } from 'node:crypto'
import { decodePem } from '../../base/index.ts'
import { type CertificateProfile, issueCertificate } from '../../net/index.ts'

/** Instances of different releases must derive the same CA, so these never change. */
const DERIVATION = { hash: 'sha256', salt: 'quorate', info: 'startMember CA key, P-256' }
/**
 * The certificates practically never expire; changing the secret revokes them. An expiry date would only cause outages,
 * through a wrong clock or a long-running process.
 */
const VALIDITY = { notBefore: new Date('1970-01-02T00:00:00Z'), notAfter: new Date('2199-01-01T00:00:00Z') }

/** Certificate and private key, in PEM. */
interface Pair {
  readonly cert: string
  readonly key: string
}

export interface Certificates {
  /** The CAs of all secrets, in PEM. */
  readonly ca: string
  /**
   * Client certificate, used by the program's client, the command-line tools, and the member when it dials its peers.
   */
  readonly client: Pair
  /** Server certificate for the member's client port and peer port. */
  readonly server: Pair
}

/** Issues the certificates with the CA of the first secret. `hosts` are the member's names and IP addresses. */
export async function deriveCertificates(secrets: readonly string[], hosts: readonly string[]): Promise<Certificates> {
  const cas = await Promise.all(secrets.map(caOf))
  const issue = async (holder: Pick<CertificateProfile, 'subject' | 'hosts' | 'sides'>): Promise<Pair> => {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
    const profile: CertificateProfile = { ...holder, keyUsages: ['digitalSignature'], isCa: false }
    const certificate = await issueCertificate({ profile, publicKey, ...VALIDITY }, cas[0]!)
    return { cert: certificate.toString(), key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString() }
  }
  return {
    ca: cas.map(({ certificate }) => certificate.toString()).join(''),
    // The client certificate has no host names: peers would compare them with the source address, which fails behind
    // NAT. Its common name makes it root if authentication is ever enabled, since the secret grants everything anyway.
    client: await issue({ subject: { commonName: 'root' }, hosts: [], sides: ['client'] }),
    server: await issue({ subject: { commonName: 'quorate member' }, hosts, sides: ['server'] }),
  }
}

/**
 * Returns what is equal in all certificates that are derived from the same secrets and hosts: the names of the CAs, and
 * the server's hosts. Returns undefined if a text is not a certificate.
 */
export function identityOf(ca: string, server: string) {
  try {
    return { cas: casIn(ca).map(({ subject }) => subject), hosts: new X509Certificate(server).subjectAltName }
  } catch {
    return undefined
  }
}

/**
 * Tells whether certificates from the disk can stand in for `wanted`. A crash may have cut or mixed their files. Without
 * `hasSecret`, they may be of any secret.
 */
export function areUsable(found: Certificates, wanted: Certificates, hasSecret: boolean): boolean {
  const [have, need] = [found, wanted].map(({ ca, server }) => identityOf(ca, server.cert))
  if (have?.hosts !== need?.hosts || (hasSecret && have?.cas.join() !== need?.cas.join())) return false
  try {
    const { publicKey } = casIn(found.ca)[0]!
    return [found.client, found.server].every(({ cert, key }) => {
      const leaf = new X509Certificate(cert)
      return leaf.verify(publicKey) && leaf.checkPrivateKey(createPrivateKey(key))
    })
  } catch {
    return false
  }
}

const casIn = (pem: string): X509Certificate[] => decodePem(pem).blocks.map(({ der }) => new X509Certificate(der))

async function caOf(secret: string) {
  const key = caKeyOf(secret)
  const publicKey = createPublicKey(key)
  // Give each secret's CA a different name, because some verifiers try only the first CA with a matching name.
  const id = createHash('sha256').update(publicKey.export({ type: 'spki', format: 'der' }))
  const subject = { commonName: `quorate CA ${id.digest('hex').slice(0, 16)}` }
  const profile: CertificateProfile = { subject, hosts: [], keyUsages: ['keyCertSign'], sides: [], isCa: true }
  return { key, certificate: await issueCertificate({ profile, publicKey, ...VALIDITY }, { key }) }
}

function caKeyOf(secret: string): KeyObject {
  const d = Buffer.from(hkdfSync(DERIVATION.hash, secret, DERIVATION.salt, DERIVATION.info, 32))
  // Clear the top bit: a private key must be less than the order of the curve, which is just below 2^256.
  d[0]! &= 0x7f
  const curve = createECDH('prime256v1')
  curve.setPrivateKey(d)
  // The public key is encoded as one format byte, followed by x and y with 32 bytes each.
  const point = curve.getPublicKey()
  const [x, y] = [point.toString('base64url', 1, 33), point.toString('base64url', 33)]
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: d.toString('base64url'), x, y } })
}
