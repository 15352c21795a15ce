import { X509Certificate } from 'node:crypto'
import t from 'tap'
import { type Certificates, deriveCertificates } from './certificates.ts'

const [OLD, NEW] = ['o'.repeat(32), 'n'.repeat(32)]
const casOf = ({ ca }: Certificates) =>
  ca.split(/(?<=-----END CERTIFICATE-----\n)/).map((pem) => new X509Certificate(pem))

const trusts = (verifier: Certificates, { client, server }: Certificates): boolean =>
  [client, server]
    .map(({ cert }) => new X509Certificate(cert))
    .every((leaf) => casOf(verifier).some((ca) => leaf.checkIssued(ca) && leaf.verify(ca.publicKey)))

t.test('instances trust each other at each step of a change of the secret, and only then', async (t) => {
  const steps = await Promise.all([[OLD], [OLD, NEW], [NEW, OLD], [NEW]].map((list) => deriveCertificates(list, ['a'])))
  t.ok(trusts(await deriveCertificates([OLD], []), steps[0]!))
  t.same(
    steps.map((a) => steps.map((b) => Number(trusts(a, b) && trusts(b, a))).join('')),
    ['1100', '1110', '0111', '0011'],
  )
})

t.test('the CA of a secret never changes, so that releases can form one cluster', async (t) => {
  t.equal(casOf(await deriveCertificates([OLD], []))[0]!.subject, 'CN=quorate CA 2deaa0be33043666')
})

t.test('only the server has names, and neither certificate can issue others', async (t) => {
  const { client, server } = await deriveCertificates([OLD], ['web-0.web', '127.0.0.1'])
  const both = [client, server].map(({ cert }) => new X509Certificate(cert))
  t.same(
    both.map(({ subjectAltName, ca }) => [subjectAltName, ca]),
    [
      [undefined, false],
      ['DNS:web-0.web, IP Address:127.0.0.1', false],
    ],
  )
})
