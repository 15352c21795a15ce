// Random histories of clients that come, stall and leave, before members that lag, compact and break their streams.
import assert from 'node:assert/strict'
import t from 'tap'
import { type ClusterId, type Key, type MemberId, NO_CLUSTER, keyOf } from '../../base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { Code, type StreamCall, noMetrics } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import {
  encodeDeletion,
  errors,
  etcdserverpb,
  keyOfKeyValue,
  messageOf,
  modRevisionOf,
  mvccpb,
} from '../../proto/index.ts'
import { PROXY_LIMITS } from './limits.ts'
import { type CallerContext, type Upstream, errorFromStatus } from './upstream.ts'
import { ProxyWatchCall } from './watch-call.ts'
import { WatchCoalescer } from './watch-coalescer.ts'

const { WatchCreateRequest, WatchRequest, WatchResponse } = etcdserverpb
type WatchResponse = etcdserverpb.WatchResponse
const RESPONSE_BYTES = PROXY_LIMITS.unreadBytes / 2

interface Watch {
  readonly key: string
  readonly start: number
  readonly fragment: boolean
  next: number
}

/** One Watch stream. As in etcd, confirmations have a queue of their own, and can overtake other responses. */
class MemberStream {
  readonly requests: etcdserverpb.WatchRequest[] = []
  readonly watches = new Map<bigint, Watch>()
  readonly confirmations: WatchResponse[] = []
  readonly news: WatchResponse[] = []
  readonly delivered: WatchResponse[] = []
  readonly token: string | undefined
  readonly #members: Members
  readonly #memberId: MemberId
  #nextId = 0n
  isBroken = false
  wake = (): void => undefined

  constructor(members: Members, token: string | undefined) {
    this.#members = members
    this.#memberId = BigInt(members.keys.length % 2) as MemberId
    this.token = token
  }

  response(fields: Partial<WatchResponse>): WatchResponse {
    const header = messageOf(etcdserverpb.ResponseHeader, {
      clusterId: this.#members.clusterId,
      memberId: this.#memberId,
      revision: this.#members.revision,
      raftTerm: 1,
    })
    return messageOf(WatchResponse, { header, ...fields })
  }

  /** Does each piece of its work for which `does` returns true. */
  step(does: () => boolean): void {
    while (this.requests.length > 0 && does()) this.#handle(this.requests.shift()!)
    for (const [watchId, watch] of this.watches) if (does()) this.#advance(watchId, watch)
    while (this.confirmations.length > 0 && does()) this.delivered.push(this.confirmations.shift()!)
    while (this.confirmations.length === 0 && this.news.length > 0 && does()) this.delivered.push(this.news.shift()!)
    this.wake()
  }

