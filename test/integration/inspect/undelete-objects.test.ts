// `quorate undelete` on the histories that Kubernetes leaves behind. Each test has a root of its own.
import { join } from 'node:path'
import t from 'tap'
import { Workbench } from '../../support/workbench.js'
import { relayTo } from '../embed/relay.js'
import { Operator } from './support.js'

t.setTimeout(5 * 60_000)
const workbench = new Workbench(t)
const server = await workbench.start('quorate')
const operator = new Operator(workbench, server.endpoint)
const client = await operator.connect()

const DIRECTORIES = {
  ConfigMap: 'configmaps',
  CustomResourceDefinition: 'apiextensions.k8s.io/customresourcedefinitions',
  Deployment: 'deployments',
  Namespace: 'namespaces',
  Node: 'minions',
  PersistentVolume: 'persistentvolumes',
  PersistentVolumeClaim: 'persistentvolumeclaims',
  Pod: 'pods',
  ReplicaSet: 'replicasets',
  Secret: 'secrets',
  ServiceAccount: 'serviceaccounts',
  StatefulSet: 'statefulsets',
  Widget: 'a.example/widgets',
}
const GROUPS: Partial<Record<Kind, string>> = {
  CustomResourceDefinition: 'apiextensions.k8s.io/',
  Widget: 'a.example/',
}
const MARK = { deletionTimestamp: '2026-01-01T00:00:00Z' }

type Kind = keyof typeof DIRECTORIES

interface Line {
  readonly key: string
  readonly outcome: string
  readonly reason?: string
  readonly warning?: string
}

/** An object in the JSON that an API server stores. */
class Thing {
  readonly key: string
  readonly reference: { readonly kind: Kind; readonly name: string; readonly uid: string }
  readonly #metadata: object

  constructor(root: string, kind: Kind, path: string, owner?: Thing) {
    const [name, namespace] = path.split('/').reverse() as [string, string?]
    this.key = `${root}${DIRECTORIES[kind]}/${path}`
    this.reference = { kind, name, uid: `uid of ${this.key}` }
    this.#metadata = { name, namespace, uid: this.reference.uid, ownerReferences: owner && [owner.reference] }
  }

  text(metadata: object = {}, spec: object = {}): string {
    const { kind } = this.reference
    return JSON.stringify({
      apiVersion: `${GROUPS[kind] ?? ''}v1`,
      kind,
      metadata: { ...this.#metadata, ...metadata },
      spec,
    })
  }

  async put(metadata?: object, spec?: object): Promise<number> {
    return (await client.put(this.key, this.text(metadata, spec))).revision
  }
}

let roots = 0

function cluster() {
  const root = `/c${roots++}/registry/`
  const make = async (kind: Kind, path: string, owner?: Thing, spec?: object): Promise<Thing> => {
    const thing = new Thing(root, kind, path, owner)
    await thing.put({}, spec)
    return thing
  }
  const undelete = async (...flags: string[]) => {
    const { code, stdout, stderr } = await operator.attempt('undelete', '--prefix', root, '-w', 'json', ...flags)
    const lines = stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as Line]))
    return { code, stderr, lines, of: ({ key }: Thing) => lines.find((line) => line.key === key) }
  }
  const state = async () => (await client.getPrefix(root)).map(({ key, value }) => [key, value])
  return { root, make, undelete, state }
}

async function remove(...things: Thing[]): Promise<void> {
  for (const { key } of things) await client.delete(key)
}

const valueOf = async (key: string): Promise<string | undefined> => (await client.get(key))?.value

const createdAt = async ({ key }: Thing): Promise<number> => (await client.getPrefix(key))[0]!.createRevision

