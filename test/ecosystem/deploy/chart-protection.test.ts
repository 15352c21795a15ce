// Each value of the chart that concerns access or encryption: it gives its protection, or the rendering fails with the
// remedy. test/ecosystem/kubernetes/chart-upgrades.test.ts has the cases that need an installed cluster.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { containing, matches } from '#support/match.ts'
import { missing } from '../../support/repository.ts'
import { CHART, type HelmResult, helm } from './helm.ts'
import { checkMembers, parseManifests } from './manifests.ts'

const skip = missing('helm')

/** Values by their dotted paths. */
type Values = Readonly<Record<string, unknown>>

interface Row {
  readonly value: unknown
  /** Remedy in the refusal of the value alone. Without one, the value alone renders. */
  readonly alone?: string
  /** Values with which it takes effect, and a text that the objects then have. */
  readonly needs?: Values
  readonly gives: string
  /** Remedy in the refusal of an empty text beside `needs`. Without one, it renders. */
  readonly empty?: string
}

const CREATE = 'auth.rbac.create=true'
const CLIENT_TLS = 'auth.client.secureTransport=true'
const POLICY = 'networkPolicy.enabled=true'
const RANDOM = 'auth.rbac.existingSecret or auth.rbac.rootPassword'
const CERTIFICATES = 'certManager.enabled, or existingSecret'

const accounts = { 'auth.rbac.create': true, 'networkPolicy.enabled': true }
const password = { ...accounts, 'auth.rbac.existingSecret': 'given' }
const tls = (port: string): Values => ({
  [`auth.${port}.secureTransport`]: true,
  [`auth.${port}.existingSecret`]: 'given',
})
const certificates = { ...tls('client'), 'auth.client.enableAuthentication': true, 'networkPolicy.enabled': true }
const jwt = { 'auth.token.type': 'jwt', 'auth.token.privateKey.existingSecret': 'given' }
const issuer = { 'certManager.enabled': true, 'certManager.issuerRef.name': 'ca', 'auth.client.secureTransport': true }
const restricted = { 'networkPolicy.enabled': true, 'networkPolicy.allowExternal': false }
const teams = { ...restricted, 'networkPolicy.ingressNSMatchLabels': { team: 'a' } }

const portRows = (port: string, needs: Values): Record<string, Row> => ({
  [`auth.${port}.secureTransport`]: {
    value: true,
    alone: CERTIFICATES,
    needs: tls(port),
    gives: port === 'peer' ? '--peer-client-cert-auth' : 'ETCD_CERT_FILE',
  },
  [`auth.${port}.existingSecret`]: {
    value: 'own',
    alone: `auth.${port}.secureTransport=true`,
    needs,
    gives: 'secretName: "own"',
    empty: CERTIFICATES,
  },
  ...Object.fromEntries(
    Object.entries({ certFilename: 'tls.crt', certKeyFilename: 'tls.key', caFilename: 'ca.crt' }).map(([key, file]) => [
      `auth.${port}.${key}`,
      { value: 'own.pem', needs, gives: `/etc/etcd/${port}/own.pem`, empty: `by default ${file}` },
    ]),
  ),
})

const bucketRows = (user: string, url: Values): Record<string, Row> => ({
  [`${user}.existingSecret`]: { value: 'own', needs: url, gives: 'secretRef: { name: own }' },
  [`${user}.ca.existingSecret`]: { value: 'own', needs: url, gives: 'AWS_CA_BUNDLE' },
  [`${user}.ca.filename`]: {
    value: 'own.pem',
    needs: { ...url, [`${user}.ca.existingSecret`]: 'given' },
    gives: 'bucket-ca/own.pem',
  },
})

