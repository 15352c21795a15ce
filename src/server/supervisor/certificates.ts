// Derives an instance's certificates from the shared secret.
//
// The key of the CA follows from the secret, so every instance is the same CA and issues its own certificates at each
// start. Ordinary mutual TLS then admits exactly those who know the secret. The CA's key is never written anywhere.

import { type KeyObject, createECDH, createHash, createPrivateKey, createPublicKey } from 'node:crypto'
import { generateKeyPairSync, hkdfSync } from 'node:crypto'
import { type Profile, issueCertificate } from '../../net/index.js'

/** Instances of different releases must derive the same CA, so these never change. */
const DERIVATION = { hash: 'sha256', salt: 'quorate', info: 'startMember CA key, P-256' }
/** A change of the secret revokes certificates. A date would only add outages: by a wrong clock, or by a long run. */
const VALIDITY = { notBefore: new Date('1970-01-02T00:00:00Z'), notAfter: new Date('2199-01-01T00:00:00Z') }

/** Certificate and private key, in PEM. */
interface Pair {
  readonly cert: string
  readonly key: string
}

export interface Certificates {
  /** The CAs of all secrets, in PEM. */
  readonly ca: string
  /** For the client, the tools, and a member's calls to other members. */
  readonly client: Pair
  /** For both ports of the member. */
  readonly server: Pair
}

/** The first secret signs. `hosts` are the names and IP addresses at which the member is reached. */
export async function certificatesOf(secrets: readonly string[], hosts: readonly string[]): Promise<Certificates> {
  const cas = await Promise.all(secrets.map(caOf))
  const issue = async (holder: Pick<Profile, 'subject' | 'hosts' | 'sides'>): Promise<Pair> => {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
    const profile: Profile = { ...holder, keyUsages: ['digitalSignature'], isCa: false }
    const certificate = await issueCertificate({ holder: profile, publicKey, ...VALIDITY }, cas[0]!)
    return { cert: certificate.toString(), key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString() }
  }
  return {
    ca: cas.map(({ certificate }) => certificate.toString()).join(''),
    // Members compare the names in a peer's certificate with its source address, which fails behind NAT; so it has none.
    // If authentication is ever enabled, the common name is the user, and the secret already grants everything.
    client: await issue({ subject: { commonName: 'root' }, hosts: [], sides: ['client'] }),
    server: await issue({ subject: { commonName: 'quorate member' }, hosts, sides: ['server'] }),
  }
}

async function caOf(secret: string) {
  const key = caKeyOf(secret)
  const publicKey = createPublicKey(key)
  // Some verifiers try only the first CA with a matching name, so the CAs of two secrets need different ones.
  const id = createHash('sha256').update(publicKey.export({ type: 'spki', format: 'der' }))
  const subject = { commonName: `quorate CA ${id.digest('hex').slice(0, 16)}` }
  const holder: Profile = { subject, hosts: [], keyUsages: ['keyCertSign'], sides: [], isCa: true }
  return { key, certificate: await issueCertificate({ holder, publicKey, ...VALIDITY }, { key }) }
}

function caKeyOf(secret: string): KeyObject {
  const d = Buffer.from(hkdfSync(DERIVATION.hash, secret, DERIVATION.salt, DERIVATION.info, 32))
  // A private key must be less than the order of the curve, which is just below 2^256.
  d[0]! &= 0x7f
  const curve = createECDH('prime256v1')
  curve.setPrivateKey(d)
  // The point is one byte for its form, and then both coordinates.
  const point = curve.getPublicKey()
  const [x, y] = [point.toString('base64url', 1, 33), point.toString('base64url', 33)]
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: d.toString('base64url'), x, y } })
}
