// A member whose key index outgrows its memory: it refuses new keys, restarts, and lets an operator free memory.
import { join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.js'
import { GrpcClient } from '../../support/grpc-client.js'
import type { DeleteRangeResponse } from '../../support/messages.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

const RESOURCE_EXHAUSTED = 8
/** Long keys fill the index with few requests. */
const keyOf = (i: number): Buffer => Buffer.from(`key/${i}/`.padEnd(4000, 'x'))

t.setTimeout(180_000)

await t.test('a full key index refuses new keys and nothing else', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const start = async (limit: string, nodeOptions = '') => {
    const env = { ...cleanEnvironment(), ETCD_QUORATE_MEMORY_LIMIT: limit, NODE_OPTIONS: nodeOptions }
    const server = await workbench.start('quorate', { dataDir, env })
    return { server, client: workbench.own(new GrpcClient(server.endpoint)) }
  }

  const first = await start('256Mi')
  let keys = 0
  for (; ; keys += 100) {
    const success = Array.from({ length: 100 }, (_, i) => ({ request_put: { key: keyOf(keys + i) } }))
    const outcome = await first.client.attempt('KV/Txn', { success })
    if (outcome.ok && keys < 60_000) continue
    t.match(outcome, {
      failure: { code: RESOURCE_EXHAUSTED, details: /no memory for new keys.*: the key index takes/ },
    })
    break
  }
  t.ok(keys >= 10_000, `after ${keys} keys`)
  // The log comes through a pipe, and may arrive after the response.
  await waitFor('the line about the limit', () => first.server.log.includes('has reached its memory limit'))
  t.match(first.server.log, /nears its memory limit[^]*has reached its memory limit/)
  await first.client.call('KV/Put', { key: keyOf(0), value: Buffer.from('updated') })
  const metrics = await (await fetch(`${first.server.url}/metrics`)).text()
  t.match(metrics, /^quorate_memory_key_index_ratio 1\./m)
  t.match(metrics, /^quorate_memory_refused_writes_total 1$/m)
  await first.server.terminate()

  await t.rejects(
    start('256Mi', '--max-old-space-size=40'),
    /not enough memory for the key index of this store: V8's heap needs about \d+MiB/,
    'a store that cannot fit names what it needs',
  )

  const { client } = await start('192Mi')
  const put = (): Promise<{ ok: boolean }> => client.attempt('KV/Put', { key: Buffer.from('new') })
  t.match(await put(), { failure: { code: RESOURCE_EXHAUSTED } }, 'a store beyond its share starts')
  const range = { key: Buffer.from('key/'), range_end: Buffer.from('key/7') }
  const { header } = await client.call<DeleteRangeResponse>('KV/DeleteRange', range)
  await client.call('KV/Compact', { revision: header.revision, physical: true })
  await waitFor('memory for a new key', async () => (await put()).ok)
})
