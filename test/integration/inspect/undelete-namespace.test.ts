// `quorate undelete --namespace`, and the checks of what the API server keeps unique.
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { relayTo } from '../embed/relay.ts'
import { Operator } from './support.ts'
import { MARK, Thing, client, cluster, createdAt, operator, remove, server, valueOf, workbench } from './things.ts'

const ENCRYPTED = 'k8s:enc:aescbc:v1:key:'

const serviceSpec = (clusterIP: string, nodePort?: number) => ({ clusterIP, ports: [{ port: 80, nodePort }] })
const addressSpec = (namespace: string, name: string) => ({ parentRef: { resource: 'services', namespace, name } })
const volumeSpec = ({ reference }: Thing, more = {}) => ({ claimRef: { ...reference, namespace: 'shop', ...more } })

t.test('a namespace gets back what belongs to it, and nothing that was deleted meanwhile', async (t) => {
  const { root, make, undelete, state } = cluster()
  const [namespace, other] = [await make('Namespace', 'shop'), await make('Namespace', 'other')]
  const claim = await make('PersistentVolumeClaim', 'shop/data', undefined, { volumeName: 'disk' })
  const service = await make('Service', 'shop/web', undefined, serviceSpec('10.0.0.1'))
  const volume = await make('PersistentVolume', 'disk', undefined, volumeSpec(claim))
  const address = await make('IPAddress', '10.0.0.1', undefined, addressSpec('shop', 'web'))
  const role = await make('ClusterRole', 'shop-admin', namespace)
  const grandchild = await make('RoleBinding', 'other/of-shop', role)
  const expected = await state()

  const [revoked, leaving] = [await make('RoleBinding', 'shop/revoked'), await make('RoleBinding', 'shop/leaving')]
  const [shared, hidden] = [await make('ClusterRole', 'shared'), new Thing(root, 'Secret', 'other/hidden')]
  await shared.put({ ownerReferences: [namespace.reference, other.reference] })
  await client.put(hidden.key, ENCRYPTED)
  const strangers = [
    await make('RoleBinding', 'other/shop'),
    await make('ClusterRole', 'shop'),
    await make('PersistentVolume', 'released', undefined, volumeSpec(claim, { uid: 'an earlier claim' })),
    await make('IPAddress', '10.0.0.2', undefined, addressSpec('other', 'web')),
    await make('Pod', 'other/owned', other),
    shared,
    hidden,
  ]
  await client.put(`${root}notes/shop/a`, 'no object')
  await remove(revoked)
  await leaving.put(MARK)
  const began = await namespace.put(MARK)
  await remove(...strangers, leaving, claim, service, address)
  await client.delete(`${root}notes/shop/a`)
  await remove(namespace, role, grandchild, volume)
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)

  const offered = /namespaces\/shop with its contents: (.*)/.exec(await operator.run('undelete', '--prefix', root))![1]!
  const plan = await operator.run('undelete', '--prefix', root, ...offered.split(' '))
  t.match(plan, containing(`\n  outside the namespace: it is the volume of ${claim.key}\n`))
  t.match(plan, /\nWould restore 7 keys .*, skip 1\./)
  for (const flags of [['--namespace=shop'], [...offered.split(' '), `--snapshot=${file}`]]) {
    const { code, stderr, lines, of } = await undelete('--apply', ...flags)
    t.same([code, stderr], [0, 'Left out 1 object outside the namespace whose owners cannot be read.\n'])
    t.same(await state(), expected, flags.join(' '))
    t.equal(of(leaving)?.outcome, 'earlier')
    t.same(Object.fromEntries(lines.flatMap(({ key, belongs }) => (belongs ? [[key, belongs]] : []))), {
      [volume.key]: `it is the volume of ${claim.key}`,
      [address.key]: `it is the address of ${service.key}`,
      [role.key]: 'its owner is Namespace shop',
      [grandchild.key]: 'its owner is ClusterRole shop-admin',
    })
    t.ok((await createdAt(service)) < (await createdAt(address)), 'an address follows its Service')
    await remove(claim, service, address, role, grandchild, volume, namespace)
  }
  t.match(
    await operator.run('undelete', '--prefix', root, ...offered.split(' ')),
    /\nWould restore 7 keys /,
    'although they were deleted again',
  )
  const { lines } = await undelete('--namespace=shop', `--to-revision=${began - 1}`)
  t.same(
    lines.map(({ key }) => key).sort(),
    [namespace, claim, service, volume, address, role, grandchild, leaving].map(({ key }) => key).sort(),
  )
})

t.test('the last deletion of a namespace is found while it lasts, and when the name is taken again', async (t) => {
  const { make, undelete } = cluster()
  const [namespace, old] = [await make('Namespace', 'shop'), await make('Secret', 'shop/old')]
  await remove(await make('Secret', 'shop/alone'))
  matches(t, await undelete('--namespace=shop'), { code: 1, stderr: /no deletion of the namespace.*add --deleted-at/ })
  matches(t, (await undelete('--namespace=shop', '--deleted-at=1-999999')).lines, [{ key: /alone$/ }])
  await namespace.put(MARK)
  await remove(old, namespace)
  await namespace.put()
  const [secret, role] = [await make('Secret', 'shop/s'), await make('ClusterRole', 'later', namespace)]
  await namespace.put(MARK)
  await remove(secret)
  const outcomes = async () => (await undelete('--namespace=shop')).lines.map(({ key, outcome }) => [key, outcome])
  t.same(await outcomes(), [
    [namespace.key, 'terminating'],
    [secret.key, 'needs-parent'],
  ])
  await remove(namespace)
  await namespace.put()
  await remove(await make('Secret', 'shop/later'), role)
  t.same(await outcomes(), [[secret.key, 'restore']])

  for (let i = 0; i < 2; i++) await client.put(namespace.key, ENCRYPTED)
  await remove(namespace)
  matches(t, await undelete('--namespace=shop'), { code: 1, stderr: /is encrypted.*add --to-revision/ })
})

