// The verdicts themselves are compared with etcd's and with Go's in test/compat/certificates.

import { X509Certificate } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter } from 'node:path'
import { type TLSSocket, rootCertificates } from 'node:tls'
import t from 'tap'
import { matches } from '#support/match.js'
import { CertificateLab } from '#support/net/tls/certificates.js'
import { hostMismatchReason } from './names.js'
import { SentChainChecker } from './sent-chains.js'
import { goRulesVerifier } from './sockets.js'
import { readSystemCas } from './system-cas.js'
import { TrustedCas } from './verify.js'

const lab = new CertificateLab()
t.teardown(() => lab.close())
const CA = { isCa: true }
/** Signs the key and name of the CA `like` again. */
function crossSign(by: string, like: string, name: string): void {
  lab.certificate(by, name, { ...CA, commonName: like, key: lab.key(like), usage: '', names: '' })
}
for (const name of ['ca', 'other', 'third']) lab.createCa(name)
lab.certificate('ca', 'middle', CA)
crossSign('other', 'middle', 'twin')
crossSign('other', 'third', 'third-by-other')
crossSign('third', 'other', 'other-by-third')
for (const name of ['a', 'b', 'c']) lab.certificate('middle', name)
const read = (name: string): X509Certificate => new X509Certificate(lab.read(`${name}.crt`))
const casOf = (...names: string[]): TrustedCas => new TrustedCas(names.map((name) => lab.text(`${name}.crt`)))
const DAY_MS = 86_400_000

t.test('a wildcard stands for one whole label', async (t) => {
  const names = { dns: ['*.local', 'x*.a.test', 'B.test'], ips: [], emails: [], uris: [] }
  const hosts = ['m.local', 'local', 'a.m.local', 'xy.a.test', 'b.TEST.', '']
  t.same(
    hosts.filter((host) => hostMismatchReason(names, host) === undefined),
    ['m.local', 'b.TEST.'],
  )
})

/** Connections of a runtime that leaks the whole chain, and links only the first two certificates. */
class LeakingRuntime {
  wholeReads = 0
  linkedReads = 0
  cas = casOf('ca')
  nowMs = Date.parse(read('c').validFrom)
  revoked = new Set<string>()
  readonly #chains: SentChainChecker

  constructor(lostBytesMax: number) {
    this.#chains = new SentChainChecker(lostBytesMax)
  }

  verdict(...names: string[]): string {
    const chain = names.map(read)
    const once = [chain.reduceRight((above, one) => Object.defineProperty(one, 'issuerCertificate', { value: above }))]
    const socket = {
      getPeerCertificate: (isLinked: boolean) => {
        if (isLinked) this.linkedReads++
        return { raw: chain[0]!.raw, issuerCertificate: isLinked ? { raw: chain[1]!.raw } : undefined }
      },
      getPeerX509Certificate: () => {
        this.wholeReads += once.length
        return once.pop() ?? read(names[0]!)
      },
    }
    const verifier = goRulesVerifier(this.cas, { usage: 'client', hosts: [], nowMs: this.nowMs }, this.revoked)
    return this.#chains.refusalOf(socket as unknown as TLSSocket, verifier) ?? 'admitted'
  }
}

t.test('an expired or revoked client costs no leaking read', async (t) => {
  const runtime = new LeakingRuntime(1)
  for (const name of ['a', 'middle']) {
    runtime.revoked = new Set([BigInt(`0x${read(name).serialNumber}`).toString(16)])
    t.match(runtime.verdict('a', 'middle'), /revoked$/)
  }
  runtime.nowMs += 31 * DAY_MS
  t.match(runtime.verdict('a', 'middle'), /expired/)
  t.equal(runtime.wholeReads, 0)
})

t.test('a refused chain is read again ever more rarely, and a mended one is admitted', async (t) => {
  const runtime = new LeakingRuntime(Infinity)
  const verdicts = new Set<string>()
  for (let i = 0; i < 100; i++, runtime.nowMs += 1000) verdicts.add(runtime.verdict('a', 'twin'))
  matches(t, [...verdicts], [/unknown authority$/])
  t.equal(runtime.wholeReads, 7)
  t.equal(runtime.verdict('a', 'middle'), 'admitted', 'at once with another intermediate')
  runtime.cas = casOf('other')
  t.equal(runtime.verdict('a', 'twin'), 'admitted', 'at once with other CAs')
  runtime.cas = casOf('ca')
  runtime.nowMs += 3_600_000
  t.equal(runtime.verdict('a', 'twin', 'middle'), 'admitted', 'after the wait with a further intermediate')
})