t.test('a namespace comes back as it was before its deletion began, in an order that lasts', async (t) => {
  const { root, make, undelete, state } = cluster()
  const definition = await make('CustomResourceDefinition', 'widgets.a.example')
  const namespace = await make('Namespace', 'shop')
  const account = await make('ServiceAccount', 'shop/default')
  const widget = await make('Widget', 'shop/blue')
  const deployment = await make('Deployment', 'shop/web')
  const replicas = await make('ReplicaSet', 'shop/web-1', deployment)
  const pod = await make('Pod', 'shop/web-1-a', replicas)
  const set = await make('StatefulSet', 'shop/db', widget)
  const owned = await make('PersistentVolumeClaim', 'shop/data-db-0', set)
  const retained = await make('PersistentVolumeClaim', 'shop/logs-db-0')
  const before = await state()

  const began = await namespace.put(MARK)
  await pod.put(MARK)
  await pod.put(MARK, { phase: 'Failed' })
  await deployment.put({}, { ready: 0 })
  await owned.put({ ownerReferences: [] })
  await owned.put({ ownerReferences: [], ...MARK })
  await remove(pod, replicas, deployment, owned, retained, set, widget, account)
  await namespace.put(MARK, { finalizers: [] })
  await remove(namespace)
  await definition.put(MARK)
  await remove(definition)
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)

  const plan = await operator.run('undelete', '--prefix', root)
  t.match(plan, `namespaces/shop with its contents: --deleted-at ${began}-${began + 15}\nWould restore 10 keys`)
  t.same(await state(), [])
  for (const flags of [[], ['--snapshot', file, `--deleted-at=${began}-999999`], [`--to-revision=${began - 1}`]]) {
    await client.deletePrefix(root)
    t.match(await undelete('--apply', ...flags), { code: 0, stderr: /^$/ }, flags.join(' '))
    t.same(await state(), before)
    for (const [first, second] of [
      [definition, widget],
      [namespace, retained],
      [retained, set],
      [widget, set],
      [namespace, deployment],
      [replicas, pod],
    ] as const)
      t.ok((await createdAt(first)) < (await createdAt(second)), `${first.key} before ${second.key}`)
    for (const [first, second] of [
      [namespace, account],
      [deployment, replicas],
      [set, owned],
    ] as const)
      t.equal(await createdAt(second), await createdAt(first), `no controller can replace ${second.key}`)
  }
  const { revision } = await client.cluster.status()
  const again = await undelete('--apply', `--to-revision=${began - 1}`)
  t.same([again.code, again.lines.map(({ outcome }) => outcome)], [0, before.map(() => 'exists')])
  t.equal((await client.cluster.status()).revision, revision)

  await client.deletePrefix(root)
  const late = await undelete('--apply', `--to-revision=${began + 6}`)
  t.equal(late.code, 1)
  t.match(late.of(namespace), { outcome: 'restore', warning: `may be missing; use --to-revision ${began - 1}` })
  t.same(
    await state(),
    before.filter(([key]) => key !== pod.key),
  )
})

t.test('a dependent is restored only if one of its owners is there', async (t) => {
  const { make, undelete } = cluster()
  await make('Namespace', 'n')
  const [node, replaced, ending] = [
    await make('Node', 'a'),
    await make('Deployment', 'n/new'),
    await make('Deployment', 'n/end'),
  ]
  const absent = new Thing('/elsewhere/', 'Deployment', 'n/absent')
  const mirror = await make('Pod', 'n/mirror', node)
  const shared = await make('Pod', 'n/shared')
  await shared.put({ ownerReferences: [absent.reference, node.reference] })
  const circle = await make('ConfigMap', 'n/circle')
  await circle.put({ ownerReferences: [circle.reference] })
  const lost = await make('ReplicaSet', 'n/lost', absent)
  const failures = [
    [lost, 'its owner Deployment absent does not exist'],
    [await make('Pod', 'n/lost-1', lost), 'its owner ReplicaSet lost does not exist'],
    [await make('ReplicaSet', 'n/old', replaced), 'was replaced'],
    [await make('ReplicaSet', 'n/end', ending), 'is still being deleted'],
    [await make('Widget', 'n/w'), 'customresourcedefinitions/widgets.a.example does not exist'],
    [circle, 'its owner ConfigMap circle does not exist'],
  ] as const
  await replaced.put({ uid: 'other' })
  await ending.put(MARK)
  await remove(mirror, shared, ...failures.map(([thing]) => thing))
  const plan = await undelete()
  const done = await undelete('--apply')
  t.same([plan.code, done.code], [0, 1])
  t.match(done.stderr, '7 keys could not be restored')
  for (const { of } of [plan, done]) {
    t.match(
      [of(mirror), of(shared), of(ending)],
      [{ outcome: 'restore' }, { outcome: 'restore' }, { outcome: 'terminating' }],
    )
    for (const [thing, reason] of failures) t.match(of(thing), { outcome: 'needs-parent', reason })
  }
  for (const [{ key }] of failures) t.equal(await valueOf(key), undefined)
})

t.test('contents wait for a namespace that is terminating, and go into one that was made anew', async (t) => {
  const { make, undelete } = cluster()
  const [namespace, secret] = [await make('Namespace', 'n'), await make('Secret', 'n/s')]
  await namespace.put(MARK)
  await remove(secret)
  const { code, of } = await undelete('--apply')
  t.match([code, of(namespace), of(secret)], [1, { outcome: 'terminating' }, { reason: 'is still being deleted' }])
  t.equal(await valueOf(namespace.key), namespace.text(MARK))
  await remove(namespace)
  await namespace.put({ uid: 'new' })
  t.equal((await undelete('--apply')).code, 0)
  t.same([await valueOf(namespace.key), await valueOf(secret.key)], [namespace.text({ uid: 'new' }), secret.text()])
})

