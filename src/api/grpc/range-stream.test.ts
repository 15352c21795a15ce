import { ANONYMOUS } from '../../env/index.ts'
import t from 'tap'
import { errors, etcdserverpb, mvccpb } from '../../proto/index.ts'
import { RangeChunks, RangeStream, nextChunkKeys } from './range-stream.ts'
import { FakeMember, StreamProbe, bytes, make } from '#support/api/grpc.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const { RangeRequest } = etcdserverpb

const all = (fields: Partial<etcdserverpb.RangeRequest> = {}): etcdserverpb.RangeRequest =>
  make(RangeRequest, { key: bytes('\0'), rangeEnd: bytes('\0'), serializable: true, ...fields })

interface Running {
  readonly member: FakeMember
  readonly clock: HandClock
  readonly call: StreamProbe<etcdserverpb.RangeStreamResponse>
  readonly stream: RangeStream
}

function start(member: FakeMember, request: etcdserverpb.RangeRequest, room = Infinity, targetBytes = 1000): Running {
  const clock = new HandClock()
  const call = new StreamProbe<etcdserverpb.RangeStreamResponse>()
  call.room = room
  const stream = new RangeStream({ member, clock, requestBytesMax: targetBytes }, call, ANONYMOUS)
  stream.onMessage(request)
  stream.onHalfClose()
  return { member, clock, call, stream }
}

const filled = (keys: number, valueBytes = 1): FakeMember => {
  const member = new FakeMember()
  for (let i = 0; i < keys; i++) member.put(`k${String(i).padStart(4, '0')}`, 'v'.repeat(valueBytes))
  return member
}

const keysOf = (kvs: readonly Uint8Array[]): string[] =>
  kvs.map((kv) => Buffer.from(mvccpb.KeyValueCodec.decode(kv).key).toString())

/** Messages as the client decodes them. */
const received = ({ sent }: StreamProbe<etcdserverpb.RangeStreamResponse>): etcdserverpb.RangeResponse[] =>
  sent.map((message) => {
    const encoded = etcdserverpb.RangeStreamResponseCodec.encode(message)
    return etcdserverpb.RangeStreamResponseCodec.decode(encoded, 0, encoded.length).rangeResponse!
  })

/** Merges messages like protobuf: repeated fields are concatenated, the last scalar wins. */
function merged(call: StreamProbe<etcdserverpb.RangeStreamResponse>): etcdserverpb.RangeResponse {
  const result = new etcdserverpb.RangeResponse()
  for (const message of received(call)) {
    result.kvs.push(...message.kvs)
    if (message.header !== undefined) result.header = message.header
    if (message.more) result.more = true
    if (message.count !== 0) result.count = message.count
  }
  return result
}

function wholeRange(member: FakeMember, request: etcdserverpb.RangeRequest): etcdserverpb.RangeResponse {
  let answer: etcdserverpb.RangeResponse | undefined
  member.range(request, ANONYMOUS, { onResult: (r) => (answer = r), onFailed: () => undefined })
  answer!.header = member.completeHeader(answer!.header!, answer!.header!.revision)
  return answer!
}

t.test('sends 25 small pairs in chunks of growing size', async (t) => {
  const { call, clock, member } = start(filled(25), all())
  t.equal(call.sent.length, 1, 'the next piece waits for its turn')
  await clock.settle()
  t.same(
    received(call).map(({ kvs }) => kvs.length),
    [10, 15],
  )
  t.equal(call.ended, true)
  t.equal(call.status, undefined)
  const [first, last] = received(call)
  matches(t, first, { header: undefined, more: false, count: 0 })
  matches(t, last, { more: false, count: 25 })
  t.same(last!.header, member.header(26))
})

