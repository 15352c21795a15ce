// Generates the certificate chains of the matrix. Each case has CAs of its own, so that one trusted file serves all.

import { X509Certificate, generateKeyPairSync, sign } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import type { CertificateLab } from '#support/net/tls/certificates.ts'

const KEYS = {
  p256: () => generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  p384: () => generateKeyPairSync('ec', { namedCurve: 'P-384' }),
  p521: () => generateKeyPairSync('ec', { namedCurve: 'P-521' }),
  secp256k1: () => generateKeyPairSync('ec', { namedCurve: 'secp256k1' }),
  rsa768: () => generateKeyPairSync('rsa', { modulusLength: 768 }),
  rsa1024: () => generateKeyPairSync('rsa', { modulusLength: 1024 }),
  rsa2048: () => generateKeyPairSync('rsa', { modulusLength: 2048 }),
  ed25519: () => generateKeyPairSync('ed25519'),
  ed448: () => generateKeyPairSync('ed448'),
}

interface Shape {
  /** Lines for openssl; an empty value removes a default. */
  readonly ext?: Readonly<Record<string, string>>
  readonly key?: keyof typeof KEYS
  readonly args?: readonly string[]
  readonly subject?: string
  /** Arguments of `openssl ec` that encode the public key in another way. */
  readonly encoding?: readonly string[]
  /** Begins in 2049, which `openssl x509` cannot express. The issuer must have an RSA key. */
  readonly isEarly?: true
  /** Repeats the key and subject of this certificate. */
  readonly like?: Made
}

interface Made {
  readonly file: string
  readonly keyFile: string
  readonly subject: string
  readonly shape: Shape
}

interface Maker {
  ca(by: Made | undefined, shape?: Shape): Made
  leaf(by: Made | undefined, shape?: Shape): Made
}

interface Plan {
  readonly sent: readonly Made[]
  readonly trusted: readonly Made[]
  readonly revoked?: Made
}

export interface Case {
  readonly name: string
  readonly cert: string
  readonly key: string
  /** The trusted certificates; in `issuers`, each root is replaced by its twin under a root that nobody trusts. */
  readonly trusted: { readonly roots: string; readonly issuers: string }
  readonly revokedFile: string | undefined
}

const CA = { basicConstraints: 'critical,CA:TRUE', keyUsage: 'critical,keyCertSign' }
const LEAF = { keyUsage: 'digitalSignature', extendedKeyUsage: 'serverAuth,clientAuth', subjectAltName: 'IP:127.0.0.1' }
const NO_IDS = { authorityKeyIdentifier: 'none', subjectKeyIdentifier: 'none' }
const EXPIRED = { args: ['-days', '-1'] }
const PSS = ['-sigopt', 'rsa_padding_mode:pss', '-sigopt']

/** A root, an intermediate if there is a shape for one, and a leaf. */
const line =
  (leaf: Shape, root: Shape = {}, middle?: Shape, revoked?: number) =>
  (make: Maker): Plan => {
    const top = make.ca(undefined, root)
    const between = middle === undefined ? [] : [make.ca(top, middle)]
    const sent = [make.leaf(between[0] ?? top, leaf), ...between]
    return { sent, trusted: [top], ...(revoked !== undefined && { revoked: sent[revoked]! }) }
  }

const constrained = (nameConstraints: string, names: string) =>
  line(
    { ext: { subjectAltName: `IP:127.0.0.1,${names}` } },
    { ext: { nameConstraints: `critical,${nameConstraints}` } },
  )