t.test('a Service is not restored while another has its port or its address', async (t) => {
  const { make, undelete } = cluster()
  await make('Namespace', 'shop')
  const service = (name: string, spec: object) => make('Service', `shop/${name}`, undefined, spec)
  const port = await service('port', serviceSpec('10.0.0.1', 30001))
  const health = await service('health', { healthCheckNodePort: 30002 })
  const ip = await service('ip', { clusterIPs: ['10.0.0.3', 'fd00::3'] })
  const gateway = await service('gateway', serviceSpec('10.0.0.4'))
  const [older, newer] = [await service('a', serviceSpec('', 30005)), await service('b', serviceSpec('', 30005))]
  const headless = await service('headless', serviceSpec('None'))
  const address = await make('IPAddress', '10.0.0.1', undefined, addressSpec('shop', 'port'))
  await remove(port, health, ip, gateway, older, newer, headless, address)
  const rival = await make('Service', 'other/rival', undefined, { ports: [{ nodePort: 30001 }, { nodePort: 30002 }] })
  await make('Service', 'other/v6', undefined, serviceSpec('fd00::3'))
  await make('Service', 'other/headless', undefined, serviceSpec('None'))
  await make('IPAddress', '10.0.0.4', undefined, { parentRef: { group: 'a.example', resource: 'gateways', name: 'g' } })
  const conflicts = [
    [port, `node port 30001 belongs to ${rival.key}`],
    [health, 'node port 30002'],
    [ip, 'address fd00::3'],
    [gateway, 'ipaddresses/10.0.0.4 has another parent'],
    [older, `belongs to ${newer.key}`],
  ] as const
  for (const flags of [[], ['--apply']]) {
    const { code, of } = await undelete(...flags)
    t.equal(code, flags.length)
    for (const [thing, reason] of conflicts) matches(t, of(thing), { outcome: 'conflict', reason: containing(reason) })
    t.same(
      [newer, headless, address].map((thing) => of(thing)?.outcome),
      ['restore', 'restore', 'unused'],
    )
  }
  for (const { key } of [address, ...conflicts.map(([thing]) => thing)]) t.equal(await valueOf(key), undefined)
  await rival.put()
  await client.put(`${rival.key}-hidden`, ENCRYPTED)
  matches(t, (await undelete()).of(port), { outcome: 'restore', warning: /rival-hidden cannot be read/ })
})

t.test('a StatefulSet waits for a claim whose volume is taken', async (t) => {
  const { make, undelete } = cluster()
  await make('Namespace', 'shop')
  const [set, otherSet] = [await make('StatefulSet', 'shop/db'), await make('StatefulSet', 'shop/queue')]
  const claim = await make('PersistentVolumeClaim', 'shop/data-db-0', undefined, { volumeName: 'disk' })
  const volume = await make('PersistentVolume', 'disk', undefined, volumeSpec(claim, { name: 'reserved', uid: '' }))
  await remove(set, otherSet, claim)
  const { code, of } = await undelete('--apply')
  matches(
    t,
    [code, of(claim), of(set), of(otherSet)],
    [
      1,
      { outcome: 'conflict', reason: containing('shop/reserved') },
      { outcome: 'conflict', reason: /an empty claim/ },
      { outcome: 'restore' },
    ],
  )
  await volume.put()
  matches(t, await undelete('--apply'), { code: 0, lines: { length: 2 } })
})

t.test('reports a port that is taken while it writes, but no address that the API server makes anew', async (t) => {
  const { root, make } = cluster()
  await make('Namespace', 'shop')
  const service = await make('Service', 'shop/web', undefined, serviceSpec('10.0.0.1', 30001))
  const address = await make('IPAddress', '10.0.0.1', undefined, addressSpec('shop', 'web'))
  const relay = workbench.own(await relayTo(server.url))
  const undeleteWhile = async (text: string, act: () => Promise<unknown>) => {
    await remove(service, address)
    const held = relay.holdAt(text)
    const undelete = new Operator(workbench, relay.endpoint).spawn(['undelete', '--prefix', root, '--apply'])
    const release = await held
    await act()
    release()
    return [(await undelete.exited).code, undelete.stderr]
  }
  const remade = () => address.put({ uid: 'new' }, addressSpec('shop', 'web'))
  t.same(await undeleteWhile('parentRef', remade), [0, ''])
  const taken = () => make('Service', 'other/rival', undefined, serviceSpec('10.0.0.2', 30001))
  matches(t, await undeleteWhile('nodePort', taken), [1, /web is restored, but by now its node port 30001 belongs to/])
})
