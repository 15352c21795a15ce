// Values of /metrics after a known history, and the documented list of metrics that stay at zero.
import { existsSync, symlinkSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { unusedMetricReason } from '#src/telemetry/metrics/index.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { freePort } from '../../support/ports.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const scrape = async (url: string): Promise<Map<string, number>> => {
  const text = await new Promise<string>((resolve, reject) => {
    get(`${url}/metrics`, (response) => {
      let body = ''
      response.setEncoding('utf8').on('data', (part: string) => (body += part))
      response.on('end', () => resolve(body))
    }).on('error', reject)
  })
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), Number(line.slice(line.lastIndexOf(' ')))]))
}

const key = (name: string): Buffer => Buffer.from(name)

t.test('counts all events exactly', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(server.endpoint))
  const before = await scrape(server.url)
  const startSeconds = Math.floor(Date.now() / 1000)
  const watch = client.stream<{ events: unknown[] }>('Watch/Watch')
  watch.send({ create_request: { key: key('a') } })
  await watch.next()
  for (let i = 0; i < 3; i++) await client.call('KV/Put', { key: key('a'), value: key('12345') })
  await client.call('KV/Range', { key: key('a') })
  await client.call('KV/DeleteRange', { key: key('none') })
  const put = { request_put: { key: key('b'), value: key('1') } }
  const isNew = { key: key('b'), target: 'VERSION', result: 'EQUAL', version: 0 }
  await client.call('KV/Txn', { compare: [isNew], success: [put, { request_delete_range: { key: key('a') } }] })
  await client.call('KV/Txn', { success: [{ request_range: { key: key('a') } }, { request_range: { key: key('b') } }] })
  for (let events = 0; events < 4;) events += (await watch.next())?.events.length ?? 0
  await client.call('KV/Compact', { revision: 4, physical: true })
  await client.call('Maintenance/Alarm', { action: 1, memberID: '7', alarm: 1 })
  const after = await waitFor('the compaction', async () => {
    const found = await scrape(server.url)
    return found.get('etcd_debugging_mvcc_db_compaction_keys_total') !== 0 && found
  })
  const grown = (name: string): number => (after.get(name) ?? NaN) - (before.get(name) ?? NaN)
  for (const [name, by] of [
    ['etcd_mvcc_put_total', 4],
    ['etcd_mvcc_delete_total', 2],
    ['etcd_mvcc_range_total', 4],
    ['etcd_debugging_mvcc_range_total', 4],
    ['etcd_mvcc_txn_total', 2],
    ['etcd_debugging_mvcc_total_put_size_in_bytes', 20],
    ['etcd_debugging_mvcc_events_total', 4],
    ['etcd_debugging_mvcc_db_compaction_keys_total', 2],
    ['etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count', 1],
    ['etcd_debugging_mvcc_current_revision', 4],
    ['etcd_debugging_mvcc_watcher_total', 1],
  ] as const) {
    t.equal(grown(name), by, name)
  }
  const lastSeconds = after.get('etcd_debugging_mvcc_db_compaction_last') ?? 0
  t.ok(lastSeconds >= startSeconds && lastSeconds <= Date.now() / 1000 + 1, 'the time of the compaction')
  t.equal(after.get('etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="7"}'), 1)
  t.equal(after.get('etcd_cluster_version{cluster_version="3.7"}'), 1)
  t.equal(after.get('etcd_server_feature_enabled{name="FastLeaseKeepAlive",stage="BETA"}'), 1)
  t.equal(after.get('etcd_server_apply_duration_seconds_count{op="Put",success="true",version="v3"}'), 3)
  t.equal(after.get('etcd_server_request_duration_seconds_count{success="true",type="Put"}'), 3)
  t.equal(after.get('etcd_server_request_duration_seconds_count{success="true",type="ReadonlyTxn"}'), 1)
  await client.call('Maintenance/Alarm', { action: 2, memberID: '7', alarm: 1 })
  const cleared = await scrape(server.url)
  t.equal(cleared.get('etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="7"}'), 0)
  for (const [name, value] of after) {
    const base = name.replace(/\{.*$/, '').replace(/_(?:bucket|sum|count)$/, '')
    if (unusedMetricReason(base) !== undefined) t.equal(value, 0, `${name} is listed as staying at zero`)
  }
})

t.test('reports when the check of all values has finished, and log lines that a full disk has lost', async (t) => {
  const startedSeconds = Math.floor(Date.now() / 1000)
  const skip = !existsSync('/dev/full') && 'needs /dev/full'
  const workbench = new Workbench(t)
  const log = join(workbench.directory(), 'log')
  if (skip === false) symlinkSync('/dev/full', log)
  const server = await workbench.start('quorate', { flags: [`--log-outputs=stderr,${log}`, '--enable-log-rotation'] })
  await t.test('lost log lines', { skip }, async (t) => {
    t.ok((await scrape(server.url)).get('quorate_log_lines_dropped_total')! > 0)
  })
  const checkedSeconds = await waitFor('the first check', async () => {
    const seconds = (await scrape(server.url)).get('quorate_disk_values_checked_timestamp_seconds')
    return seconds === 0 ? undefined : seconds
  })
  t.ok(startedSeconds <= checkedSeconds && checkedSeconds <= Date.now() / 1000, `Unix time ${checkedSeconds}`)
})

t.test('callers cannot add series without bound', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(server.endpoint))
  const unusual = Array.from({ length: 40 }, (_, i) => `mine-${i}`)
  for (const version of ['mine-'.padEnd(65, 'x'), ...unusual, '3.5', 'mine-0'])
    await client.call('KV/Range', { key: key('a') }, { metadata: { 'client-api-version': version } })
  for (const path of ['mine-', 'readyz/mine-', 'livez?exclude=mine-', 'v3/kv/mine-'])
    await (await fetch(`${server.url}/${path}`)).text()
  const found = await scrape(server.url)
  const countOf = (version: string) =>
    found.get(`etcd_server_client_requests_total{client_api_version="${version}",type="unary"}`)
  t.same(['mine-0', 'other', '3.5'].map(countOf), [2, 9, 1])
  t.equal([...found.keys()].filter((name) => name.includes('mine-')).length, 32)
})

t.test('removed members and ended alarms leave a bounded number of series', async (t) => {
  const server = await new Workbench(t).start('quorate')
  const call = async (path: string, body: object): Promise<{ member?: { ID: string } }> => {
    const response = await fetch(`${server.url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
    return (await response.json()) as { member?: { ID: string } }
  }
  const seriesWith = async (text: string): Promise<string[]> =>
    [...(await scrape(server.url)).keys()].filter((series) => series.includes(text))

  const peerURLs = [`http://127.0.0.1:${await freePort()}`]
  const { ID } = (await call('cluster/member/add', { peerURLs, isLearner: true })).member!
  const label = `="${BigInt(ID).toString(16)}"`
  await waitFor('the series of the learner', async () => (await seriesWith(label)).length > 50)
  await call('cluster/member/remove', { ID })
  await waitFor('no series of the learner', async () => (await seriesWith(label)).length === 0)

  const ids = Array.from({ length: 70 }, (_, i) => String(i + 1))
  for (const action of ['ACTIVATE', 'DEACTIVATE']) {
    await Promise.all(ids.map((memberID) => call('maintenance/alarm', { action, memberID, alarm: 'NOSPACE' })))
    t.equal((await seriesWith('etcd_debugging_server_alarms')).length, action === 'ACTIVATE' ? 70 : 64)
  }
  t.same(await seriesWith(label), [], 'they do not come back')
})