const PLANS: Readonly<Record<string, (make: Maker) => Plan>> = {
  plain: line({}),
  intermediate: line({}, {}, {}),
  'intermediate not sent': (make) => {
    const { sent, trusted } = line({}, {}, {})(make)
    return { sent: sent.slice(0, 1), trusted }
  },
  stranger: (make) => ({ ...line({})(make), trusted: [] }),
  'stranger that sends its root': (make) => {
    const { sent, trusted } = line({})(make)
    return { sent: [...sent, ...trusted], trusted: [] }
  },
  'namesake of a trusted CA': ({ ca, leaf }) => {
    const root = ca(undefined)
    const other = ca(undefined, { subject: root.subject })
    return { sent: [leaf(other, { ext: NO_IDS }), other], trusted: [root] }
  },
  'sibling of the trusted CA': ({ ca, leaf }) => {
    const root = ca(undefined)
    const sibling = ca(root)
    return { sent: [leaf(sibling), sibling, root], trusted: [ca(root)] }
  },
  'cross-signed root': ({ ca, leaf }) => {
    const [old, next] = [ca(undefined), ca(undefined)]
    return { sent: [leaf(next), next, ca(old, { like: next })], trusted: [old] }
  },
  'cross-signed intermediate': ({ ca, leaf }) => {
    const [old, next] = [ca(undefined), ca(undefined)]
    const middle = ca(old)
    return { sent: [leaf(middle), middle, ca(next, { like: middle })], trusted: [next] }
  },
  'trusted CAs that signed each other': ({ ca, leaf }) => {
    const [a, b] = [ca(undefined), ca(undefined)]
    return { sent: [leaf(a)], trusted: [ca(b, { like: a }), ca(a, { like: b })] }
  },
  'chain that leads into trusted CAs that signed each other': ({ ca, leaf }) => {
    const [root, a, b] = [ca(undefined), ca(undefined), ca(undefined)]
    return { sent: [leaf(root), ca(a, { like: root })], trusted: [root, ca(b, { like: a }), ca(a, { like: b })] }
  },
  'second CA of one name': ({ ca, leaf }) => {
    const first = ca(undefined)
    const second = ca(undefined, { subject: first.subject })
    return { sent: [leaf(second, { ext: NO_IDS })], trusted: [first, second] }
  },
  'leaf named like its CA': ({ ca, leaf }) => {
    const root = ca(undefined)
    return { sent: [leaf(root, { subject: root.subject, ext: NO_IDS })], trusted: [root] }
  },
  'trusted leaf': (make) => {
    const { sent } = line({})(make)
    return { sent, trusted: sent }
  },
  'signed by a trusted leaf': ({ ca, leaf }) => {
    const signer = leaf(ca(undefined), { ext: { keyUsage: '' } })
    return { sent: [leaf(signer)], trusted: [signer] }
  },
  'intermediate that is no CA': line({}, {}, { ext: { basicConstraints: 'CA:FALSE' } }),
  'intermediate without basic constraints': line({}, {}, { ext: { basicConstraints: '' } }),
  'intermediate that may not sign': line({}, {}, { ext: { keyUsage: 'digitalSignature' } }),
  'root without basic constraints': line({}, { ext: { basicConstraints: '' } }),
  'path too long': line({}, { ext: { basicConstraints: 'CA:TRUE,pathlen:0' } }, {}),
  'path just short enough': line({}, { ext: { basicConstraints: 'CA:TRUE,pathlen:1' } }, {}),
  'expired leaf': line(EXPIRED),
  'expired intermediate': line({}, {}, EXPIRED),
  'expired root': line({}, EXPIRED),
  'leaf that is not valid yet': line({ isEarly: true, args: ['-days', '20000'] }, { key: 'rsa2048' }),
  'expired twin of the intermediate': ({ ca, leaf }) => {
    const root = ca(undefined)
    const middle = ca(root)
    return { sent: [leaf(middle), ca(root, { ...EXPIRED, like: middle }), middle], trusted: [root] }
  },
  keyEncipherment: line({ key: 'rsa2048', ext: { keyUsage: 'keyEncipherment' } }),
  anyExtendedKeyUsage: line({ ext: { extendedKeyUsage: 'anyExtendedKeyUsage' } }),
  'nsCertType=server': line({ ext: { nsCertType: 'server' } }),
  serverAuth: line({ ext: { extendedKeyUsage: 'serverAuth' } }),
  clientAuth: line({ ext: { extendedKeyUsage: 'clientAuth' } }),
  'CA for serverAuth': line({}, { ext: { extendedKeyUsage: 'serverAuth' } }),
  'unknown critical extension': line({ ext: { '1.2.3.4': 'critical,ASN1:NULL' } }),
  'critical nsCertType': line({ ext: { nsCertType: 'critical,server,client' } }),
  'negative serial number': line({ args: ['-set_serial', '-5'] }),
  'another address': line({ ext: { subjectAltName: 'IP:127.0.0.9' } }),
  'address as common name': line({ subject: '127.0.0.1', ext: { subjectAltName: '' } }),
  'permitted names': constrained('permitted;DNS:a.test,permitted;IP:127.0.0.0/255.0.0.0', 'DNS:x.A.test'),
  'name not permitted': constrained('permitted;DNS:a.test', 'DNS:xa.test'),
  'only subdomains permitted': constrained('permitted;DNS:.a.test', 'DNS:a.test'),
  'address not permitted': constrained('permitted;IP:10.0.0.0/255.0.0.0', 'DNS:a.test'),
  'address excluded': constrained('excluded;IP:127.0.0.0/255.0.0.0', 'DNS:a.test'),
  'wildcard over an excluded name': constrained('excluded;DNS:x.a.test', 'DNS:*.a.test'),
  'permitted URI and email': constrained(
    'permitted;URI:a.test,permitted;email:a.test',
    'URI:spiffe://x.a.test/y,email:me@a.test',
  ),
  'URI not permitted': constrained('permitted;URI:a.test', 'URI:spiffe://b.test/y'),
  'email excluded': constrained('excluded;email:me@a.test', 'email:me@a.test'),
  'constraint of another kind': constrained('excluded;RID:1.2.3', 'DNS:a.test'),
  'required policy that is missing': line({}, {}, { ext: { policyConstraints: 'requireExplicitPolicy:0' } }),
  'required policy': line(
    { ext: { certificatePolicies: '1.2.3' } },
    {},
    { ext: { certificatePolicies: '1.2.3', policyConstraints: 'requireExplicitPolicy:0' } },
  ),
  'policy constraints of the trusted CA': line({}, { ext: { policyConstraints: 'requireExplicitPolicy:0' } }),
  'repeated policy': line({ ext: { certificatePolicies: 'DER:300c300406022a03300406022a03' } }),
  'URI with a final dot': line({ ext: { subjectAltName: 'IP:127.0.0.1,URI:spiffe://a.test./y' } }),
  'URI with a bad port': line({ ext: { subjectAltName: 'IP:127.0.0.1,URI:spiffe://a.test:x/y' } }),
  'URIs of several forms': line({
    ext: { subjectAltName: 'IP:127.0.0.1,URI:urn:a:b,URI:https://me@a.test:1/x?y,URI:https://[::1]/,URI:file:///a' },
  }),
  'address as URI constraint': line({}, {}, { ext: { nameConstraints: 'excluded;URI:10.0.0.1' } }),
  'mapped address under an IPv6 constraint': constrained(
    'permitted;IP:127.0.0.0/255.0.0.0,permitted;IP:0::/0::',
    'IP:::ffff:10.0.0.1',
  ),
  'relative name of a revocation list': line({
    ext: { crlDistributionPoints: 'DER:3010300ea00ca10a300806035504030c0161' },
  }),
  'intermediate with a compressed point': line({}, {}, { encoding: ['-conv_form', 'compressed'] }),
  'intermediate with explicit curve parameters': line({}, {}, { encoding: ['-param_enc', 'explicit'] }),
  'unused certificate with secp256k1': (make) => {
    const { sent, trusted } = line({})(make)
    return { sent: [...sent, make.ca(undefined, { key: 'secp256k1' })], trusted }
  },
  'RSA of 1024 bits': line({ key: 'rsa1024' }),
  'P-521': line({ key: 'p521' }),
  'P-384': line({ key: 'p384', args: ['-sha384'] }, { key: 'p384' }),
  Ed25519: line({ key: 'ed25519' }, { key: 'ed25519' }),
  'CA with RSA of 1024 bits': line({}, { key: 'rsa1024' }),
  'CA with RSA of 768 bits': line({}, { key: 'rsa768' }),
  'CA with Ed448': line({}, { key: 'ed448' }),
  'intermediate with secp256k1': line({}, {}, { key: 'secp256k1' }),
  'RSA-PSS': line({ args: [...PSS, 'rsa_pss_saltlen:digest'] }, { key: 'rsa2048' }),
  'RSA-PSS with a long salt': line({ args: [...PSS, 'rsa_pss_saltlen:max'] }, { key: 'rsa2048' }),
  'SHA-1': line({ args: ['-sha1'] }),
  'revoked leaf': line({}, {}, {}, 0),
  'revoked intermediate': line({}, {}, {}, 1),
  'serial number of a trusted intermediate is revoked': ({ ca, leaf }) => {
    const root = ca(undefined)
    const middle = ca(root)
    return { sent: [leaf(middle)], trusted: [root, middle], revoked: middle }
  },
  'revoked intermediate that is trusted and sent': ({ ca, leaf }) => {
    const root = ca(undefined)
    const middle = ca(root)
    return { sent: [leaf(middle), middle], trusted: [root, middle], revoked: middle }
  },
  'revoked root that is sent': (make) => {
    const { sent, trusted } = line({})(make)
    return { sent: [...sent, ...trusted], trusted, revoked: trusted[0]! }
  },
  'revoked certificate that is sent without need': (make) => {
    const { sent, trusted } = line({})(make)
    const extra = make.ca(trusted[0])
    return { sent: [...sent, extra], trusted, revoked: extra }
  },
  'revoked intermediate behind its expired twin': (make) => {
    const plan = PLANS['expired twin of the intermediate']!(make)
    return { ...plan, revoked: plan.sent[2]! }
  },
  'revoked intermediate behind a forged twin': ({ ca, leaf }) => {
    const root = ca(undefined)
    const [middle, forger] = [ca(root), ca(undefined, { subject: root.subject })]
    const twin = ca(forger, { ...EXPIRED, like: middle })
    return { sent: [leaf(middle), twin, forger, middle], trusted: [root], revoked: middle }
  },
}