const ROWS: Readonly<Record<string, Row>> = {
  'auth.rbac.create': { value: true, alone: POLICY, needs: password, gives: '--quorate-root-password-file=' },
  'auth.rbac.rootPassword': { value: 'secret', alone: CREATE, needs: accounts, gives: btoa('secret'), empty: RANDOM },
  'auth.rbac.existingSecret': { value: 'own', alone: CREATE, needs: accounts, gives: '"own"', empty: RANDOM },
  'auth.rbac.generatePassword': { value: true, alone: CREATE, needs: password, gives: '--quorate-root-password-file=' },
  'auth.rbac.existingSecretPasswordKey': {
    value: 'own',
    needs: password,
    gives: 'accounts/own',
    empty: 'by default etcd-root-password',
  },
  'auth.token.type': {
    value: 'jwt',
    alone: 'needs auth.token.privateKey.existingSecret',
    needs: jwt,
    gives: '--auth-token=jwt',
    empty: "'simple', 'jwt'",
  },
  'auth.token.privateKey.existingSecret': {
    value: 'own',
    alone: 'auth.token.type=jwt',
    needs: jwt,
    gives: 'secretName: "own"',
    empty: 'needs auth.token.privateKey.existingSecret',
  },
  'auth.token.privateKey.filename': { value: 'own.pem', needs: jwt, gives: 'token/own.pem' },
  'auth.token.signMethod': { value: 'ES256', needs: jwt, gives: 'sign-method=ES256', empty: 'does not match' },
  'auth.token.ttl': { value: '1m', alone: 'auth.token.type=jwt', needs: jwt, gives: 'ttl=1m', empty: 'does not match' },
  ...portRows('client', certificates),
  ...portRows('peer', tls('peer')),
  'auth.client.enableAuthentication': {
    value: true,
    alone: CLIENT_TLS,
    needs: certificates,
    gives: '- --client-cert-auth',
  },
  'certManager.enabled': { value: true, alone: '/certManager/issuerRef/name', needs: issuer, gives: 'issuerRef:' },
  'certManager.issuerRef.name': {
    value: 'own',
    alone: `${CLIENT_TLS} and certManager.enabled=true`,
    needs: issuer,
    gives: 'name: own',
    empty: '/certManager/issuerRef/name',
  },
  'certManager.issuerRef.kind': { value: 'ClusterIssuer', needs: issuer, gives: 'kind: ClusterIssuer' },
  'certManager.issuerRef.group': { value: 'own.example', needs: issuer, gives: 'group: own.example' },
  'encryption.existingSecret': { value: 'own', gives: '--quorate-encryption-keys=' },
  'encryption.filename': {
    value: 'own',
    alone: 'set encryption.existingSecret',
    needs: { 'encryption.existingSecret': 'given' },
    gives: 'encryption/own',
  },
  'networkPolicy.enabled': { value: true, gives: 'kind: NetworkPolicy' },
  'networkPolicy.allowExternal': { value: false, alone: POLICY, needs: restricted, gives: "etcd-client: 'true'" },
  'networkPolicy.ingressNSMatchLabels': {
    value: { team: 'b' },
    alone: `${POLICY} and networkPolicy.allowExternal=false`,
    needs: restricted,
    gives: '{"team":"b"}',
  },
  'networkPolicy.ingressNSPodMatchLabels': {
    value: { app: 'b' },
    alone: `${POLICY} and networkPolicy.allowExternal=false`,
    needs: teams,
    gives: '{"app":"b"}',
  },
  'networkPolicy.extraIngress': {
    value: [{ ports: [{ port: 9000 }] }],
    alone: POLICY,
    needs: restricted,
    gives: 'port: 9000',
  },
  'service.type': { value: 'NodePort', gives: 'type: NodePort', empty: "'ClusterIP'" },
  'podSecurityContext.enabled': { value: true, gives: 'runAsNonRoot: true' },
  'containerSecurityContext.enabled': { value: true, gives: 'readOnlyRootFilesystem: true' },
  ...bucketRows('backup', { 'backup.to': 's3://backups/etcd' }),
  ...bucketRows('witness', { 'witness.url': 's3://witnesses/etcd' }),
  extraArgs: { value: ['--auto-tls'], alone: CLIENT_TLS, needs: tls('client'), gives: '- --auto-tls' },
  extraEnvVars: {
    value: [{ name: 'ETCD_ROOT_PASSWORD', value: 'secret' }],
    alone: POLICY,
    needs: tls('peer'),
    gives: 'ETCD_ROOT_PASSWORD',
  },
}

/** Values of Bitnami's chart that ours lacks, each with the one that its refusal names. */
const BITNAMI: Readonly<Record<string, string>> = {
  'auth.rbac.enabled': CREATE,
  'auth.rbac.allowNoneAuthentication': CREATE,
  'auth.token.enabled': 'auth.token.type',
  'auth.client.useAutoTLS': CLIENT_TLS,
  'auth.peer.useAutoTLS': 'auth.peer.secureTransport=true',
  'auth.peer.enableAuthentication': 'auth.peer.secureTransport=true',
  'networkPolicy.allowExternalEgress': 'NetworkPolicy of your own',
  'networkPolicy.extraEgress': 'NetworkPolicy of your own',
  'service.loadBalancerSourceRanges': 'service.annotations',
  configuration: 'extraArgs',
  existingConfigmap: 'extraArgs',
  extraEnvVarsCM: 'extraEnvVars',
  extraEnvVarsSecret: 'extraEnvVars',
  usePasswordFiles: CREATE,
}

