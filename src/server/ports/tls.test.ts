import { generateKeyPairSync } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { CIPHER_SUITES, loadConfig, type ServerConfig } from '../config/index.ts'
import { opensslCiphers } from '../../net/index.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { startFailure } from '../start-failed.ts'
import { recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { openClientTls, openPeerTls } from './tls.ts'

const lab = new CertificateLab()
t.teardown(() => lab.close())
lab.createCa('ca')
lab.certificate('ca', 'a')
lab.certificate('ca', 'b')
lab.revoke('ca')
const at = (name: string): string => lab.path(name)

const CLIENT = ['--listen-client-urls=https://127.0.0.1:1,http://127.0.0.1:2', '--advertise-client-urls=https://a:1']
const PEER = ['--listen-peer-urls=https://127.0.0.1:3,http://127.0.0.1:4']
const SECURE_OTHER = '--initial-cluster=default=http://localhost:2380,b=https://127.0.0.1:5'

const configOf = (flags: readonly string[]): ServerConfig => {
  const outcome = loadConfig([`--data-dir=${at('data')}`, ...flags], {}, () => new Uint8Array())
  if (outcome.kind !== 'run') throw new Error(JSON.stringify(outcome.lines))
  return outcome.config
}

const clockAt = (wallMs: number): HandClock => new HandClock({ startMs: wallMs - new HandClock().wallMs() })

const open = async (side: 'client' | 'peer', flags: readonly string[], nowMs = Date.now()) => {
  const { logger, lines } = recordingLogger()
  const parts = { clock: clockAt(nowMs), logger }
  const config = configOf(flags)
  const found = side === 'peer' ? await openPeerTls(config, parts) : await openClientTls(config, parts)
  return { found, lines }
}

const failureOf = async (side: 'client' | 'peer', flags: readonly string[]): Promise<string> => {
  try {
    await open(side, flags)
    return 'none'
  } catch (error) {
    const { message, fields, level } = startFailure(error)
    return `${level} ${message}: ${fields['error'] instanceof Error ? fields['error'].message : ''}`
  }
}

t.test('unusable files fail the start', async (t) => {
  const [crt, key] = [at('a.crt'), at('a.key')]
  const missing = `open ${at('none')}: no such file or directory`
  const half = `ClientKeyFile and ClientCertFile must both be present or both absent: key: , cert: ${crt}]`
  const mismatch = 'tls: private key does not match public key'
  const cases: [string, string, string[]][] = [
    [`KeyFile and CertFile must both be present[key: , cert: ${crt}]`, '', [`cert-file=${crt}`]],
    [`KeyFile and CertFile must both be present[key: ${key}, cert: ]`, '', [`key-file=${key}`]],
    [missing, '', [`cert-file=${at('none')}`, `key-file=${key}`]],
    [mismatch, '', [`cert-file=${crt}`, `key-file=${at('b.key')}`]],
    [half, 'pair', [`client-cert-file=${crt}`]],
    [mismatch, 'pair', [`client-cert-file=${crt}`, `client-key-file=${at('b.key')}`]],
    [missing, 'pair', [`trusted-ca-file=${at('none')}`]],
    [
      'none',
      'pair',
      [`trusted-ca-file=${at('ca.crt')}`, `client-cert-file=${at('b.crt')}`, `client-key-file=${at('b.key')}`],
    ],
  ]
  for (const [error, pair, flags] of cases) {
    const all = pair === '' ? flags : [`cert-file=${crt}`, `key-file=${key}`, ...flags]
    const client = error === 'none' ? 'none' : `fatal listener failed: ${error}`
    t.equal(await failureOf('client', [...CLIENT, ...all.map((flag) => `--${flag}`)]), client, all.join())
    const peer = error === 'none' ? 'none' : `fatal discovery failed: ${error}`
    t.equal(await failureOf('peer', [...PEER, ...all.map((flag) => `--peer-${flag}`)]), peer, all.join())
  }
  const suites = [...CLIENT, `--cert-file=${crt}`, `--key-file=${key}`, '--cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA']
  t.match(
    await failureOf('client', suites),
    /^fatal listener failed: http2: TLSConfig\.CipherSuites is missing an HTTP\/2-required AES_128_GCM_SHA256 cipher \(need at least one of TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256\)$/,
  )
  t.equal(await failureOf('client', [...suites, '--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256']), 'none')
})

t.test('a pair that no handshake can succeed with fails the start', async (t) => {
  lab.certificate('ca', 'odd', { key: generateKeyPairSync('ec', { namedCurve: 'secp256k1' }).privateKey })
  const rsaOnly = ['--tls-max-version=TLS1.2', '--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256']
  for (const [name, more, error] of [
    ['odd', [], 'x509: unsupported elliptic curve'],
    ['a', rsaOnly, 'tls: certificate cannot be used with the selected cipher suites'],
  ] as const) {
    const pair = [`cert-file=${at(`${name}.crt`)}`, `key-file=${at(`${name}.key`)}`]
    const client = [...CLIENT, ...pair.map((flag) => `--${flag}`), ...more]
    t.equal(await failureOf('client', client), `fatal listener failed: ${error}`)
    const peer = [...PEER, ...pair.map((flag) => `--peer-${flag}`), ...more]
    t.equal(await failureOf('peer', peer), `fatal discovery failed: ${error}`)
  }
})

t.test('replaced files are used in both directions, and logged once', async (t) => {
  const now = (name: string): string => at(`now.${name}`)
  const put = (name: string, content: string): void => writeFileSync(now(name), content)
  for (const name of ['crt', 'key']) put(name, lab.text(`a.${name}`))
  put('ca', lab.text('ca.crt'))
  const flags = [`cert-file=${now('crt')}`, `key-file=${now('key')}`, `trusted-ca-file=${now('ca')}`]
  const { logger, lines } = recordingLogger()
  const parts = { clock: clockAt(Date.now()), logger }
  const { listen, dial } = await openPeerTls(configOf([...PEER, ...flags.map((flag) => `--peer-${flag}`)]), parts)
  lines.length = 0
  const leaves = (): string[] =>
    [listen?.material(), dial.material?.()].map((pair) => Buffer.from(pair?.cert ?? []).toString())
  const trusted = (): (number | undefined)[] => [listen?.clientCas?.().length, dial.cas?.().length]
  put('crt', `${lab.text('b.crt')}\n`)
  t.same(leaves(), [lab.text('a.crt'), lab.text('a.crt')], 'its key is still missing')
  put('ca', `${lab.text('ca.crt')}${lab.text('ca.crt')}`)
  t.same(trusted(), [2, 2])
  put('key', `${lab.text('b.key')}\n`)
  t.same(leaves(), [lab.text('b.crt'), lab.text('b.crt')])
  matches(t, lines, [
    {
      level: 'warn',
      message: 'changed TLS files cannot be used; the last good ones stay in force',
      fields: { files: [now('crt'), now('key')], error: 'tls: private key does not match public key' },
    },
    {
      level: 'info',
      message: 'replaced TLS files are in force for new connections',
      fields: { files: [now('ca')] },
    },
    { level: 'info', fields: { files: [now('crt'), now('key')] } },
  ])
})

t.test('the start logs the files, and URLs that do not use them', async (t) => {
  const pair = (side: '' | 'peer-'): string[] => [
    `--${side}cert-file=${at('a.crt')}`,
    `--${side}key-file=${at('a.key')}`,
    `--${side}trusted-ca-file=${at('ca.crt')}`,
    `--${side}client-cert-auth`,
  ]
  const info = `cert = ${at('a.crt')}, key = ${at('a.key')}, client-cert=, client-key=, trusted-ca = ${at('ca.crt')}, client-cert-auth = true, crl-file = `
  t.same((await open('peer', [...PEER, ...pair('peer-')])).lines, [
    { level: 'info', message: 'starting with peer TLS', fields: { 'tls-info': info, 'cipher-suites': [] } },
    {
      level: 'warn',
      message: 'scheme is HTTP while key and cert files are present; ignoring key and cert files',
      fields: { 'peer-url': 'http://127.0.0.1:4' },
    },
    {
      level: 'warn',
      message: 'scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL',
      fields: { 'peer-url': 'http://127.0.0.1:4' },
    },
  ])
  t.same((await open('client', [...CLIENT, ...pair('')])).lines, [
    {
      level: 'warn',
      message: 'scheme is http or unix while key and cert files are present; ignoring key and cert files',
      fields: { 'client-url': 'http://127.0.0.1:2' },
    },
    {
      level: 'warn',
      message: 'scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL',
      fields: { 'client-url': 'http://127.0.0.1:2' },
    },
    { level: 'info', message: 'starting with client TLS', fields: { 'tls-info': info, 'cipher-suites': [] } },
  ])
  t.same((await open('client', [])).lines, [])
  t.same((await open('peer', [])).lines, [])
})

t.test('flags become settings of listeners and outgoing connections', async (t) => {
  const given = [
    ...[`--peer-cert-file=${at('a.crt')}`, `--peer-key-file=${at('a.key')}`],
    ...[`--peer-client-cert-file=${at('b.crt')}`, `--peer-client-key-file=${at('b.key')}`],
    ...[`--peer-trusted-ca-file=${at('ca.crt')}`, `--peer-crl-file=${at('ca.crl')}`],
    ...['--peer-cert-allowed-cn=a,b', '--tls-min-version=TLS1.2', '--tls-max-version=TLS1.2'],
  ]
  const { listen, dial } = await openPeerTls(configOf([...PEER, ...given]), {
    clock: new HandClock(),
    logger: recordingLogger().logger,
  })
  matches(t, listen, {
    requireClientCert: true,
    allowedCommonNames: ['a', 'b'],
    minVersion: 'TLSv1.2',
    maxVersion: 'TLSv1.2',
  })
  t.same(Buffer.from(listen?.material().cert ?? []), lab.read('a.crt'))
  t.same([...((await listen?.revoked?.serials()) ?? ['?'])], [])
  t.equal(listen?.clientCas?.().length, 1)
  t.not(listen?.clientNames, undefined)
  t.same(Buffer.from(dial.material?.().cert ?? []), lab.read('b.crt'), 'its own pair for dialling')
  matches(t, dial, { verifyServer: true, allowedCommonNames: ['a', 'b'], maxVersion: 'TLSv1.2' })
  t.equal(dial.cas?.().length, 1)

  const skipped = await openPeerTls(configOf([...PEER, ...given, '--peer-skip-client-san-verification']), {
    clock: new HandClock(),
    logger: recordingLogger().logger,
  })
  t.equal(skipped.listen?.clientNames, undefined)

  const plain = await openPeerTls(configOf([SECURE_OTHER, `--peer-trusted-ca-file=${at('ca.crt')}`]), {
    clock: new HandClock(),
    logger: recordingLogger().logger,
  })
  matches(t, plain, { listen: undefined, dial: { material: undefined, verifyServer: true } })
  t.equal(plain.dial.cas?.().length, 1, 'others may be reached by https all the same')

  const clientFlags = [`--cert-file=${at('a.crt')}`, `--key-file=${at('a.key')}`]
  const { listen: client, metrics } = await openClientTls(configOf([...CLIENT, ...clientFlags]), {
    clock: new HandClock(),
    logger: recordingLogger().logger,
  })
  matches(t, client, {
    requireClientCert: false,
    minVersion: 'TLSv1.2',
    maxVersion: 'TLSv1.3',
  })
  t.equal(client?.clientNames, undefined, 'clients may come from anywhere')
  t.not(metrics?.clientNames, undefined)
})

t.test('generates certificates', async (t) => {
  const { found, lines } = await open('peer', [...PEER, '--peer-auto-tls'])
  matches(t, found, { listen: { requireClientCert: false }, dial: { verifyServer: false } })
  matches(
    t,
    lines.map(({ message }) => message),
    [
      'automatically generate certificates',
      'created cert file',
      'created key file',
      'starting with peer TLS',
      'scheme is HTTP while key and cert files are present; ignoring key and cert files',
    ],
  )
  t.ok(existsSync(at('data/fixtures/peer/cert.pem')))
  await open('client', [...CLIENT, '--auto-tls'])
  t.ok(existsSync(at('data/fixtures/client/key.pem')))
  t.equal(
    await failureOf('client', [...CLIENT, '--auto-tls', '--self-signed-cert-validity=0']),
    'fatal failed to get client self-signed certs: selfSignedCertValidity is invalid,it should be greater than 0',
  )
  t.match(
    await failureOf('peer', [...PEER, '--peer-auto-tls', '--self-signed-cert-validity=0']),
    /^fatal failed to get peer self-s/,
  )
  writeFileSync(at('file'), '')
  t.match(
    await failureOf('peer', [...PEER, '--peer-auto-tls', `--data-dir=${at('file')}`]),
    /^fatal failed to get peer self-signed certs: /,
  )
})

t.test('a configured pair takes precedence over a generated one', async (t) => {
  const { found, lines } = await open('client', [
    ...[...CLIENT, '--auto-tls', `--cert-file=${at('a.crt')}`, `--key-file=${at('a.key')}`],
    `--data-dir=${at('other-data')}`,
  ])
  t.equal(lines[0]?.message, 'ignoring client auto TLS since certs given')
  t.same(Buffer.from(found.listen?.material().cert ?? []), lab.read('a.crt'))
  t.notOk(existsSync(at('other-data')))
})

t.test('knows every suite of etcd, and leaves out only those that OpenSSL does not have', async (t) => {
  const lost = [...CIPHER_SUITES].filter(
    (suite) => opensslCiphers([suite]) === opensslCiphers(['TLS_AES_128_GCM_SHA256']),
  )
  const gone = lost.filter((suite) => !/^TLS_(AES|CHACHA20)|RC4|3DES/.test(suite))
  t.same(gone, [])
})

t.test('warns of each certificate and CA that is not valid at the start', async (t) => {
  const flags = [...PEER, `--peer-cert-file=${at('a.crt')}`, `--peer-key-file=${at('a.key')}`]
  for (const [nowMs, cause] of [
    [0, /^is not valid before \d/],
    [Date.UTC(2200, 0), /^expired at \d/],
  ] as const) {
    const { lines } = await open('peer', [...flags, `--peer-trusted-ca-file=${at('ca.crt')}`], nowMs)
    matches(
      t,
      lines.filter(({ message }) => message.startsWith('certificate has expired')),
      ['a', 'ca'].map((name) => ({ fields: { file: at(`${name}.crt`), subject: `CN=${name}`, cause } })),
    )
  }
})
