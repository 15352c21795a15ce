import { generateKeyPairSync } from 'node:crypto'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { throws } from '#support/match.ts'
import { whileUnreadable } from '#support/host/unreadable.ts'
import { errorText } from '../../base/index.ts'
import type { LogFields } from '../../env/index.ts'
import { opensslCiphers, cipherSuitesMatchKey } from './cipher-suites.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { trustedCas, tlsFiles } from './tls-files.ts'

t.test("refuses an invalid pair with Go's text", async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.createCa('ca')
  lab.certificate('ca', 'a')
  lab.certificate('ca', 'b')
  lab.certificate('ca', 'rsa', { key: generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey })
  writeFileSync(lab.path('sec1.key'), lab.key('a').export({ type: 'sec1', format: 'pem' }))
  writeFileSync(lab.path('empty'), '')
  const broken = (name: string, type: string): void =>
    writeFileSync(lab.path(name), `-----BEGIN ${type}-----\nAAAA\n-----END ${type}-----\n`)
  broken('broken.crt', 'CERTIFICATE')
  broken('broken.key', 'PRIVATE KEY')
  broken('other', 'X509 CRL')
  writeFileSync(lab.path('chain.crt'), lab.text('a.crt') + lab.text('ca.crt'))
  const p256 = '-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n'
  writeFileSync(lab.path('params.key'), p256 + lab.text('a.key'))
  const at = (name: string): string => lab.path(name)
  for (const [certificate, key, error] of [
    ['a.crt', 'a.key', undefined],
    ['chain.crt', 'sec1.key', undefined],
    ['a.crt', 'params.key', undefined],
    ['none', 'a.key', `open ${at('none')}: no such file or directory`],
    ['a.crt', 'none', `open ${at('none')}: no such file or directory`],
    ['.', 'a.key', `read ${at('.')}: is a directory`],
    ['a.crt', 'b.key', 'tls: private key does not match public key'],
    ['a.crt', 'rsa.key', 'tls: private key type does not match public key type'],
    ['empty', 'a.key', 'tls: failed to find any PEM data in certificate input'],
    ['a.crt', 'empty', 'tls: failed to find any PEM data in key input'],
    [
      'a.key',
      'a.crt',
      'tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched',
    ],
    ['a.crt', 'b.crt', 'tls: found a certificate rather than a key in the PEM for the private key'],
    [
      'other',
      'a.key',
      'tls: failed to find "CERTIFICATE" PEM block in certificate input after skipping PEM blocks of the following types: [X509 CRL]',
    ],
    [
      'a.crt',
      'other',
      'tls: failed to find PEM block with type ending in "PRIVATE KEY" in key input after skipping PEM blocks of the following types: [X509 CRL]',
    ],
    ['broken.crt', 'a.key', `x509: malformed certificate (${at('broken.crt')}: line 1)`],
    ['a.crt', 'broken.key', 'tls: failed to parse private key'],
  ] as const) {
    const check = (): unknown => tlsFiles(at(certificate), at(key))
    if (error === undefined) t.doesNotThrow(check, `${certificate} ${key}`)
    else throws(t, check, { message: error }, `${certificate} ${key}`)
  }
  t.equal(trustedCas(at('chain.crt'))().length, 2)
  t.same(trustedCas(at('empty'))(), [], 'nobody, as in etcd')
  throws(t, () => trustedCas(at('broken.crt')), { message: /^x509: malformed certificate .*: line 1/ })
  throws(t, () => trustedCas(at('none')), { message: `open ${at('none')}: no such file or directory` })
})

t.test('keys that no client takes are refused', async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.createCa('ca')
  const curve = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve })
  for (const [name, { privateKey }, error] of [
    ['p256', curve('P-256'), undefined],
    ['p521', curve('P-521'), undefined],
    ['ed25519', generateKeyPairSync('ed25519'), undefined],
    ['rsa2048', generateKeyPairSync('rsa', { modulusLength: 2048 }), undefined],
    ['secp256k1', curve('secp256k1'), /^x509: unsupported elliptic curve$/],
    ['p224', curve('secp224r1'), /^x509: unsupported elliptic curve$/],
    ['brainpool', curve('brainpoolP256r1'), /^x509: unsupported elliptic curve$/],
    ['ed448', generateKeyPairSync('ed448'), /^tls: unsupported public key algorithm ed448$/],
    ['rsa512', generateKeyPairSync('rsa', { modulusLength: 512 }), /^crypto\/rsa: 512-bit keys are insecure$/],
    [
      'dsa',
      generateKeyPairSync('dsa', { modulusLength: 1024, divisorLength: 160 }),
      /^tls: unsupported public key algorithm dsa$/,
    ],
  ] as const) {
    lab.certificate('ca', name, { key: privateKey })
    const read = (): unknown => tlsFiles(lab.path(`${name}.crt`), lab.path(`${name}.key`))
    if (error === undefined) t.doesNotThrow(read, name)
    else throws(t, read, { message: error }, name)
  }
})

