import { normalize } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { FLAG_NAMES, fileKeyOf, flagDefinition } from './flag-table.ts'
import { readDocument } from './file-schema.ts'
import { type Given, errorOf, load, messages, mustExit, mustRun } from '#support/server/config.ts'

const field = (kind: string, where: string, type: string) =>
  `error unmarshaling JSON: while decoding JSON: json: cannot unmarshal ${kind} into Go struct field ${where} of type ${type}`

t.test('does not convert values between types', async (t) => {
  const cases: [string, string][] = [
    ['name: 123', field('number', 'configYAML.Config.name', 'string')],
    ['auto-compaction-retention: 1', field('number', 'configYAML.Config.auto-compaction-retention', 'string')],
    ['heartbeat-interval: "100"', field('string', 'configYAML.Config.heartbeat-interval', 'uint')],
    ['heartbeat-interval: 100.5', field('number 100.5', 'configYAML.Config.heartbeat-interval', 'uint')],
    ['heartbeat-interval: -1', field('number -1', 'configYAML.Config.heartbeat-interval', 'uint')],
    ['heartbeat-interval: true', field('bool', 'configYAML.Config.heartbeat-interval', 'uint')],
    ['log-outputs: stderr', field('string', 'configYAML.Config.log-outputs', '[]string')],
    ['log-outputs: [1]', field('number', 'configYAML.Config.log-outputs', 'string')],
    ['cipher-suites: X', field('string', 'configYAML.Config.cipher-suites', '[]string')],
    ['pre-vote: "true"', field('string', 'configYAML.Config.pre-vote', 'bool')],
    ['name: [a]', field('array', 'configYAML.Config.name', 'string')],
    ['name: {a: b}', field('object', 'configYAML.Config.name', 'string')],
    [
      'client-transport-security: {cert-file: 1}',
      field('number', 'securityConfig.configJSON.client-transport-security.cert-file', 'string'),
    ],
    [
      'client-transport-security: x',
      field('string', 'configYAML.configJSON.client-transport-security', 'embed.securityConfig'),
    ],
    ['socket-options: {reuse-port: 1}', field('number', 'SocketOpts.Config.socket-options.reuse-port', 'bool')],
    ['corrupt-check-time: true', field('bool', 'configYAML.Config.corrupt-check-time', 'time.Duration')],
    ['quota-backend-bytes: 1.5', field('number 1.5', 'configYAML.Config.quota-backend-bytes', 'int64')],
    [
      'max-concurrent-streams: 4294967296',
      field('number 4294967296', 'configYAML.Config.max-concurrent-streams', 'uint32'),
    ],
    [
      '- a',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal array into Go value of type embed.configYAML',
    ],
    [
      'hello',
      'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal string into Go value of type embed.configYAML',
    ],
    [
      'name: x\n\theartbeat-interval: 1',
      'error converting YAML to JSON: yaml: line 2: found a tab character that violates indentation',
    ],
  ]
  for (const [file, error] of cases) {
    t.equal(errorOf({ file }), error)
    t.equal(mustExit({ file }).code, 1)
  }
})

t.test('keys: any case, unknown ones skipped, null leaves the default, the last of equal ones wins', async (t) => {
  const { config } = mustRun({
    file: 'NAME: x\nproxy: off\nwal-dir: null\nheartbeat-interval: 100\nheartbeat-interval: 50\n',
  })
  t.equal(config.name, 'x')
  t.equal(config.heartbeatMs, 50)
  t.equal(mustRun({ file: '' }).config.name, 'default')
  t.equal(mustRun({ file: '# nothing\n' }).config.name, 'default')
})

t.test('JSON, YAML 1.1 booleans, whole floats and undated texts are read', async (t) => {
  t.equal(mustRun({ file: '{"name": "a", "heartbeat-interval": 1e2}' }).config.heartbeatMs, 100)
  t.equal(mustRun({ file: 'pre-vote: no' }).config.flags['pre-vote'], false)
  t.equal(mustRun({ file: 'name: 2001-01-01' }).config.name, '2001-01-01')
  t.equal(mustRun({ file: 'name: 1:30' }).config.name, '1:30')
  t.equal(mustRun({ file: 'snapshot-count: 010' }).config.snapshotCount, 8)
})

