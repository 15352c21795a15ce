import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { Puller } from '#support/api/invoker.ts'
import { etcdserverpb as pb, messageOf, SharedWatchResponse } from '../../proto/index.ts'
import { watchCodec } from './watch.ts'

t.test('watch responses of any size have the bytes of the generated codec', async (t) => {
  for (const seed of seedsToRun(40)) {
    const { below, chance, pick } = seededRandom(seed)
    const [count, bytesMax] = pick([
      [3, 200],
      [3, 5000],
      [3000, 300],
      [10, 200_000],
    ] as const)
    const response = Object.assign(new pb.WatchResponse(), {
      header: Object.assign(new pb.ResponseHeader(), { revision: below(1e6) }),
      watchId: BigInt(below(3)),
      created: chance(50),
      canceled: chance(50),
      compactRevision: below(2),
      cancelReason: pick(['', 'why']),
      fragment: chance(50),
      events: Array.from({ length: below(count + 1) }, (_, i) => Buffer.alloc(below(bytesMax), i)),
    })
    const expected = Buffer.from(pb.WatchResponseCodec.encode(response))
    const source = watchCodec.source!(response)
    const pulls =
      source === undefined
        ? (watchCodec.pieces!(response) ?? [watchCodec.encode(response)])
        : new Puller(source).pullAll()
    t.ok(expected.equals(watchCodec.encode(response)))
    t.ok(expected.equals(Buffer.concat(pulls)), `seed ${seed}`)
    t.ok(
      pulls.every(({ length }) => length < 512 * 1024),
      'no call handles a large response whole',
    )
  }
})

t.test('a large event is not copied for its first stream, and once for all others', async (t) => {
  const event = Buffer.alloc(2000)
  const response = messageOf(SharedWatchResponse, { events: [event] })
  t.equal(watchCodec.pieces!(response)?.at(-1), event)
  t.equal(watchCodec.pieces!(response), undefined)
  t.equal(watchCodec.encode(response), watchCodec.encode(response))
})
