// Distributed tracing, as a collector receives it.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Metadata, status } from '@grpc/grpc-js'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { EXPORT_LIMITS, SpanExporter } from '#src/telemetry/tracing/exporter.ts'
import { Span } from '#src/telemetry/tracing/span.ts'
import { STEADY_LEADER, type Cluster, type ClusterMember } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { type CollectedSpan, TraceCollector } from '../../support/trace-collector.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const random = seededRandom()

/** Clocks of processes on one machine agree to about a millisecond. */
const SKEW_MS = 3

const flagsFor = (address: string, samplesPerMillion: number): string[] => [
  '--enable-distributed-tracing',
  `--distributed-tracing-address=${address}`,
  `--distributed-tracing-sampling-rate=${samplesPerMillion}`,
]

const clientTrace = (flags = '01') => {
  const [traceId, spanId] = [random.bytes(16).toString('hex'), random.bytes(8).toString('hex')]
  return { traceId, spanId, metadata: { traceparent: `00-${traceId}-${spanId}-${flags}` } }
}

const named = (spans: readonly CollectedSpan[], name: string): CollectedSpan[] =>
  spans.filter((span) => span.name === name)

const PUT = { key: Buffer.from('k'), value: Buffer.from('v') }

/** While the others are paused, nothing is committed and no read continues. */
const slowCalls = async (t: Test, leader: ClusterMember, { members }: Cluster): Promise<void> => {
  const others = members.filter((member) => member !== leader)
  const started = async (method: string): Promise<string | undefined> =>
    (await (await fetch(`${leader.clientUrl}/metrics`)).text())
      .split('\n')
      .find((line) => line.startsWith(`grpc_server_started_total{grpc_method="${method}"`))
  const slowly = async (method: string): Promise<void> => {
    const before = await started(method)
    for (const member of others) member.pause()
    const answer = leader.client.call(`KV/${method}`, PUT)
    await waitFor('the arrival of the call', async () => (await started(method)) !== before)
    // Calls of more than 100 ms are logged.
    await delay(150)
    for (const member of others) member.resume()
    await answer
  }
  await slowly('Put')
  await slowly('Range')
  const lines = (): Record<string, unknown>[] =>
    leader.log
      .split('\n')
      .flatMap((line) => (line.includes('"msg":"trace"') ? [JSON.parse(line) as Record<string, unknown>] : []))
  const of = (name: string): Promise<Record<string, unknown>> =>
    waitFor(`the line of ${name}`, () => lines().findLast(({ operation }) => operation === name))
  // A second step is listed only if it was slow too.
  matches(t, await of('put'), {
    detail: /^\{key:k; req_size:6; response_revision:4; \}$/,
    steps: { 0: /^'process raft request'/ },
  })
  matches(t, await of('range'), { detail: /response_count:1/, steps: { 0: /^'agreement among raft nodes before/ } })
  matches(t, await of('linearizableReadLoop'), { step_count: 2 })
}

t.test('a put is one trace across three members, whichever leads', async (t) => {
  const bench = new Workbench(t)
  const collector = await TraceCollector.start()
  t.teardown(() => collector.close())
  const cluster = await bench.startCluster({ size: 3, flags: [...STEADY_LEADER, ...flagsFor(collector.address, 0)] })
  const leader = await cluster.leader()
  // Followers announce traces to each other too, on links that a cluster can start without.
  const isLinked = ({ log }: { readonly log: string }): boolean => log.split('"stream-writer-type":"append"').length > 2
  await waitFor('all links', () => cluster.members.every(isLinked))
  const follower = cluster.members.find((member) => member !== leader)!
  const ids = await Promise.all(cluster.members.map(async (member) => BigInt(await member.id()).toString(16)))
  const calls = [follower, leader].map((served) => ({ served, ...clientTrace() }))
  for (const { served, metadata } of calls) await served.client.call('KV/Put', PUT, { metadata })
  for (const { served, traceId, spanId } of calls) {
    const isComplete = (spans: readonly CollectedSpan[]): boolean =>
      named(spans, 'apply').length >= 3 && named(spans, 'wal_append').length >= 3 && named(spans, 'put').length > 0
    const spans = await collector.trace(traceId, isComplete)
    const [call] = named(spans, 'etcdserverpb.KV/Put')
    const [put] = named(spans, 'put')
    matches(t, call, { parentId: spanId, kind: 2, resource: { 'service.name': 'etcd' }, failure: undefined })
    matches(t, call, { attributes: { 'rpc.response.status_code': 'OK', 'rpc.method': 'etcdserverpb.KV/Put' } })
    matches(t, put, { parentId: call!.spanId, kind: 1, attributes: { key: 'k' } })
    const below = spans.filter((span) => span !== call && span !== put)
    t.same(below.map(({ name }) => name).sort(), [
      ...['apply', 'apply', 'apply', 'raft_commit', 'wal_append', 'wal_append', 'wal_append'],
    ])
    for (const span of below) {
      t.equal(span.parentId, put!.spanId)
      t.ok(span.startMs >= call!.startMs - SKEW_MS && span.endMs >= span.startMs, `${span.name} has its time`)
    }
    for (const name of ['apply', 'wal_append']) {
      t.same(
        named(spans, name)
          .map(({ attributes }) => attributes.member_id)
          .sort(),
        [...ids].sort(),
        name,
      )
    }
    const [commit] = named(spans, 'raft_commit')
    const here = named(spans, 'apply').find(({ attributes }) => attributes.member_id === commit!.attributes.member_id)
    t.equal(commit!.attributes.member_id, BigInt(await served.id()).toString(16), 'the member that serves the call')
    t.ok(commit!.endMs <= here!.startMs + 0.01 && here!.endMs <= call!.endMs + 0.01, 'committed, applied, responded')
  }
  await slowCalls(t, leader, cluster)
})

t.test('the client decides about its traces, and the sampling rate about all others', async (t) => {
  const bench = new Workbench(t)
  const collector = await TraceCollector.start()
  t.teardown(() => collector.close())
  const flags = (rate: number): string[] => [
    ...flagsFor(collector.address, rate),
    ...['--distributed-tracing-service-name=store', `--distributed-tracing-instance-id=rate-${rate}`],
  ]
  const [none, all] = await Promise.all([
    bench.start('quorate', { flags: flags(0) }),
    bench.start('quorate', { flags: flags(1_000_000) }),
  ])
  const unwanted = clientTrace('00')
  const wanted = clientTrace()
  for (const { endpoint } of [none, all]) {
    const client = new GrpcClient(endpoint)
    t.teardown(() => client.close())
    await client.call('KV/Put', PUT)
    await client.call('KV/Put', PUT, { metadata: unwanted.metadata })
    await client.attempt('KV/Range', { key: Buffer.alloc(0) }, { metadata: wanted.metadata })
    // The lock service calls others on behalf of its call.
    await client.call('v3lockpb.Lock/Lock', { name: Buffer.from('lock') }, { metadata: { traceparent: 'nonsense' } })
  }
  // Waiting spans are sent before a server ends.
  await Promise.all([none.terminate(), all.terminate()])
  const of = (instance: string): CollectedSpan[] =>
    collector.spans.filter(({ resource }) => resource['service.instance.id'] === instance)
  t.same([...new Set(of('rate-0').map(({ traceId }) => traceId))], [wanted.traceId])
  matches(t, of('rate-0')[0]?.resource, { 'service.name': 'store' })
  matches(t, named(of('rate-0'), 'etcdserverpb.KV/Range')[0]?.attributes, {
    'rpc.response.status_code': 'INVALID_ARGUMENT',
  })
  t.notOk(of('rate-1000000').some(({ traceId }) => traceId === unwanted.traceId))
  matches(t, named(of('rate-1000000'), 'etcdserverpb.KV/Put')[0], { parentId: '' })
  const [lock] = named(of('rate-1000000'), 'v3lockpb.Lock/Lock')
  const inner = of('rate-1000000').filter(({ parentId }) => parentId === lock?.spanId)
  t.ok(
    inner.some(({ name }) => name === 'etcdserverpb.KV/Txn'),
    'calls within a call are part of its trace',
  )
})

t.test('an unreachable collector causes one log line', async (t) => {
  const bench = new Workbench(t)
  const server = await bench.start('quorate', { flags: flagsFor(`127.0.0.1:${await freePort()}`, 1_000_000) })
  const client = new GrpcClient(server.endpoint)
  t.teardown(() => client.close())
  const failure = 'failed to send traces to the collector'
  await client.call('KV/Put', PUT)
  await waitFor('the line', () => server.log.includes(failure))
  for (let i = 0; i < 20; i++) await client.call('KV/Put', PUT)
  t.not((await server.terminate()).signal, 'SIGKILL')
  t.equal(server.log.split(failure).length, 2)
})

t.test('spans wait for a collector, within the limit', async (t) => {
  const port = await freePort()
  const clock = new HandClock()
  const { logger, lines } = recordingLogger()
  const address = `127.0.0.1:${port}`
  const exporter = new SpanExporter({ address, clock, logger, resource: [], scope: { name: 's', version: '1' } })
  const span = (): Span => new Span(new Uint8Array(16).fill(1), new Uint8Array(8).fill(2), undefined, 'x', 1, 5, [])
  for (let i = 0; i < EXPORT_LIMITS.queue + 5; i++) exporter.add(span())
  clock.tick(EXPORT_LIMITS.delayMs)
  await waitFor('the line', () => lines.length > 0)
  const collector = await TraceCollector.start(port)
  t.teardown(() => collector.close())
  // Each batch is sent by a timer, which is set when the previous one was accepted.
  await waitFor('all spans', () => {
    clock.tick(EXPORT_LIMITS.retryMs)
    return collector.spans.length >= EXPORT_LIMITS.queue
  })
  t.equal(collector.spans.length, EXPORT_LIMITS.queue)
  matches(t, lines, [{ level: 'warn', fields: { address } }])
  exporter.add(span())
  await exporter.close()
  t.equal(collector.spans.length, EXPORT_LIMITS.queue + 1, 'the last one leaves while it closes')
})

/** google.rpc.Status with a RetryInfo of so many seconds. */
const retryInfo = (seconds: number): Metadata => {
  const nested = (field: number, content: Uint8Array): Buffer =>
    Buffer.concat([Buffer.from([(field << 3) | 2, content.length]), content])
  const type = nested(1, Buffer.from('type.googleapis.com/google.rpc.RetryInfo'))
  const info = Buffer.concat([type, nested(2, nested(1, Buffer.from([1 << 3, seconds])))])
  const metadata = new Metadata()
  metadata.set('grpc-status-details-bin', Buffer.concat([Buffer.from([1 << 3, 8]), nested(3, info)]))
  return metadata
}

t.test(
  'an exhausted collector gets spans again only if it names a retry delay, and large batches are split',
  async (t) => {
    const collector = await TraceCollector.start()
    t.teardown(() => collector.close())
    const clock = new HandClock()
    const { logger, lines } = recordingLogger()
    const { address } = collector
    const exporter = new SpanExporter({ address, clock, logger, resource: [], scope: { name: 's', version: '1' } })
    t.teardown(() => exporter.close())
    let asked: number[] = []
    const exhausted = { code: status.RESOURCE_EXHAUSTED }
    const add = (name: string): void =>
      exporter.add(new Span(new Uint8Array(16).fill(1), new Uint8Array(8).fill(2), undefined, name, 1, 5, []))
    const send = async (name: string, count: number, refuse: TraceCollector['refuse']): Promise<void> => {
      asked = []
      collector.refuse = (spans) => (asked.push(spans), refuse(spans))
      for (let i = 0; i < count; i++) add(name)
      // The exporter may still be busy with the response to the previous request.
      await waitFor('a request', () => {
        if (asked.length === 0) clock.tick(EXPORT_LIMITS.delayMs)
        return asked.length > 0
      })
    }
    const namesOf = (): string[] => collector.spans.map(({ name }) => name)
    /** The exporter logs the first of a series of failures, and sets its timer in the same turn. */
    const failures = (count: number): Promise<boolean> => waitFor('the failure', () => lines.length === count)

    await send('dropped', 3, () => exhausted)
    await failures(1)
    t.equal(clock.timers, 0, 'nothing waits')
    await send('taken', 2, () => undefined)
    await waitFor('the spans behind it', () => collector.spans.length === 2)
    t.same(namesOf(), ['taken', 'taken'])

    await send('later', 1, () => (asked.length === 1 ? { ...exhausted, metadata: retryInfo(30) } : undefined))
    await failures(2)
    clock.tick(29_000)
    add('meanwhile')
    clock.tick(1_000)
    await waitFor('the second try', () => namesOf().includes('later'))
    t.same(asked, [1, 2], 'the second try began after the last span was added')

    const details = 'grpc: received message larger than max (5000000 vs. 4194304)'
    await send('large', 8, (spans) => (spans > 3 ? { ...exhausted, details } : undefined))
    await waitFor('all parts', () => {
      clock.tick(EXPORT_LIMITS.delayMs)
      return namesOf().filter((name) => name === 'large').length === 8
    })
    t.same(asked, [8, 4, 2, 2, 2, 2])
    await send('too large', 1, () => ({ ...exhausted, details }))
    await failures(4)
    t.equal(clock.timers, 0)
  },
)

t.test('without the flag no tracing code runs', async (t) => {
  // The bundler wraps a module in a function `init_...`, which each importer calls.
  const script = readFileSync(join(repositoryRoot, 'bundle/server.cjs'), 'utf8').replace(/\\?\n/g, '')
  const [, init] = /(\w+)=__esm\(\{"src\/telemetry\/tracing\/index\.ts"/.exec(script) ?? []
  const [before, ...after] = script.split(`${init}()`)
  t.equal(after.length, 1)
  t.match(before!.slice(-80), /Tracing.*=await /)
})
