// What undelete checks before it writes, in a real control plane while another namespace changes: things that the API
// server keeps unique, and values that it encrypts or stores as CBOR.
//
// Runs: release, alone
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { Operator } from '../../integration/inspect/support.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { ControlPlane, missingControlPlane } from './control-plane.ts'

const POLL = { timeoutMs: 180_000, intervalMs: 500 }
const ENCRYPTION = {
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'EncryptionConfiguration',
  resources: [
    {
      resources: ['nodes', 'replicationcontrollers', 'ingresses.networking.k8s.io'],
      providers: [{ aesgcm: { keys: [{ name: 'k', secret: btoa('k'.repeat(32)) }] } }],
    },
  ],
}
const DEFINITION = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: widgets.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { plural: widgets, kind: Widget }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]`
const OWNERS = [
  '{ apiVersion: v1, kind: Node, metadata: { name: owner } }',
  `{ apiVersion: v1, kind: ReplicationController, metadata: { name: owner }, spec: { replicas: 0,
     template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: c, image: c }] } } } }`,
  `{ apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: { name: owner },
     spec: { defaultBackend: { service: { name: web, port: { number: 80 } } } } }`,
  '{ apiVersion: example.com/v1, kind: Widget, metadata: { name: owner } }',
]
const VOLUME = `{ apiVersion: v1, kind: PersistentVolume, metadata: { name: disk },
  spec: { capacity: { storage: 1Gi }, accessModes: [ReadWriteOnce], csi: { driver: example.com, volumeHandle: disk } } }`
const CLAIM = `{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: data },
  spec: { volumeName: disk, accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }`

interface Item {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string; readonly uid: string }
}

t.test('undelete tells the truth', { skip: missingControlPlane }, async (t) => {
  const workbench = new Workbench(t)
  const encryption = join(workbench.directory(), 'encryption')
  writeFileSync(encryption, JSON.stringify(ENCRYPTION))
  const plane = await ControlPlane.start(workbench, {
    apiServerFlags: [
      `--encryption-provider-config=${encryption}`,
      ...['--feature-gates=CBORServingAndStorage=true', '--etcd-compaction-interval=0'],
    ],
  })
  const operator = new Operator(workbench, plane.member.endpoint)
  const client = await operator.connect()
  await plane.kubectl(['apply', '-f', '-'], DEFINITION)
  await plane.kubectl(['wait', '--for=condition=Established', 'crd/widgets.example.com'])
  await plane.startControllers()
  for (const name of ['shop', 'other']) await plane.kubectl(['create', 'namespace', name])
  const stopChurn = await plane.churn()
  const kubectl = (namespace: string, words: string, input?: string) =>
    plane.kubectl([`--namespace=${namespace}`, ...words.split(' ')], input)
  /** Runs deletions, and returns the arguments that undo those of the namespace shop. */
  const deleting = async (words: string): Promise<string[]> => {
    const { revision } = await client.cluster.status()
    await kubectl('shop', `delete ${words}`)
    return ['undelete', '--prefix', '/registry/', '--namespace=shop', `--deleted-at=${revision + 1}-${2 ** 40}`]
  }
  const addresses = async () =>
    (JSON.parse(await kubectl('shop', 'get ipaddresses -o json')) as { items: (Item & { spec: unknown })[] }).items

  await t.test('Services come back without an error, however old their addresses are', async (t) => {
    for (let i = 0; i < 6; i++) await kubectl('shop', `create service clusterip web-${i} --tcp=80`)
    const parents = async () => (await addresses()).map(({ metadata, spec }) => [metadata.name, spec])
    const before = await parents()
    for (let round = 0; round < 3; round++) {
      // The API server spares an IPAddress without a Service for its first minute.
      for (const item of await addresses()) {
        const metadata = { ...item.metadata, creationTimestamp: '2020-01-01T00:00:00Z', resourceVersion: undefined }
        await client.put(`/registry/ipaddresses/${metadata.name}`, JSON.stringify({ ...item, metadata }))
      }
      const undelete = operator.spawn([...(await deleting('services --all')), '--apply'], 24, 'stderr')
      t.equal((await undelete.exited).code, 0, 'undelete succeeds', { output: undelete.stdout + undelete.stderr })
      t.match(undelete.stderr, /writing objects \d+ %/, 'a terminal shows the progress')
      t.same(await parents(), before)
    }
  })

  await t.test('a port, an address and a volume that are taken fail in the plan, until they are free', async (t) => {
    const PORT = 'create service nodeport port --tcp=80 --node-port=30080'
    const ADDRESS = 'create service clusterip address --tcp=80 --clusterip=10.96.0.77'
    const objects = 'service/port service/address pvc/data'
    const createIn = async (namespace: string): Promise<void> => {
      for (const words of [PORT, ADDRESS]) await kubectl(namespace, words)
      await kubectl(namespace, 'create -f -', CLAIM)
      await kubectl(namespace, 'wait --for=jsonpath={.status.phase}=Bound pvc/data --timeout=180s')
    }
    const release = async (): Promise<void> => {
      await kubectl('shop', 'wait --for=jsonpath={.status.phase}=Released pv/disk --timeout=180s')
      await kubectl('shop', 'patch pv/disk -p {"spec":{"claimRef":null}}')
    }
    await kubectl('shop', 'create -f -', VOLUME)
    await createIn('shop')
    const uids = `get ${objects} --ignore-not-found -o jsonpath={..metadata.uid}`
    const before = await kubectl('shop', uids)
    const undelete = await deleting(objects)
    await release()
    await createIn('other')
    for (const flags of [[], ['--apply']]) {
      const { code, stdout } = await operator.attempt(...undelete, ...flags)
      t.equal(code, flags.length)
      t.match(stdout, /^fail \S+shop\/port .*node port 30080 belongs to \/registry\/services\/specs\/other\/port/m)
      t.match(stdout, /^fail \S+shop\/address .*address 10.96.0.77 belongs to \S+other\/address/m)
      t.match(stdout, /^fail \S+shop\/data .*bound to another claim, \S+other\/data/m)
    }
    t.equal(await kubectl('shop', uids), '', 'none is written')

    await kubectl('other', `delete ${objects}`)
    await release()
    const done = await operator.attempt(...undelete, '--apply')
    t.equal(done.code, 0, 'undelete succeeds', done)
    t.equal(await kubectl('shop', uids), before)
    await kubectl('shop', 'wait --for=jsonpath={.spec.claimRef.namespace}=shop pv/disk --timeout=180s')
  })

  await t.test('the dependents of owners that are encrypted or CBOR come back', async (t) => {
    for (const owner of OWNERS) {
      const { apiVersion, kind, metadata } = JSON.parse(await kubectl('shop', 'create -o json -f -', owner)) as Item
      const ownerReferences = [{ apiVersion, kind, name: metadata.name, uid: metadata.uid }]
      const dependent = { name: `of-${kind.toLowerCase()}`, labels: { owned: 'yes' }, ownerReferences }
      await kubectl('shop', 'create -f -', JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: dependent }))
    }
    const stored = await operator.run('get', '--prefix', '/registry/', '-w', 'yaml')
    for (const key of ['minions/owner', 'controllers/shop/owner', 'ingress/shop/owner'])
      t.match(stored, containing(`# /registry/${key}\n# (encrypted`))
    t.match(stored, containing('/widgets/shop/owner\n# (a Kubernetes object that is stored as CBOR)'))
    const done = await operator.attempt(...(await deleting('configmaps -l owned')), '--apply')
    matches(t, done, { code: 0, stdout: /Restored 4 keys/ })
  })

  await t.test('an object in CBOR follows its namespace without its mark, and gets a warning', async (t) => {
    await kubectl('shop', 'patch widget/owner --type=merge -p {"metadata":{"finalizers":["example.com/keep"]}}')
    const widget = () =>
      kubectl('shop', 'get widget/owner -o jsonpath={.metadata.finalizers}{.metadata.deletionTimestamp}')
    const before = await widget()
    await kubectl('shop', 'delete namespace/shop --wait=false')
    await waitFor('the mark of the widget', async () => (await widget()) !== before, POLL)
    await kubectl('shop', 'patch widget/owner --type=merge -p {"metadata":{"finalizers":null}}')
    await kubectl('shop', 'wait --for=delete namespace/shop --timeout=180s')
    const { code, stdout } = await operator.attempt('undelete', '--prefix', '/registry/', '--namespace=shop', '--apply')
    t.equal(code, 1)
    t.match(stdout, /^restore \S+widgets\/shop\/owner .*\n {2}warning: it is stored as CBOR/m)
    t.notMatch(stdout, /^fail/m)
    t.equal(await widget(), before)
  })

  t.ok((await stopChurn()) > 10, 'another namespace has changed')
  t.notMatch(await kubectl('busy', 'get configmaps -o name'), 'passing')
})