t.test('accepts any line breaks and encodings, and applies a file as a whole', async (t) => {
  const text = 'name: "ä"\ndata-dir: /d\nmax-learners: 3\n'
  const wide = Buffer.from(`\ufeff${text}`, 'utf16le')
  for (const file of [text, text.replaceAll('\n', '\r'), text.replaceAll('\n', '\r\n'), wide]) {
    matches(t, mustRun({ file }).config, { name: 'ä', dataDir: '/d', flags: { 'max-learners': 3 } })
  }
  t.equal(
    errorOf({ file: Buffer.from('# Gerät\nname: Gerät\n', 'latin1') }),
    'error converting YAML to JSON: yaml: the file is not valid UTF-8 in line 1; save it as UTF-8',
  )
})

t.test('refuses YAML that has no JSON form', async (t) => {
  const failure = 'error converting YAML to JSON: '
  t.equal(errorOf({ file: 'x: [.inf]' }), `${failure}json: unsupported value: +Inf`)
  t.equal(errorOf({ file: '[a]: b' }), `${failure}yaml: invalid map key`)
  t.equal(errorOf({ file: '%YAML 1.2\n---\nname: a' }), `${failure}yaml: found incompatible YAML document`)
  t.equal(errorOf({ file: '%FOO\n---\nname: a' }), `${failure}yaml: found unknown directive name`)
  t.equal(errorOf({ file: 'name: @a' }), `${failure}yaml: line 1: found character that cannot start any token`)
  t.equal(mustRun({ file: 'snapshot-count: 0o144' }).config.snapshotCount, 100)
})

t.test('keys without a value', async (t) => {
  const none = 'invalid peer-transport-security'
  for (const value of ['', '~', 'null']) t.equal(errorOf({ file: `peer-transport-security: ${value}` }), none)
  t.equal(errorOf({ file: 'peer-transport-security:\nlisten-peer-urls: foo' }), none, 'before any URL')
  t.equal(errorOf({ file: 'peer-transport-security: {}\npeer-transport-security:' }), none, 'the last one counts')
  for (const key of ['client-transport-security', 'socket-options', 'discovery-config', 'PEER-transport-security']) {
    t.equal(load({ file: `${key}:` }).kind, 'run', key)
  }
  t.equal(load({ file: 'peer-transport-security: {}' }).kind, 'run')
})

t.test('accepts keys without a flag', async (t) => {
  const { config } = mustRun({
    file: `listen-client-urls: https://127.0.0.1:1
client-transport-security: {cert-file: c, trusted-ca-file: ca, allowed-cn: [a, b], skip-client-san-verification: true}`,
  })
  t.same(config.tls.client.allowedCommonNames, ['a', 'b'])
  t.equal(
    errorOf({ file: 'client-transport-security: {allowed-cn: x}' }),
    field('string', 'securityConfig.configJSON.client-transport-security.allowed-cn', '[]string'),
  )
  t.equal(
    errorOf({ file: 'client-transport-security: {allowed-cn: [a], allowed-hostname: [b], cert-file: c}' }),
    'AllowedCNs and AllowedHostnames are mutually exclusive (cns=["a"], hostnames=["b"])',
  )
})

t.test('discovery is configured below the key of its client', async (t) => {
  const file = 'discovery-config: {client: {dial-timeout: 3000000000, secure: {cert: c}, auth: {username: u}}}'
  matches(t, mustRun({ file }).config.startFields, {
    'discovery-dial-timeout': '3s',
    'discovery-cert': 'c',
    'discovery-user': 'u',
  })
  t.equal(
    errorOf({ file: 'discovery-config: {client: {secure: {cert: 0}}}' }),
    field('number', 'SecureConfig.Config.discovery-config.client.secure.cert', 'string'),
  )
})

t.test('ignores other flags and the environment, but checks the syntax of flags', async (t) => {
  const given: Given = {
    file: 'name: x',
    argv: ['--name', 'y', '--pre-vote=false'],
    env: { ETCD_NAME: 'z', ETCD_FOO: '1' },
  }
  const { config, earlyLines, lines } = mustRun(given)
  t.equal(config.name, 'x')
  t.equal(config.flags['pre-vote'], true)
  t.same(earlyLines, [])
  t.ok(
    messages(lines).includes(
      'info loaded server configuration, other configuration command line flags and environment variables will be ignored if provided',
    ),
  )
  t.equal(mustExit({ file: 'name: x', argv: ['--max-wals=x'] }).code, 2)
})