/** Values that ask for no protection. A new value belongs here, or into a table above. */
const OTHERS = `
  enabled replicaCount initialClusterState forceNewClusterFrom forceNewClusterId upgradeChecks exclusiveSelectors
  global.imageRegistry global.defaultStorageClass global.imagePullSecrets
  global.compatibility.openshift.adaptSecurityContext fullnameOverride clusterDomain
  image.registry image.repository image.tag image.pullPolicy image.pullSecrets image.digest
  persistence.enabled persistence.storageClass persistence.accessModes persistence.size
  persistentVolumeClaimRetentionPolicy.enabled persistentVolumeClaimRetentionPolicy.whenScaled
  persistentVolumeClaimRetentionPolicy.whenDeleted resources limits extraVolumes extraVolumeMounts
  autoCompactionMode autoCompactionRetention service.annotations serviceAccount.annotations podAnnotations podLabels
  priorityClassName nodeSelector tolerations podAntiAffinityPreset affinity topologySpreadConstraints
  pdb.create pdb.maxUnavailable metrics.serviceMonitor.enabled metrics.serviceMonitor.interval
  metrics.serviceMonitor.labels metrics.prometheusRule.enabled metrics.prometheusRule.labels
  metrics.dashboard.enabled metrics.dashboard.labels witness.url backup.to backup.extraEnvVars backup.fullEvery
  backup.keep backup.resources backup.extraArgs backup.extraVolumes backup.extraVolumeMounts
  restore.enabled restore.from restore.toTime restore.id`

const render = (values: Values, ...flags: readonly string[]): HelmResult => {
  const settings = Object.entries(values).map(([path, value]) => `--set-json=${path}=${JSON.stringify(value)}`)
  return helm(['template', 'etcd', CHART, '--namespace=store', ...settings, ...flags])
}

const refuses = (t: Test, result: HelmResult, remedy: string, message: string): boolean =>
  matches(t, result, { code: 1, stderr: containing(remedy) }, message)

const each = (paths: readonly string[], value: unknown): Values =>
  Object.fromEntries(paths.map((path) => [path, value]))

t.test('every value of the schema has a row, or asks for no protection', (t) => {
  interface Schema {
    readonly properties?: Readonly<Record<string, Schema>>
  }
  const pathsOf = ({ properties }: Schema, path: readonly string[]): string[] =>
    properties === undefined
      ? [path.join('.')]
      : Object.entries(properties).flatMap(([name, inner]) => pathsOf(inner, [...path, name]))
  const schema = JSON.parse(readFileSync(join(CHART, 'values.schema.json'), 'utf8')) as Schema
  t.same(pathsOf(schema, []).sort(), [...Object.keys({ ...ROWS, ...BITNAMI }), ...OTHERS.trim().split(/\s+/)].sort())
  t.end()
})

for (const [path, { value, alone, needs, gives, empty }] of Object.entries(ROWS)) {
  t.test(path, { skip }, (t) => {
    const single = render({ [path]: value, upgradeChecks: false })
    if (alone === undefined) t.equal(single.code, 0, `alone ${single.stderr}`)
    else refuses(t, single, alone, 'alone')

    const complete = { ...needs, [path]: value }
    const stdout = containing(gives)
    matches(t, needs === undefined ? single : render(complete), { code: 0, stdout }, 'with what it needs')

    if (typeof value === 'string') {
      const result = render({ ...needs, [path]: '' })
      if (empty === undefined) t.equal(result.code, 0, `empty ${result.stderr}`)
      else refuses(t, result, empty, 'empty')
    }
    if (/^(?:auth|encryption)\./.test(path))
      refuses(t, render({ ...complete, extraArgs: ['--config-file=/a'] }), 'as flags in extraArgs', 'beside a file')
    t.end()
  })
}

