// A namespace is deleted by mistake and undeleted, while the API server and all default controllers keep running, and
// other namespaces change.
//
// Runs: release, alone
import t from 'tap'
import { compressed } from '#support/kubernetes.ts'
import { matches } from '#support/match.ts'
import { Operator } from '../../integration/inspect/support.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { ControlPlane, missingControlPlane } from './control-plane.ts'

/** The garbage collector looks for new kinds every 30 s, and the namespace controller waits 5 s before it acts. */
const OBSERVATION_MS = 60_000
const KINDS = 'deployments,replicasets,statefulsets,controllerrevisions,pods,pvc,secrets,configmaps,sa,services,widgets'
const POLL = { intervalMs: 500 }

const DEFINITION = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: widgets.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { plural: widgets, kind: Widget }
  versions:
    - { name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }
`
const podsOf = (app: string): string => `
  replicas: 2
  selector: { matchLabels: { app: ${app} } }
  template: { metadata: { labels: { app: ${app} } }, spec: { containers: [{ name: main, image: ${app} }] } }`
/** Without a kubelet no pod gets ready, so the second one must not wait for the first. */
const statefulSet = (name: string, whenDeleted: string): string => `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: ${name} }
spec:${podsOf(name)}
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: { whenDeleted: ${whenDeleted} }
  volumeClaimTemplates:
    - { metadata: { name: data }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }`
const volume = (i: number): string => `
apiVersion: v1
kind: PersistentVolume
metadata: { name: disk-${i} }
spec: { capacity: { storage: 1Gi }, accessModes: [ReadWriteOnce], csi: { driver: example.com, volumeHandle: disk-${i} } }`
const SHOP = [
  ...[0, 1, 2, 3].map(volume),
  `apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: web }\nspec:${podsOf('web')}`,
  statefulSet('db', 'Delete'),
  statefulSet('queue', 'Retain'),
  'apiVersion: v1\nkind: Service\nmetadata: { name: web }\nspec: { type: NodePort, selector: { app: web }, ports: [{ port: 80, nodePort: 30080 }] }',
  'apiVersion: v1\nkind: Secret\nmetadata: { name: db }\nstringData: { password: open sesame }',
  'apiVersion: example.com/v1\nkind: Widget\nmetadata: { name: blue }\nspec: { size: 3 }',
].join('\n---\n')

const roleOf = (uid: string): string => `
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: shop-reader, ownerReferences: [{ apiVersion: v1, kind: Namespace, name: shop, uid: ${uid} }] }`
const RIVAL = ['create', 'service', 'nodeport', 'rival', '--tcp=80', '--node-port=30080', '--namespace=payments']

interface Item {
  readonly kind: string
  readonly metadata: Readonly<Record<string, unknown>>
  readonly spec?: unknown
  readonly data?: unknown
  readonly status?: { readonly phase?: string }
}

t.test('a deleted namespace is whole a minute after undelete', { skip: missingControlPlane }, async (t) => {
  const workbench = new Workbench(t)
  // A compaction would take the history that the test replays.
  const plane = await ControlPlane.start(workbench, { apiServerFlags: ['--etcd-compaction-interval=0'] })
  await plane.kubectl(['apply', '-f', '-'], DEFINITION)
  await plane.kubectl(['wait', '--for=condition=Established', 'crd/widgets.example.com'])
  await plane.startControllers()
  await plane.kubectl(['create', 'namespace', 'shop'])
  const kubectl = (args: readonly string[], input?: string) => plane.kubectl(['--namespace=shop', ...args], input)
  await kubectl(['apply', '-f', '-'], SHOP)
  await kubectl(['apply', '-f', '-'], roleOf(await kubectl(['get', 'ns/shop', '-o', 'jsonpath={.metadata.uid}'])))
  await plane.kubectl(['create', 'namespace', 'payments'])
  const bindings = ['shop', 'payments'].map((name) => ['rolebinding', 'former-admin', `--namespace=${name}`])
  for (const binding of [...bindings, ['clusterrolebinding', 'former-admin']])
    await plane.kubectl(['create', ...binding, '--clusterrole=admin', '--user=former'])
  const stopChurn = await plane.churn()

  const state = async () => {
    const lists = [
      await kubectl(['get', `${KINDS},pv`, '-o', 'json']),
      await kubectl(['get', 'ns', '--field-selector=metadata.name=shop', '-o', 'json']),
      await kubectl(['get', 'clusterroles', '--field-selector=metadata.name=shop-reader', '-o', 'json']),
    ]
    return lists
      .flatMap((list) => (JSON.parse(list) as { items: Item[] }).items)
      .map(({ kind, metadata: { name, uid, deletionTimestamp, ownerReferences, finalizers }, spec, data, status }) => {
        return { kind, name, uid, deletionTimestamp, ownerReferences, finalizers, spec, data, phase: status?.phase }
      })
  }
  const before = await waitFor(
    'six pods, and four bound claims of which two have an owner',
    async () => {
      const items = await state()
      const all = (wanted: string) => items.filter(({ kind }) => kind === wanted)
      const claims = all('PersistentVolumeClaim').filter(({ phase }) => phase === 'Bound')
      const counts = [
        all('Pod'),
        claims,
        claims.filter((one) => one.ownerReferences),
        all('ServiceAccount'),
        all('ConfigMap'),
      ]
      return counts.map(({ length }) => length).join() === '6,4,2,1,1' && items
    },
    POLL,
  )

  await plane.kubectl(['delete', ...bindings[0]!])
  await kubectl(['delete', 'namespace', 'shop', '--wait=false'])
  for (const binding of [bindings[1]!, ['clusterrolebinding', 'former-admin']])
    await plane.kubectl(['delete', ...binding])
  await kubectl(['wait', '--for=delete', 'namespace/shop', 'clusterrole/shop-reader', '--timeout=180s'])
  await kubectl(['delete', 'pv/disk-0'])
  t.equal(await kubectl(['get', KINDS, '-o', 'name']), '', 'everything is gone')
  const all = await plane.quorate(['undelete', '--prefix', '/registry/'])
  const flags = /namespaces\/shop with its contents: (.*)/.exec(all.stdout)![1]!.split(' ')
  const plan = await plane.quorate(['undelete', '--prefix', '/registry/', ...flags])
  matches(
    t,
    [...plan.stdout.matchAll(/^restore \/registry\/(\S+) .*\n {2}outside the namespace: (.*)/gm)]
      .map(([, key, why]) => `${key}: ${why}`)
      .sort(),
    [
      /^clusterroles\/shop-reader: its owner is Namespace shop$/,
      /^ipaddresses\/10\.96\..*: it is the address of \/registry\/services\/specs\/shop\/web$/,
      /^persistentvolumes\/disk-0: it is the volume of \/registry\/persistentvolumeclaims\/shop\/data-/,
    ],
  )

  await t.test('the plan is the same if the API server had compressed this history', async (t) => {
    const client = await new Operator(workbench, plane.member.endpoint).connect()
    const copy = new Operator(workbench, (await workbench.start('quorate')).endpoint)
    const writer = await copy.connect()
    const { revision } = await client.cluster.status()
    for await (const { type, key, valueBytes, lease, modRevision } of client.watchPrefix('/registry/', { from: 1 })) {
      if (modRevision > revision) break
      if (type === 'delete') await writer.delete(key)
      else if (lease === 0n) await writer.put(key, compressed(valueBytes))
    }
    const results = (text: string) => text.match(/^(restore|fail) \S+|^ {2}.*/gm)!.sort()
    t.same(results(await copy.run('undelete', '--prefix', '/registry/', '--namespace=shop')), results(plan.stdout))
  })

  const done = await plane.quorate(['undelete', '--prefix', '/registry/', ...flags, '--apply'])
  t.equal(done.code, 0, 'undelete succeeds', done)
  await delay(OBSERVATION_MS)
  t.same(await state(), before, 'the same objects, and the claims are bound to their volumes again')
  t.ok((await stopChurn()) > 10, 'another namespace has changed')
  t.notMatch(
    await kubectl(['get', 'rolebindings,clusterrolebindings,configmaps', '-A', '-o', 'name']),
    /former-admin|passing/,
  )

  await t.test('owners that were deleted alone come back with their dependents', async (t) => {
    const { header } = JSON.parse((await plane.quorate(['get', 'x', '-w', 'json'])).stdout) as {
      header: { revision: number }
    }
    const first = header.revision + 1
    await kubectl(['delete', 'deployment/web', '--cascade=foreground'])
    await kubectl(['delete', 'statefulset/db', 'crd/widgets.example.com'])
    await kubectl(['wait', '--for=delete', 'pvc/data-db-0', 'pvc/data-db-1', '--timeout=120s'])
    const done = await plane.quorate([
      'undelete',
      '--prefix',
      '/registry/',
      `--deleted-at=${first}-${2 ** 40}`,
      '--apply',
    ])
    t.equal(done.code, 0, 'undelete succeeds', done)
    await delay(OBSERVATION_MS)
    t.same(await state(), before)
  })
  // The API server looks for node ports that its bitmap lacks every three minutes.
  const isRepaired = async () =>
    (await kubectl(['get', 'events', '--field-selector=reason=PortNotAllocated', '-o', 'name'])) !== ''
  await waitFor('the repair of the bitmap', isRepaired, { timeoutMs: 240_000, intervalMs: 2000 })
  matches(t, await plane.attemptKubectl(RIVAL), { code: 1, stderr: /already allocated/ })
  t.ok(plane.controllers.running, 'the controller manager was never interrupted')
})
