import t from 'tap'
import { etcdserverpb } from '../../../proto/index.ts'
import { SharedResponses } from './shared-responses.ts'
import { headerFor } from '#support/core/mvcc/watch.ts'
import { type EventStream, Watcher } from './watcher.ts'

/** These tests do not use the stream or the range. */
const stream = {} as EventStream
const range = {} as Watcher['range']
const watcherOf = (id: bigint): Watcher => new Watcher(stream, id, range, 1, new etcdserverpb.WatchCreateRequest())

const EVENTS = [Buffer.from('an event')]

t.test('watchers with equal ids get the same response, across streams', async (t) => {
  const responses = new SharedResponses(headerFor(7))
  const ids = [0n, 1n, 63n, 2n ** 62n + 5n]
  const first = ids.map((id) => responses.get(watcherOf(id), EVENTS))
  const second = ids.map((id) => responses.get(watcherOf(id), EVENTS))
  t.ok(first.every((response, i) => response === second[i]))
  t.strictSame(
    first.map(({ watchId }) => watchId),
    ids,
  )
  t.ok(first.every(({ header, events }) => header === first[0]!.header && events === EVENTS))
  t.equal(first[0]!.header!.revision, headerFor(7).revision)
})

t.test('ids in the same slot do not get each other\u2019s response', async (t) => {
  const responses = new SharedResponses(headerFor(7))
  const ids = [3n, 67n, -61n, 3n, 2n ** 63n - 61n]
  t.strictSame(
    ids.map((id) => responses.get(watcherOf(id), EVENTS).watchId),
    ids,
  )
})

t.test('a watcher with different events gets another response', async (t) => {
  const responses = new SharedResponses(headerFor(7))
  const others = [Buffer.from('with the previous value')]
  const plain = responses.get(watcherOf(0n), EVENTS)
  t.equal(responses.get(watcherOf(0n), others).events, others)
  t.not(responses.get(watcherOf(0n), EVENTS), plain, 'only the last is kept')
  t.equal(plain.events, EVENTS)
})