t.test('mistyped names and values', { skip }, (t) => {
  const paths = Object.keys(ROWS)
  const { stderr: ofValues } = render(each(paths, 1))
  for (const path of paths) t.match(ofValues, containing(`at '/${path.replaceAll('.', '/')}'`))
  // The security contexts take any field of Kubernetes, and protect unless `enabled` is false.
  const misspelt = paths.filter((path) => !path.includes('SecurityContext')).map((path) => `${path}x`)
  const { stderr: ofNames } = render(each(misspelt, true))
  for (const path of misspelt) {
    const names = path.split('.')
    const name = names.pop()!
    t.match(ofNames, new RegExp(`at '${names.map((parent) => `/${parent}`).join('')}': additional .*'${name}'`))
  }
  const switches = paths.filter((path) => typeof ROWS[path]!.value === 'boolean')
  t.equal(render(each(switches, '')).stderr.match(/got string, want/g)?.length, switches.length, 'empty switches')
  t.end()
})

t.test("values of Bitnami's chart are refused with ours, whatever they hold", { skip }, (t) => {
  for (const value of [true, false, '']) {
    const { stderr } = render(each(Object.keys(BITNAMI), value))
    for (const [path, remedy] of Object.entries(BITNAMI))
      t.match(stderr, new RegExp(`${path} is a value of Bitnami's chart.*${remedy}`))
  }
  const generated = { ...issuer, 'auth.client.certFilename': 'cert.pem' }
  refuses(t, render(generated), 'set it to tls.crt', 'its file names without its secret')
  t.end()
})

t.test('flags and variables that undo a value, or need one', { skip }, (t) => {
  const variable = (name: string, value: string): Values => ({ extraEnvVars: [{ name, value }] })
  const cases: [Values, remedy: string][] = [
    [{ ...password, ...variable('ETCD_CONFIG_FILE', '/a') }, 'as flags in extraArgs'],
    [{ ...issuer, ...variable('ETCD_LISTEN_CLIENT_URLS', 'http://0.0.0.0:2379') }, 'remove listen-client-urls'],
    [{ ...tls('peer'), extraArgs: ['--listen-peer-urls=http://0.0.0.0:2380'] }, 'remove listen-peer-urls'],
    [variable('ETCD_CLIENT_CERT_AUTH', 'true'), CLIENT_TLS],
    [variable('ETCD_PEER_AUTO_TLS', 'true'), 'auth.peer.secureTransport=true'],
    [{ 'certManager.enabled': true, 'certManager.issuerRef.name': 'ca' }, CLIENT_TLS],
  ]
  for (const [values, remedy] of cases) refuses(t, render(values), remedy, JSON.stringify(values))
  t.equal(render({ extraArgs: ['--auto-tls=false'], ...variable('ETCD_PEER_AUTO_TLS', '') }).stderr, '')
  t.end()
})

t.test('authentication needs peer TLS that verifies, or a choice on networkPolicy', { skip }, (t) => {
  const open = { 'auth.rbac.create': true, 'auth.rbac.existingSecret': 'given' }
  const secure = { ...open, ...tls('peer') }
  const fromSecret = { name: 'ETCD_ROOT_PASSWORD', valueFrom: { secretKeyRef: { name: 'given', key: 'a' } } }
  const undecided: Values[] = [
    open,
    { ...open, networkPolicy: null },
    { ...tls('client'), 'auth.client.enableAuthentication': true },
    { extraEnvVars: [fromSecret] },
    { extraArgs: ['--quorate-root-password-file=/a'] },
    { ...secure, extraArgs: ['--peer-client-cert-auth=false', '--peer-trusted-ca-file='] },
    { ...secure, extraArgs: ['--peer-cert-allowed-hostname='] },
    { ...secure, extraArgs: ['--listen-peer-urls=https://0.0.0.0:2380,http://0.0.0.0:2390'] },
    // A copy of the values.yaml of 0.11.0.
    { ...open, 'networkPolicy.enabled': false, exclusiveSelectors: false },
  ]
  for (const values of undecided) refuses(t, render(values), POLICY, JSON.stringify(values))

  const withoutPolicy = [render({ ...open, 'networkPolicy.enabled': false }), render(open, '--is-upgrade')]
  const verifying = render({ ...secure, extraArgs: ['--peer-client-cert-auth=false'] })
  for (const { code, stdout, stderr } of [...withoutPolicy, verifying]) {
    t.equal(code, 0, stderr)
    t.notMatch(stdout, /NetworkPolicy/)
  }
  // A new member shows either to those that let it join.
  matches(t, checkMembers(t, parseManifests(t, verifying.stdout)), {
    tls: { peer: { clientCertRequired: true } },
    flags: { 'quorate-root-password-file': '/etc/etcd/accounts/etcd-root-password' },
  })
  t.end()
})