/** Changes the year in which a certificate begins, and signs it again. All lengths stay. */
function postdate(lab: CertificateLab, file: string, signerFile: string): void {
  const der = Buffer.from(new X509Certificate(lab.read(file)).raw)
  der.write('49', der.toString('latin1').search(/\d{12}Z/), 'latin1')
  const signature = sign('sha256', der.subarray(4, 8 + der.readUInt16BE(6)), lab.read(signerFile))
  signature.copy(der, der.length - signature.length)
  writeFileSync(lab.path(file), new X509Certificate(der).toString())
}

export function makeCases(lab: CertificateLab): Case[] {
  let count = 0
  const make = (defaults: Shape['ext'], by: Made | undefined, shape: Shape = {}): Made => {
    const file = `c${++count}`
    const { like, key = 'p256', args = [] } = shape
    const made = {
      file,
      keyFile: like?.keyFile ?? `${file}.key`,
      subject: like?.subject ?? shape.subject ?? file,
      shape,
    }
    if (like === undefined) {
      const { privateKey, publicKey } = KEYS[key]()
      writeFileSync(lab.path(made.keyFile), privateKey.export({ type: 'pkcs8', format: 'pem' }))
      writeFileSync(lab.path(`${made.keyFile}.pub`), publicKey.export({ type: 'spki', format: 'pem' }))
      if (shape.encoding)
        lab.openssl('ec', '-in', made.keyFile, '-pubout', '-out', `${made.keyFile}.pub`, ...shape.encoding)
    }
    const lines = Object.entries({ ...defaults, ...shape.ext }).filter(([, value]) => value !== '')
    writeFileSync(lab.path('ext'), lines.map((pair) => `${pair.join('=')}\n`).join(''))
    const signer = by === undefined ? ['-key', made.keyFile] : ['-CA', `${by.file}.crt`, '-CAkey', by.keyFile]
    const own = [
      '-subj',
      `/CN=${made.subject}`,
      '-force_pubkey',
      `${made.keyFile}.pub`,
      '-extfile',
      'ext',
      '-out',
      `${file}.crt`,
    ]
    const serial = args.includes('-set_serial') ? [] : ['-set_serial', `${count}`]
    lab.openssl('x509', '-new', ...own, ...signer, ...serial, ...args)
    if (shape.isEarly) postdate(lab, `${file}.crt`, by!.keyFile)
    return made
  }
  const roots = new Set<Made>()
  const maker: Maker = {
    ca: (by, shape) => {
      const made = make(CA, by, shape)
      if (by === undefined) roots.add(made)
      return made
    },
    leaf: (by, shape) => make(LEAF, by, shape),
  }
  const hidden = maker.ca(undefined)
  const pemOf = (all: readonly Made[]): string => all.map(({ file }) => lab.text(`${file}.crt`)).join('')
  return Object.entries(PLANS).map(([name, plan]) => {
    const { sent, trusted, revoked } = plan(maker)
    const twins = trusted.map((one) => (roots.has(one) ? maker.ca(hidden, { ...one.shape, like: one }) : one))
    return {
      name,
      cert: pemOf(sent),
      key: lab.text(sent[0]!.keyFile),
      trusted: { roots: pemOf(trusted), issuers: pemOf(twins) },
      revokedFile: revoked?.file,
    }
  })
}
