import t from 'tap'
import { type MethodInfo, type Status, type StreamHandler } from '../../env/index.ts'
import { etcdserverpb, healthpb } from '../../proto/index.ts'
import type { AdapterStreamCall, AdapterUnaryCall } from '../invoker/index.ts'
import { REDIRECT, Redirector } from './redirector.ts'
import { make } from '#support/api/grpc.ts'
import { HandClock } from '#support/env.ts'

const { AuthenticateRequest, LeaseGrantRequest, PutRequest, RangeRequest, StatusRequest } = etcdserverpb
const GO = { 'user-agent': 'kube-apiserver grpc-go/1.70.0', 'client-api-version': '3.6.0' }

class Call {
  readonly metadata
  readonly via
  bufferedBytes = 0
  hasMoreToSend = false
  /** Whether the invoker would pass the call to its service. */
  isExecuted = true
  status: Status | undefined

  constructor(fields: Record<string, string> = GO, via?: 'gateway' | 'process') {
    this.metadata = { get: (name: string) => fields[name] }
    this.via = via
  }

  get canceled(): boolean {
    return this.status !== undefined
  }

  fail(status: Status): void {
    this.status = status
  }
}

function setUp(redirectsGoClients = true) {
  const [member, clock] = [{ isolation: undefined as 'links' | 'disk' | undefined }, new HandClock()]
  const logger = { info: () => undefined, warn: () => undefined } as never
  const redirected = { inc: () => undefined }
  const redirector = new Redirector({ member, clock, logger, heartbeatMs: 500, redirected, redirectsGoClients }).open()
  const info = (path: string): MethodInfo => ({
    service: path.split('/')[0]!,
    method: path.split('/')[1]!,
    kind: 'unary',
  })
  const unary = (method: string, request: object, call = new Call()): Call => {
    const path = method.includes('/') ? method : `etcdserverpb/${method}`
    call.isExecuted = !redirector.refuses(info(path), request, call as unknown as AdapterUnaryCall)
    return call
  }
  const stream = (service: string, call = new Call()): Call => {
    const abort = (status: Status): void => {
      call.fail(status)
      redirector.onClosed(invoked)
    }
    const invoked = Object.assign(call, { abort }) as unknown as AdapterStreamCall
    const handler = { hasMoreToSend: () => call.hasMoreToSend } as StreamHandler<unknown>
    redirector.onOpened(info(`etcdserverpb.${service}/`), invoked, handler)
    return call
  }
  const isolate = (cause: 'links' | 'disk' = 'links'): Promise<void> => {
    member.isolation = cause
    return clock.advance(100)
  }
  return { member, clock, unary, stream, isolate }
}

const areRedirected = (calls: readonly Call[]): boolean[] => calls.map(({ status }) => status === REDIRECT)

t.test('of the calls that wait, only those are redirected that may be executed twice', async (t) => {
  const { unary, isolate } = setUp()
  const calls = [
    unary('Range', new RangeRequest()),
    unary('Authenticate', new AuthenticateRequest()),
    unary('Put', new PutRequest()),
    unary('LeaseGrant', new LeaseGrantRequest()),
    unary('Range', new RangeRequest(), new Call({})),
    unary('Txn', make(etcdserverpb.TxnRequest, { compare: [new etcdserverpb.Compare()] })),
  ]
  t.ok(calls.every(({ isExecuted }) => isExecuted))
  await isolate()
  t.same(areRedirected(calls), [true, true, false, false, false, true])
})

t.test('a new call is refused after a pause, and none once the quorum is back', async (t) => {
  const { member, clock, unary, isolate } = setUp()
  await isolate()
  const put = unary('Put', new PutRequest())
  member.isolation = undefined
  const later = unary('Put', new PutRequest())
  t.same([put.isExecuted, later.isExecuted], [false, true], 'a write that the client will repeat is not executed')
  await clock.advance(59)
  t.notOk(put.canceled)
  await clock.advance(1000)
  t.same(areRedirected([put, later]), [true, false])
})

t.test('calls that need no quorum, and those of other clients, are left alone', async (t) => {
  const { clock, unary, stream, isolate } = setUp()
  await isolate()
  const others = () => [
    new Call({ 'user-agent': GO['user-agent'] }),
    new Call({ ...GO, 'user-agent': 'grpc-python/1.60.0' }),
    new Call(GO, 'gateway'),
    new Call(GO, 'process'),
  ]
  const calls = [
    unary('Range', make(RangeRequest, { serializable: true })),
    unary('Txn', new etcdserverpb.TxnRequest()),
    unary('Status', new StatusRequest()),
    unary('grpc.health.v1.Health/Check', new healthpb.HealthCheckRequest()),
    stream('Maintenance'),
    stream('Watch', new Call({ ...GO, hasleader: 'true' })),
    ...others().map((call) => unary('Put', new PutRequest(), call)),
    ...others().map((call) => stream('Watch', call)),
  ]
  await clock.advance(5000)
  t.notOk(calls.some(({ canceled }) => canceled))
  t.ok(calls.every(({ isExecuted }) => isExecuted))
})

t.test('a stream ends once it has sent the history, and later ones stay for up to a second', async (t) => {
  const { clock, stream, isolate } = setUp()
  const calls = [
    stream('Watch'),
    stream('Lease', new Call({ ...GO, hasleader: 'true' })),
    stream('Watch'),
    stream('Watch'),
  ]
  calls[2]!.hasMoreToSend = true
  calls[3]!.bufferedBytes = 1
  await isolate()
  t.same(areRedirected(calls), [true, true, false, false])
  for (const call of calls) Object.assign(call, { hasMoreToSend: false, bufferedBytes: 0 })
  await clock.advance(60_000)
  t.same(areRedirected(calls), [true, true, true, true])
  const late = stream('Watch')
  await clock.advance(900)
  t.notOk(late.canceled)
  await clock.advance(100)
  t.equal(late.status, REDIRECT)
})

t.test('behind a stalled disk, a watch that requires a leader moves too', async (t) => {
  const { stream, isolate } = setUp()
  const watch = stream('Watch', new Call({ ...GO, hasleader: 'true' }))
  await isolate('disk')
  t.equal(watch.status, REDIRECT)
})

t.test('a RangeStream is refused quickly however long the isolation lasts, unless it reads', async (t) => {
  const { clock, stream, isolate } = setUp()
  await isolate('disk')
  await clock.advance(60_000)
  const calls = [stream('Watch'), stream('KV'), Object.assign(stream('KV'), { hasMoreToSend: true })]
  await clock.advance(100)
  t.same(areRedirected(calls), [false, true, false])
})

for (const hasFlag of [false, true]) {
  for (const cause of ['links', 'disk'] as const) {
    t.test(`our client is redirected only from a disk: flag ${hasFlag}, ${cause}`, async (t) => {
      const { clock, unary, stream, isolate } = setUp(hasFlag)
      const clients = () => [new Call({ 'quorate-has-choice': '1' }), new Call(), new Call({ hasleader: 'true' })]
      const streams = clients().map((call) => stream('Lease', call))
      await isolate(cause)
      const puts = clients().map((call) => unary('Put', new PutRequest(), call))
      await clock.advance(100)
      for (const calls of [streams, puts]) t.same(areRedirected(calls), [cause === 'disk', hasFlag, false])
    })
  }
}
