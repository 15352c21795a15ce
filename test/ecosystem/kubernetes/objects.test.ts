// Compares every object that a real control plane has stored with what kubectl shows of it.
//
//   SAMPLES=rewrite   also writes the samples of src/kubernetes/testdata/, which the unit tests read
//
// Runs: release, alone
// Needs: kube-apiserver, kube-controller-manager, kubectl, openssl
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseAllDocuments } from 'yaml'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { ControlPlane, missingControlPlane } from './control-plane.ts'

interface Stored {
  readonly kind: string
  readonly metadata: { readonly uid?: string; readonly name: string; readonly resourceVersion: string }
}

const OBJECTS = join(repositoryRoot, 'test/ecosystem/kubernetes/testdata/objects.yaml')
const WIDGET = `{"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "first", "namespace": "shop"}, "spec":
  {"size": 9007199254740993, "ratios": [0.5, 1234567.5, 1e-7], "grid": [[1, 2], [], [{}]], "__proto__": null, "${'k'.repeat(130)}": {"a": 1}}}`
/** Key below /registry/ -> resource and name for kubectl. These are compared as text. */
const SAMPLES = {
  'configmaps/shop/settings': 'configmap/settings',
  'secrets/shop/login': 'secret/login',
  'deployments/shop/web': 'deployment/web',
  'statefulsets/shop/db': 'statefulset/db',
  'persistentvolumeclaims/shop/data-db-0': 'pvc/data-db-0',
  'services/specs/shop/web': 'service/web',
  'roles/shop/nothing': 'role/nothing',
  'leases/shop/leader': 'lease/leader',
  'apiextensions.k8s.io/customresourcedefinitions/widgets.example.com': 'crd/widgets.example.com',
  'apiextensions.k8s.io/customresourcedefinitions/gadgets.example.com': 'crd/gadgets.example.com',
  'example.com/widgets/shop/first': 'widget/first',
}
const LEASE = `{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: leader, namespace: shop},
  spec: {renewTime: "2026-01-02T03:04:05.000060Z", leaseTransitions: 0}}`
/** The API server's own records, which it does not serve. */
const INTERNAL = /^\/registry\/(ranges|masterleases|peerserverleases)\//

const documentsOf = (text: string): unknown[] =>
  parseAllDocuments(text, { intAsBigInt: true }).map((document) => document.toJS() as unknown)

t.test('every object of a cluster decodes to what kubectl shows', { skip: missingControlPlane }, async (t) => {
  const plane = await ControlPlane.start(new Workbench(t), {
    apiServerFlags: ['--runtime-config=resource.k8s.io/v1beta2=true'],
    controllerFlags: [],
  })
  const quorate = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await plane.quorate(args)
    if (code !== 0) throw new Error(stderr)
    return stdout
  }
  await plane.kubectl(['apply', '-f', '-'], readFileSync(OBJECTS, 'utf8'))
  await plane.kubectl(['wait', '--for=condition=established', '--timeout=120s', 'crd', '--all'])
  for (const object of [WIDGET, LEASE]) await plane.kubectl(['create', '-f', '-'], object)
  const madeByControllers = [
    'pods/shop/web-',
    'pods/shop/db-0',
    'controllerrevisions/',
    'endpointslices/shop/',
    'events/',
  ]
  await waitFor(
    'the work of the controllers',
    async () => {
      const keys = await quorate('get', '--prefix', '/registry/', '--keys-only')
      return madeByControllers.every((start) => keys.includes(`/registry/${start}`))
    },
    { timeoutMs: 180_000 },
  )
  plane.controllers.signal('SIGKILL')
  await plane.controllers.exited

  const resources = (await plane.kubectl(['api-resources', '--verbs=list', '-o', 'name']))
    .split('\n')
    // The first are not stored, the second are another view of events.
    .filter((name) => !['', 'componentstatuses', 'events.events.k8s.io'].includes(name))
    // This group is stored in an older version than kubectl prefers.
    .map((name) => name.replace('.resource.k8s.io', '.v1beta2$&'))
  const text = await quorate('get', '--prefix', '/registry/', '-w', 'yaml', '--show-secrets')
  const [{ items }] = documentsOf(await plane.kubectl(['get', resources.join(), '-A', '-o', 'yaml'])) as [
    { items: Stored[] },
  ]
  const keys = [...text.matchAll(/^---\n# (.*)/gm)].map((match) => match[1]!)
  const served = new Map(items.map((item) => [item.metadata.uid, item]))
  const kinds = new Set<string>()
  for (const [i, first] of (documentsOf(text) as Stored[]).entries()) {
    const key = keys[i]!
    if (INTERNAL.test(key)) continue
    const expected = served.get(first.metadata.uid)
    served.delete(first.metadata.uid)
    // The API server renews its own lease.
    const version = expected?.metadata.resourceVersion ?? first.metadata.resourceVersion
    const isSame = version === first.metadata.resourceVersion
    const found = isSame ? first : documentsOf(await quorate('get', key, '-w', 'yaml', `--rev=${version}`))[0]
    t.strictSame(found, expected, key)
    kinds.add(first.kind)
  }
  t.same([...served.values()], [], 'kubectl shows no other objects')
  t.ok(kinds.size >= 40, `${kinds.size} kinds`)

  const samples = []
  for (const [path, name] of Object.entries(SAMPLES)) {
    const key = `/registry/${path}`
    const yaml = await plane.kubectl(['get', '-n', 'shop', name, '-o', 'yaml'])
    t.equal(await quorate('get', key, '-w', 'yaml', '--show-secrets'), yaml, `the text of ${name}`)
    const { kvs } = JSON.parse(await quorate('get', key, '-w', 'json')) as {
      kvs: [{ value: string; mod_revision: number }]
    }
    samples.push({ key, modRevision: kvs[0].mod_revision, value: kvs[0].value, yaml })
  }
  if (process.env['SAMPLES'] === 'rewrite') {
    const lines = samples.map((sample) => `${JSON.stringify(sample)}\n`)
    writeFileSync(join(repositoryRoot, 'src/kubernetes/testdata/samples.jsonl'), lines.join(''))
  }

  await plane.kubectl(['patch', '-n', 'shop', 'configmap/settings', '-p', '{"data": {"colour": "blue"}}'])
  t.match(
    await quorate('history', '/registry/configmaps/shop/settings', '--limit=1'),
    /by kubectl-patch\n[^]*\n {2}- {2}colour: green\n {2}\+ {2}colour: blue\n/,
  )
  t.match(
    await quorate('history', '--prefix', '/registry/configmaps/shop/'),
    /^\d+ {2}changed {2}\/registry\/configmaps\/shop\/settings {2}by kubectl-patch\n[^]*kube-root-ca.crt {2}by kube-controller-manager\n/,
  )
})
