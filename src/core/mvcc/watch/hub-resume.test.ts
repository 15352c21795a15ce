// Watchers that resume one after the other share their reading of the history.
import t, { type Test } from 'tap'
import { put } from '#support/core/mvcc/watch.ts'
import { Bench, type Client } from '#support/core/mvcc/watch/bench.ts'

const PER_REVISION = 100

/** Returns a hub whose history has one change of each key `k/N`, from revision 2 on. */
function behind(changes: number): { bench: Bench; client: Client } {
  const bench = new Bench({ stepUnits: 64 })
  for (let first = 0; first < changes; first += PER_REVISION)
    bench.commit(...Array.from({ length: PER_REVISION }, (_, i) => put(`k/${first + i}`)))
  bench.catchUp()
  bench.source.visits = 0
  return { bench, client: bench.open(Infinity) }
}

const eventsOf = (client: Client): string[] => client.read().flatMap((response) => response.split(', ').slice(1))
const eventOf = (i: number): string => `put k/${i}@${2 + Math.floor(i / PER_REVISION)}`

/** Creates a watcher in each turn, with a tick every `tickTurns`. Returns how often the history was read. */
function resume(changes: number, watchers: number, tickTurns: number, turnSteps: number, test: Test): number {
  const { bench, client } = behind(changes)
  for (let turn = 0; turn < watchers || bench.hub.behindCount > 0; turn++) {
    if (turn < watchers) client.watch({ on: `k/${turn}`, startRevision: 2 })
    if (turn % tickTurns === tickTurns - 1) bench.hub.tick(0)
    bench.turns.run(turnSteps)
  }
  const wanted = Array.from({ length: watchers }, (_, i) => eventOf(i))
  test.same(eventsOf(client).sort(), wanted.sort(), 'each watcher receives its event once')
  test.same(bench.source.pins, [], 'no history stays held')
  return bench.source.visits / changes
}

t.test('4,000 watchers behind 10,000 changes read them about once for each full pass', async (t) => {
  const readings = resume(10_000, 4000, 1000, 100, t)
  t.ok(readings <= 1 + 4000 / 512 + 4, `${readings} readings: the first, the full passes, and one for each tick`)
})

t.test('watchers that arrive slowly still share, and wait ten ticks at most', async (t) => {
  const readings = resume(10_000, 200, 4, 1000, t)
  t.ok(readings >= 5 && readings <= 13, `${readings} readings in 50 ticks`)
})

t.test('passes that outlast a tick leave a gap in which watchers gather', async (t) => {
  const { bench, client } = behind(10_000)
  client.watch({ on: 'k/0', startRevision: 2 })
  bench.turns.run(10)
  client.watch({ on: 'k/1', startRevision: 2 })
  while (bench.source.visits < 9900) bench.turns.run(1)
  bench.hub.tick(100)
  bench.catchUp()
  t.same(eventsOf(client), [eventOf(0)])
  client.watch({ on: 'k/2', startRevision: 2 })
  bench.hub.tick(200)
  bench.hub.tick(300)
  bench.catchUp()
  t.same(eventsOf(client), [eventOf(1), eventOf(2)])
  t.equal(bench.source.visits, 20_000)
})

t.test('watchers that arrive together wait for no tick, however many passes they fill', async (t) => {
  const { bench, client } = behind(3000)
  for (let i = 0; i < 600; i++) client.watch({ on: `k/${i}`, startRevision: 2 })
  bench.catchUp()
  t.same([eventsOf(client).length, bench.source.visits], [600, 6000])
})

t.test('watchers with a short backlog wait for no tick', async (t) => {
  const { bench, client } = behind(10_000)
  for (let i = 9990; i < 10_000; i++) {
    client.watch({ on: `k/${i}`, startRevision: bench.source.revision })
    bench.catchUp()
    t.same(eventsOf(client), [eventOf(i)])
  }
})

t.test('while new watchers are gathered', async (t) => {
  const gathering = (): ReturnType<typeof behind> => {
    const { bench, client } = behind(3000)
    client.watch({ on: 'k/0', startRevision: 2 })
    bench.catchUp()
    client.read()
    return { bench, client }
  }

  t.test('a compaction takes none of their events, and no progress is reported', async (t) => {
    const { bench, client } = gathering()
    client.watch({ on: 'k/1', startRevision: 2 })
    bench.source.compactRevision = 20
    client.stream.requestProgress()
    bench.catchUp()
    t.same(client.read(), ['id=1 rev=31 created'])
    t.equal(bench.hub.behindCount, 1)
    bench.hub.tick(100)
    bench.catchUp()
    t.same(client.read(), ['id=1 rev=31, put k/1@2'])
    t.same(bench.source.pins, [])
  })

  t.test('one that begins before the compaction is cancelled at the next tick', async (t) => {
    const { bench, client } = gathering()
    client.watch({ on: 'k/1', startRevision: 2 })
    bench.source.compactRevision = 20
    client.watch({ on: 'k/2', startRevision: 2 })
    bench.hub.tick(0)
    bench.catchUp()
    t.same(
      client.read().filter((line) => line.startsWith('id=2')),
      ['id=2 rev=31 created', 'id=2 rev=0 canceled compacted=20'],
    )
  })

  t.test('a cancelled one is forgotten', async (t) => {
    const { bench, client } = gathering()
    client.watch({ on: 'k/1', startRevision: 2 }).stream.cancel(1n)
    t.same([bench.hub.behindCount, bench.source.pins], [0, []])
    bench.hub.tick(100)
    bench.catchUp()
    t.same(eventsOf(client), [])
  })

  t.test('a slow watcher catches up without a tick', async (t) => {
    const { bench } = gathering()
    const slow = bench.open(1).watch({ on: 'a' })
    bench.commit(put('a'))
    bench.commit(put('a'))
    const events: string[] = []
    for (let i = 0; i < 3; i++) {
      events.push(...eventsOf(slow))
      bench.catchUp()
    }
    t.same(events, ['put a@32', 'put a@33'])
  })
})
