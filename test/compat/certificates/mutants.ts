// Generates chains of a root, an intermediate and a leaf with changed fields or bytes. Each certificate is signed after
// its change, so that the change reaches the rules instead of breaking a signature.

import { type KeyObject, constants, generateKeyPairSync, sign } from 'node:crypto'
import { seededRandom } from '#support/base.ts'
import { der, integer, oid, sequence } from '#support/net/tls/der-writer.ts'

export interface Mutant {
  readonly sent: readonly Buffer[]
  readonly root: Buffer
  readonly usage: 'client' | 'server'
  /** Empty for a client. */
  readonly host: string
  readonly nowMs: number
}

interface Key {
  readonly privateKey: KeyObject
  readonly info: Buffer
  readonly algorithm: Buffer
  readonly hash: string | null
  readonly saltLength?: number
}

interface Draft {
  version: number
  serial: number
  subject: Buffer
  /** Default: the subject of the signer. */
  issuer?: Buffer
  validity: readonly Buffer[]
  key: Key
  /** Default: that of the signer's key. */
  innerAlgorithm?: Buffer
  /** By OID; a repeated one has a second name. */
  readonly extensions: Map<string, Buffer>
  /** Number of further certificates with this name and issuer that are sent first. */
  namesakes?: number
  changeBytes?: (body: Buffer) => void
}

const NULL = der(0x05)
const TRUE = der(0x01, '\xff')
const bits = (...parts: readonly (Buffer | string)[]): Buffer => der(0x03, '\0', ...parts)
const nameOf = (text: string, tag = 0x0c): Buffer => sequence(der(0x31, sequence(oid('2.5.4.3'), der(tag, text))))
const utc = (text: string): Buffer => der(0x17, text)

const keyOf = (pair: Record<'privateKey' | 'publicKey', KeyObject>, algorithm: Buffer, hash: string | null): Key => ({
  privateKey: pair.privateKey,
  info: pair.publicKey.export({ type: 'spki', format: 'der' }),
  algorithm,
  hash,
})
const ec = (namedCurve: string): Key =>
  keyOf(generateKeyPairSync('ec', { namedCurve }), sequence(oid('1.2.840.10045.4.3.2')), 'sha256')
const rsa = (modulusLength: number): Key =>
  keyOf(generateKeyPairSync('rsa', { modulusLength }), sequence(oid('1.2.840.113549.1.1.11'), NULL), 'sha256')
const rsaInfo = (bytes: number, exponent: number, ...parameters: Buffer[]): Buffer =>
  sequence(
    sequence(oid('1.2.840.113549.1.1.1'), ...parameters),
    bits(sequence(der(0x02, '\0', '\xff'.repeat(bytes)), integer(exponent))),
  )

function pss(key: Key, saltLength: number): Key {
  const hash = sequence(oid('2.16.840.1.101.3.4.2.1'), NULL)
  const mask = sequence(oid('1.2.840.113549.1.1.8'), hash)
  const parameters = sequence(der(0xa0, hash), der(0xa1, mask), der(0xa2, integer(saltLength)))
  return { ...key, saltLength, algorithm: sequence(oid('1.2.840.113549.1.1.10'), parameters) }
}

function compressed(key: Key): Key {
  const point = key.info.subarray(-64)
  const algorithm = sequence(oid('1.2.840.10045.2.1'), oid('1.2.840.10045.3.1.7'))
  return { ...key, info: sequence(algorithm, bits(Buffer.of(2 + (point[63]! % 2)), point.subarray(0, 32))) }
}

const [P256, RSA] = [[ec('P-256'), ec('P-256'), ec('P-256')] as const, rsa(1024)]
const KEYS: readonly Key[] = [
  ...[RSA, rsa(768), pss(RSA, 32), pss(RSA, 20), ec('P-224'), ec('P-384'), ec('secp256k1'), compressed(ec('P-256'))],
  keyOf(generateKeyPairSync('ed25519'), sequence(oid('1.3.101.112')), null),
  keyOf(generateKeyPairSync('ed448'), sequence(oid('1.3.101.113')), null),
  { ...ec('P-256'), algorithm: sequence(oid('1.2.840.10045.4.1')), hash: 'sha1' },
  ...[rsaInfo(128, 3), rsaInfo(128, 1, NULL), rsaInfo(1025, 3, NULL)].map((info) => ({ ...RSA, info })),
]