t.test('every kind of key reaches the configuration', async (t) => {
  const { config } = mustRun({
    file: `
name: m1
data-dir: /d
listen-client-urls: https://127.0.0.1:5, http://127.0.0.1:4
listen-peer-urls: https://127.0.0.1:7
listen-metrics-urls: http://127.0.0.1:6
initial-cluster: m1=http://localhost:2380
corrupt-check-time: 5000000000
warning-apply-duration: 200000000
log-outputs: [stdout]
cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
cors: http://a:1
host-whitelist: b,a
feature-gates: CompactHashCheck=true
client-transport-security:
  cert-file: c
  client-cert-auth: true
  trusted-ca-file: ca
  allowed-hostname: [h]
peer-transport-security: {cert-file: c, trusted-ca-file: ca, allowed-cn: [x], skip-client-san-verification: true}
socket-options: {reuse-port: true}
auto-compaction-mode: revision
auto-compaction-retention: "1000"
max-learners: 2
`,
  })
  matches(t, config, {
    name: 'm1',
    dataDir: '/d',
    walDir: normalize('/d/member/wal'),
    listenClientUrls: [{ text: 'http://127.0.0.1:4' }, { text: 'https://127.0.0.1:5' }],
    advertiseClientUrls: [{ text: 'http://localhost:2379' }],
    flags: {
      'corrupt-check-time': 5000,
      'warning-apply-duration': 200,
      cors: ['http://a:1'],
      'host-whitelist': ['a', 'b'],
      'socket-reuse-port': true,
      'max-learners': 2,
    },
    logging: { outputs: ['stdout'] },
    compaction: { mode: 'revision', revisions: 1000 },
    tls: {
      cipherSuites: ['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'],
      client: {
        certFile: 'c',
        clientCertAuth: true,
        clientCertRequired: true,
        trustedCaFile: 'ca',
        allowedHostnames: ['h'],
      },
      peer: { allowedCommonNames: ['x'], skipSanVerification: true },
    },
  })
  t.equal(config.gates.find(({ name }) => name === 'CompactHashCheck')?.enabled, true)
})

t.test('invalid URLs end the process at once', async (t) => {
  const peer = mustExit({ file: 'listen-peer-urls: foo://x' })
  t.equal(
    peer.stderr,
    'unexpected error setting up listen-peer-urls: URL scheme must be http, https, unix, or unixs: foo://x\n',
  )
  t.equal(peer.code, 1)
  const client = mustExit({ file: 'advertise-client-urls: http://x' })
  t.match(client.stderr, /^unexpected error setting up advertise-peer-urls: URL address does not have the form/)
  t.equal(mustExit({ file: 'cors: foo' }).code, 2)
})

t.test('--cors trusts every page only if it says so', async (t) => {
  for (const input of [{}, { file: 'cors:' }, { file: "cors: ''" }, { env: { ETCD_CORS: '' } }])
    t.same(mustRun(input).config.flags.cors, [])
  for (const input of [{ argv: ['--cors=*'] }, { file: "cors: '*'" }, { env: { ETCD_CORS: '*' } }])
    t.same(mustRun(input).config.flags.cors, ['*'])
})