t.test('warns where the data of a claim may be gone', async (t) => {
  const { make, undelete } = cluster()
  await make('Namespace', 'n')
  const bound = async (name: string, persistentVolumeReclaimPolicy: string, uid?: string) => {
    const claim = await make('PersistentVolumeClaim', `n/${name}`, undefined, { volumeName: name })
    const claimRef = { ...claim.reference, namespace: 'n', ...(uid !== undefined && { uid }) }
    return {
      claim,
      volume: await make('PersistentVolume', name, undefined, { claimRef, persistentVolumeReclaimPolicy }),
    }
  }
  const [kept, erased, taken] = [
    await bound('a', 'Retain'),
    await bound('b', 'Delete'),
    await bound('c', 'Retain', 'other'),
  ]
  const unbacked = await make('PersistentVolumeClaim', 'n/d', undefined, { volumeName: 'none' })
  const replaced = await make('PersistentVolumeClaim', 'n/e')
  const { revision } = await client.cluster.status()
  await remove(kept.claim, erased.claim, erased.volume, taken.claim, unbacked, replaced)
  await replaced.put({ uid: 'new' })
  const { code, stderr, lines, of } = await undelete('--apply', `--to-revision=${revision}`)
  t.match([code, stderr], [1, '4 keys may not be back for good'])
  t.equal(lines.filter(({ outcome }) => outcome === 'restore').length, 5)
  t.match(of(erased.volume), { warning: 'its storage may be gone' })
  t.match(of(taken.claim), { warning: 'is bound to another claim' })
  t.match(of(unbacked), { warning: 'persistentvolumes/none does not exist' })
  t.match(of(replaced), { outcome: 'exists', warning: 'a new claim' })
  t.ok((await createdAt(erased.claim)) <= (await createdAt(erased.volume)), 'the volume is never without its claim')
})

t.test('encrypted objects follow their namespace, and no success is promised', async (t) => {
  const { root, make, undelete } = cluster()
  const namespace = await make('Namespace', 'n')
  const [secret, hidden] = [new Thing(root, 'Secret', 'n/s'), new Thing(root, 'Namespace', 'hidden')]
  for (const { key } of [secret, hidden]) await client.put(key, 'k8s:enc:aescbc:v1:key:before')
  const began = await namespace.put(MARK)
  for (const { key } of [secret, hidden]) await client.put(key, 'k8s:enc:aescbc:v1:key:marked')
  await remove(secret, hidden, namespace)
  const { code, of } = await undelete('--apply')
  t.match([code, of(secret), of(hidden)], [1, { outcome: 'restore', warning: 'encrypted' }, { outcome: 'encrypted' }])
  t.ok((await createdAt(namespace)) < (await createdAt(secret)))
  await undelete('--apply', `--to-revision=${began - 1}`)
  for (const { key } of [secret, hidden]) t.match(await valueOf(key), /before$/)
})

t.test('reports an object that is deleted again', async (t) => {
  const { root, make } = cluster()
  const namespace = await make('Namespace', 'n')
  await remove(await make('Secret', 'n/s', undefined, { text: 'held' }), namespace)
  const relay = workbench.own(await relayTo(server.url))
  const held = relay.holdAt('held')
  const undelete = new Operator(workbench, relay.endpoint).spawn(['undelete', '--prefix', root, '--apply'])
  const release = await held
  await namespace.put(MARK)
  release()
  t.equal((await undelete.exited).code, 1)
  t.match(undelete.stderr, `Kubernetes has deleted ${namespace.key} again`)
})

t.test('restores more than fits into one transaction, or into its memory', async (t) => {
  const { root, make, undelete, state } = cluster()
  await make('Namespace', 'n')
  const set = await make('StatefulSet', 'n/db')
  await Promise.all(Array.from({ length: 140 }, (_, i) => make('Pod', `n/db-${i}`, set)))
  const claim = await make('PersistentVolumeClaim', 'n/data', set)
  const maps = Array.from({ length: 36 }, (_, i) => ({
    path: `n/${i}`,
    spec: { text: `${i}`.padEnd(1024 * 1024, '.') },
  }))
  for (const { path, spec } of maps) await make('ConfigMap', path, set, spec)
  const before = await state()
  await client.deletePrefix(root)
  t.equal((await undelete('--apply')).code, 0)
  t.ok(JSON.stringify(await state()) === JSON.stringify(before))
  t.equal(await createdAt(claim), await createdAt(set))
})

t.test('manifests under other keys are ordinary values', async (t) => {
  const value = new Thing('/', 'Pod', 'n/p').text(MARK)
  await client.put('/backup/pod.json', value)
  await client.delete('/backup/pod.json')
  await operator.run('undelete', '/backup/pod.json', '--apply')
  t.equal(await valueOf('/backup/pod.json'), value)
})

t.test('an object whose value without a mark is compacted needs a snapshot', async (t) => {
  const { make, undelete, state } = cluster()
  const [namespace, secret] = [await make('Namespace', 'n'), await make('Secret', 'n/s')]
  const before = await state()
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)
  const began = await namespace.put(MARK)
  await remove(secret, namespace)
  await client.compact(began)
  const { code, of } = await undelete('--apply')
  t.same([code, of(namespace)?.outcome, of(secret)?.outcome, await state()], [1, 'compacted', 'needs-parent', []])
  t.equal((await undelete('--apply', '--snapshot', file)).code, 0)
  t.same(await state(), before)
})
