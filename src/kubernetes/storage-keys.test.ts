import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { compressed, framed, inCbor } from '#support/kubernetes.ts'
import { matches } from '#support/match.ts'
import type { Key } from '../base/index.ts'
import { ResourceDirectory, directoriesOfKind, storedObjectOf } from './storage-keys.ts'
import { readObjectBindings } from './object-bindings.ts'

const field = (number: number, ...parts: (string | Buffer)[]): Buffer => {
  const bytes = Buffer.concat(parts.map((part) => Buffer.from(part)))
  return Buffer.concat([Buffer.of((number << 3) | 2, bytes.length), bytes])
}
const protobuf = (apiVersion: string, kind: string, namespace: string, ...spec: Buffer[]): Buffer =>
  Buffer.concat([
    Buffer.from('k8s\0'),
    field(1, field(1, apiVersion), field(2, kind)),
    field(2, field(1, field(1, 'x'), field(3, namespace), field(5, 'uid')), field(2, ...spec)),
  ])
const json = (apiVersion: string, namespace: string, spec = {}): Buffer =>
  Buffer.from(JSON.stringify({ apiVersion, kind: 'Kind', metadata: { name: 'x', namespace, uid: 'uid' }, spec }))

const ENCRYPTED = Buffer.from('k8s:enc:kms:v2:name:data')
const WIDGETS = 'apiextensions.k8s.io/customresourcedefinitions/widgets.a.example'
const CLAIM = protobuf('v1', 'PersistentVolumeClaim', 'n', field(3, 'disk'))
const VOLUME = protobuf(
  'v1',
  'PersistentVolume',
  '',
  field(4, field(2, 'n'), field(3, 'data'), field(4, 'u')),
  field(5, 'Delete'),
)
const SERVICE = protobuf(
  'v1',
  'Service',
  'n',
  field(1, Buffer.of(5 << 3, 80)),
  field(1, field(1, 'no node port')),
  field(3, '10.0.0.1'),
  Buffer.of(12 << 3, 81),
  Buffer.of(0x92, 1, 3, ...Buffer.from('::1')),
)
const ADDRESS = protobuf(
  'networking.k8s.io/v1',
  'IPAddress',
  '',
  field(1, field(2, 'services'), field(3, 'n'), field(4, 'web')),
)
const TIED = [
  ResourceDirectory.addresses,
  ResourceDirectory.claims,
  ResourceDirectory.services,
  ResourceDirectory.volumes,
]
const tiesOf = (directory: string, value: Uint8Array) => readObjectBindings('/r/' as Key, directory, value)
const PLACES = [
  ['/registry/', 'pods/', 'n', protobuf('v1', 'Pod', 'n'), undefined],
  ['/registry/', 'namespaces/', '', protobuf('v1', 'Namespace', ''), undefined],
  ['/registry/', 'services/specs/', 'n', protobuf('v1', 'Service', 'n'), undefined],
  ['/kubernetes.io/', 'pods/', 'n', protobuf('v1', 'Pod', 'n'), undefined],
  ['/a/b/', 'a.example/widgets/', 'n', json('a.example/v1', 'n'), `/a/b/${WIDGETS}`],
  ['/registry/', 'a.example/widgets/', '', json('a.example/v1', ''), `/registry/${WIDGETS}`],
  ['/registry/', 'apiregistration.k8s.io/apiservices/', '', json('apiregistration.k8s.io/v1', ''), undefined],
  ['/a/registry/', 'secrets/', 'n', ENCRYPTED, undefined],
  ['/tenant/', 'a.example/widgets/', 'n', ENCRYPTED, `/tenant/${WIDGETS}`],
  ['/a/b/', 'pods/', 'n', compressed(protobuf('v1', 'Pod', 'n')), undefined],
  ['/a/b/', 'a.example/widgets/', 'n', compressed(json('a.example/v1', 'n')), `/a/b/${WIDGETS}`],
  ['/registry/', 'a.example/widgets/', 'n', inCbor(''), `/registry/${WIDGETS}`],
  ['/registry/', 'a.example/widgets/', 'n', compressed(inCbor('')), `/registry/${WIDGETS}`],
  ['/registry/', 'pods/', 'n', framed(2, Buffer.from('future')), undefined],
  ['/registry/', 'pods/', 'n', protobuf('v1', 'Pod', 'n').subarray(0, -1), undefined],
] as const
const keyIn = (root: string, directory: string, namespace: string) =>
  `${root}${directory}${namespace && `${namespace}/`}x` as Key