t.test('checks state, gates and timing as for flags', async (t) => {
  t.equal(errorOf({ file: 'initial-cluster-state: bogus' }), 'unexpected clusterState "bogus"')
  const auto = 'initial-cluster-state: auto\nquorate-expect:'
  t.equal(mustRun({ file: `${auto} 1` }).config.flags['quorate-expect'], 1)
  t.equal(errorOf({ file: `${auto} 2` }), '--quorate-expect is 2, but --initial-cluster has 1 members')
  const registry = ['--initial-cluster-state=auto', '--discovery-endpoints=a:1', '--discovery-token=t']
  t.equal(mustRun({ argv: registry }).config.initialClusterState, 'auto')
  t.equal(
    errorOf({ argv: [...registry, '--quorate-expect=3'] }),
    '--quorate-expect contradicts --discovery-endpoints: the discovery service has the size',
  )
  const records = '\ndiscovery-srv: x'
  const number = '--quorate-expect must be the number of SRV records, at least 2'
  t.equal(errorOf({ file: `${auto} 1${records}` }), number)
  t.equal(mustRun({ file: `${auto} 2${records}` }).config.initialClusterState, 'auto')
  t.same(mustRun({ file: 'quorate-accept-loss: e1,ab' }).config.flags['quorate-accept-loss'], ['e1', 'ab'])
  const restore = 'quorate-restore-from: '
  t.equal(mustRun({ file: `${restore}s3://bucket/a/b` }).config.restoreFrom, 's3://bucket/a/b')
  t.equal(mustRun({ file: `${restore}/x\ninitial-cluster-state: auto` }).config.restoreFrom, '/x')
  t.equal(mustRun({ argv: ['--quorate-restore-max-age=90m'] }).config.flags['quorate-restore-max-age'], 5_400_000)
  t.match(errorOf({ argv: ['--quorate-restore-max-age=-1s'] }), /must not be negative/)
  const toTime = ['--quorate-restore-to-time=2026-01-31T19:00:00+01:00', '--quorate-restore-from=/x']
  t.equal(mustRun({ argv: toTime }).config.restoreToTimeMs, Date.UTC(2026, 0, 31, 18))
  t.match(errorOf({ argv: toTime.slice(0, 1) }), /needs --quorate-restore-from/)
  t.match(errorOf({ argv: [...toTime, '--quorate-restore-max-age=1h'] }), /contradicts/)
  t.match(errorOf({ argv: [...toTime, '--quorate-restore-to-time=2026-01-31T19:00:00'] }), /has no zone/)
  t.ok(mustRun({ argv: toTime.slice(1), env: { ETCD_QUORATE_RESTORE_TO_TIME: '' } }).config.isRestoreTimeEmpty)
  t.notOk(mustRun({ argv: toTime.slice(1) }).config.isRestoreTimeEmpty)
  const needsAuto = '--quorate-restore-from needs --initial-cluster-state=auto, or a new cluster of one member'
  t.equal(errorOf({ file: `${restore}/x\ninitial-cluster-state: existing` }), needsAuto)
  t.equal(errorOf({ file: `${restore}/x\ninitial-cluster: a=http://a:1,b=http://b:1` }), needsAuto)
  t.equal(errorOf({ file: `${restore}/x\ndiscovery-srv: x` }), needsAuto)
  for (const place of ['s3://', 's3://bucket//a', 'gs://bucket']) {
    t.match(errorOf({ file: restore + place }), /must be a directory or s3:\/\/bucket\/prefix$/)
  }
  t.equal(mustRun({ file: 'quorate-witness: s3://bucket/a/' }).config.witnessUrl, 's3://bucket/a/')
  for (const place of ['s3://', 's3://bucket//a', 'https://bucket', '/directory', 's3://key:secret@bucket'])
    t.match(errorOf({ argv: [`--quorate-witness=${place}`] }), /^--quorate-witness must be s3:\/\/bucket\/prefix; /)
  t.equal(errorOf({ file: 'feature-gates: Foo=true' }), 'unrecognized feature gate: Foo')
  t.equal(errorOf({ file: 'heartbeat-interval: 0' }), '--heartbeat-interval must be >0 (set to 0ms)')
  t.equal(mustRun({ file: 'self-signed-cert-validity: 0' }).config.tls.selfSignedValidityYears, 1)
  t.equal(mustRun({ file: 'v2-deprecation: whatever' }).config.startFields['v2-deprecation'], 'write-only')
})

t.test('accepts old keys with a warning', async (t) => {
  const { config, lines } = mustRun({
    file: 'experimental-snapshot-catch-up-entries: 1000\nexperimental-initial-corrupt-check: true',
  })
  t.equal(config.snapshotCatchUpEntries, 1000)
  t.equal(config.gates.find(({ name }) => name === 'InitialCorruptCheck')?.enabled, true)
  t.match(messages(lines).join('\n'), /warn --experimental-snapshot-catchup-entries is deprecated in v3\.6/)
})

