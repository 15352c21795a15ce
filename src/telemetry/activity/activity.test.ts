import t from 'tap'
import { keyOf } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { runStepsToEnd } from '../../core/mvcc/index.ts'
import type { MeasuredCall } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { etcdserverpb as pb, quoratepb } from '../../proto/index.ts'
import { activityReporter } from './activity-report.ts'
import { callKeyOf, clientNameOf } from './call-facts.ts'
import { CallSamples, SAMPLES_MAX } from './call-samples.ts'

const PUT = { service: 'etcdserverpb.KV', method: 'Put', kind: 'unary' } as const
const put = (key: string): pb.PutRequest => Object.assign(new pb.PutRequest(), { key: Buffer.from(key) })

function recorder() {
  const clock = new HandClock()
  const samples = new CallSamples(clock, seededRandom(1))
  const reporter = activityReporter({ clock, samples, *lagSteps() {}, memory: () => [], limits: () => [] })
  const counts = { decoded: 0 }
  const call = (agent: string, key: string, bytes = 100, tookMs = 1, failed = false): void => {
    const measured: MeasuredCall = {
      metadata: { get: () => agent },
      peer: `10.0.0.1:${counts.decoded}`,
      deadlineMs: undefined,
      identity: { kind: 'anonymous' },
      decodeRequest: () => (counts.decoded++, put(key)),
    }
    samples.record(PUT, measured, 1, bytes, tookMs, failed)
  }
  const report = (order = 0) =>
    runStepsToEnd(reporter(Object.assign(new quoratepb.ActivityRequest(), { depth: 2, limit: 10, order })))
  return { clock, samples, counts, call, report }
}

const rows = (loads: readonly quoratepb.Load[]) =>
  loads.map(({ client, key, calls, bytes, failed }) => [client?.agent, keyOf(key), calls, bytes, failed])

t.test('few calls are counted exactly, for ten seconds', async (t) => {
  const { clock, call, report } = recorder()
  for (let i = 0; i < 200; i++) call('a', `/x/y/${i % 2}`, 10, 1, i < 5)
  call('b', '/x/z/0', 5000, 80)
  const { total, clients, prefixes, keys, slowest } = report()
  matches(t, total, { calls: 201, bytes: 7000, microseconds: 280_000, failed: 5 })
  t.same(rows(clients), [
    ['a', '/x/y/', 200, 2000, 5],
    ['b', '/x/z/', 1, 5000, 0],
  ])
  t.same(
    prefixes.map(({ key }) => keyOf(key)),
    ['/x/y/', '/x/z/'],
  )
  t.same(
    keys.map(({ calls }) => calls),
    [100, 100, 1],
  )
  t.equal(report(quoratepb.ActivityOrder.BYTES).clients[0]!.client!.agent, 'b')
  matches(t, slowest[0], { client: { agent: 'b' }, method: 'Put', microseconds: 80_000 })
  for (let i = 0; i < 10; i++) clock.tick(1000)
  matches(t, report(), { total: { calls: 0 }, slowest: { 0: { ageMs: 10_000 } } })
  for (let i = 0; i < 110; i++) clock.tick(1000)
  t.same(report().slowest, [])
})

t.test('under load the estimates are close, one large call is kept, and few calls are decoded', async (t) => {
  const { clock, samples, counts, call, report } = recorder()
  const random = seededRandom(2)
  const exact = { flood: 0, hot: 0, other: 0 }
  for (let second = 0; second < 9; second++) {
    for (let i = 0; i < 50_000; i++) {
      const who = random.weighted([
        [70, 'flood'],
        [10, 'hot'],
        [20, 'other'],
      ] as const)
      exact[who]++
      call(who, who === 'hot' ? '/c/hot' : `/${who}/x/${second}-${i}`, 100 + random.below(400), 1 + random.fraction())
    }
    if (second === 3) call('lister', '/all/', 200_000_000, 900)
    clock.tick(1000)
  }
  const { clients, keys, slowest } = report()
  for (const { client, calls } of clients.slice(0, 3))
    t.ok(Math.abs(calls / exact[client!.agent as keyof typeof exact] - 1) < 0.2, `${client!.agent}: ${calls}`)
  t.same(
    clients.map(({ client }) => client!.agent),
    ['flood', 'other', 'hot', 'lister'],
  )
  t.same(rows(report(quoratepb.ActivityOrder.BYTES).clients)[0], ['lister', '/all/', 1, 200_000_000, 0])
  t.same(
    keys.map(({ key }) => keyOf(key)),
    ['/c/hot', '/all/'],
    'keys that were sampled by chance are not hot',
  )
  t.equal(slowest[0]!.client!.agent, 'lister')
  t.ok(counts.decoded < 0.04 * 450_000, `${counts.decoded} decoded`)
  t.ok(samples.window().periods.every(({ length }) => length <= SAMPLES_MAX))
})

t.test('names a client without its port, in bounded texts', async (t) => {
  const nameAt = (peer: string) =>
    clientNameOf(
      { metadata: { get: () => 'x'.repeat(9000) }, peer, commonName: 'cn', deadlineMs: undefined },
      { kind: 'user', name: 'u', authRevision: 1 },
    )
  t.same(nameAt('[::1]:5'), { user: 'u', certificate: 'cn', address: '::1', agent: 'x'.repeat(128) })
  t.same(
    ['1.2.3.4:5', '@'].map((peer) => nameAt(peer).address),
    ['1.2.3.4', '@'],
  )
})

t.test('a transaction counts for its first operation, and a range is not a hot key', async (t) => {
  const txn = (fields: Partial<pb.TxnRequest>) => Object.assign(new pb.TxnRequest(), fields)
  const op = (fields: Partial<pb.RequestOp>) => Object.assign(new pb.RequestOp(), fields)
  const compare = [Object.assign(new pb.Compare(), { key: Buffer.from('c') })]
  const requestRange = Object.assign(new pb.RangeRequest(), { key: Buffer.from('r'), rangeEnd: Buffer.from('s') })
  const requests = [
    txn({ compare, success: [op({ requestTxn: txn({ failure: [op({ requestPut: put('p') })] }) })] }),
    txn({ compare }),
    txn({}),
    requestRange,
    put('k'.repeat(5000)),
    undefined,
  ]
  t.same(
    requests.map(callKeyOf).map(({ key, isSingle }) => [key, isSingle]),
    [
      ['p', true],
      ['c', true],
      ['', false],
      ['r', false],
      ['k'.repeat(256), true],
      ['', false],
    ],
  )
})