const [email, dns, uri, ip] = [0x81, 0x82, 0x86, 0x87].map((tag) => (text: string) => der(tag, text)) as [
  Encode,
  Encode,
  Encode,
  Encode,
]
type Encode = (text: string) => Buffer
const NAMES = [
  ...['a.test', 'x.a.test', '*.a.test', '*.test', 'B.test', 'a..test', 'a.test.', '', '\xe4.test'].map(dns),
  ...['me@a.test', 'me@x.a.test', 'a.test'].map(email),
  ...['spiffe://a.test/x', 'https://me@x.a.test:1/', 'urn:a', 'https://[::1]/', 'a://b:c', 'a://b./', '%'].map(uri),
  ...['\x0a\0\0\x01', '\x7f\0\0\x01', `${'\0'.repeat(15)}\x01`, '\x0a\0\0'].map(ip),
  der(0x88, '\x2a'),
]
const SUBTREES = [
  ...['a.test', '.a.test', 'test', 'b.test', '', 'a..test'].map(dns),
  ...['me@a.test', 'a.test', '.a.test', '@'].map(email),
  ...['a.test', '.test', '10.0.0.1'].map(uri),
  ...['\x0a\0\0\0\xff\0\0\0', '\x0a\0\0\0\xff\0\xff\0', '\0'.repeat(32), '\x0a\0'].map(ip),
  der(0x88, '\x2a'),
]
const POLICY = sequence(oid('1.2.3'))
const USAGES = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2', '2.5.29.37.0', '1.2.3'].map(oid)
const TIMES = ['200101000000Z', '400101000000Z', '2001010000Z', '500101000000Z', '200230000000Z', '200101000000+0100']

type Random = ReturnType<typeof seededRandom>
const some = (random: Random, all: readonly Buffer[]): Buffer[] =>
  Array.from({ length: random.below(3) }, () => random.pick(all))

/** Values of extensions, by OID. */
const VALUES: Readonly<Record<string, (random: Random) => Buffer>> = {
  '2.5.29.14': () => der(0x04, 'id'),
  '2.5.29.15': (random) => der(0x03, random.pick(['\x02\x04', '\x07\x80', '\0', '\x07\0\x80', '\x03\x04'])),
  '2.5.29.17': (random) => sequence(...some(random, [dns('a.test')]), ...some(random, NAMES)),
  '2.5.29.19': (random) => sequence(...random.pick([[], [TRUE], ...[-1, 0, 1].map((n) => [TRUE, integer(n)])])),
  '2.5.29.30': (random) =>
    sequence(...[0xa0, 0xa1].map((tag) => der(tag, ...some(random, SUBTREES).map((base) => sequence(base))))),
  '2.5.29.31': (random) => sequence(sequence(der(0xa0, der(random.pick([0xa0, 0xa1]), uri('http://a.test/'))))),
  '2.5.29.32': (random) => sequence(...some(random, [POLICY])),
  '2.5.29.33': () => sequence(sequence(oid('1.2.3'), oid('1.2.4'))),
  '2.5.29.35': () => sequence(der(0x80, 'id')),
  '2.5.29.36': (random) => sequence(der(0x80, random.pick(['\0', '\x05']))),
  '2.5.29.37': (random) => sequence(...some(random, USAGES)),
  '2.5.29.54': () => integer(1),
  '1.3.6.1.5.5.7.1.1': () => sequence(sequence(oid('1.3.6.1.5.5.7.48.1'), uri('http://a.test/'))),
  '1.2.3.4': () => NULL,
}

const extension = (id: string, value: Buffer, isCritical = false): Buffer =>
  sequence(oid(id), ...(isCritical ? [TRUE] : []), der(0x04, value))