t.test('once reading whole chains has leaked all the memory that it may', async (t) => {
  // Node.js links a leaf to `twin`, whose CA is not trusted. Only a read of the whole chain finds `middle`.
  const crossSigned = (leaf: string): string[] => [leaf, 'twin', 'middle']
  const [known, unknown] = [crossSigned('a'), crossSigned('c')]
  const exhaustedRuntime = (): LeakingRuntime => {
    const runtime = new LeakingRuntime(1)
    runtime.verdict(...known)
    return runtime
  }

  await t.test('a chain that was admitted before is admitted without another read', async (t) => {
    const runtime = exhaustedRuntime()
    t.equal(runtime.verdict(...known), 'admitted')
    t.equal(runtime.wholeReads, 1)
  })

  await t.test('that chain is refused when its CA is no longer trusted', async (t) => {
    const runtime = exhaustedRuntime()
    runtime.cas = casOf('third')
    t.match(runtime.verdict(...known), /unknown authority/)
    t.equal(runtime.wholeReads, 1)
  })

  await t.test('a new chain that Node.js links correctly is admitted', async (t) => {
    const runtime = exhaustedRuntime()
    t.equal(runtime.verdict('b', 'middle'), 'admitted')
    t.equal(runtime.wholeReads, 1)
  })

  await t.test('a new cross-signed chain is refused until its issuer is trusted, as the error advises', async (t) => {
    const runtime = exhaustedRuntime()
    t.match(runtime.verdict(...unknown), /unknown authority .*add the issuing CA/)
    runtime.cas = casOf('middle')
    t.equal(runtime.verdict(...unknown), 'admitted')
    t.equal(runtime.wholeReads, 1)
  })
})

t.test('Node.js is never asked to walk trusted CAs that form a cycle', async (t) => {
  const runtime = new LeakingRuntime(Infinity)
  runtime.cas = casOf('ca', 'third-by-other', 'other-by-third')
  t.same([runtime.verdict('a', 'middle'), runtime.linkedReads], ['admitted', 0])
  t.equal(casOf('ca', 'middle', 'twin', 'third-by-other', 'other').hasCycle, false)
})

t.test("finds the system's CAs like Go, and takes those of Node.js only without a store", async (t) => {
  mkdirSync(lab.path('store/nested'), { recursive: true })
  writeFileSync(lab.path('store/any-name'), lab.text('third.crt'))
  writeFileSync(lab.path('store/garbage'), 'BEGIN')
  const usual = {
    files: ['missing', 'ca.crt', 'other.crt'].map((name) => lab.path(name)),
    directories: [lab.path('store')],
  }
  const found = (env: NodeJS.ProcessEnv, places = usual): string =>
    readSystemCas(env, places)
      .all.anchors.map(({ subject }) => subject.slice(3))
      .join()
  t.equal(found({}), 'ca,third')
  t.equal(found({ SSL_CERT_FILE: '', SSL_CERT_DIR: '' }), 'ca,third')
  t.equal(found({ SSL_CERT_FILE: lab.path('other.crt') }), 'other,third')
  t.equal(found({ SSL_CERT_DIR: lab.path('missing') }), 'ca')
  t.equal(
    found({ SSL_CERT_FILE: lab.path('missing'), SSL_CERT_DIR: `/missing${delimiter}${lab.path('store')}` }),
    'third',
  )
  t.equal(found({ NODE_EXTRA_CA_CERTS: lab.path('other.crt') }), 'ca,third,other')
  const nowhere = { files: [], directories: [] }
  t.equal(found({ SSL_CERT_FILE: lab.path('missing') }, nowhere), '')
  t.equal(readSystemCas({}, nowhere).all.anchors.length, new Set(rootCertificates).size)
})
