// Random histories of clients that come, stall and leave, before members that lag, compact and break their streams.
import assert from 'node:assert/strict'
import t from 'tap'
import { type Key, type MemberId, NO_CLUSTER, keyOf } from '../base/index.js'
import { seededRandom, seedsToRun } from '../base/testing.js'
import { type StreamCall, noMetrics } from '../env/index.js'
import { HandClock } from '../env/testing.js'
import { encodeDeletion, errors, etcdserverpb, keyOfKeyValue, modRevisionOf, mvccpb } from '../proto/index.js'
import { PROXY_LIMITS } from './limits.js'
import { type Origin, type Upstream, failure, message } from './upstream.js'
import { WatchCall } from './watch-call.js'
import { WatchFeeds } from './watch-feeds.js'

const { WatchCreateRequest, WatchRequest, WatchResponse } = etcdserverpb
const RESPONSE_BYTES = PROXY_LIMITS.unreadBytes / 2

/** Each revision has two events of one key. Streams take a step when the test says so. */
class Members {
  readonly keys = ['', '']
  readonly steps = new Set<(breaks: boolean) => void>()
  compacted = 0

  revisionsOf(key: string, from: number, to = Infinity): number[] {
    return this.keys.flatMap((each, revision) =>
      each === key && revision >= from && revision <= to ? [revision, revision] : [],
    )
  }

  async *stream(
    _service: unknown,
    _method: unknown,
    { createRequest }: etcdserverpb.WatchRequest,
    origin: Origin,
    onOpen: (send: () => void) => void,
  ) {
    const { key, startRevision, fragment } = createRequest!
    const step = async (mayBreak = true): Promise<void> => {
      const breaks = await new Promise((resolve) => this.steps.add(resolve))
      origin.signal.throwIfAborted()
      if (breaks === true && mayBreak) throw failure(errors.stopped)
    }
    const memberId = BigInt(this.keys.length % 2) as MemberId
    const response = (fields: Partial<etcdserverpb.WatchResponse>) =>
      message(WatchResponse, {
        header: { clusterId: NO_CLUSTER, memberId, revision: this.keys.length - 1, raftTerm: 1 },
        ...fields,
      })
    let isAsked = false
    onOpen(() => (isAsked = true))
    let next = startRevision || this.keys.length
    const created = response({ created: true, canceled: origin.headers.token === 'stranger' })
    await step(false)
    yield created
    for (;;) {
      await step()
      if (next < this.compacted) yield response({ canceled: true, compactRevision: this.compacted })
      const to = Math.min(next + 3, this.keys.length - 1)
      const events = this.revisionsOf(keyOf(key), next, to).map((revision) =>
        mvccpb.EventCodec.encode({ type: 1, kv: encodeDeletion(keyOf(key), revision), prevKv: undefined }),
      )
      next = Math.max(next, to + 1)
      if (events.length > 0 && fragment) {
        yield response({ events: events.splice(0, 1), fragment })
        await step()
      }
      if (events.length > 0) yield response({ events })
      else if (next === this.keys.length) {
        const watchId = isAsked ? -1n : 0n
        isAsked = false
        yield response({ watchId })
      }
    }
  }
}

/** Checks each response as it arrives. */
class Client implements StreamCall<etcdserverpb.WatchResponse> {
  readonly peer = ''
  readonly deadlineMs = undefined
  readonly metadata
  readonly call: WatchCall
  readonly asked: etcdserverpb.WatchCreateRequest[] = []
  readonly watchers = new Map<bigint, { key: Key; from: number; got: number[] }>()
  readonly failures: unknown[] = []
  readonly #members: Members
  bufferedBytes = 0

  constructor(members: Members, feeds: WatchFeeds, token: string) {
    this.#members = members
    this.metadata = new Map([['token', token]])
    this.call = new WatchCall(this, feeds)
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
      if (!fragment) this.bufferedBytes += RESPONSE_BYTES
      const kvs = events.map((event) => mvccpb.EventCodec.decode(event, 0, event.length).kv!)
      assert.equal(keyOfKeyValue(kvs[0]!), watcher!.key)
      watcher!.got.push(...kvs.map((kv) => modRevisionOf(kv)))
      if (!fragment) this.check(watchId, watcher!.got.at(-1))
    } else this.check(watchId, header!.revision)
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
  const [clock, members] = [new HandClock(), new Members()]
  const feeds = new WatchFeeds(members as unknown as Upstream, clock, noMetrics)
  const clients = ['ann', 'bob', 'bob', 'stranger'].map((token) => new Client(members, feeds, token))
  const move = async (percent: number, breakPercent: number): Promise<void> => {
    for (const step of [...members.steps])
      if (below(100) < percent && members.steps.delete(step)) step(below(100) < breakPercent)
    clock.tick(20)
    await new Promise(setImmediate)
  }
  for (let i = 0; i < 200; i++) {
    const [client, key, choice] = [clients[below(4)]!, 'ab'[below(2)]!, below(100)]
    if (choice < 40) members.keys.push(key)
    else if (choice < 60) {
      const startRevision = below(2) * Math.max(1, members.keys.length + 2 - below(20))
      const createRequest = message(WatchCreateRequest, {
        key: Buffer.from(key),
        startRevision,
        fragment: key === 'a',
        progressNotify: below(2) > 0,
      })
      client.asked.push(createRequest)
      client.call.onMessage(message(WatchRequest, { createRequest }))
    } else if (choice < 65)
      client.call.onMessage(message(WatchRequest, { cancelRequest: { watchId: BigInt(below(8)) } }))
    else if (choice < 75) client.call.onMessage(message(WatchRequest, { progressRequest: {} }))
    else if (choice < 76) members.compacted = members.keys.length - 3
    else client.drain()
    await move(50, 3)
  }
  members.keys.push('a', 'b', 'a', 'b')
  for (let i = 0; i < 300; i++) {
    for (const client of clients) client.drain()
    await move(100, 0)
  }
  assert.ok(members.steps.size <= 4, 'one feed is left for each key and member')
  for (const client of clients) {
    assert.deepEqual([client.failures, client.asked], [[], []])
    client.check(-1n)
    client.call.onCancel()
  }
  await move(100, 0)
  assert.deepEqual([members.steps.size, feeds.watcherCount, clock.timers], [0, 0, 0])
}

t.test('every watcher gets exactly its events, and progress never passes one', async (t) => {
  for (const seed of seedsToRun(8)) await t.resolves(run(seed), `seed ${seed}`)
})

t.test('progress is not reported behind an event that another feed has brought', async (t) => {
  const members = new Members()
  const client = new Client(members, new WatchFeeds(members as unknown as Upstream, new HandClock(), noMetrics), 'ann')
  const step = async (pos: number): Promise<void> => {
    const one = [...members.steps].at(pos)!
    members.steps.delete(one)
    one(false)
    await new Promise(setImmediate)
  }
  for (const key of 'ab') {
    client.asked.push(message(WatchCreateRequest, { key: Buffer.from(key) }))
    client.call.onMessage(message(WatchRequest, { createRequest: client.asked[0] }))
    await step(-1)
  }
  const sent: unknown[] = []
  client.send = ({ watchId, header, events }) => sent.push(`${watchId} at ${header?.revision}: ${events.length}`) > 0
  client.call.onMessage(message(WatchRequest, { progressRequest: {} }))
  await step(0)
  members.keys.push('b')
  await step(0)
  await step(-1)
  t.same(sent, ['1 at 2: 2', '0 at 1: 0', '1 at 2: 0'])
})
