import t from 'tap'
import { etcdserverpb } from '../../proto/index.ts'
import { EtcdError } from '../api.ts'
import { type FakeCluster, fakeCluster } from '#support/client/links.ts'
import { matches, rejects } from '#support/match.ts'

const { WatchService, WatchRequest } = etcdserverpb

const open = ({ channel }: FakeCluster, signal = new AbortController().signal) =>
  channel.stream(WatchService, WatchService.methods.watch, new WatchRequest(), { signal })

/** Resolves with the code of the error that ends the stream. */
const endOf = (stream: AsyncGenerator): Promise<unknown> =>
  stream.next().then(
    () => 'a response',
    (error: { code: string }) => error.code,
  )

t.test('the losers of a hedged read are canceled', async (t) => {
  const { members, client, timed } = fakeCluster()
  members[0].hang()
  members[1].hang()
  t.equal((await timed(client.get('a'))).ms, 400 + 800 + 1)
  t.strictSame(
    members.map(({ canceled }) => canceled),
    [['Range'], ['Range'], []],
  )
})

t.test('all attempts end with the signal of the caller', async (t) => {
  const { members, client, timed } = fakeCluster()
  for (const member of members) member.hang()
  await rejects(t, timed(client.get('a', { timeoutMs: 500 })), { code: 'DEADLINE_EXCEEDED' })
  t.strictSame(
    members.map(({ canceled }) => canceled),
    [['Range'], ['Range'], []],
  )
})

t.test('a large read stays with a member that responds to probes', async (t) => {
  const { members, client, timed } = fakeCluster()
  members[0].delayMs = (method) => (method === 'Range' ? 5000 : 1)
  t.equal((await timed(client.getPrefix('a'))).ms, 5000)
  t.equal((await timed(client.count('a'))).ms, 5000)
  t.strictSame([members[1].calls, members[2].calls], [[], []])
})

t.test('a large read stays while its response arrives ahead of the probe', async (t) => {
  const { members, client, clock, timed } = fakeCluster()
  members[0].delayMs = () => 3000
  Object.assign(members[0], { received: () => clock.monotonicMs() })
  await timed(client.getPrefix('a'))
  t.strictSame(members[1].calls, [])
})

t.test('a large read leaves a member that hangs, also in the middle of the read', async (t) => {
  for (const afterMs of [0, 3000]) {
    const { members, client, clock, timed } = fakeCluster()
    members[0].delayMs = (method) => (method === 'Range' ? Infinity : 1)
    const read = client.getPrefix('a')
    await clock.advance(afterMs)
    members[0].hang()
    t.ok((await timed(read)).ms < 1000)
    t.ok(members[0].canceled.includes('Range'))
  }
})

t.test('streams move when a call finds their member hung', async (t) => {
  for (const call of ['get', 'put'] as const) {
    const cluster = fakeCluster()
    const { members, client, timed } = cluster
    const [read, unread] = [open(cluster), open(cluster)]
    await timed(Promise.all([read.next(), unread.next()]))
    members[0].hang()
    void (call === 'get' ? client.get('a') : client.put('a', ''))
    t.strictSame(await timed(endOf(read)), { result: 'UNAVAILABLE', ms: 800 })
    t.equal(members[0].openStreams, 0)
    t.equal(await endOf(unread), 'UNAVAILABLE')
    await timed(open(cluster).next())
    t.equal(members[1].openStreams, 1)
  }
})

t.test('streams of a client without calls move too', async (t) => {
  for (const quietMs of [0, 950, 1950, 2050, 20_500]) {
    const cluster = fakeCluster()
    const stream = open(cluster)
    await cluster.timed(stream.next())
    const end = endOf(stream)
    await cluster.clock.advance(quietMs)
    t.ok(cluster.members[0].count('MemberList') <= Math.ceil(quietMs / 2000), 'one probe in 2 s')
    cluster.members[0].hang()
    const { result, ms } = await cluster.timed(end)
    t.equal(result, 'UNAVAILABLE')
    t.ok(ms <= 2400, `${ms} ms`)
  }
})

t.test('streams stay after a slow call, and with the only member', async (t) => {
  const cluster = fakeCluster()
  await cluster.timed(open(cluster).next())
  cluster.members[0].delayMs = (method) => (method === 'Put' ? 3000 : 1)
  await cluster.timed(cluster.client.put('a', ''))
  t.equal(cluster.members[0].openStreams, 1)

  const alone = fakeCluster(1)
  await alone.timed(open(alone).next())
  alone.members[0].hang()
  await alone.clock.advance(60_000)
  t.strictSame([alone.members[0].openStreams, alone.members[0].calls], [1, ['Watch']])
})

t.test('the waits grow with a long round trip, and shrink again', async (t) => {
  const cluster = fakeCluster()
  const { members, clock, timed } = cluster
  const reopen = async (): Promise<AsyncGenerator> => {
    for (;;) {
      const stream = open(cluster)
      if ((await endOf(stream)) === 'a response') return stream
    }
  }
  let opened = 0
  const keepOpen = async (): Promise<void> => {
    for (; ; opened++) await endOf(await reopen())
  }
  for (const member of members) member.delayMs = () => 3000
  void keepOpen()
  await clock.advance(60_000)
  const before = opened
  await clock.advance(60_000)
  t.equal(opened, before, 'the stream has come to rest')

  for (const member of members) member.delayMs = () => 1
  await clock.advance(10_000)
  const stream = (await timed(reopen())).result
  members.find((member) => member === cluster.channel.servers.inUse)?.hang()
  const old = endOf(stream)
  t.equal((await timed(endOf(open(cluster)))).ms, 400, 'for a first response')
  t.ok((await timed(old)).ms <= 400, 'for a probe')
})

