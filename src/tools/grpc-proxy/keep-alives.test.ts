import t from 'tap'
import type { LeaseId } from '../../base/index.ts'
import type { MemberLink, ResponseListener } from '../../env/index.ts'
import { errors, etcdserverpb } from '../../proto/index.ts'
import { HandClock } from '#support/env.ts'
import { KeepAliveProxy } from './keep-alives.ts'
import { PROXY_LIMITS } from './limits.ts'
import { Upstream } from './upstream.ts'

/** Renews on one call for each list of ids. The member's TTL counts its renewals. */
async function renew(calls: readonly (readonly number[])[]): Promise<string[][]> {
  async function* stream(
    _service: unknown,
    _method: unknown,
    first: object,
    _origin: unknown,
    onOpen: (send: (request: object) => void) => void,
  ) {
    const requests = [first]
    onOpen((request) => requests.push(request))
    for (const [i, request] of requests.entries()) yield { ...request, ttl: i }
  }
  const keepAlives = new KeepAliveProxy({ stream } as unknown as Upstream, new HandClock())
  const responsesTo = (ids: readonly number[]) =>
    new Promise<string[]>((resolve, fail) => {
      const got: string[] = []
      const call = { metadata: new Map<string, string>(), peer: '', deadlineMs: undefined, bufferedBytes: 0, fail }
      const handler = keepAlives.open({
        ...call,
        send: ({ id, ttl }) => got.push(`${id}:${ttl}`) > 0,
        end: () => resolve(got),
      })
      for (const id of ids) handler.onMessage({ id: BigInt(id) as LeaseId })
      handler.onHalfClose()
    })
  return Promise.all(calls.map(responsesTo))
}

t.test('requests behind a renewal under way share the next one, and get their responses in order', async (t) => {
  t.same(await renew([[7], [7, 8], [7, 7]]), [['7:0'], ['7:2', '8:1'], ['7:2', '7:2']])
})

t.test('renews more leases than the limit of renewals in flight', async (t) => {
  const ids = Array.from({ length: PROXY_LIMITS.renewals + 100 }, (_, i) => i)
  for (const got of await renew([ids, ids])) t.equal(got.map((text) => parseInt(text)).join(), ids.join())
})

t.test('20,000 renewals fit into one round trip, and a new stream repeats only those with a caller', async (t) => {
  const clock = new HandClock()
  const streams: { listener: ResponseListener; requests: number; windowBytes: number }[] = []
  const ignore = (): void => undefined
  const call: MemberLink['call'] = (_path, _headers, _bytesMax, listener) => {
    const stream = streams[streams.push({ listener, requests: 0, windowBytes: PROXY_LIMITS.windowBytes }) - 1]!
    const widen = (addedBytes: number) => (stream.windowBytes += addedBytes)
    return { write: () => stream.requests++, widen, hold: ignore, release: ignore, cancel: ignore }
  }
  const upstream = new Upstream({
    clock,
    logger: {} as never,
    linkTo: (endpoint) => ({ endpoint, failure: '', connect: () => true, call, close: ignore }),
    namespace: new Uint8Array(),
    sendBytesMax: Infinity,
    receiveBytesMax: Infinity,
  })
  upstream.links.use(['far'])
  const keepAlives = new KeepAliveProxy(upstream, clock)
  const client = { metadata: new Map<string, string>(), peer: '', deadlineMs: undefined, bufferedBytes: 0 }
  const handlers = [0, 1].map(() => keepAlives.open({ ...client, send: () => true, end: ignore, fail: ignore }))
  for (let i = 0; i < 20_000; i++) handlers[i % 2]!.onMessage({ id: BigInt(i) as LeaseId })
  const first = streams[0]!
  first.listener.onMessage(etcdserverpb.LeaseKeepAliveResponseCodec.encode(new etcdserverpb.LeaseKeepAliveResponse()))
  t.equal(first.requests, 20_000)
  t.ok(first.windowBytes > 20_000 * 60)

  handlers[0]!.onCancel('canceled')
  first.listener.onEnd(errors.stopped, true)
  await clock.settle()
  await clock.advance(100)
  t.equal(streams[1]!.requests, 10_000)
})
