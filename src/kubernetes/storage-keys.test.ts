import t from 'tap'
import { seededRandom } from '#support/base.js'
import type { Key } from '../base/index.js'
import { readBinding, storedObjectOf } from './storage-keys.js'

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
] as const
const keyIn = (root: string, directory: string, namespace: string) =>
  `${root}${directory}${namespace && `${namespace}/`}x` as Key

t.test('splits the keys of objects', async (t) => {
  for (const [root, directory, namespace, value, definition] of PLACES)
    t.hasStrict(storedObjectOf(keyIn(root, directory, namespace), value), { root, directory, namespace, definition })
})

t.test('an object under another key is no stored object', async (t) => {
  for (const key of ['/registry/pods/n/y', '/registry/pods/x', 'n/x', 'pods/n/x'])
    t.equal(storedObjectOf(key as Key, protobuf('v1', 'Pod', 'n')), undefined, key)
  t.equal(storedObjectOf('/registry/pods/n/x' as Key, Buffer.from('text')), undefined)
})

t.test('reads the ties of claims and volumes', async (t) => {
  const claim = { namespace: 'n', name: 'data', uid: 'u' }
  const ofVolume = { volumeName: '', claim, isDeletedWithClaim: true }
  t.match(readBinding(CLAIM), { volumeName: 'disk', isDeletedWithClaim: false })
  t.same(readBinding(VOLUME), ofVolume)
  t.same(readBinding(json('v1', '', { claimRef: claim, persistentVolumeReclaimPolicy: 'Delete' })), ofVolume)
  t.equal(readBinding(ENCRYPTED), undefined)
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
    readBinding(damaged(random.pick([CLAIM, VOLUME, value, Buffer.from('null')])))
    const found = storedObjectOf(key, damaged(value))
    if (found !== undefined && !key.startsWith(found.root + found.directory + found.namespace)) wrong.push(key)
  }
  t.same(wrong, [])
})
