import t from 'tap'
import { etcdserverpb } from '../../proto/index.ts'
import { bytes, make, recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { SlowTraceLogger } from './slow-trace-logger.ts'

const { CompactionRequest, CompactionResponse, PutRequest, PutResponse, RangeRequest, RangeResponse } = etcdserverpb
const { RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse } = etcdserverpb

const header = make(ResponseHeader, { revision: 9 })
const put = make(PutRequest, { key: bytes('k'), value: bytes('value') })
const range = make(RangeRequest, { key: bytes('a'), rangeEnd: bytes('b') })
const putOp = make(RequestOp, { requestPut: put })
const rangeOp = make(RequestOp, { requestRange: range })

/** Fields of the trace line for a call from 1000 to 1160 ms, whose apply or read began at `beganMs`. */
const traceOf = (request: object, response?: object, beganMs = 1150): Record<string, unknown> | undefined => {
  const clock = new HandClock({ startMs: 1000 })
  const { logger, lines } = recordingLogger()
  const random = { below: () => 77, uint64: () => 0n }
  const traces = new SlowTraceLogger({ clock, random, logger, applyBeganMs: () => beganMs, readBeganMs: () => beganMs })
  clock.tick(160)
  traces.write({ peer: '', startedMs: 1000, decodeRequest: () => request }, response, 160)
  const [line] = lines
  if (line !== undefined) matches(t, line, { level: 'info', message: 'trace' })
  return line?.fields
}

t.test('traces a slow write in the words of etcd', async (t) => {
  const fields = traceOf(put, make(PutResponse, { header }))
  t.same(Object.keys(fields ?? {}).join(' '), 'trace_id operation detail duration start end steps step_count')
  matches(t, fields, {
    trace_id: 77,
    operation: 'put',
    detail: '{key:k; req_size:10; response_revision:9; }',
    duration: '160ms',
    start: /:01\.000000(Z|[+-]\d{4})$/,
    end: /:01\.160000(Z|[+-]\d{4})$/,
    steps: ["'process raft request'  (duration: 150ms)"],
    step_count: 1,
  })
})

t.test('has the fields of each kind of request', async (t) => {
  const answered = (responses: number): object =>
    make(TxnResponse, { header, responses: Array.from({ length: responses }, () => new ResponseOp()) })
  const cases: [object, object | undefined, string, string][] = [
    [
      range,
      make(RangeResponse, { header, kvs: [bytes('x')] }),
      ...(['range', '{range_begin:a; range_end:b; response_count:1; response_revision:9; }'] as const),
    ],
    [range, undefined, 'range', '{range_begin:a; range_end:b; }'],
    [
      make(TxnRequest, { success: [rangeOp] }),
      answered(1),
      ...(['transaction', '{read_only:true; number_of_response:1; response_revision:9; }'] as const),
    ],
    [
      make(TxnRequest, { success: [rangeOp], failure: [putOp] }),
      answered(2),
      ...(['transaction', '{read_only:false; number_of_response:2; response_revision:9; }'] as const),
    ],
    [
      make(CompactionRequest, { revision: 5, physical: true }),
      make(CompactionResponse, { header }),
      ...(['compact', '{revision:5; response_revision:9; }'] as const),
    ],
  ]
  for (const [request, response, operation, detail] of cases)
    matches(t, traceOf(request, response), { operation, detail })
  t.equal(traceOf(put), undefined, 'writes that failed have none')
})

t.test('lists only the steps that took their share', async (t) => {
  const response = make(RangeResponse, { header })
  matches(t, traceOf(range, response, 1100), { step_count: 2 })
  matches(t, traceOf(range, response, 1000), { steps: ["'range keys'  (duration: 160ms)"] })
  matches(t, traceOf(range, response, 400), { steps: [], step_count: 0 })
})

t.test('a long barrier has both of its steps', async (t) => {
  const clock = new HandClock({ startMs: 1000 })
  const { logger, lines } = recordingLogger()
  const random = { below: () => 77, uint64: () => 0n }
  const traces = new SlowTraceLogger({ clock, random, logger, applyBeganMs: () => 0, readBeganMs: () => 0 })
  traces.writeBarrier({ startedMs: 5, confirmedMs: 125, endedMs: 125, index: 8 as never, appliedIndex: 9 as never })
  const steps = [
    "'read index received'  (duration: 120ms)",
    "'applied index is now lower than readState.Index'  (duration: 0s)",
  ]
  const operation = 'linearizableReadLoop'
  matches(t, lines, [
    { fields: { operation, detail: '{readStateIndex:8; appliedIndex:9; }', duration: '120ms', steps } },
  ])
})
