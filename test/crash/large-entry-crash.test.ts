// SIGKILL in the middle of a deletion that takes many turns. Readers see all keys or none, and the restart replays the
// entry.
import t from 'tap'
import { GrpcClient } from '../support/grpc-client.ts'
import type { RangeResponse } from '../support/messages.ts'
import { Workbench } from '../support/workbench.ts'

const KEYS = 40_000
const PER_TXN = 2000
const ALL = { key: Buffer.from('k/'), range_end: Buffer.from('k0') }

t.setTimeout(0)

t.test('a member that is killed within a large deletion deletes all keys after its restart', async (t) => {
  const workbench = new Workbench(t)
  const flags = [`--max-txn-ops=${PER_TXN}`, '--backend-batch-interval=1ms']
  const server = await workbench.start('quorate', { flags })
  const client = workbench.own(new GrpcClient(server.endpoint))
  for (let from = 0; from < KEYS; from += PER_TXN) {
    const put = (i: number): object => ({ request_put: { key: Buffer.from(`k/${from + i}`) } })
    await client.call('KV/Txn', { success: Array.from({ length: PER_TXN }, (_, i) => put(i)) })
  }
  const count = async (reader: GrpcClient, serializable: boolean): Promise<string> => {
    const response = await reader.call<RangeResponse>('KV/Range', { ...ALL, count_only: true, serializable })
    return `${response.count} keys at ${response.header.revision}`
  }
  // The gauge follows the index, and so shows how far the entry is.
  const indexedKeys = async (): Promise<number> =>
    Number(/^etcd_debugging_mvcc_keys_total (\S+)/m.exec(await (await fetch(`${server.url}/metrics`)).text())![1])
  const revision = 1 + KEYS / PER_TXN

  await indexedKeys()
  // Each repetition walks over the deleted keys again, so the entry stays half applied for seconds.
  const half = { request_delete_range: { ...ALL, range_end: Buffer.from('k/3') } }
  const success = [...Array.from({ length: PER_TXN - 1 }, () => half), { request_delete_range: ALL }]
  const deleting = client.call('KV/Txn', { success }).catch(() => undefined)
  while ((await indexedKeys()) === KEYS);
  const [seen, health] = await Promise.all([count(client, true), fetch(`${server.url}/health`)])
  const left = await indexedKeys()
  await server.kill()
  await deleting
  t.ok(left > 0, `killed with ${left} keys left`)
  t.equal(seen, `${KEYS} keys at ${revision}`)
  t.equal(health.status, 200)

  await server.restart()
  t.equal(await count(workbench.own(new GrpcClient(server.endpoint)), false), `0 keys at ${revision + 1}`)
})
