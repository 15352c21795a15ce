import t from 'tap'
import type { Index } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import type { Clock } from '../../env/index.ts'
import { etcdserverpb, raftpb } from '../../proto/index.ts'
import { RequestTraces, requestIdOf } from './request-traces.ts'
import type { Span, SpanContext } from './span.ts'
import { Tracer } from './tracer.ts'

const { InternalRaftRequest, InternalRaftRequestCodec, PutRequest, RequestHeader } = etcdserverpb

const entryOf = (index: number, id: bigint): raftpb.Entry => {
  const request = new InternalRaftRequest()
  request.header = new RequestHeader()
  request.header.id = id
  request.header.username = 'ann'
  request.put = new PutRequest()
  request.put.key = Buffer.from('k')
  const entry = new raftpb.Entry()
  entry.index = index as Index
  entry.data = InternalRaftRequestCodec.encode(request)
  return entry
}

const context = (id: number): SpanContext => ({
  traceId: new Uint8Array(16).fill(id),
  spanId: new Uint8Array(8).fill(id),
})

const world = () => {
  const time = { ms: 0 }
  const spans: Span[] = []
  const clock = { monotonicMs: () => time.ms, wallMs: () => time.ms } as Clock
  const random = { below: () => 0, uint64: () => 7n }
  const tracer = new Tracer({ clock, random, samplesPerMillion: 0, onEnded: (span) => spans.push(span) })
  const traces = new RequestTraces(tracer, 'a1', () => undefined)
  const apply = (entries: readonly raftpb.Entry[]): void => {
    traces.onBatch(entries)
    for (const { index } of entries) {
      time.ms++
      traces.onResult(index)
    }
  }
  const texts = (): string[] =>
    spans.splice(0).map(({ name, traceId, startMs, endMs }) => `${name} of ${traceId[0]}: ${startMs} to ${endMs}`)
  return { time, traces, apply, texts }
}

t.test('the traced request of a batch gets its own times, once', async (t) => {
  const { time, traces, apply, texts } = world()
  const entries = [entryOf(5, 50n), entryOf(6, 60n), entryOf(7, 70n)]
  traces.expect(60n, context(6), 1)
  time.ms = 2
  const written = Promise.resolve()
  traces.onAppend(entries, written)
  time.ms = 4
  await written
  t.same(texts(), ['wal_append of 6: 2 to 4'])
  time.ms = 10
  apply(entries)
  t.same(texts(), ['raft_commit of 6: 1 to 10', 'apply of 6: 11 to 12'])
  apply(entries)
  t.same(texts(), [])
})

t.test('only the proposing member has a commit span, and a failed write leaves its span open', async (t) => {
  const { traces, apply, texts } = world()
  traces.expect(1n, context(1))
  const failing = Promise.reject(new Error('disk'))
  traces.onAppend([entryOf(1, 1n)], failing)
  await failing.catch(() => undefined)
  apply([entryOf(1, 1n)])
  t.same(texts(), ['apply of 1: 0 to 1'])
})

t.test('forgets requests that never arrive', async (t) => {
  const { traces, apply, texts } = world()
  for (let id = 1n; id <= 5000n; id++) traces.expect(id, context(1))
  apply([entryOf(1, 1n)])
  t.same(texts(), [])
  apply([entryOf(2, 5000n)])
  t.equal(texts().length, 1)
})

t.test('finds the id of an entry without decoding it, and none in invalid entries', async (t) => {
  const { below } = seededRandom()
  for (let round = 0; round < 5000; round++) {
    const id = BigInt(below(2 ** 32)) * BigInt(below(2 ** 32))
    const { data } = entryOf(1, id)
    if (id !== 0n && requestIdOf(data) !== id) t.fail(`id ${id}`)
    const spoiled = Uint8Array.from(data)
    spoiled[below(data.length)] = below(256)
    requestIdOf(spoiled.subarray(0, below(data.length + 1)))
  }
  t.equal(requestIdOf(new Uint8Array()), undefined)
})
