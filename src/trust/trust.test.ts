// The verdicts themselves are compared with etcd's and with Go's in test/compat/certificates.

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { delimiter } from 'node:path'
import { type TLSSocket, connect, createServer, rootCertificates } from 'node:tls'
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { hostMismatchReason } from './names.ts'
import { serialText } from './revocation-list.ts'
import {
  clientCasOf,
  clientCertificateError,
  deferredVerifyOptions,
  openCertificateError,
  serverCertificateError,
} from './sockets.ts'
import { readSystemCas } from './system-cas.ts'
import { TrustedCas } from './verify.ts'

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
lab.certificate('middle', 'leaf')
for (const usage of ['serverAuth', 'clientAuth']) lab.certificate('middle', usage, { usage })
const pemsOf = (names: readonly string[]): string[] => names.map((name) => lab.text(`${name}.crt`))

t.test('a wildcard stands for one whole label', async (t) => {
  const names = { dns: ['*.local', 'x*.a.test', 'B.test'], ips: [], emails: [], uris: [] }
  const hosts = ['m.local', 'local', 'a.m.local', 'xy.a.test', 'b.TEST.', '']
  t.same(
    hosts.filter((host) => hostMismatchReason(names, host) === undefined),
    ['m.local', 'b.TEST.'],
  )
})

/**
 * Connects two sides that both send `leaf` and then `others`. Returns the verdicts of the listener and the dialer,
 * and then theirs for the open connection, as if a CA had been removed.
 */
async function verdicts(
  others: readonly string[],
  trusted: readonly string[],
  revokedName?: string,
  leaf = 'leaf',
): Promise<string[]> {
  const pair = { cert: pemsOf([leaf, ...others]).join(''), key: lab.text(`${leaf}.key`) }
  const { ca, cas } = clientCasOf(pemsOf(trusted))
  const revoked =
    revokedName === undefined
      ? undefined
      : new Set([serialText(new X509Certificate(lab.read(`${revokedName}.crt`)).serialNumber)])
  const server = createServer({ ...pair, ca, requestCert: true, rejectUnauthorized: false })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const options = { ...pair, ca, revoked, host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const dialed = connect(deferredVerifyOptions(options))
  const [[accepted]] = (await Promise.all([once(server, 'secureConnection'), once(dialed, 'secureConnect')])) as [
    [TLSSocket],
    unknown,
  ]
  const errors = [
    clientCertificateError(accepted, cas, revoked),
    serverCertificateError(dialed, options)?.message,
    ...[accepted, dialed].map((socket) => openCertificateError(socket, { cas, hasLostCa: true, revoked })),
  ]
  for (const socket of [accepted, dialed]) socket.destroy()
  server.close()
  return errors.map((error) => error ?? 'admitted')
}
const everywhere = <T>(verdict: T): T[] => [verdict, verdict, verdict, verdict]

t.test('every certificate that was sent counts, on both sides and when it is read again', async (t) => {
  matches(t, await verdicts(['twin'], ['ca']), everywhere(/unknown authority$/))
  t.same(await verdicts(['twin', 'middle'], ['ca']), everywhere('admitted'), 'the second issuer of one name')
  matches(t, await verdicts(['middle', 'third'], ['ca'], 'third'), everywhere(/revoked$/), 'one that no path needs')
  t.same(await verdicts(['middle'], ['ca'], 'ca'), everywhere('admitted'), 'a revoked CA that was not sent')
})

t.test("only a handshake that needs Go's rules is limited to 32 certificates", async (t) => {
  const padding = (count: number): string[] => new Array<string>(count).fill('third')
  t.same(await verdicts(padding(31), ['middle']), everywhere('admitted'))
  matches(t, await verdicts(padding(32), ['middle']), [/more than 32/, /more than 32/, 'admitted', 'admitted'])
  t.same(await verdicts(['middle', ...padding(32)], ['ca'], 'other'), everywhere('admitted'))
})

t.test("Go's rules admit a certificate only on the side that it is for", async (t) => {
  const handshakes = async (leaf: string) => (await verdicts([], ['middle'], undefined, leaf)).slice(0, 2)
  matches(t, await handshakes('serverAuth'), [/key usage/, 'admitted'])
  matches(t, await handshakes('clientAuth'), ['admitted', /key usage/])
})

t.test('a wrong host name is reported before a missing CA', async (t) => {
  lab.certificate('middle', 'elsewhere', { names: 'IP:192.0.2.1' })
  const [, dialer] = await verdicts([], ['other'], undefined, 'elsewhere')
  t.match(dialer, /valid for 192\.0\.2\.1, not 127\.0\.0\.1/)
})

t.test('trusted CAs may form a cycle', async (t) => {
  t.same(await verdicts(['twin'], ['third-by-other', 'other-by-third']), everywhere('admitted'))
  t.equal(new TrustedCas(pemsOf(['ca', 'middle', 'twin', 'third-by-other', 'other'])).withoutCycles(), undefined)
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