  #handle({ createRequest, cancelRequest }: etcdserverpb.WatchRequest): void {
    const { revision } = this.#members
    if (cancelRequest !== undefined) this.watches.delete(cancelRequest.watchId)
    else if (createRequest === undefined) {
      const isSynced = [...this.watches.values()].every(({ start, next }) => start <= revision && next > revision)
      if (isSynced && this.watches.size > 0) this.news.push(this.response({ watchId: -1n }))
    } else if (this.token === 'stranger') {
      this.confirmations.push(this.response({ watchId: -1n, created: true, canceled: true }))
    } else {
      const { key, startRevision: start, fragment } = createRequest
      this.#members.created++
      this.watches.set(this.#nextId, { key: keyOf(key), start, fragment, next: start || revision + 1 })
      this.confirmations.push(this.response({ watchId: this.#nextId++, created: true }))
    }
  }

  #advance(watchId: bigint, watch: Watch): void {
    const { compacted, revision, notifies } = this.#members
    if (watch.next < compacted) {
      this.watches.delete(watchId)
      return void this.news.push(this.response({ watchId, canceled: true, compactRevision: compacted }))
    }
    const to = Math.min(watch.next + 3, revision)
    const events = this.#members
      .revisionsOf(watch.key, watch.next, to)
      .map((each) =>
        mvccpb.EventCodec.encode({ type: 1, kv: encodeDeletion(watch.key as Key, each), prevKv: undefined }),
      )
    watch.next = Math.max(watch.next, to + 1)
    if (events.length > 0 && watch.fragment)
      this.news.push(this.response({ watchId, events: events.splice(0, 1), fragment: true }))
    if (events.length > 0) this.news.push(this.response({ watchId, events }))
    else if (watch.next === revision + 1 && notifies()) this.news.push(this.response({ watchId }))
  }
}

/** Each revision has two events of one key. Streams take a step when the test says so. */
class Members {
  readonly keys = ['', '']
  readonly streams = new Set<MemberStream>()
  readonly clock = new HandClock()
  readonly coalescer = new WatchCoalescer({
    upstream: this as unknown as Upstream,
    clock: this.clock,
    metrics: noMetrics,
    receiveBytesMax: Infinity,
  })
  clusterId = NO_CLUSTER
  compacted = 0
  created = 0
  notifies = (): boolean => false

  get revision(): number {
    return this.keys.length - 1
  }

  get watchCount(): number {
    return [...this.streams].reduce((sum, { watches }) => sum + watches.size, 0)
  }

  revisionsOf(key: string, from: number, to = Infinity): number[] {
    const revisions = []
    for (let revision = from; revision <= Math.min(to, this.revision); revision++) {
      if (this.keys[revision] === key) revisions.push(revision, revision)
    }
    return revisions
  }

  async move(turns: number, does = (): boolean => true): Promise<void> {
    for (let i = 0; i < turns; i++) {
      for (const stream of this.streams) stream.step(does)
      this.clock.tick(20)
      await this.clock.turn()
    }
  }

  async *stream(
    _service: unknown,
    _method: unknown,
    _request: unknown,
    { headers, signal }: CallerContext,
    onOpen: (send: (request: etcdserverpb.WatchRequest) => void) => void,
  ) {
    const stream = new MemberStream(this, headers.token)
    this.streams.add(stream)
    onOpen((request) => stream.requests.push(request))
    try {
      for (;;) {
        await new Promise<void>((resolve) => (stream.wake = resolve))
        signal.throwIfAborted()
        if (stream.isBroken) throw errorFromStatus(errors.stopped)
        yield* stream.delivered.splice(0)
      }
    } finally {
      this.streams.delete(stream)
    }
  }
}

/** Checks each response as it arrives. */
class Client implements StreamCall<etcdserverpb.WatchResponse> {
  readonly peer = ''
  readonly deadlineMs = undefined
  readonly metadata
  readonly call: ProxyWatchCall
  readonly asked: etcdserverpb.WatchCreateRequest[] = []
  readonly watchers = new Map<bigint, { key: Key; from: number; got: number[] }>()
  readonly failures: unknown[] = []
  readonly #members: Members
  /** Ids and revisions of progress responses. */
  readonly reports: string[] = []
  bufferedBytes = 0
  responseBytes = 0

  constructor(members: Members, token: string) {
    this.#members = members
    this.metadata = new Map([['token', token]])
    this.call = new ProxyWatchCall(this, members.coalescer)
  }

  watch(key: string, fields: Partial<etcdserverpb.WatchCreateRequest> = {}): void {
    const createRequest = messageOf(WatchCreateRequest, { key: Buffer.from(key), ...fields })
    this.asked.push(createRequest)
    this.call.onMessage(messageOf(WatchRequest, { createRequest }))
  }

  requestProgress(): void {
    this.call.onMessage(messageOf(WatchRequest, { progressRequest: {} }))
  }

  send({ created, canceled, compactRevision, watchId, header, events, fragment }: etcdserverpb.WatchResponse): boolean {
    const watcher = this.watchers.get(watchId)
    if (created) {
      const { key, startRevision } = this.asked.shift()!
      assert.equal(canceled, this.metadata.get('token') === 'stranger')
      if (!canceled)
        this.watchers.set(watchId, { key: keyOf(key), from: startRevision || header!.revision + 1, got: [] })
    } else if (canceled) {
      assert.ok(compactRevision === 0 || compactRevision > Math.max(watcher!.from, (watcher!.got.at(-1) ?? 0) + 1))
      this.watchers.delete(watchId)
    } else if (events.length > 0) {
      assert.ok(this.bufferedBytes <= PROXY_LIMITS.unreadBytes)
      if (!fragment) this.bufferedBytes += this.responseBytes
      const kvs = events.map((event) => mvccpb.EventCodec.decode(event, 0, event.length).kv!)
      assert.equal(keyOfKeyValue(kvs[0]!), watcher!.key)
      watcher!.got.push(...kvs.map((kv) => modRevisionOf(kv)))
      // Some clients resume after the header. Members name their newest revision there, as etcd does.
      if (!fragment) this.check(watchId, header!.revision)
    } else {
      this.check(watchId, header!.revision)
      this.reports.push(`${watchId} at ${header!.revision}`)
    }
    return false
  }

  /** The watcher, or each one, has exactly the events up to the revision. */
  check(watchId: bigint, revision?: number): void {
    for (const [id, { key, from, got }] of this.watchers) {
      if (watchId === -1n || id === watchId) assert.deepEqual(got, this.#members.revisionsOf(key, from, revision))
    }
  }

  drain(): void {
    this.bufferedBytes = 0
    this.call.onDrain()
  }

  end(): void {
    this.fail('ended')
  }

  fail(status: unknown): void {
    this.failures.push(status)
  }
}

async function run(seed: number): Promise<void> {
  const { below } = seededRandom(seed)
  const members = new Members()
  members.notifies = () => below(10) === 0
  for (const token of ['bob1', 'bob2']) members.coalescer.onLogin(token, 'bob')
  const clients = ['ann', 'bob1', 'bob1', 'bob2', 'stranger'].map((token) => new Client(members, token))
  for (const client of clients) client.responseBytes = RESPONSE_BYTES
  const writePercent = 5 + below(35)
  for (let i = 0; i < 300; i++) {
    const [client, key, choice] = [clients[below(5)]!, 'ab'[below(2)]!, below(100)]
    if (choice < writePercent) members.keys.push(key)
    else if (choice < 40) client.requestProgress()
    else if (choice < 60) {
      const startRevision = below(2) * Math.max(1, members.keys.length + 2 - below(20))
      client.watch(key, { startRevision, fragment: key === 'a', progressNotify: below(2) > 0 })
    } else if (choice < 65)
      client.call.onMessage(messageOf(WatchRequest, { cancelRequest: { watchId: BigInt(below(8)) } }))
    else if (choice < 75) client.requestProgress()
    else if (choice < 76) members.compacted = members.keys.length - 3
    else client.drain()
    for (const stream of members.streams) stream.isBroken ||= below(100) < 2
    await members.move(below(3), () => below(100) < 60)
  }
  members.keys.push('a', 'b', 'a', 'b')
  members.notifies = () => below(100) === 0
  for (let i = 0; i < 400; i++) {
    for (const client of clients) client.drain()
    await members.move(1)
  }
  assert.ok(members.watchCount <= 8, 'one feed is left for each user, key and member')
  for (const client of clients) {
    assert.deepEqual([client.failures, client.asked], [[], []])
    client.check(-1n)
    client.call.onCancel()
  }
  // The members see the end of the streams at once.
  await members.move(3)
  assert.deepEqual([members.streams.size, members.coalescer.watcherCount, members.clock.timers], [0, 0, 0])
}

t.test('every watcher gets exactly its events, and no header or progress passes one', async (t) => {
  for (const seed of seedsToRun(8)) await t.resolves(run(seed), `seed ${seed}`)
})

t.test('watchers of distinct keys share one stream', async (t) => {
  const members = new Members()
  const clients = [new Client(members, 'ann'), new Client(members, 'ann')]
  for (let i = 0; i < 2000; i++) clients[i % 2]!.watch(`key ${i}`)
  await members.move(30)
  t.same([members.streams.size, members.watchCount, clients.map(({ asked }) => asked.length)], [1, 2000, [0, 0]])
})

t.test('the watches that open in one round trip are bounded by bytes, also after a broken stream', async (t) => {
  for (const [keyBytes, count, expected] of [
    [20, 10_000, 10_000],
    [PROXY_LIMITS.openingBytes / 8, 20, 8],
  ] as const) {
    const members = new Members()
    const clients = Array.from({ length: 10 }, () => new Client(members, 'ann'))
    for (let i = 0; i < count; i++) clients[i % 10]!.watch(String(i).padEnd(keyBytes))
    for (const _ of ['first stream', 'second stream']) {
      await members.move(20, () => false)
      const [stream] = members.streams
      t.equal(stream!.requests.length, expected)
      stream!.isBroken = true
    }
    await members.move(30)
    t.equal(members.watchCount, count)
  }
})

t.test('watchers of one key get events and start again in slices, with one request', async (t) => {
  const members = new Members()
  const client = new Client(members, 'ann')
  const count = 5 * PROXY_LIMITS.watchersPerTurn
  for (let i = 0; i < count; i++) client.watch('a')
  while (client.asked.length > 0) await members.move(1)
  const perTurn: number[] = []
  let served = 0
  client.send = () => ++served > 0
  const add = members.coalescer.add.bind(members.coalescer)
  members.coalescer.add = (watcher) => void (served++, add(watcher))
  members.keys.push('a')
  members.created = 0
  for (const stream of members.streams) stream.isBroken = true
  for (let i = 0; i < 40; i++, served = 0) {
    await members.move(1)
    perTurn.push(served)
  }
  t.same([members.created, perTurn.reduce((a, b) => a + b)], [1, 2 * count])
  // One `move` can span the end of a turn and the next one.
  t.ok(Math.max(...perTurn) <= 2 * PROXY_LIMITS.watchersPerTurn)
})

t.test('only tokens of one user share a watch, and its cancellation reaches no other user', async (t) => {
  const members = new Members()
  for (const token of ['ann1', 'ann2']) members.coalescer.onLogin(token, 'ann')
  members.coalescer.onLogin('bob', 'bob')
  const clients = ['ann1', 'ann2', 'bob', 'ann'].map((token) => new Client(members, token))
  for (const client of clients) client.watch('a')
  // The members see the end of the streams at once.
  await members.move(3)
  t.same(
    [...members.streams].map(({ token }) => token),
    ['ann1', 'bob', 'ann'],
  )
  const [anns] = members.streams
  anns!.news.push(anns!.response({ canceled: true, cancelReason: errors.permissionDenied.message }))
  // The members see the end of the streams at once.
  await members.move(3)
  t.same(
    clients.map(({ watchers }) => watchers.size),
    [0, 1, 1, 1],
  )
  t.same(
    [...members.streams].map(({ token }) => token),
    ['bob', 'ann', 'ann2'],
    'the other token is checked again',
  )
})

t.test('a watcher that starts in the future blocks no progress of other clients', async (t) => {
  const members = new Members()
  const [early, other] = [new Client(members, 'ann'), new Client(members, 'ann')]
  early.watch('a', { startRevision: 100 })
  other.watch('b', { startRevision: 2 })
  for (const client of [early, other]) client.requestProgress()
  await members.move(30)
  t.same([early.reports, other.reports], [[], ['-1 at 1']])
})

t.test('a late progress response does not cover a newer watch', async (t) => {
  const members = new Members()
  members.keys.push('b')
  const [first, second] = [new Client(members, 'ann'), new Client(members, 'ann')]
  first.watch('a')
  await members.move(5)
  const [stream] = members.streams
  first.requestProgress()
  await members.move(1, () => false)
  second.watch('b', { startRevision: 1 })
  second.requestProgress()
  await members.move(2, () => false)
  // The member handles both requests, confirms the watch first, and has not read its history yet.
  const steps = [true, true, false, false, true]
  await members.move(1, () => steps.shift() ?? false)
  await members.move(15, () => false)
  stream!.delivered.push(...stream!.news.splice(0))
  await members.move(1, () => false)
  t.same([first.reports, second.reports], [['-1 at 2'], []])
  await members.move(30)
  t.same([second.watchers.get(0n)?.got, second.reports], [[2, 2], ['-1 at 2']])
})

t.test('progress is not reported behind an event that has passed it', async (t) => {
  const members = new Members()
  const client = new Client(members, 'ann')
  client.watch('a')
  client.watch('b')
  await members.move(5)
  // The second watcher falls behind, and continues on another stream.
  client.bufferedBytes = Infinity
  members.keys.push('b')
  await members.move(5)
  client.drain()
  await members.move(5)
  const [live, behind] = members.streams
  client.requestProgress()
  await members.move(1, () => false)
  live!.step(() => true)
  await members.move(1, () => false)
  members.keys.push('b')
  behind!.step(() => true)
  await members.move(30)
  t.same(client.reports, ['0 at 2', '1 at 3'])
})

t.test('streams end when their watchers would resume in another cluster', async (t) => {
  const members = new Members()
  const [live, paused] = [new Client(members, 'ann'), new Client(members, 'ann')]
  const reconnect = async (id: bigint): Promise<void> => {
    members.clusterId = id as ClusterId
    for (const stream of members.streams) stream.isBroken = true
    await members.move(15)
  }
  for (const client of [live, paused]) for (const key of ['a', 'b']) client.watch(key)
  for (const id of [0n, 1n, 0n, 1n]) await reconnect(id)
  t.same([live.failures, paused.failures], [[], []], 'the ID 0 names no cluster')
  paused.bufferedBytes = Infinity
  members.keys.push('a', 'b')
  await members.move(5)
  await reconnect(2n)
  paused.drain()
  await members.move(15)
  const ended = [{ code: Code.unavailable, message: 'grpc-proxy: cannot resume a watch: the cluster ID has changed' }]
  t.same([live.failures, paused.failures], [ended, ended])
  t.same([members.coalescer.watcherCount, members.watchCount], [0, 0])
})

t.test('a paused watcher survives a compaction before its first missed event', async (t) => {
  const members = new Members()
  const client = new Client(members, 'ann')
  client.watch('a')
  await members.move(5)
  members.keys.push('b', 'b', 'b')
  await members.move(5)
  members.compacted = members.revision
  client.bufferedBytes = Infinity
  members.keys.push('a')
  await members.move(5)
  client.drain()
  await members.move(15)
  t.same(client.watchers.get(0n)?.got, [5, 5])
})
