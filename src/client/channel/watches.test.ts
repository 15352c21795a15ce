import t from 'tap'
import { fakeCluster } from '#support/client/links.ts'
import { etcdserverpb, mvccpb } from '../../proto/index.ts'
import type { Link } from '../link/link.ts'

type Request = etcdserverpb.WatchRequest
type Response = etcdserverpb.WatchResponse

/** A watch stream whose responses the test writes. */
interface Script {
  readonly requests: Request[]
  /** Responses that the client has not read. */
  readonly unread: Response[]
  readonly signal: AbortSignal
  wake: () => void
}

const scripted = () => {
  const cluster = fakeCluster(1)
  const streams: Script[] = []
  const stream = async function* (...[, , first, { signal }, onOpen]: Parameters<Link['stream']>) {
    const script: Script = { requests: [first as Request], unread: [], signal: signal!, wake: () => undefined }
    streams.push(script)
    onOpen?.((more) => script.requests.push(more as Request))
    for (;;) {
      if (script.unread.length > 0) yield script.unread.shift()
      else await new Promise<void>((resolve) => (script.wake = resolve))
    }
  }
  Object.assign(cluster.members[0], { stream })
  const settle = (): Promise<void> => cluster.clock.advance(0)
  const respond = (at: number, revision: number, fields: Partial<Response>): Promise<void> => {
    const header = Object.assign(new etcdserverpb.ResponseHeader(), { clusterId: 1n, revision })
    streams[at]!.unread.push(Object.assign(new etcdserverpb.WatchResponse(), { header }, fields))
    streams[at]!.wake()
    return settle()
  }
  const idOf = (at: number, nth: number): bigint =>
    streams[at]!.requests.flatMap(({ createRequest }) => createRequest ?? [])[nth]!.watchId
  return {
    ...cluster,
    streams,
    settle,
    progress: (revision: number) => respond(0, revision, { watchId: -1n }),
    /** Confirms the `nth` watcher of stream `at`. */
    confirm: (at: number, nth: number, revision: number) =>
      respond(at, revision, { watchId: idOf(at, nth), created: true }),
    put: (at: number, nth: number, modRevision: number, bytes = 0) => {
      const pair = Object.assign(new mvccpb.KeyValue(), { modRevision, value: new Uint8Array(bytes) })
      const event = Object.assign(new mvccpb.Event(), { kv: mvccpb.KeyValueCodec.encode(pair).slice() })
      return respond(at, modRevision, { watchId: idOf(at, nth), events: [mvccpb.EventCodec.encode(event).slice()] })
    },
    /** Returns the requests of stream `at`, from the `start`th on. */
    sent: (at: number, start = 0): string[] =>
      streams[at]!.requests.slice(start).map(({ createRequest, cancelRequest }) =>
        createRequest ? `from ${createRequest.startRevision}` : cancelRequest ? 'cancel' : 'progress',
      ),
  }
}

const MIB = 1024 * 1024

t.test('no watch waits for the confirmation of another', async (t) => {
  const { client, settle, sent } = scripted()
  for (const from of [undefined, 7, undefined]) client.watch('a', { from })
  await settle()
  t.same(sent(0), ['from 0', 'from 7', 'from 0'])
})

t.test('writes wait for the watches before them, in order, and reads do not', async (t) => {
  const { client, members, settle, confirm } = scripted()
  client.watch('a')
  void client.put('a', '')
  client.watch('b')
  void client.delete('a')
  void client.get('a')
  await settle()
  t.same(members[0].calls, ['Range'])
  await confirm(0, 0, 5)
  t.same(members[0].calls, ['Range', 'Put'])
  await confirm(0, 1, 5)
  t.same(members[0].calls, ['Range', 'Put', 'DeleteRange'])
})

t.test('a watch that is never confirmed fails no write, and delays them only at first', async (t) => {
  const { client, timed } = scripted()
  client.watch('a')
  t.equal((await timed(client.put('a', '', { timeoutMs: 200 }))).ms, 101)
  const stop = new AbortController()
  const stopped = client.put('a', '', { signal: stop.signal }).catch(String)
  stop.abort('enough')
  t.equal(await stopped, 'enough')
  t.equal((await timed(client.put('a', ''))).ms, 1801)
  t.equal((await timed(client.put('a', ''))).ms, 1)
})

