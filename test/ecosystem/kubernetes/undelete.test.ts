// A namespace is deleted by mistake and undeleted, while the API server and all default controllers keep running.
import t from 'tap'
import { delay, waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { ControlPlane, missingControlPlane } from './control-plane.js'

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
  'apiVersion: v1\nkind: Service\nmetadata: { name: web }\nspec: { selector: { app: web }, ports: [{ port: 80 }] }',
  'apiVersion: v1\nkind: Secret\nmetadata: { name: db }\nstringData: { password: open sesame }',
  'apiVersion: example.com/v1\nkind: Widget\nmetadata: { name: blue }\nspec: { size: 3 }',
].join('\n---\n')

interface Item {
  readonly kind: string
  readonly metadata: Readonly<Record<string, unknown>>
  readonly spec?: unknown
  readonly data?: unknown
  readonly status?: { readonly phase?: string }
}

t.setTimeout(15 * 60_000)

t.test('a deleted namespace is whole a minute after undelete', { skip: missingControlPlane }, async (t) => {
  const plane = await ControlPlane.start(new Workbench(t))
  await plane.kubectl(['apply', '-f', '-'], DEFINITION)
  await plane.kubectl(['wait', '--for=condition=Established', 'crd/widgets.example.com'])
  await plane.startControllers()
  await plane.kubectl(['create', 'namespace', 'shop'])
  const kubectl = (args: readonly string[], input?: string) => plane.kubectl(['--namespace=shop', ...args], input)
  await kubectl(['apply', '-f', '-'], SHOP)

  const state = async () => {
    const lists = [
      await kubectl(['get', `${KINDS},pv`, '-o', 'json']),
      await kubectl(['get', 'ns', '--field-selector=metadata.name=shop', '-o', 'json']),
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

  await kubectl(['delete', 'namespace', 'shop', '--timeout=180s'])
  t.equal(await kubectl(['get', KINDS, '-o', 'name']), '', 'everything is gone')
  const plan = await plane.quorate(['undelete', '--prefix', '/registry/'])
  const [, revisions] = /namespaces\/shop with its contents: --deleted-at (\d+-\d+)/.exec(plan.stdout) ?? []
  const done = await plane.quorate(['undelete', '--prefix', '/registry/', `--deleted-at=${revisions}`, '--apply'])
  t.equal(done.code, 0, 'undelete succeeds', done)
  await delay(OBSERVATION_MS)
  t.same(await state(), before, 'the same objects, and the claims are bound to their volumes again')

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
  t.ok(plane.controllers.running, 'the controller manager was never interrupted')
})