type Change = (draft: Draft, random: Random) => unknown
const setExtension =
  (id: string): Change =>
  (draft, random) =>
    draft.extensions.set(id, extension(id, VALUES[id]!(random), random.below(3) === 0))
const changeByte: Change = (draft, random) =>
  (draft.changeBytes = (body) => {
    const at = 4 + random.below(body.length - 4)
    body[at]! ^= random.pick([1, 0x20, 0x80, 1 + random.below(255)])
  })

const CHANGES: readonly Change[] = [
  ...[...Object.keys(VALUES), '2.5.29.17', '2.5.29.17', '2.5.29.19', '2.5.29.30', '2.5.29.30'].map(setExtension),
  ...Array<Change>(8).fill(changeByte),
  ...Array<Change>(3).fill((draft, random) => (draft.key = random.pick(KEYS))),
  (draft) => draft.extensions.clear(),
  (draft) => draft.extensions.set('again', [...draft.extensions.values()][0] ?? NULL),
  (draft, random) => (draft.version = random.pick([1, 2, 4])),
  (draft, random) => (draft.serial = random.pick([0, -5, 2 ** 40])),
  (draft, random) => (draft.validity = [utc(random.pick(TIMES)), utc(random.pick(TIMES))]),
  (draft) => (draft.validity = [der(0x18, '20200101000000Z'), der(0x18, '99991231235959Z')]),
  (draft, random) =>
    (draft.subject = nameOf(
      random.pick(['12', 'a_', '\xd8\0', 'root']),
      random.pick([0x0c, 0x12, 0x13, 0x14, 0x16, 0x1e]),
    )),
  (draft, random) => (draft.issuer = nameOf(random.pick(['root', 'middle', 'MIDDLE']), 0x13)),
  (draft) => (draft.innerAlgorithm = sequence(oid('1.2.840.10045.4.3.3'))),
  (draft, random) => (draft.namesakes = random.below(8) === 0 ? 101 : 1),
]

function signed(draft: Draft, signer: Draft): Buffer {
  const { version, serial, subject, issuer = signer.subject, validity, key, extensions } = draft
  const { algorithm, hash, privateKey, saltLength } = signer.key
  const body = sequence(
    ...(version === 1 ? [] : [der(0xa0, integer(version - 1))]),
    ...[integer(serial), draft.innerAlgorithm ?? algorithm, issuer, sequence(...validity), subject, key.info],
    ...(extensions.size === 0 ? [] : [der(0xa3, sequence(...extensions.values()))]),
  )
  draft.changeBytes?.(body)
  const padding = saltLength === undefined ? {} : { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength }
  return sequence(body, algorithm, bits(sign(hash, body, { key: privateKey, ...padding })))
}

export function mutantOf(seed: number): Mutant {
  const random = seededRandom(seed)
  const draft = (name: string, key: Key, id: string, value: Buffer): Draft => ({
    version: 3,
    serial: 1,
    subject: nameOf(name),
    key,
    validity: TIMES.slice(0, 2).map(utc),
    extensions: new Map([[id, extension(id, value)]]),
  })
  const root = draft('root', P256[0], '2.5.29.19', sequence(TRUE))
  const middle = draft('middle', P256[1], '2.5.29.19', sequence(TRUE))
  const leaf = draft('leaf', P256[2], '2.5.29.17', sequence(dns('a.test'), email('me@a.test'), ip('\x0a\0\0\x01')))
  for (let left = 1 + random.below(3); left > 0; left--) random.pick(CHANGES)(random.pick([root, middle, leaf]), random)
  // Their signatures are not the root's, so each costs a check and leads nowhere.
  const namesakes = Array.from({ length: middle.namesakes ?? 0 }, (_, i) =>
    signed({ ...middle, serial: 2 + i }, { ...root, key: P256[2] }),
  )
  const isClient = random.below(2) === 0
  return {
    sent: [signed(leaf, middle), ...namesakes, signed(middle, root)],
    root: signed(root, root),
    usage: isClient ? 'client' : 'server',
    host: isClient ? '' : random.pick(['a.test', 'a.test', '10.0.0.1']),
    nowMs: Date.parse('2030-01-01T00:00:00Z'),
  }
}
