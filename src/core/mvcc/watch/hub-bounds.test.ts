// No call of the hub does work that grows with a revision or with the number of watchers, and backlogs stay bounded.
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import type { PooledBytes } from '../../../base/index.ts'
import type { etcdserverpb } from '../../../proto/index.ts'
import type { WatchMemory } from './backlog.ts'
import { LargeWatchResponse } from './large-response.ts'
import type { WatchHubLimits } from './registry.ts'
import { STALLED_MS } from './stream.ts'
import { Bench, type Client } from '#support/core/mvcc/watch/bench.ts'
import { bytes, del, type Operation, put, readEvent } from '#support/core/mvcc/watch.ts'
import { matches } from '#support/match.ts'

const UNITS = 100
/** Changes and previous values read, events encoded for a watcher, responses sent and watchers moved in one call. */
const WORK_MAX = 2000
const MANY = 5000

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${String(i).padStart(5, '0')}`)

class Meter extends Bench {
  readonly clients: Client[] = []
  mostWork = 0
  mostBacklogBytes = 0
  #sent = 0

  constructor(limits: Partial<WatchHubLimits> = {}, memory?: WatchMemory) {
    super({ passWatchers: 64, revisionEvents: 128, ...limits }, undefined, memory, UNITS)
  }

  /** Opens a stream with `count` watchers, and takes their created responses. */
  watchers(count: number, fields: (i: number) => Parameters<Client['watch']>[0], markBytes?: number): Client {
    const client = this.open(markBytes)
    for (let i = 0; i < count; i++) client.watch(fields(i)).read()
    const send = client.sink.send.bind(client.sink)
    client.sink.send = (response) => {
      this.#sent += 1 + response.events.length / 10
      return send(response)
    }
    this.clients.push(client)
    return client
  }

  measure<T>(call: () => T): T {
    const { hub, source } = this
    const before = [source.visits, this.#sent, hub.watcherCount, hub.behindCount]
    const result = call()
    const after = [source.visits, this.#sent, hub.watcherCount, hub.behindCount]
    this.mostWork = Math.max(this.mostWork, ...after.map((value, i) => Math.abs(value - before[i]!)))
    this.mostBacklogBytes = Math.max(this.mostBacklogBytes, hub.backlogBytes)
    return result
  }

  write(operations: Operation[], value?: Uint8Array): void {
    const changes = this.source.commit(operations, value)
    this.measure(() => this.hub.publish(this.source.revision, changes.length > 1024 ? undefined : changes))
  }

  /** Runs the hub until it is idle, and returns the responses that `readers` took meanwhile. */
  async finish(readers = this.clients): Promise<etcdserverpb.WatchResponse[][]> {
    const taken = readers.map((): etcdserverpb.WatchResponse[] => [])
    for (let isBusy = true; isBusy;) {
      const work = this.turns.asked
      isBusy = this.measure(() => this.turns.run(UNITS))
      readers.forEach(({ sink, stream }, i) => {
        const responses = this.measure(() => sink.read())
        for (const response of responses) taken[i]!.push(response)
        if (!sink.full) this.measure(() => stream.drained())
        isBusy ||= responses.length > 0 || (sink.isPulling && sink.failure === undefined)
      })
      for (const complete of this.source.fetches.splice(0)) {
        complete()
        for (let i = 0; i < 8; i++) await Promise.resolve()
      }
      isBusy ||= this.turns.asked > work
    }
    return taken
  }
}

const ALL = { on: 'k', end: 'l' }
const few = names(200)

for (const [title, backlogBytes] of [
  ['that is kept', 1 << 26],
  ['that is read again', 1 << 16],
] as const) {
  t.test(`a huge revision ${title} arrives whole, with cold previous values and a compaction behind it`, async (t) => {
    const meter = new Meter({ backlogBytes })
    meter.write(names(MANY).map(put))
    meter.watchers(2, () => ALL, 1000)
    meter.watchers(1, () => ({ ...ALL, prevKv: true }))
    meter.watchers(1, () => ({ ...ALL, fragment: true }))
    meter.watchers(200, (i) => ({ on: few[i]!, prevKv: true }))
    meter.source.isCold = () => true
    meter.write(names(MANY).map(del))
    meter.write([put('other')])
    meter.source.compactRevision = 4
    const [plain, previous, fragments, single] = await meter.finish()
    t.same(
      [...plain!, ...previous!].map(({ events }) => events.length),
      [MANY, MANY, MANY],
    )
    t.ok(previous![0]!.events.every((event) => readEvent(event).prevKv !== undefined))
    t.same(fragments!.flatMap(({ events }) => events.map((event) => readEvent(event).key)).join(), names(MANY).join())
    t.equal(
      fragments!.findIndex(({ fragment }) => !fragment),
      fragments!.length - 1,
    )
    t.equal(single!.filter(({ events }) => readEvent(events[0]!).prevKv !== undefined).length, 200)
    t.ok(meter.mostWork < WORK_MAX, `${meter.mostWork} in one call`)
    t.same(meter.source.pins, [])
    meter.hub.tick(0)
    t.equal(meter.hub.backlogBytes, 0)
  })
}

t.test('events that are read again are joined only if they are small, or if memory is short', async (t) => {
  for (const [valueBytes, limitBytes, isJoined] of [
    [1000, Infinity, true],
    [20_000, Infinity, false],
    [20_000, 0, true],
  ] as const) {
    const meter = new Meter({ backlogBytes: 1 << 16 }, { outputBytesMax: () => limitBytes, hasRoomFor: () => true })
    const { sink } = meter.watchers(1, () => ALL)
    meter.write(few.map(put), bytes('v'.repeat(valueBytes)))
    await meter.finish([])
    const { blocks } = (sink.responses[0] as LargeWatchResponse).source
    const next = blocks.next.bind(blocks)
    let largest: PooledBytes = new Uint8Array()
    blocks.next = () => {
      const result = next()
      if (result.value instanceof Uint8Array && result.value.length > largest.length) largest = result.value
      return result
    }
    const [responses] = await meter.finish()
    const keys = responses![0]!.events.map((event) => readEvent(event).key)
    t.same(keys, few)
    t.equal(largest.length > 2 * valueBytes, isJoined, `values of ${valueBytes} bytes in pieces of ${largest.length}`)
    t.equal(largest.countsWhole === true, limitBytes === 0)
  }
})

t.test('responses that are read again share one limit for reading ahead, and none is lost', async (t) => {
  const limitBytes = 8 << 20
  const meter = new Meter({ backlogBytes: 1 << 16 }, { outputBytesMax: () => limitBytes, hasRoomFor: () => true })
  meter.write(few.map(put), bytes('v'.repeat(5000)))
  const clients = Array.from({ length: 40 }, () => meter.watchers(1, () => ({ ...ALL, prevKv: true })))
  meter.source.isCold = () => true
  meter.write(few.map(del))
  await meter.finish([])
  const visitsOfOne = meter.source.visits
  // Each client asks for one block, and stalls.
  for (const { sink } of clients) {
    sink.read()
    await meter.finish([])
  }
  const { backlogBytes } = meter.hub
  t.ok(backlogBytes > limitBytes / 4 && backlogBytes < limitBytes * 0.75, `${backlogBytes} bytes are held`)
  const taken = (await meter.finish()).map(([response]) => response!.events.map((event) => readEvent(event).key).join())
  t.same(new Set(taken), new Set([few.join()]))
  t.ok(meter.source.visits < 1.2 * clients.length * visitsOfOne, `${meter.source.visits} reads, ${visitsOfOne} for one`)
  meter.hub.tick(0)
  t.equal(meter.hub.backlogBytes, 0)
})

t.test('a response that waits for its next pull does not keep the last block', async (t) => {
  const meter = new Meter({ backlogBytes: 1 << 16 })
  const { sink } = meter.watchers(1, () => ALL)
  meter.write(few.map(put), bytes('v'.repeat(2000)))
  await meter.finish([])
  const { blocks } = (sink.responses[0] as LargeWatchResponse).source
  const pull = (): WeakRef<Uint8Array> => {
    const step = blocks.next()
    const { value } = step
    // As `SourceReader` does.
    step.value = undefined
    while (meter.turns.run(UNITS));
    return value instanceof Uint8Array && value.length > 2000 ? new WeakRef(value) : pull()
  }
  const block = pull()
  await setImmediate()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  t.equal(block.deref()?.length, undefined)
  t.ok(pull().deref(), 'the response goes on')
})

t.test('watchers with equal events share the reading of a huge revision', async (t) => {
  const meter = new Meter()
  const client = meter.watchers(300, () => ALL, 1000)
  meter.write(names(MANY).map(put))
  await meter.finish([])
  t.equal(client.sink.responses.filter((response) => response instanceof LargeWatchResponse).length, 300)
  t.ok(meter.source.visits <= 2 * MANY, `${meter.source.visits} changes were read`)
  t.ok(meter.hub.backlogBytes < 40 * MANY, 'and its bytes')
})

t.test('a client that stops reading delays a compaction until the pin expires', async (t) => {
  const meter = new Meter({ backlogBytes: 1 << 16 })
  const client = meter.watchers(1, () => ALL)
  meter.write(names(MANY).map(put))
  meter.write([put('other')])
  await meter.finish([])
  meter.source.compactRevision = 3
  t.same(meter.source.pins, [1])
  meter.source.expirePins()
  t.same(meter.source.pins, [])
  t.same(await meter.finish(), [[]])
  matches(t, client.sink.failure, { message: /compacted while it was sent/ })
})

t.test('small revisions reach very many watchers in slices, and progress waits for them', async (t) => {
  const meter = new Meter()
  const client = meter.watchers(MANY, () => ({ on: 'a' }))
  meter.watchers(300, () => ALL)
  meter.write([put('a')])
  meter.write(names(100).map(put))
  meter.measure(() => client.stream.requestProgress())
  const [one, hundred] = await meter.finish()
  t.same([one!.length, one!.at(-1)!.watchId, one!.at(-1)!.header!.revision], [MANY + 1, -1n, 3])
  t.equal(hundred!.filter(({ events }) => events.length === 100).length, 300)
  t.ok(meter.mostWork < WORK_MAX, `${meter.mostWork} in one call`)
})

t.test('many revisions of one turn share its allowance', async (t) => {
  const meter = new Meter()
  meter.watchers(50, () => ({ on: 'a' }))
  meter.measure(() => names(200).forEach(() => meter.commit(put('a'))))
  const [responses] = await meter.finish()
  t.equal(responses!.flatMap(({ events }) => events).length, 50 * 200)
  t.ok(meter.mostWork < WORK_MAX, `${meter.mostWork} in one call`)
})

t.test('notices, snapshots and compactions reach very many watchers in slices', async (t) => {
  const meter = new Meter({ passWatchers: 512 })
  meter.watchers(2 * MANY, () => ({ on: 'a', progressNotify: true }))
  meter.measure(() => meter.hub.tick(1000))
  t.equal((await meter.finish())[0]!.length, 2 * MANY)
  for (let i = 0; i < 3; i++) meter.source.commit([put('a')])
  meter.source.compactRevision = 4
  meter.source = meter.source.replaced()
  meter.measure(() => meter.hub.restored(meter.source))
  t.equal((await meter.finish())[0]!.filter(({ compactRevision }) => compactRevision === 4).length, 2 * MANY)
  t.ok(meter.mostWork < WORK_MAX, `${meter.mostWork} in one call`)
})

t.test('streams are closed in slices, and receive nothing meanwhile', async (t) => {
  const meter = new Meter()
  meter.watchers(MANY, () => ({ on: 'a' }))
  for (let i = 0; i < 500; i++) meter.watchers(10, () => ({ on: 'a' }))
  meter.measure(() => meter.clients.forEach(({ stream }) => stream.close()))
  meter.write([put('a')])
  await meter.finish([])
  t.ok(meter.clients.every(({ sink }) => sink.responses.length === 0))
  t.same([meter.hub.watcherCount, meter.hub.streamCount, meter.hub.behindCount], [0, 0, 0])
  t.ok(meter.mostWork < WORK_MAX, `${meter.mostWork} in one call`)
})

t.test('clients that read nothing share one limit, and starve nobody', async (t) => {
  const limitBytes = 1 << 20
  const meter = new Meter({ backlogBytes: limitBytes })
  for (let i = 0; i < 20; i++) meter.watchers(1, () => ALL, 1 << 20)
  const reader = meter.watchers(1, () => ALL, 1 << 20)
  let received = 0
  for (const name of names(200)) {
    meter.write([put(name)], bytes('v'.repeat(10_000)))
    received += (await meter.finish([reader]))[0]!.flatMap(({ events }) => events).length
  }
  t.equal(received, 200)
  const buffered = meter.clients.reduce((sum, { sink }) => sum + sink.bufferedBytes, 0)
  t.ok(buffered < 1.5 * limitBytes, `${buffered} bytes wait`)
  const late = meter.clients.slice(0, 20)
  const first = late.flatMap(({ sink }) => sink.read())
  meter.hub.tick(0)
  const rest = (await meter.finish(late)).flat()
  t.equal([...first, ...rest].flatMap(({ events }) => events).length, 20 * 200, 'they lose nothing')
  t.ok(meter.mostBacklogBytes < 3 * limitBytes, `at most ${meter.mostBacklogBytes} bytes`)
})

const LARGE = bytes('v'.repeat(100_000))
const TIGHT: WatchMemory = { outputBytesMax: () => 300_000, hasRoomFor: () => true }

t.test('large events of all streams share one limit, and none is lost', async (t) => {
  const meter = new Meter({ backlogBytes: 50_000 }, TIGHT)
  const live = Array.from({ length: 10 }, () => meter.watchers(2, () => ALL, 1 << 20))
  const small = meter.watchers(1, () => ({ on: 'k-small' }), 1 << 20)
  for (const name of names(5)) meter.write([put(name)], LARGE)
  const late = Array.from({ length: 10 }, () => meter.watchers(2, () => ({ ...ALL, startRevision: 2 }), 1 << 20))
  meter.write([put('k-small')])
  t.equal((await meter.finish([small]))[0]!.length, 1, 'small events pass')
  const counts = [...live, ...late].map(() => 0)
  for (let round = 0; round < 200; round++) {
    meter.hub.tick(0)
    const taken = await meter.finish([...live, ...late])
    taken.forEach((responses, i) => (counts[i]! += responses.flatMap(({ events }) => events).length))
  }
  t.same(new Set(counts), new Set([12]))
  t.ok(meter.mostBacklogBytes < 600_000, `at most ${meter.mostBacklogBytes} bytes`)
})

t.test('the backlog stops below its own limit while other holders have the memory', async (t) => {
  const meter = new Meter({ backlogBytes: 1 << 30 }, { ...TIGHT, outputFloorBytes: 50_000 })
  const streams = Array.from({ length: 20 }, () => meter.watchers(1, () => ALL, 1 << 20))
  for (const name of names(5)) meter.write([put(name)], LARGE)
  let events = 0
  for (let round = 0; round < 200; round++) {
    meter.hub.tick(0)
    events += (await meter.finish(streams)).flat().flatMap((response) => response.events).length
  }
  t.equal(events, 100)
  t.ok(meter.mostBacklogBytes < 600_000, `at most ${meter.mostBacklogBytes} bytes`)
})

/** Returns a hub whose memory a stalled watcher has taken, with a reserve for two events of `LARGE`. */
function besideStalled(outputBytesMax = () => TIGHT.outputBytesMax()) {
  const meter = new Meter({ backlogBytes: 50_000 }, { ...TIGHT, outputFloorBytes: 250_000, outputBytesMax })
  const watch = (on: string): Client => meter.watchers(1, () => ({ on }), 1 << 20)
  watch('huge')
  meter.write([put('huge')], new Uint8Array(1_000_000))
  /** Returns the number of events that `readers` take. */
  const run = async (ticks: number, readers: Client[]): Promise<number> => {
    let count = 0
    for (let i = 0; i < ticks; i++) {
      meter.hub.tick(0)
      count += (await meter.finish(readers)).flat().flatMap(({ events }) => events).length
    }
    return count
  }
  return { meter, watch, run }
}

t.test('streams that keep up get their events while a stalled one holds all memory', async (t) => {
  const { meter, watch, run } = besideStalled()
  const readers = Array.from({ length: 10 }, () => watch('k'))
  for (let i = 0; i < 3; i++) meter.write([put('k')], LARGE)
  t.equal(await run(30, readers), 30)
})

t.test(
  'a stream with many watchers that are behind waits for memory, instead of reading again and again',
  async (t) => {
    for (const [watchers, events] of [
      [16, 16],
      [40, 1],
    ] as const) {
      const { meter, run } = besideStalled()
      const reader = meter.watchers(watchers, () => ({ on: 'k' }), 1 << 20)
      meter.write([put('k')], LARGE)
      t.equal(await run(100, [reader]), events)
    }
  },
)

t.test('streams that stall together take no more than the reserve, and return it when they close', async (t) => {
  const { meter, watch, run } = besideStalled()
  const stalled = Array.from({ length: 2000 }, () => watch('k'))
  meter.write([put('k')], LARGE)
  await run(20, [])
  t.equal(stalled.filter(({ sink }) => sink.bufferedBytes > 0).length, 2)
  const reader = watch('other')
  meter.write([put('other')], LARGE)
  for (const { stream } of stalled) stream.close()
  t.equal(await run(2, [reader]), 1)
})

t.test('streams that took their last event slowly leave the reserve to others', async (t) => {
  const { meter, watch, run } = besideStalled()
  const [slow, reader] = [[watch('k'), watch('k')], watch('other')]
  for (const key of ['k', 'k', 'other']) meter.write([put(key)], LARGE)
  t.equal(await run(10, [reader]), 0)
  for (const { sink } of slow) sink.read()
  t.equal(await run(2, [reader]), 1)
})

t.test('streams that the reserve has served do not delay those behind them in the queue', async (t) => {
  let bytesMax = 250_000
  const { meter, watch, run } = besideStalled(() => bytesMax)
  const served = Array.from({ length: 40 }, () => watch('k'))
  const last = watch('other')
  meter.write([put('k')], LARGE)
  meter.write([put('other')], new Uint8Array(300_000))
  t.equal(await run(40, [...served, last]), 40)
  bytesMax = 1_050_000
  t.equal(await run(1, [last]), 1)
})

t.test('a stream that reads nothing is ended only while others wait for its memory', async (t) => {
  const meter = new Meter({ backlogBytes: 50_000 }, TIGHT)
  const stalled = Array.from({ length: 3 }, () => meter.watchers(1, () => ALL, 1 << 20))
  meter.write([put('k')], LARGE)
  for (const nowMs of [0, STALLED_MS]) {
    meter.hub.tick(nowMs)
    await meter.finish([])
  }
  t.equal(meter.hub.streamCount, 3)
  const reader = meter.watchers(1, () => ({ ...ALL, startRevision: 2 }), 1 << 20)
  t.same(await meter.finish([reader]), [[]])
  meter.hub.tick(STALLED_MS + 100)
  t.equal((await meter.finish([reader]))[0]!.length, 1)
  t.ok(stalled[0]!.stream.closed)
})

t.test('watchers count with their keys, and are refused until others are canceled', async (t) => {
  const memory = { outputBytesMax: () => Infinity, hasRoomFor: () => bench.hub.watcherBytes < 10_000 }
  const bench: Bench = new Bench({}, undefined, memory, UNITS)
  const client = bench
    .open()
    .watch({ on: 'k'.repeat(10_000) })
    .watch({ on: 'a' })
  t.match(client.read()[1], /canceled etcdserver: no memory for another watcher/)
  client.stream.cancel(0n)
  t.equal(bench.hub.watcherBytes, 0)
  t.equal(client.watch({ on: 'a' }).read()[1], 'id=1 rev=1 created')
})

t.test('a throttled stream goes on, although the answer to a request has found its buffer empty', async (t) => {
  const meter = new Meter({ backlogBytes: 1 << 16 })
  const { sink, stream } = meter.watchers(2, () => ALL)
  meter.write([put('k1')], new Uint8Array(100_000))
  while (meter.turns.run(UNITS));
  t.ok(stream.full, 'is throttled')
  // The transport now writes at once.
  sink.read()
  const send = sink.send.bind(sink)
  sink.send = () => true
  stream.cancel(1n)
  sink.send = send
  meter.hub.tick(0)
  meter.write([put('k2')])
  const [responses] = await meter.finish()
  t.same(
    responses!.flatMap(({ events }) => events.map((event) => readEvent(event).key)),
    ['k2'],
  )
})