t.test('a stream ends with its signal while a read waits, and leaves no timer', async (t) => {
  const cluster = fakeCluster()
  const over = new AbortController()
  const stream = open(cluster, over.signal)
  await cluster.timed(stream.next())
  const next = stream.next()
  await cluster.clock.settle()
  over.abort(new Error('enough'))
  await rejects(t, next, new Error('enough'))
  await cluster.clock.settle()
  t.strictSame([cluster.members[0].openStreams, cluster.clock.timers], [0, 0])
})

t.test('after an election that made its member late, writes and streams avoid one that is cut off', async (t) => {
  const cluster = fakeCluster()
  const { members, client, clock, timed } = cluster
  const electedMs = clock.monotonicMs() + 1200
  for (const i of [0, 2]) members[i]!.delayMs = () => Math.max(1, electedMs - clock.monotonicMs())
  members[1].hang()
  const calls: Promise<unknown>[] = []
  for (let i = 0; i < 20; i++, await clock.advance(75)) {
    calls.push(client.put('a', ''))
    if (i === 10) calls.push(open(cluster).next())
  }
  await timed(Promise.all(calls))
  t.strictSame(members[1].calls, ['MemberList'])
  t.ok(members[1].canceled.includes('MemberList'))
})

t.test('a write that finds no member in time is not sent, and leaves no probe behind', async (t) => {
  const { members, client, clock, timed } = fakeCluster()
  for (const member of members) member.hang()
  await rejects(t, timed(client.get('a', { timeoutMs: 500 })), { code: 'DEADLINE_EXCEEDED' })
  await rejects(t, timed(client.put('a', '', { timeoutMs: 2000 })), { code: 'DEADLINE_EXCEEDED' })
  await clock.settle()
  t.strictSame([members.map((member) => member.count('Put')), clock.timers], [[0, 0, 0], 0])
})

t.test(
  'a write that a member redirects is repeated at the next, and only a client with a choice asks for that',
  async (t) => {
    const { members, client, timed } = fakeCluster()
    members[0].unary = () => Promise.reject(new EtcdError('UNAVAILABLE', 'there is no connection available'))
    await timed(client.put('a', 'b'))
    matches(t, members[1].options.get('Put')?.headers, { 'quorate-has-choice': '1' })
    const alone = fakeCluster(1)
    await alone.timed(alone.client.put('a', 'b'))
    t.same(alone.members[0].options.get('Put')?.headers, { hasleader: 'true' })
  },
)

t.test('only a client that prefers its first member returns to it, once that can serve', async (t) => {
  for (const prefersFirst of [true, false]) {
    const { members, client, channel, clock, timed } = fakeCluster(3, undefined, prefersFirst)
    members[0].isDown = true
    await timed(client.get('a'))
    await clock.advance(5000)
    t.equal(channel.servers.inUse, members[1])
    members[0].isDown = false
    await clock.advance(1100)
    t.equal(channel.servers.inUse, members[prefersFirst ? 0 : 1])
    const probes = members[0].calls.length
    await clock.advance(60_000)
    t.equal(members[0].calls.length, probes, 'no more probes')
  }
})

t.test('a change of member after the close starts no probes of the preferred one', async (t) => {
  const { members, client, channel, clock } = fakeCluster(3, undefined, true)
  await client.close()
  channel.servers.prefer(members[1])
  await clock.advance(60_000)
  t.strictSame(members[0].calls, [])
})

t.test('a preferred member that is slow for calls gets none for 10 s, and none after the close', async (t) => {
  const { members, client, channel, clock, timed } = fakeCluster(3, undefined, true)
  members[0].delayMs = (method) => (method === 'Range' ? Infinity : 1)
  await timed(client.get('a'))
  await clock.advance(9000)
  t.equal(channel.servers.inUse, members[1])
  await clock.advance(2000)
  t.equal(channel.servers.inUse, members[0])
  await timed(client.get('a'))
  await client.close()
  const calls = members[0].calls.length
  await clock.advance(60_000)
  t.equal(members[0].calls.length, calls)
})

for (const timeoutMs of [30_000, 500]) {
  t.test(`a search replaces idle connections that are dead, for writes of ${timeoutMs} ms`, async (t) => {
    const { members, client, timed } = fakeCluster()
    members[0].isDown = true
    for (const member of members.slice(1)) {
      member.hang()
      Object.assign(member, { redial: () => void (member.delayMs = () => 1) })
    }
    const write = (): Promise<unknown> => client.put('a', '', { timeoutMs }).catch(write)
    t.ok((await timed(write())).ms < 2000)
  })
}

t.test('a search keeps a slow connection that brings bytes', async (t) => {
  const { members, client, clock, timed } = fakeCluster(2)
  members[0].isDown = true
  members[1].delayMs = (method) => (method === 'MemberList' ? 5000 : 1)
  Object.assign(members[1], { received: () => clock.monotonicMs(), redial: () => t.fail('it is replaced') })
  await timed(client.put('a', ''))
  t.equal(members[1].count('MemberList'), 1)
})

t.test('a write whose proposal was dropped is repeated at the same member', async (t) => {
  const { members, client, timed } = fakeCluster()
  members[0].delayMs = () => {
    if (members[0].calls.length < 3) throw new EtcdError('UNKNOWN', 'raft proposal dropped')
    return 1
  }
  await timed(client.put('a', ''))
  t.strictSame(members[0].calls, ['Put', 'Put', 'Put'])
})