t.test('reports files that cannot be read or parsed', async (t) => {
  t.equal(errorOf({ argv: ['--config-file', '/nonexist'] }), 'open /nonexist: no such file or directory')
  for (const file of [
    'a: b: c',
    'name: "x',
    '{',
    '[',
    '&a [*a]',
    '*x',
    '!!binary x',
    '"\\x"',
    '%YAML 9\n---\na: 1',
    '? [1]\n: 2',
  ]) {
    t.ok(['exit', 'run'].includes(load({ file }).kind), file)
  }
  t.match(errorOf({ file: 'a: b: c' }), /^error converting YAML to JSON: yaml: /)
  const bomb =
    'a: &a [x,x,x,x,x,x,x,x,x]\n' +
    'bcdefghij'.replace(/./g, (c) => `${c}: &${c} [${`*${String.fromCharCode(c.charCodeAt(0) - 1)},`.repeat(9)}]\n`)
  t.equal(load({ file: bomb }).kind, 'exit', 'aliases that multiply are refused')
})

t.test('unknown keys are named with the one that was probably meant', async (t) => {
  for (const [file, key, meant] of [
    ['client-transport-securty: {cert-file: a, key-file: b}', 'client-transport-securty', 'client-transport-security'],
    [
      'client-transport-security: {trusted-ca: a}',
      'client-transport-security.trusted-ca',
      'client-transport-security.trusted-ca-file',
    ],
    [
      'peer-transport-security: {client_cert_auht: true}',
      'peer-transport-security.client_cert_auht',
      'peer-transport-security.client-cert-auth',
    ],
    [
      'peer-transport-security: {ca-file: a}',
      'peer-transport-security.ca-file',
      'peer-transport-security.trusted-ca-file',
    ],
    ['cert-file: a', 'cert-file', 'client-transport-security.cert-file'],
    ['peer-cert-file: a', 'peer-cert-file', 'peer-transport-security.cert-file'],
    ['peer-transport-security.cert-file: a', 'peer-transport-security.cert-file', 'peer-transport-security.cert-file'],
    ['tls: {trusted-ca-file: a}', 'tls', 'client-transport-security'],
    ['listen-client-url: http://127.0.0.1:1', 'listen-client-url', 'listen-client-urls'],
    ['reuse-port: true', 'reuse-port', 'socket-options.reuse-port'],
    [
      'discovery-config: {client: {secure: {insecure-transprt: true}}}',
      'discovery-config.client.secure.insecure-transprt',
      'discovery-config.client.secure.insecure-transport',
    ],
    ["colour: 'off'", 'colour', undefined],
    [`${'x'.repeat(1000)}: 1`, 'x'.repeat(1000), undefined],
  ] as const) {
    const { lines } = load({ file })
    const told = lines.filter(({ message }) => /unknown key/.test(message))
    const fields = meant === undefined ? { key } : { key, 'did-you-mean': meant }
    t.same(
      told.map((line) => [line.level, line.fields]),
      [['warn', fields]],
    )
  }
  const { lines } = mustRun({
    file: 'NAME: x\nClient-Transport-Security: {Cert-File: "", key-file: ""}\nwal-dir: null\n',
  })
  t.notOk(lines.some(({ message }) => /unknown key/.test(message)))
})

t.test('every duration may be written as on the command line', async (t) => {
  const random = seededRandom()
  const flags = FLAG_NAMES.filter((flag) => flagDefinition(flag).kind === 'duration' && fileKeyOf(flag) !== undefined)
  t.ok(flags.length > 15)
  for (const flag of flags) {
    const [minutes, ms] = [random.below(1000), random.below(1000)]
    const document = fileKeyOf(flag)!
      .split('.')
      .reduceRight<unknown>((value, key) => new Map([[key, value]]), `${minutes}m${ms}ms`)
    t.same(readDocument(document).entries, [{ target: flag, value: minutes * 60e9 + ms * 1e6 }], flag)
  }
  const configOf = (value: string) => mustRun({ file: `watch-progress-notify-interval: ${value}` }).config
  for (const text of ['1m', '"60s"', '0.5m30s']) t.same(configOf(text), configOf('60000000000'), text)
  t.notSame(configOf('1m'), configOf('2m'))
  for (const text of ['"60"', '1d', 'soon', '""'])
    t.match(
      errorOf({ file: `corrupt-check-time: ${text}` }),
      /corrupt-check-time: time: .* such as 1m30s, or a number of nanoseconds$/,
    )
})