t.test('all messages together equal the response of Range', async (t) => {
  const member = filled(100, 30)
  member.remove('k0007')
  for (const fields of [
    {},
    { limit: 1 },
    { limit: 9 },
    { limit: 10 },
    { limit: 11 },
    { limit: 99 },
    { limit: 100 },
    { limit: -4 },
    { revision: 50 },
    { revision: 1 },
    { countOnly: true },
    { countOnly: true, limit: 3 },
    { key: bytes('k0003'), rangeEnd: bytes('') },
    { key: bytes('nothing'), rangeEnd: bytes('') },
    { key: bytes('k0050'), rangeEnd: bytes('k0020') },
    { key: bytes('k002'), rangeEnd: bytes('k003') },
    { sortOrder: 1 },
  ]) {
    const { call, clock } = start(member, all(fields))
    await clock.settle()
    t.same(merged(call), wholeRange(member, all(fields)), JSON.stringify(fields))
    t.equal(call.ended, true)
    t.equal(received(call).filter(({ header }) => header !== undefined).length, 1)
  }
})

t.test('sends a single message for a negative limit, and for count only', async (t) => {
  t.equal(start(filled(50), all({ limit: -1 })).call.sent.length, 1)
  const { call } = start(filled(50), all({ countOnly: true }))
  matches(t, received(call), [{ kvs: [], count: 50 }])
  t.equal(start(new FakeMember(), all()).call.sent.length, 1, 'and so does nothing at all')
})

t.test('does not show writes between chunks', async (t) => {
  const { call, clock, member } = start(filled(25), all())
  member.put('k0000a', 'new')
  member.put('k0020a', 'new')
  member.remove('k0024')
  await clock.settle()
  const result = merged(call)
  t.equal(result.kvs.length, 25)
  t.notOk(keysOf(result.kvs).includes('k0020a'))
  matches(t, result, { count: 25, header: { revision: 26 } })
})

t.test('responds to an older revision with the current one in the header', async (t) => {
  const { call, clock } = start(filled(25), all({ revision: 20 }))
  await clock.settle()
  matches(t, merged(call), { count: 19, header: { revision: 26 } })
})

t.test('a compaction beyond the revision ends the stream after partial data', async (t) => {
  const { call, clock, member } = start(filled(25), all())
  member.put('more', '')
  member.compactRevision = member.revision
  await clock.settle()
  t.equal(call.sent.length, 1)
  t.equal(call.status, errors.compacted)
})

t.test('refuses a revision that is compacted or in the future', async (t) => {
  const member = filled(5)
  member.compactRevision = 4
  t.equal(start(member, all({ revision: 3 })).call.status, errors.compacted)
  t.equal(start(member, all({ revision: 7 })).call.status, errors.futureRevision)
})

t.test('a serializable stream lets the member catch up with its revision', async (t) => {
  const member = filled(5)
  member.barriers = []
  const { call } = start(member, all({ revision: 7, serializable: true }))
  member.put('z', 'v')
  member.barriers.shift()?.onReady()
  t.same([call.sent.length, call.sent[0]?.rangeResponse?.count], [1, 6])
})

t.test('stops reading while the client does not accept messages', async (t) => {
  const { call, clock, member, stream } = start(filled(200), all(), 1)
  await clock.settle()
  t.equal(call.sent.length, 1)
  t.equal(member.reads.length, 1)
  call.room = 2
  stream.onDrain()
  await clock.settle()
  t.equal(call.sent.length, 3)
  call.room = Infinity
  stream.onDrain()
  await clock.settle()
  t.equal(merged(call).kvs.length, 200)
  t.equal(call.ended, true)
  stream.onDrain()
  t.equal(call.sent.length, member.reads.length, 'a drain after the end asks for nothing')
})

t.test('stops reading for a client that disconnected', async (t) => {
  const { clock, member, stream } = start(filled(200), all())
  stream.onCancel('canceled')
  await clock.settle()
  t.equal(member.reads.length, 1)
})

