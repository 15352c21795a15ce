import { memoryUsage, versions } from 'node:process'
import t from 'tap'
import { lacks } from '#support/host/platform.ts'
import { metricIn, stillLoop } from '#support/metrics.ts'
import { MetricsRegistry } from './metrics-registry.ts'
import { addProcessMetrics, addThreadMetrics, virtualBytes } from './process-metrics.ts'

const ZEROS = JSON.stringify(Array.from({ length: 10_000 }, () => 0))

t.test('process metrics have plausible values', async (t) => {
  const registry = new MetricsRegistry()
  const process = addProcessMetrics(
    registry,
    { memoryUsage, openFileCount: () => 5, openFileLimit: () => 20 },
    stillLoop,
  )
  const text = registry.render()
  process.close()
  const valueOf = (series: string): number => metricIn(text, series)
  t.ok(valueOf('process_resident_memory_bytes') > 10e6)
  await t.test('virtual memory', { skip: lacks.proc }, async (t) => {
    t.ok(valueOf('process_virtual_memory_bytes') >= valueOf('process_resident_memory_bytes'))
  })
  t.ok(valueOf('process_virtual_memory_max_bytes') >= valueOf('process_virtual_memory_bytes'))
  // A machine may not count them.
  for (const name of ['process_network_receive_bytes_total', 'process_network_transmit_bytes_total'])
    t.ok(valueOf(name) >= 0, name)
  t.ok(valueOf('process_cpu_seconds_total') > 0)
  t.ok(Math.abs(valueOf('process_start_time_seconds') - performance.timeOrigin / 1000) < 600)
  t.same(['process_open_fds', 'os_fd_used', 'process_max_fds', 'os_fd_limit'].map(valueOf), [5, 5, 20, 20])
  t.ok(valueOf('nodejs_heap_size_used_bytes') > 1e6)
  t.ok(valueOf('nodejs_heap_size_total_bytes') > 1e6)
  t.ok(valueOf('nodejs_external_memory_bytes') > 0)
  t.equal(valueOf(`nodejs_version_info{version="v${versions.node}"}`), 1)
})

t.test('garbage collections are counted', async (t) => {
  const registry = new MetricsRegistry(new Map())
  const process = addProcessMetrics(
    registry,
    { memoryUsage, openFileCount: () => 5, openFileLimit: () => 20 },
    stillLoop,
  )
  t.teardown(() => process.close())
  const collections = (): number => metricIn(registry.render(), 'nodejs_gc_duration_seconds_count')
  // Each round leaves at least 4 MB of garbage, and no young generation holds all of it.
  for (let round = 0; round < 500 && collections() === 0; round++) {
    for (let i = 0; i < 100; i++) JSON.parse(ZEROS)
    await new Promise((resolve) => setImmediate(resolve))
  }
  t.ok(collections() > 0)
})

t.test('the delay of the event loop has quantiles per period, and totals', async (t) => {
  const registry = new MetricsRegistry()
  let resets = 0
  const delay = {
    ...stillLoop,
    count: 1000,
    meanSeconds: 0.001,
    maxSeconds: 0.5,
    quantileSeconds: (share: number) => (delay.count === 1000 ? share / 100 : 0),
    reset: () => {
      resets++
      delay.count = 10
      delay.maxSeconds = 0
    },
  }
  const process = addProcessMetrics(registry, { memoryUsage, openFileCount: () => 5, openFileLimit: () => 20 }, delay)
  t.teardown(() => process.close())
  const name = 'quorate_event_loop_delay_seconds'
  const first = registry.render()
  t.ok(first.includes(`# TYPE ${name} summary\n`))
  for (const line of [
    `${name}{quantile="0.5"} 0.005`,
    `${name}{quantile="0.999"} 0.00999`,
    `${name}{quantile="1"} 0.5`,
    `${name}_sum 1`,
    `${name}_count 1000`,
    'nodejs_eventloop_lag_mean_seconds 0.001',
    'nodejs_eventloop_lag_p50_seconds 0.005',
    `nodejs_eventloop_lag_p90_seconds ${0.9 / 100}`,
    `nodejs_eventloop_lag_p99_seconds ${0.99 / 100}`,
    'nodejs_eventloop_lag_max_seconds 0.5',
    'nodejs_eventloop_lag_samples 1000',
  ]) {
    t.ok(first.includes(`\n${line}\n`), line)
  }
  t.equal(resets, 1, 'a collection begins the next period')
  t.match(registry.render(), /_seconds_count 1010$/m)
})

t.test('the busy time of the thread is split by priority, and never falls', async (t) => {
  const registry = new MetricsRegistry()
  const spentMs = { large: 0, background: 0 }
  addThreadMetrics(registry, { spentMs })
  const read = (): number[] =>
    [...registry.render().matchAll(/^quorate_thread_busy_seconds_total\{priority="\w+"\} (.*)$/gm)].map(([, value]) =>
      Number(value),
    )
  await new Promise((resolve) => setImmediate(resolve))
  const [, , request] = read()
  t.ok(request! > 0 && request! <= process.uptime())
  Object.assign(spentMs, { large: 3e9, background: 2e9 })
  t.same(read(), [2e6, 3e6, request])
})

t.test('the address space is right with pages of 64 KiB', async (t) => {
  const files: Record<string, string> = { statm: '10 5 1', status: 'VmPeak:\t    704 kB\nVmSize:\t    640 kB\n' }
  t.equal(
    virtualBytes((name) => files[name]!),
    10 * 65_536,
  )
})
