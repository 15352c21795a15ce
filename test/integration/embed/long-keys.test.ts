// V8 hashes long strings by their length, so a Map or Set of them takes quadratic time (src/base/text-map.ts).
import t from 'tap'
import { connect, startEtcd } from '#src/index.ts'
import { Workbench } from '../../support/workbench.ts'

t.test('no long key of a client becomes the key of a Map or Set', async (t) => {
  const workbench = new Workbench(t)
  const etcd = workbench.own(await startEtcd())
  const client = workbench.own(await connect({ endpoints: etcd.endpoint }))
  const places: unknown[] = []
  for (const [prototype, name] of [
    [Map.prototype, 'set'],
    [Set.prototype, 'add'],
  ] as const) {
    const plain = Reflect.get(prototype, name) as (key: unknown, value: unknown) => unknown
    t.teardown(() => void Reflect.set(prototype, name, plain))
    Reflect.set(prototype, name, function (this: unknown, key: unknown, value: unknown) {
      if (typeof key === 'string' && key.length > 16_383) places.push(new Error().stack)
      return plain.call(this, key, value)
    })
  }
  const post = async (path: string, body: object): Promise<Response> => {
    const response = await fetch(`${etcd.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    t.equal(response.status, 200, path)
    return response
  }
  const name = 'k'.repeat(17_000)
  const key = btoa(name)
  await post('lease/grant', { ID: 1, TTL: 600 })
  const watch = await post('watch', { create_request: { key } })
  await client.atomically(async (txn) => txn.put(name, 'v'))
  await post('kv/txn', { success: [key, btoa('b')].map((key) => ({ request_put: { key, lease: 1 } })) })
  await post('lock/lock', { name: key, lease: 1 })
  await post('kv/compaction', { revision: 4, physical: true })
  await post('lease/revoke', { ID: 1 })
  await watch.body?.cancel()
  t.same(places, [])
})