t.test('waits for one read barrier before the first chunk, unless serializable', async (t) => {
  const member = filled(25)
  member.barriers = []
  const { call, clock } = start(member, all({ serializable: false }))
  t.equal(member.reads.length, 0)
  t.equal(member.barriers.length, 1)
  member.barriers[0]!.onReady()
  await clock.settle()
  t.equal(member.barriers.length, 1)
  t.equal(merged(call).kvs.length, 25)
  member.barrierFailure = errors.timeout
  t.equal(start(member, all({ serializable: false })).call.status, errors.timeout)
})

t.test('refuses invalid requests before it reads', async (t) => {
  const member = filled(1)
  t.equal(start(member, all({ key: bytes('') })).call.status, errors.emptyKey)
  t.equal(start(member, all({ sortOrder: 2 })).call.status, errors.streamCustomSort)
  t.equal(start(member, all({ minModRevision: 3 })).call.status, errors.streamRevisionFilter)
  t.equal(member.reads.length, 0)
})

t.test('chunks double, halve and keep at least one key', async (t) => {
  const cases = [
    [10, 499, 20],
    [10, 500, 10],
    [10, 2000, 10],
    [10, 2001, 5],
    [1, 9999, 1],
    [3, 9999, 1],
  ] as const
  for (const [keys, sizeBytes, expected] of cases) t.equal(nextChunkKeys(keys, sizeBytes, 1000), expected)
})

t.test('sends an oversized value as a chunk of its own', async (t) => {
  const { call, clock } = start(filled(12, 4000), all(), Infinity, 1000)
  await clock.settle()
  t.same(
    received(call).map(({ kvs }) => kvs.length),
    [10, 2],
  )
  const long = start(filled(40, 4000), all(), Infinity, 1000)
  await long.clock.settle()
  t.same(
    received(long.call)
      .slice(0, 5)
      .map(({ kvs }) => kvs.length),
    [10, 5, 2, 1, 1],
  )
})

t.test('never exceeds the limit', async (t) => {
  const chunks = new RangeChunks(all({ limit: 25 }), 1_000_000)
  const member = filled(100)
  const limits: number[] = []
  while (!chunks.done) {
    const request = chunks.nextRequest()
    limits.push(request.limit)
    member.range(request, ANONYMOUS, { onResult: (r) => void chunks.take(r), onFailed: () => undefined })
  }
  t.same(limits, [10, 15])
})

t.test('another order than by key is read at once, and sent as the client accepts it', async (t) => {
  const request = all({ sortTarget: etcdserverpb.SortTarget.VALUE, limit: 150 })
  const { call, clock, member, stream } = start(filled(200, 30), request, 1)
  await clock.settle()
  t.equal(call.sent.length, 1)
  member.compactRevision = member.revision + 1
  call.room = Infinity
  stream.onDrain()
  await clock.settle()
  t.same(member.reads, [request], 'a compaction cannot come between')
  matches(t, merged(call), { kvs: { length: 150 }, count: 200, more: true, header: { revision: 201 } })
  t.ok(call.sent.length > 5 && call.ended)

  const left = start(filled(200, 30), request, 1)
  left.stream.onCancel('canceled')
  left.stream.onDrain()
  await left.clock.settle()
  t.equal(left.call.sent.length, 1)
})

t.test('may be redirected while it waits for its barrier, and not once it reads', async (t) => {
  const member = filled(25)
  let pass = (): void => undefined
  member.readBarrier = ({ onReady }) => void (pass = onReady)
  const { stream } = start(member, all({ serializable: false }))
  t.notOk(stream.hasMoreToSend())
  pass()
  t.ok(stream.hasMoreToSend())
})

t.test('the barrier learns that the client of a waiting stream has left', async (t) => {
  const member = new FakeMember()
  const waiters = (member.barriers = [] as NonNullable<FakeMember['barriers']>)
  const { stream } = start(member, all({ serializable: false }))
  t.equal(waiters[0]!.canceled, false)
  stream.onCancel('canceled')
  t.equal(waiters[0]!.canceled, true)
})
