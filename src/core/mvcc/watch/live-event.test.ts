import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { createRequest, headerFor, key, TestSink } from '#support/core/mvcc/watch.ts'
import { openStore } from '#support/core/mvcc.ts'
import { HubTurns } from '#support/core/mvcc/watch/turns.ts'
import { keepLent, type LeaseId, type LentBytes, NO_LEASE } from '../../../base/index.ts'
import { etcdserverpb, mvccpb } from '../../../proto/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import type { StoredChange } from '../change.ts'
import { WatchHub } from './hub.ts'

/** Takes lent responses while it is `isWilling`. */
class LentSink extends TestSink {
  isWilling = true
  loans = 0
  onLoan: (() => void) | undefined

  trySendLent(bytes: LentBytes, start: number, end: number): boolean {
    if (!this.isWilling) return false
    this.loans++
    this.onLoan?.()
    this.responses.push(etcdserverpb.WatchResponseCodec.decode(keepLent(bytes, start, end)))
    return true
  }
}

async function setup() {
  const store = await openStore(new MemoryBackend())
  const hub = new WatchHub(store, {
    random: seededRandom(),
    header: headerFor,
    scheduler: new HubTurns().scheduler,
    fragmentBytes: 1 << 20,
    progressIntervalMs: 1000,
  })
  store.onCommit({ onTxn: (revision, changes) => hub.publish(revision, changes) })
  const watch = <Sink extends TestSink>(sink: Sink, prevKv: boolean, watchId = 0n): Sink => {
    hub.openStream(sink, 0).create(createRequest({ on: 'a', prevKv, watchId }))
    sink.read()
    return sink
  }
  /** Deletes the key if there is no `value`. */
  const write = (value: Uint8Array | undefined, lease = NO_LEASE): void => {
    const txn = store.beginWrite()
    if (value === undefined) txn.deleteKey(key('a'))
    else txn.put(key('a'), value, lease)
    txn.end()
  }
  return { store, hub, watch, write }
}

const textOf = (kv: Uint8Array | undefined): string | undefined =>
  kv && Buffer.from(mvccpb.KeyValueCodec.decode(kv).value).toString('latin1')

/** Returns the watch id, the value and the previous value of each event. */
const eventsOf = (sink: TestSink): unknown[] =>
  sink.responses.flatMap(({ watchId, events }) =>
    events
      .map((bytes) => mvccpb.EventCodec.decode(bytes))
      .map(({ kv, prevKv }) => [watchId, textOf(kv), textOf(prevKv)]),
  )

t.test('sinks that take, refuse or do not know lent bytes get the same events, of any size', async (t) => {
  for (const seed of seedsToRun(3)) {
    const random = seededRandom(seed)
    const { hub, watch, write } = await setup()
    const watchers = [0n, 64n, 300n, -(2n ** 63n)].flatMap((id) =>
      [true, false].flatMap((prevKv) =>
        [new LentSink(), new TestSink()].map((sink) => ({ id, prevKv, sink: watch(sink, prevKv, id) })),
      ),
    )
    const lentSinks = watchers.map(({ sink }) => sink).filter((sink) => sink instanceof LentSink)
    const history: [value: string, previous: string | undefined][] = []
    for (let previous: string | undefined; history.length < 40;) {
      for (const sink of lentSinks) sink.isWilling = random.chance(70)
      const sizeBytes = random.pick([0, 100, 5000, 16_300, 32_600, 65_200]) + random.below(100)
      const value = previous !== undefined && random.chance(10) ? undefined : random.bytes(sizeBytes)
      write(value, random.pick([NO_LEASE, -5n as LeaseId]))
      history.push([value?.toString('latin1') ?? '', previous])
      previous = value?.toString('latin1')
    }
    const isRight = ({ id, prevKv, sink }: (typeof watchers)[number]): boolean =>
      isDeepStrictEqual(
        eventsOf(sink),
        history.map(([value, previous]) => [id, value, prevKv ? previous : undefined]),
      )
    t.ok(watchers.every(isRight), `seed ${seed}`)
    t.ok(lentSinks.every(({ loans }) => loans > 0))
    t.equal(hub.eventsSent, watchers.length * history.length)
  }
})

t.test('a watcher that was lent an event gets no progress notice in that period', async (t) => {
  const { hub, write } = await setup()
  const sink = new LentSink()
  hub.openStream(sink, 0).create(createRequest({ on: 'a', progressNotify: true }))
  write(Buffer.from('one'))
  sink.responses = []
  hub.tick(1500)
  t.equal(sink.responses.length, 0)
  hub.tick(3000)
  t.equal(sink.responses.length, 1)
})

t.test('sinks that are blocked share one copy', async (t) => {
  const { watch, write } = await setup()
  const sinks = [0n, 1n, 2n].map((id) => watch(Object.assign(new LentSink(), { isWilling: false }), true, id))
  write(Buffer.from('one'))
  t.equal(new Set(sinks.map(({ responses }) => responses[0]!.events[0])).size, 1)
})

t.test('a member that sends an event during the loan of another member does not overwrite it', async (t) => {
  const [one, other] = [await setup(), await setup()]
  const [sink, otherSink] = [one.watch(new LentSink(), false), other.watch(new LentSink(), false)]
  sink.onLoan = () => other.write(Buffer.from('other'))
  one.write(Buffer.from('one'))
  t.same([eventsOf(sink), eventsOf(otherSink)], [[[0n, 'one', undefined]], [[0n, 'other', undefined]]])
})

t.test('changes and values of the newest revisions stay valid after later writes', async (t) => {
  const { store, write } = await setup()
  const changes: StoredChange[] = []
  store.onCommit({ onTxn: (_, made) => void changes.push(...made!) })
  const values = [...'abcdefghij'].map((letter) => letter.repeat(5000))
  const read: (Uint8Array | undefined)[] = []
  for (const value of values) {
    write(Buffer.from(value))
    const txn = store.beginWrite()
    read.push(txn.kvSteps(key('a')).next().value as Uint8Array)
    txn.end()
  }
  t.ok(changes.every(({ kv }, i) => textOf(kv) === values[i]))
  t.ok(read.every((kv, i) => textOf(kv) === values[i]))
})
