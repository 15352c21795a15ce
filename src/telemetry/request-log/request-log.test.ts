import t from 'tap'
import { Code, type Status } from '../../env/index.ts'
import { MetricsRegistry } from '../metrics/index.ts'
import { errors, etcdserverpb } from '../../proto/index.ts'
import { RequestLog } from './request-log.ts'
import { bytes, make, recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { containing, matches } from '#support/match.ts'

const { KVService, PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse } =
  etcdserverpb

const FAILED = { code: Code.unavailable, message: 'etcdserver: no leader' }

const isStatus = (answer: object): answer is Status => 'code' in answer

const world = (options: { debug?: boolean; lineMs?: number } = {}) => {
  const clock = new HandClock({ startMs: 1000 })
  const { logger, lines } = recordingLogger(options.debug)
  const metrics = new MetricsRegistry()
  let slowReads = 0
  const log = new RequestLog({
    clock,
    logger,
    metrics,
    warningUnaryMs: 300,
    warningApplyMs: 100,
    onSlowRead: () => slowReads++,
  })
  const service = KVService.name
  const watches = new Map(
    ['Range', 'Put', 'Txn'].map((method) => [method, log.watch({ service, method, kind: 'unary' })]),
  )
  let decoded = 0
  const call = (name: string, request: object, tookMs: number, answer?: object, endsNow = false): void => {
    const startedMs = clock.monotonicMs() - (endsNow ? tookMs : 0)
    const watcher = watches.get(name)!(request)
    if (!endsNow) clock.tick(tookMs)
    const decodeRequest = (): object => {
      decoded++
      clock.skip(options.lineMs ?? 0)
      return request
    }
    const status = answer === undefined ? FAILED : isStatus(answer) ? answer : undefined
    const response = status === undefined ? answer : undefined
    watcher.answered({ peer: '127.0.0.1:5', startedMs, decodeRequest }, response, status)
  }
  return { call, lines, decoded: () => decoded, render: () => metrics.render(), slowReads: () => slowReads }
}

const put = make(PutRequest, { key: bytes('k'), value: bytes('value') })
const rangeOp = make(RequestOp, { requestRange: make(RangeRequest, { key: bytes('k') }) })

t.test('fast calls are only counted, and their requests are not decoded again', async (t) => {
  const { call, lines, decoded, render } = world()
  const range = new RangeRequest()
  call('Range', range, 50, new RangeResponse())
  call('Range', range, 2)
  call('Put', put, 300, new PutResponse())
  t.same(lines, [])
  t.equal(decoded(), 0)
  const text = render()
  t.match(text, containing('etcd_server_request_duration_seconds_count{success="true",type="Range"} 1\n'))
  t.match(text, containing('etcd_server_request_duration_seconds_sum{success="true",type="Range"} 0.05\n'))
  t.match(text, containing('etcd_server_request_duration_seconds_count{success="false",type="Range"} 1\n'))
  t.notMatch(text, 'type="Put"', 'writes are measured where they are proposed')
})

t.test('does not count reads that were refused or, in transactions, have failed at the barrier', async (t) => {
  const { call, render } = world()
  const readTxn = make(TxnRequest, { success: [rangeOp] })
  for (const refusal of [errors.emptyKey, errors.invalidSortOption]) call('Range', new RangeRequest(), 1, refusal)
  for (const refusal of [errors.tooManyOps, errors.timeout]) call('Txn', readTxn, 1, refusal)
  t.notMatch(render(), 'etcd_server_request_duration_seconds_count')
  for (const refusal of [errors.timeout, errors.compacted]) call('Range', new RangeRequest(), 1, refusal)
  call('Txn', readTxn, 1, errors.futureRevision)
  t.match(render(), containing('etcd_server_request_duration_seconds_count{success="false",type="Range"} 2\n'))
  t.match(render(), containing('etcd_server_request_duration_seconds_count{success="false",type="ReadonlyTxn"} 1\n'))
})

t.test('reports a slow call with the counts of its kind', async (t) => {
  const txn = make(TxnRequest, { failure: [make(RequestOp, { requestPut: put }), rangeOp] })
  const cases: [string, object, object | undefined, object][] = [
    [
      'Put',
      put,
      new PutResponse(),
      {
        'request count': 1,
        'request size': 10,
        'response count': 0,
        'response size': 0,
        'request content': 'key:"k" value_size:5 ',
      },
    ],
    [
      'Range',
      make(RangeRequest, { key: bytes('k') }),
      make(RangeResponse, { count: 12, kvs: [bytes('xx')] }),
      {
        'request count': 0,
        'request size': 3,
        'response count': 12,
        'response size': 6,
        'request content': 'key:"k" ',
      },
    ],
    ['Txn', txn, new TxnResponse(), { 'request count': 2, 'response count': 0, 'response size': 0 }],
    [
      'Put',
      put,
      undefined,
      {
        'request count': -1,
        'request size': -1,
        'response count': -1,
        'response size': -1,
        'request content': '',
      },
    ],
  ]
  for (const [name, request, answer, fields] of cases) {
    const { call, lines } = world()
    call(name, request, 301, answer)
    const stats = lines.find(({ message }) => message === 'request stats')
    matches(t, stats, {
      level: 'warn',
      fields: {
        'start time': '2030-01-01T00:00:01.000Z',
        'time spent': '301ms',
        remote: '127.0.0.1:5',
        'response type': `/etcdserverpb.KV/${name}`,
        ...fields,
      },
    })
  }
})

t.test('reports every call if debug lines are enabled', async (t) => {
  const { call, lines } = world({ debug: true })
  call('Put', put, 1, new PutResponse())
  matches(t, lines, [{ level: 'debug', message: 'request stats', fields: { 'time spent': '1ms' } }])
})

t.test('slow reads count as slow applies; slow writes are reported where they are applied', async (t) => {
  const { call, lines, slowReads, render } = world()
  const range = make(RangeRequest, { key: bytes('k') })
  call('Range', range, 100, new RangeResponse())
  call('Put', put, 150, new PutResponse())
  t.same(lines, [])
  call('Range', range, 101, make(RangeResponse, { kvs: [bytes('a'), bytes('b')] }))
  const readTxn = make(TxnRequest, { success: [rangeOp] })
  const readAnswer = make(TxnResponse, {
    responses: [make(etcdserverpb.ResponseOp, { responseRange: make(RangeResponse, { kvs: [bytes('a')] }) })],
  })
  call('Txn', readTxn, 120, readAnswer)
  call('Range', range, 200)
  matches(t, lines, [
    {
      level: 'warn',
      message: 'apply request took too long',
      fields: {
        took: '101ms',
        'expected-duration': '100ms',
        prefix: 'read-only range ',
        request: 'key:"k" ',
        response: 'range_response_count:2 size:6',
      },
    },
    { fields: { took: '120ms', prefix: 'read-only txn ', response: 'responses:<range_response_count:1> size:7' } },
    { fields: { prefix: 'read-only range ', response: '', error: 'etcdserver: no leader' } },
  ])
  t.equal(slowReads(), 3)
  t.match(render(), containing('etcd_server_request_duration_seconds_count{success="true",type="ReadonlyTxn"} 1\n'))
  t.notMatch(render(), /type="Txn",success="true"} [1-9]/)
})

t.test('a flood of slow calls is counted whole, and logged ten times a second', async (t) => {
  const flood = (debug: boolean) => {
    const { call, lines, decoded, slowReads } = world({ debug })
    for (let i = 0; i < 50; i++) call('Range', new RangeRequest(), 400, new RangeResponse(), true)
    const logged = lines.length
    call('Range', new RangeRequest(), 400, new RangeResponse())
    return { logged, later: lines.length - logged, decoded: decoded(), slowReads: slowReads() }
  }
  t.same(flood(false), { logged: 20, later: 2, decoded: 22, slowReads: 51 })
  t.same(flood(true), { logged: 100, later: 2, decoded: 102, slowReads: 51 })
})

t.test('a flood of lines that are slow to write leaves the time to the calls', async (t) => {
  const { call, lines } = world({ lineMs: 50 })
  for (let i = 0; i < 1000; i++) {
    call('Put', put, 10, new PutResponse())
    call('Put', put, 400, new PutResponse(), true)
  }
  t.ok(lines.length > 5 && lines.length < 20, `${lines.length} lines in 10 s`)
})