t.test('splits the keys of objects', async (t) => {
  for (const [root, directory, namespace, value, definition] of PLACES)
    matches(t, storedObjectOf(keyIn(root, directory, namespace), value), { root, directory, namespace, definition })
})

t.test('an object under another key is no stored object', async (t) => {
  for (const key of ['/registry/pods/n/y', '/registry/pods/x', 'n/x', 'pods/n/x'])
    t.equal(storedObjectOf(key as Key, protobuf('v1', 'Pod', 'n')), undefined, key)
  t.equal(storedObjectOf('/registry/pods/n/x' as Key, Buffer.from('text')), undefined)
  t.equal(storedObjectOf('/app/a/b/c' as Key, Buffer.of(0xd9, 0xd9, 0xf7, 1)), undefined, 'the CBOR of another program')
})

t.test('the directory of a kind follows from its name, but for the special ones', async (t) => {
  const directories = {
    'v1 Node': 'minions/',
    'v1 ReplicationController': 'controllers/',
    'v1 Service': 'services/specs/',
    'v1 Endpoints': 'services/endpoints/',
    'networking.k8s.io/v1 Ingress': 'ingress/',
    'networking.k8s.io/v1 IngressClass': 'ingressclasses/',
    'networking.k8s.io/v1 NetworkPolicy': 'networkpolicies/',
    'v1 Pod': 'pods/',
    'v1 PodTemplate': 'podtemplates/',
    'v1 ServiceAccount': 'serviceaccounts/',
    'apps/v1 Deployment': 'deployments/',
    'a.example/v1 Node': 'a.example/nodes/',
    'gateway.networking.k8s.io/v1 Gateway': 'gateway.networking.k8s.io/gateways/',
    'apiextensions.k8s.io/v1 CustomResourceDefinition': ResourceDirectory.definitions,
  }
  for (const [name, directory] of Object.entries(directories)) {
    const found = directoriesOfKind(...(name.split(' ') as [string, string]))
    t.same(
      Object.values(directories).filter((one) => found.includes(one)),
      [directory],
      name,
    )
  }
})

t.test('ties are the same in protobuf and JSON, compressed or not', async (t) => {
  const claim = { namespace: 'n', name: 'data', uid: 'u' }
  const ofVolume = { claim: { key: '/r/persistentvolumeclaims/n/data', ...claim }, isDeletedWithClaim: true }
  const service = { ports: [{ nodePort: 80 }, {}], healthCheckNodePort: 81, clusterIP: '10.0.0.1', clusterIPs: ['::1'] }
  const parentRef = { resource: 'services', namespace: 'n', name: 'web' }
  for (const [directory, value, spec, ties] of [
    [ResourceDirectory.claims, CLAIM, { volumeName: 'disk' }, { volume: '/r/persistentvolumes/disk' }],
    [ResourceDirectory.volumes, VOLUME, { claimRef: claim, persistentVolumeReclaimPolicy: 'Delete' }, ofVolume],
    [ResourceDirectory.services, SERVICE, service, { addresses: ['10.0.0.1', '::1'], nodePorts: [80, 81] }],
    [ResourceDirectory.addresses, ADDRESS, { parentRef }, { service: '/r/services/specs/n/web' }],
  ] as const) {
    for (const form of [value, json('v1', '', spec), compressed(value)]) t.strictSame(tiesOf(directory, form), ties)
    t.equal(tiesOf(directory, ENCRYPTED), undefined)
  }
  t.same(tiesOf(ResourceDirectory.services, json('v1', '', { clusterIP: 'None' })), { addresses: [], nodePorts: [] })
})

t.test('damaged keys and values never throw, and the parts of a key are parts of it', async (t) => {
  const random = seededRandom()
  const damaged = (bytes: Buffer): Buffer => {
    const copy = Buffer.from(random.chance(10) ? bytes.subarray(0, random.below(bytes.length)) : bytes)
    while (copy.length > 0 && random.chance(50))
      copy[random.below(copy.length)] = random.pick([0x2f, 0x2e, random.below(256)])
    return copy
  }
  const wrong = []
  for (let i = 0; i < 5000; i++) {
    const [root, directory, namespace, value] = random.pick(PLACES)
    const key = damaged(Buffer.from(keyIn(root, directory, namespace))).toString('latin1') as Key
    tiesOf(random.pick(TIED), damaged(random.pick([CLAIM, VOLUME, SERVICE, ADDRESS, value, Buffer.from('null')])))
    const found = storedObjectOf(key, damaged(value))
    if (found !== undefined && !key.startsWith(found.root + found.directory + found.namespace)) wrong.push(key)
  }
  t.same(wrong, [])
})
