// The verdicts themselves are compared with etcd's in test/compat/certificates.

import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.js'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.js'
import { readCertificate } from './certificate.js'
import { hostRefusal } from './names.js'
import { SentChains } from './sent-chains.js'
import { TrustedCas } from './verify.js'

const skip = missingOpenssl
const lab = new CertificateLab()
t.teardown(() => lab.close())
if (skip === false) {
  lab.createCa('ca')
  lab.certificate('ca', 'middle', { extensions: ['basicConstraints=CA:TRUE', 'nameConstraints=excluded;DNS:no.test'] })
  for (const name of ['a', 'b']) lab.certificate('middle', name)
}
const read = (name: string): X509Certificate => new X509Certificate(lab.read(`${name}.crt`))
const purposeAt = (nowMs: number) => ({ usage: 'client', hosts: [], nowMs }) as const

t.test('a wildcard stands for one whole label', async (t) => {
  const names = { dns: ['*.local', 'x*.a.test', 'B.test'], ips: [], emails: [], uris: [] }
  const hosts = ['m.local', 'local', 'a.m.local', 'xy.a.test', 'b.TEST.', '']
  t.same(
    hosts.filter((host) => hostRefusal(names, host) === undefined),
    ['m.local', 'b.TEST.'],
  )
})

t.test(
  'a runtime that leaks intermediates reads them within a limit, and verifies kept ones again',
  { skip },
  async (t) => {
    const [chains, cas] = [new SentChains(1), new TrustedCas([lab.text('ca.crt')])]
    const startMs = Date.parse(read('b').validFrom)
    let reads = 0
    const verify = (name: string, trusted = cas, nowMs = startMs): string => {
      const leaf = read(name)
      const once = [Object.defineProperty(read(name), 'issuerCertificate', { value: read('middle') })]
      const socket = {
        getPeerCertificate: () => leaf.toLegacyObject(),
        getPeerX509Certificate: () => {
          reads += once.length
          return once.pop() ?? leaf
        },
      }
      const verified = chains.verify(socket as unknown as TLSSocket, trusted, purposeAt(nowMs))!
      return 'refusal' in verified ? verified.refusal : 'admitted'
    }
    t.same([verify('a'), verify('a'), reads], ['admitted', 'admitted', 1])
    t.match(verify('b'), /unknown authority .*add the issuing CA/)
    t.equal(verify('b', new TrustedCas([lab.text('middle.crt')])), 'admitted', 'the remedy works')
    t.match(verify('a', new TrustedCas([])), /unknown authority/, 'its CA was removed')
    t.not(verify('a', cas, startMs + 31 * 86_400_000), 'admitted', 'expired')
    t.not(verify('a', cas, startMs - 86_400_000), 'admitted', 'not yet valid')
    t.equal(reads, 1)
  },
)

t.test('a corrupt certificate is read or called malformed, and never admitted', { skip }, async (t) => {
  const cas = new TrustedCas([lab.text('ca.crt')])
  const { raw, validFrom } = read('middle')
  const purpose = purposeAt(Date.parse(validFrom))
  t.ok('path' in cas.verify([read('middle')], purpose))
  const faults: string[] = []
  for (const seed of seedsToRun(300)) {
    const random = seededRandom(seed)
    const bytes = Buffer.from(raw)
    // The signed part only.
    bytes[8 + random.below(raw.readUInt16BE(6))]! ^= 1 + random.below(255)
    let certificate: X509Certificate | undefined
    try {
      certificate = new X509Certificate(bytes)
      if ('path' in cas.verify([certificate], purpose)) faults.push(`seed ${seed}: admitted`)
      readCertificate(certificate)
    } catch (error) {
      if (certificate !== undefined && !/x509: malformed/.test(String(error))) faults.push(`seed ${seed}: ${error}`)
    }
  }
  t.same(faults, [])
})
