// `quorate undelete` on the histories that Kubernetes leaves behind. Each test has a root of its own.
import { join } from 'node:path'
import t from 'tap'
import { compressed, framed, inCbor } from '#support/kubernetes.ts'
import { containing, matches } from '#support/match.ts'
import { relayTo } from '../embed/relay.ts'
import { Operator } from './support.ts'
import { MARK, Thing, client, cluster, createdAt, operator, remove, server, valueOf, workbench } from './things.ts'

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
  t.match(
    plan,
    containing(
      `namespaces/shop with its contents: --namespace shop --deleted-at ${began}-${began + 15}\nWould restore 10 keys`,
    ),
  )
  t.same(await state(), [])
  for (const flags of [[], ['--snapshot', file, `--deleted-at=${began}-999999`], [`--to-revision=${began - 1}`]]) {
    await client.deletePrefix(root)
    matches(t, await undelete('--apply', ...flags), { code: 0, stderr: /^$/ }, flags.join(' '))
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
  matches(t, late.of(namespace), {
    outcome: 'restore',
    warning: containing(`may be missing; use --to-revision ${began - 1} --namespace shop`),
  })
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
  t.match(done.stderr, /\b7 keys could not be restored/)
  for (const { of } of [plan, done]) {
    matches(
      t,
      [of(mirror), of(shared), of(ending)],
      [{ outcome: 'restore' }, { outcome: 'restore' }, { outcome: 'terminating' }],
    )
    for (const [thing, reason] of failures)
      matches(t, of(thing), { outcome: 'needs-parent', reason: containing(reason) })
  }
  for (const [{ key }] of failures) t.equal(await valueOf(key), undefined)
})

t.test('contents wait for a namespace that is terminating, and go into one that was made anew', async (t) => {
  const { make, undelete } = cluster()
  const [namespace, secret] = [await make('Namespace', 'n'), await make('Secret', 'n/s')]
  await namespace.put(MARK)
  await remove(secret)
  const { code, of } = await undelete('--apply')
  matches(t, [code, of(namespace), of(secret)], [1, { outcome: 'terminating' }, { reason: /is still being deleted/ }])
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
  matches(
    t,
    [code, stderr],
    [1, 'Error: 1 key could not be restored; 3 keys may not be back for good: see the warnings\n'],
  )
  t.equal(lines.filter(({ outcome }) => outcome === 'restore').length, 4)
  matches(t, of(erased.volume), { warning: 'its reclaim policy is Delete, so its storage may be gone' })
  matches(t, of(taken.claim), { outcome: 'conflict', reason: /is bound to another claim/ })
  matches(t, of(unbacked), { warning: containing('persistentvolumes/none does not exist') })
  matches(t, of(replaced), { outcome: 'exists', warning: 'a new claim has taken its name' })
  t.ok((await createdAt(erased.claim)) <= (await createdAt(erased.volume)), 'the volume is never without its claim')
  const again = await undelete()
  matches(t, again.of(replaced), { outcome: 'recreated', warning: 'a new claim has taken its name' })
  t.equal(again.lines.filter(({ outcome }) => outcome === 'recreated').length, 1, 'restored objects are not named')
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
  matches(
    t,
    [code, of(secret), of(hidden)],
    [1, { outcome: 'restore', warning: /^it is encrypted: / }, { outcome: 'encrypted' }],
  )
  t.ok((await createdAt(namespace)) < (await createdAt(secret)))
  await undelete('--apply', `--to-revision=${began - 1}`)
  for (const { key } of [secret, hidden]) t.match(await valueOf(key), /before$/)
})

t.test('compressed objects are read, and what cannot be read is treated like an encrypted value', async (t) => {
  const { root, make, undelete } = cluster()
  await make('Namespace', 'n')
  await make('CustomResourceDefinition', 'widgets.a.example')
  const thing = (...args: [Thing['reference']['kind'], string]): Thing => new Thing(root, ...args)
  const [packed, widget, homeless] = [thing('ConfigMap', 'n/c'), thing('Widget', 'n/w'), thing('Widget', 'gone/w')]
  const [future, corrupt] = [thing('Namespace', 'future'), thing('Secret', 'n/s')]
  await client.put(packed.key, compressed(packed.text()))
  await client.put(packed.key, compressed(packed.text(MARK)))
  for (const { key } of [widget, homeless]) await client.put(key, inCbor(''))
  for (const metadata of [{}, MARK]) await client.put(future.key, framed(2, Buffer.from(future.text(metadata))))
  await client.put(corrupt.key, compressed(corrupt.text()).subarray(0, -1))
  await remove(packed, widget, homeless, future, corrupt)
  for (const flags of [[], ['--apply']]) {
    const { code, of } = await undelete(...flags)
    t.equal(code, flags.length)
    matches(t, of(packed), { outcome: 'restore', warning: undefined })
    matches(t, of(widget), { outcome: 'restore', warning: /it is stored as CBOR: its owners and a mark/ })
    matches(t, of(corrupt), { outcome: 'restore', warning: /or corrupt/ })
    matches(t, of(homeless), { outcome: 'needs-parent' })
    matches(t, of(future), { outcome: 'unreadable', reason: 'it is compressed in an unknown way, or corrupt' })
  }
  t.equal(await valueOf(packed.key), compressed(packed.text()).toString())
})

t.test('encrypted owners are found in their special directories, and in no other', async (t) => {
  const { root, make, undelete } = cluster()
  await make('Namespace', 'n')
  const owners = [
    new Thing(root, 'Node', 'a'),
    new Thing(root, 'ReplicationController', 'n/a'),
    new Thing(root, 'Service', 'n/a'),
  ]
  for (const { key } of [...owners, new Thing(root, 'ServiceAccount', 'n/b')])
    await client.put(key, 'k8s:enc:aescbc:v1:key:')
  const pods = await Promise.all(
    [...owners, new Thing(root, 'Service', 'n/b')].map((owner, i) => make('Pod', `n/${i}`, owner)),
  )
  await remove(...pods)
  const { of } = await undelete()
  t.same(
    pods.map((pod) => of(pod)?.outcome),
    ['restore', 'restore', 'restore', 'needs-parent'],
  )
})

t.test('shows its progress on a terminal, and leaves no trace of it', async (t) => {
  const { root, make } = cluster()
  await remove(await make('Namespace', 'n'))
  const undelete = operator.spawn(['undelete', '--prefix', root, '--apply'], 24, 'stderr')
  t.equal((await undelete.exited).code, 0)
  t.match(undelete.stderr, /Kreading keys[^]*Kwriting objects 100 %[^]*Kchecking that the objects stay 0 %/)
  t.ok(undelete.stderr.endsWith('\r\x1b[K') && !undelete.stderr.includes('\n'))
  t.match(undelete.stdout, /^restore [^\r]*\nRestored 1 key [^\r]*$/)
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
  t.match(undelete.stderr, containing(`Kubernetes has deleted ${namespace.key} again`))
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
