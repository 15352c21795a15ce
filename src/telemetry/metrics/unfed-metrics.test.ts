import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { format, resolveConfig } from 'prettier'
import t from 'tap'
import { STANDARD_METRICS } from './standard-metrics.ts'
import { METRICS_MARKER, metricsDocs, unusedMetricReason } from './unfed-metrics.ts'

t.test('every reason belongs to an existing metric', async (t) => {
  const listed = metricsDocs()
    .split('\n')
    .flatMap((item) => item.replace(/.*: |`/g, '').split(', '))
  const unfed = [...STANDARD_METRICS.keys()].filter((name) => unusedMetricReason(name) !== undefined)
  t.strictSame(listed.sort(), unfed.sort())
  t.equal(unusedMetricReason('etcd_mvcc_put_total'), undefined)
  t.match(unusedMetricReason('etcd_grpc_proxy_cache_hits_total'), /another program/)
  t.equal(unusedMetricReason('etcd_network_peer_sent_bytes_total'), undefined)
})

t.test('docs/reference/metrics.md lists the metrics that stay at zero', async (t) => {
  const path = join(import.meta.dirname, '../../../docs/reference/metrics.md')
  const text = readFileSync(path, 'utf8')
  const parts = text.split(METRICS_MARKER)
  t.equal(parts.length, 3, 'two markers')
  const generated = [parts[0], `\n\n${metricsDocs()}\n\n`, parts[2]].join(METRICS_MARKER)
  const expected = await format(generated, { ...(await resolveConfig(path)), filepath: path })
  if (process.env['GENERATE'] === '1') writeFileSync(path, expected)
  else t.equal(text, expected, 'npm run generate rewrites it')
})