t.test('a new watch does not wait for the pause after a failure', async (t) => {
  const { client, members, clock } = fakeCluster(1)
  members[0].isDown = true
  client.watch('a')
  await clock.advance(5000)
  const attempts = members[0].count('Watch')
  client.watch('b')
  await clock.advance(0)
  t.equal(members[0].count('Watch'), attempts + 1)
})

t.test('a watcher that blocks progress is replaced, unless that would miss a revision', async (t) => {
  for (const revision of [9, 10]) {
    const { client, clock, settle, confirm, put, sent } = scripted()
    const watch = client.watch('a', { from: 10 })
    await settle()
    await confirm(0, 0, 9)
    await clock.advance(5000)
    await confirm(0, 1, revision)
    t.same(sent(0), ['from 10', 'progress', 'from 0', 'cancel', 'progress'])
    await put(0, revision === 9 ? 1 : 0, 10)
    t.equal((await watch.next()).value?.modRevision, 10)
  }
})

t.test('overdue progress is requested ahead of a new watcher, which it does not advance', async (t) => {
  const { client, clock, settle, confirm, progress, sent } = scripted()
  const quiet = client.watch('a')
  await settle()
  await confirm(0, 0, 5)
  await clock.advance(5000)
  const history = client.watch('b', { from: 3 })
  t.same(sent(0, 1), ['progress', 'progress', 'from 3'])
  await confirm(0, 1, 9)
  await progress(9)
  await progress(9)
  t.same([quiet.revision, history.revision], [9, 2])
  t.same(sent(0, 4), ['progress', 'progress'], 'the new watcher does not wait for the next tick')
  await progress(9)
  t.equal(history.revision, 9)
})

t.test('a slow watch changes streams without a gap, and then leaves its events with the server', async (t) => {
  for (const isScoutFirst of [true, false]) {
    const { client, clock, streams, settle, confirm, put, sent } = scripted()
    const watch = client.watch('a')
    client.watch('b')
    await settle()
    await confirm(0, 0, 1)
    await confirm(0, 1, 1)
    await put(0, 0, 2, 5 * MIB)
    t.same(sent(1), ['from 0'])
    await confirm(1, 0, 3)
    if (isScoutFirst) await put(1, 0, 4)
    await put(0, 0, 3)
    t.same(sent(0, 2), [], 'it stays while the streams do not overlap')
    await put(0, 0, 4)
    if (!isScoutFirst) await put(1, 0, 4)
    t.same(sent(0, 2), ['cancel'])
    await put(1, 0, 5)
    await clock.advance(30_000)
    t.same([streams[1]!.unread.length, streams[1]!.signal.aborted], [1, false])
    const revisions = await Promise.all([0, 1, 2, 3].map(async () => (await watch.next()).value?.modRevision))
    t.same(revisions, [2, 3, 4, 5])
    watch.close()
    t.ok(streams[1]!.signal.aborted)
  }
})

t.test('a watch whose scout gets nothing resumes on its own stream at 64 MiB', async (t) => {
  const { client, streams, settle, confirm, put, sent } = scripted()
  client.watch('a')
  await settle()
  await confirm(0, 0, 1)
  await put(0, 0, 2, 60 * MIB)
  t.notOk(streams[0]!.signal.aborted)
  await put(0, 0, 3, 5 * MIB)
  t.same([streams.map(({ signal }) => signal.aborted), sent(2)], [[true, true, false], ['from 4']])
})

t.test('a watch that fills the shared stream leaves it, also if its reader keeps up', async (t) => {
  const { client, settle, confirm, put, sent } = scripted()
  const watch = client.watch('a', { from: 2 })
  await settle()
  await confirm(0, 0, 100)
  for (const revision of [2, 3]) await Promise.all([watch.next(), put(0, 0, revision, 3 * MIB)])
  t.same(sent(1), ['from 4'])
})