t.test('suites of TLS 1.2 have to fit the key', async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.createCa('ca')
  lab.certificate('ca', 'a')
  const certificate = lab.read('a.crt')
  t.equal(cipherSuitesMatchKey([], certificate), true)
  t.equal(cipherSuitesMatchKey(['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256'], certificate), true)
  t.equal(cipherSuitesMatchKey(['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'TLS_AES_128_GCM_SHA256'], certificate), false)
})

t.test('the last good files stay in use until others can be used', async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  for (const name of ['ca', 'ca2']) lab.createCa(name)
  for (const name of ['a', 'b']) lab.certificate('ca', name)
  const [crt, key, trusted] = [lab.path('now.crt'), lab.path('now.key'), lab.path('trusted')]
  const said: string[] = []
  const logger = {
    info: (): void => void said.push('used'),
    warn: (_message: string, fields?: LogFields): void => void said.push(errorText(fields?.['error'])),
  }
  /** As a rename does: size and time alone may be equal. */
  const put = (path: string, content: string | Buffer): void => {
    rmSync(path, { force: true })
    writeFileSync(`${path}.new`, content)
    renameSync(`${path}.new`, path)
  }
  put(crt, lab.read('a.crt'))
  put(key, lab.read('a.key'))
  const pair = tlsFiles(crt, key, logger)
  const first = pair()
  t.equal(pair(), first, 'the same object while nothing changes')
  put(crt, lab.read('b.crt'))
  t.equal(pair(), first)
  t.equal(pair(), first)
  t.same(said.splice(0), ['tls: private key does not match public key'], 'told once')
  put(key, lab.read('b.key'))
  t.same(Buffer.from(pair().cert), lab.read('b.crt'))
  t.same(said.splice(0), ['used'])
  const second = pair()
  put(crt, lab.text('b.crt') + lab.text('ca.crt').slice(0, 200))
  t.equal(pair(), second, 'a chain that is being written')
  rmSync(crt)
  t.equal(pair(), second)
  t.same(said.splice(0), ['the file ends within a certificate', `open ${crt}: no such file or directory`])

  put(trusted, lab.read('ca.crt'))
  const cas = trustedCas(trusted, logger)
  t.same(cas().length, 1)
  const both = lab.text('ca.crt') + lab.text('ca2.crt')
  for (const length of [0, 30, lab.text('ca.crt').length + 8, both.length - 5]) {
    put(trusted, both.slice(0, length))
    t.equal(cas().length, 1, `${length} bytes of two certificates`)
  }
  t.equal(said.splice(0).filter((text) => text !== 'used').length, 4)
  put(trusted, both)
  t.equal(cas().length, 2)
  t.same(said, ['used'])
})

t.test('renewed files that could not be read are loaded as soon as they can be', async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  for (const name of ['ca', 'ca2']) lab.createCa(name)
  const [crt, key, trusted] = [lab.path('a.crt'), lab.path('a.key'), lab.path('trusted')]
  for (const name of ['a', 'b']) lab.certificate('ca', name)
  writeFileSync(trusted, lab.text('ca.crt'))
  const said: string[] = []
  const logger = {
    info: (): void => void said.push('used'),
    warn: (_message: string, fields?: LogFields): void => void said.push(errorText(fields?.['error'])),
  }
  const [pair, cas] = [tlsFiles(crt, key, logger), trustedCas(trusted, logger)]
  const [first, renewed] = [pair(), lab.read('b.crt')]
  renameSync(lab.path('b.crt'), crt)
  renameSync(lab.path('b.key'), key)
  writeFileSync(trusted, lab.text('ca.crt') + lab.text('ca2.crt'))
  for (let i = 0; i < 2; i++) {
    t.equal(whileUnreadable(key, pair), first)
    t.equal(whileUnreadable(trusted, cas).length, 1)
  }
  t.same(said.splice(0), [`open ${key}: permission denied`, `open ${trusted}: permission denied`], 'told once')
  t.same([Buffer.from(pair().cert), cas().length, said], [renewed, 2, ['used', 'used']])
})

t.test("converts Go's names of cipher suites", async (t) => {
  const tls13 = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256'
  t.equal(
    opensslCiphers([]),
    `${tls13}:ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305:ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES128-SHA:ECDHE-ECDSA-AES256-SHA:ECDHE-RSA-AES256-SHA`,
  )
  t.equal(
    opensslCiphers([
      'TLS_RSA_WITH_AES_128_CBC_SHA256',
      'TLS_AES_256_GCM_SHA384',
      'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305',
      'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256',
      'TLS_ECDHE_RSA_WITH_RC4_128_SHA',
    ]),
    `${tls13}:AES128-SHA256:ECDHE-RSA-CHACHA20-POLY1305`,
  )
})
