// Large responses: pulled as the client reads, behind small ones, and closed exactly once.

import { gzipSync } from 'node:zlib'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { ProbeSource } from '#support/api/invoker.ts'
import { Code, joinParts, TURN_MS } from '../../env/index.ts'
import { Http2Error, HTTP2_LIMITS } from '../http2/index.ts'
import { frame } from '#support/net/http2.ts'
import { framed } from '#support/net.ts'
import { Bench, type Exchange, MemoryClient, OPEN_WINDOW } from '#support/net/grpc.ts'

const MIB = 1024 * 1024
const PULL_BYTES = 128 * 1024
const ZEROS = Buffer.alloc(100 * MIB)
const COMPACTED = { code: Code.outOfRange, message: 'compacted' }
const sourceOf = (sizeBytes: number): ProbeSource => new ProbeSource(ZEROS.subarray(0, sizeBytes))
const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)
const pulledOf = (lists: readonly { source: ProbeSource }[]): number =>
  sum(lists.map(({ source }) => source.pulledBytes))

function list(bench: Bench, client: MemoryClient, sizeBytes: number, fields: Record<string, string> = {}) {
  const exchange = client.call('List', fields)
  const source = sourceOf(sizeBytes)
  bench.lists.at(-1)!.respond(source)
  return { exchange, source }
}

t.test('messages of streams arrive whole and in order through any windows, pulls and blocked sockets', async (t) => {
  for (const seed of seedsToRun(4)) {
    const random = seededRandom(seed)
    const content = random.bytes(300_000)
    const bench = new Bench()
    const socket = Object.assign(new MemoryClient(), seed % 2 === 0 && { encrypted: true })
    const client = bench.connect(random.pick([1000, 65_535, OPEN_WINDOW]), 0, socket)
    const sources: ProbeSource[] = []
    const streams = Array.from({ length: 12 }, (_, i) => {
      const exchange = client.call('Watch')
      const messages = Array.from({ length: 4 }, () => {
        const start = random.below(1000)
        const bytes = content.subarray(start, start + random.pick([0, 10, 20_000, 70_000, 290_000]))
        const source = new ProbeSource(bytes)
        source.isSlow = random.chance(50)
        source.nextBytes = () => random.pick([0, 1, 70_000, 200_000])
        const message = random.pick([bytes, source, source, joinParts([bytes])])
        if (message === source) sources.push(source)
        bench.watches[i]!.send(message)
        return framed(bytes)
      })
      bench.watches[i]!.end()
      return { exchange, expected: Buffer.concat(messages) }
    })
    for (let turns = 0; turns < 5000 && streams.some(({ exchange }) => exchange.end === undefined); turns++) {
      for (const source of sources) if (random.chance(50)) source.answer()
      for (const { exchange } of streams) if (random.chance(30)) client.credit(exchange.id, 1 + random.below(200_000))
      if (random.chance(50)) client.credit(0, 1 + random.below(500_000))
      if (random.chance(30)) client.isBlocked = true
      else client.unblock()
      await bench.clock.turn()
    }
    const isWhole = ({ exchange, expected }: (typeof streams)[0]): boolean =>
      exchange.end === 'status 0' && Buffer.concat(exchange.chunks).equals(expected)
    t.ok(streams.every(isWhole) && sources.every(({ closeCount }) => closeCount === 1), `seed ${seed}`)
    t.same([bench.server.openCallCount, bench.server.queuedBytes], [0, 0])
  }
})

t.test('a source is pulled only as far as its client reads', async (t) => {
  const bench = new Bench()
  const closed = list(bench, bench.connect(0), 100 * MIB)
  const narrow = list(bench, bench.connect(MIB), 100 * MIB)
  const blocked = bench.connect()
  blocked.isBlocked = true
  const lists = Array.from({ length: 50 }, () => list(bench, blocked, 100 * MIB))
  await bench.clock.settle()
  t.equal(closed.source.pulledBytes, 0)
  t.equal(narrow.source.pulledBytes, MIB)
  t.equal(pulledOf(lists), PULL_BYTES, 'one pull for a whole connection whose socket is behind')
  t.ok(bench.server.queuedBytes >= PULL_BYTES && bench.server.queuedBytes < 2 * PULL_BYTES)
})

t.test('unanswered pulls and pulled bytes are limited, and a client that reads nothing stops no other', async (t) => {
  const bench = new Bench({ sendQueueBytes: HTTP2_LIMITS.pulledBytes + MIB })
  const stall = async (): Promise<number> => {
    const client = bench.connect(1)
    const lists = Array.from({ length: 300 }, () => list(bench, client, MIB))
    await bench.clock.settle()
    return pulledOf(lists)
  }
  const reader = bench.connect()
  const slow = Array.from({ length: 20 }, () => list(bench, reader, MIB).source)
  for (const source of slow) source.isSlow = true
  await bench.clock.settle()
  t.equal(slow.filter(({ isPulling }) => isPulling).length, HTTP2_LIMITS.pulls)
  t.equal(await stall(), HTTP2_LIMITS.pulledBytes)
  t.equal(await stall(), MIB, 'the rest of the limit of all connections')
  const { exchange } = list(bench, bench.connect(), MIB)
  await bench.clock.settle()
  t.equal(exchange.end, 'status 0')
})

t.test('large responses share a bounded output per turn, and small ones wait for none of it', async (t) => {
  const bench = new Bench()
  const clients = Array.from({ length: 10 }, () => bench.connect())
  const lists = clients.flatMap((client) => [1, 2, 3].map(() => list(bench, client, 100 * MIB)))
  const received = (): number => sum(clients.map(({ receivedBytes }) => receivedBytes))
  // Writing a part takes a millisecond.
  bench.clock.monotonicMs = () => received() / HTTP2_LIMITS.sliceBytes
  let [mostBytes, latePuts] = [0, 0]
  for (let i = 0; i < 20; i++) {
    const before = received()
    const put = clients[i % 10]!.call('Put')
    await bench.clock.turn()
    mostBytes = Math.max(mostBytes, received() - before)
    if (put.end !== 'status 0') latePuts++
  }
  t.ok(mostBytes <= (TURN_MS * HTTP2_LIMITS.sliceBytes) / 2, `${mostBytes} bytes in one turn`)
  t.equal(latePuts, 0)
  const sizes = lists.map(({ exchange }) => exchange.sizeBytes)
  t.ok(Math.min(...sizes) > 0 && Math.max(...sizes) - Math.min(...sizes) <= PULL_BYTES + 5)
})

t.test('small responses get new credit first, and the reserved part of the window', async (t) => {
  const bench = new Bench()
  const client = bench.connect(OPEN_WINDOW, 0)
  for (let i = 0; i < 20; i++) client.call('List')
  for (const call of bench.lists) call.respond(ZEROS.subarray(0, MIB))
  await bench.clock.settle()
  const put = client.call('Put')
  const get = client.call('List')
  bench.lists.at(-1)!.respond(ZEROS.subarray(0, 30_000))
  await bench.clock.settle()
  t.same([put.end, get.end], ['status 0', undefined])
  client.credit(0, 30_000)
  await bench.clock.settle()
  t.equal(get.end, 'status 0')
})

t.test('a small source waits for no pull of large ones', async (t) => {
  const bench = new Bench()
  const client = bench.connect()
  for (let i = 0; i < 20; i++) list(bench, client, MIB).source.isSlow = true
  await bench.clock.settle()
  const gets = Array.from({ length: 20 }, () => list(bench, client, 1000))
  await bench.clock.settle()
  t.ok(gets.every(({ exchange, source }) => exchange.end === 'status 0' && source.closeCount === 1))
})

t.test('small responses do not starve a large one', async (t) => {
  const bench = new Bench()
  const client = bench.connect(OPEN_WINDOW, 0)
  const { exchange } = list(bench, client, 100 * MIB)
  await bench.clock.settle()
  for (let i = 0; i < 100; i++) client.call('List')
  for (const call of bench.lists.slice(1)) call.respond(ZEROS.subarray(0, 50_000))
  client.credit(0, MIB)
  await bench.clock.settle()
  t.ok(exchange.sizeBytes > 120_000 && exchange.sizeBytes < MIB / 2, `${exchange.sizeBytes} bytes`)
})

t.test('behind too many unread responses reads wait, and nothing is refused', async (t) => {
  const bench = new Bench()
  const client = bench.connect(100)
  const lists = [1, 2, 3].map(() => client.call('List'))
  bench.lists[0]!.respond(ZEROS)
  for (const call of bench.lists.slice(1)) call.respond(joinParts([ZEROS]))
  const [put, dropped, waiting] = [client.call('Put'), client.call('List'), client.call('List')]
  client.cancel(dropped)
  await bench.clock.settle()
  t.same([put.end, waiting.end, bench.lists.length], ['status 0', undefined, 3])
  client.cancel(lists[1]!)
  await bench.clock.settle()
  t.equal(bench.lists.length, 4)
  bench.lists[3]!.respond(Buffer.of(1))
  await bench.clock.settle()
  t.same([waiting.end, bench.server.partialBytes], ['status 0', 0])
})

interface Scene {
  readonly bench: Bench
  readonly client: MemoryClient
  readonly exchange: Exchange
}

const INTERNAL = `reset ${Http2Error.internalError}`
/** Ways to end a call, with what the client sees before the first byte of a message, and within it. */
const ENDS: Record<string, [(scene: Scene) => unknown, string | undefined, string | undefined]> = {
  reset: [({ client, exchange }) => client.cancel(exchange), undefined, undefined],
  'lost connection': [({ client }) => client.destroy(), undefined, undefined],
  'protocol error': [({ client }) => client.send(frame(0, 0, 0)), undefined, undefined],
  deadline: [({ bench }) => bench.clock.tick(10_100), 'status 4', `reset ${Http2Error.cancel}`],
  shutdown: [({ bench }) => Promise.all([bench.server.close(10), bench.clock.advance(100)]), 'status 14', INTERNAL],
}

for (const [name, [end, seenBefore, seenWithin]] of Object.entries(ENDS)) {
  t.test(`a ${name} closes every source once`, async (t) => {
    for (const method of ['List', 'Watch']) {
      for (const moment of ['before the response', 'in the first pull', 'within the message']) {
        const bench = new Bench()
        const client = bench.connect(1000)
        const scene = { bench, client, exchange: client.call(method, { 'grpc-timeout': '10S' }) }
        const sources = [sourceOf(MIB), sourceOf(MIB)]
        sources[0]!.isSlow = moment === 'in the first pull'
        const respond = (): void => {
          for (const source of sources) {
            bench.lists[0]?.respond(source)
            bench.watches[0]?.send(source)
          }
          bench.watches[0]?.end()
        }
        const isLate = moment === 'before the response'
        if (!isLate) respond()
        await bench.clock.settle()
        await end(scene)
        await bench.clock.settle()
        if (isLate) respond()
        sources[0]!.answer()
        await bench.clock.settle()
        t.same(
          [sources.map(({ closeCount }) => closeCount), scene.exchange.end, bench.canceled.length],
          [[1, 1], moment === 'within the message' ? seenWithin : seenBefore, isLate ? 1 : 0],
          `${method}, ${moment}`,
        )
        t.same([bench.server.openCallCount, bench.server.queuedBytes], [0, 0])
      }
    }
  })
}

t.test('a failed source gives its status before its first byte, and a reset after it', async (t) => {
  for (const answers of [0, 1]) {
    const bench = new Bench()
    const exchange = bench.connect().call('Watch')
    const [source, next] = [sourceOf(MIB), sourceOf(MIB)]
    source.isSlow = true
    for (const message of [Buffer.of(7), source, Buffer.of(8), next]) bench.watches[0]!.send(message)
    await bench.clock.settle()
    if (answers > 0) source.answer()
    await bench.clock.settle()
    source.fail(COMPACTED)
    await bench.clock.settle()
    t.same([exchange.end, exchange.sizeBytes], answers > 0 ? [INTERNAL, 11 + PULL_BYTES] : ['status 11', 6])
    t.same([source.closeCount, next.closeCount, bench.canceled], [1, 1, ['canceled']])
  }
})

t.test('a source counts as buffered until it is sent', async (t) => {
  const bench = new Bench()
  bench.connect().call('Watch')
  t.equal(bench.watches[0]!.send(sourceOf(2 * MIB)), false)
  await bench.clock.settle()
  t.same([bench.drains, bench.watches[0]!.bufferedBytes], [1, 0])
})

t.test('a response beyond the largest message is refused unread', async (t) => {
  const bench = new Bench()
  const exchange = bench.connect().call('List')
  const source = Object.assign(sourceOf(1), { sizeBytes: 2 ** 31 })
  bench.lists[0]!.respond(source)
  await bench.clock.settle()
  t.same([exchange.end, source.pulledBytes, source.closeCount], ['status 8', 0, 1])
})

t.test('a source is given up when its window stays closed, but not while its client reads slowly', async (t) => {
  const bench = new Bench()
  const client = bench.connect(1000)
  const [stalled, slow] = [list(bench, client, MIB), list(bench, client, MIB)]
  const starved = list(bench, bench.connect(OPEN_WINDOW, 0), MIB)
  for (let i = 0; i < 3; i++) {
    await bench.clock.advance(HTTP2_LIMITS.stalledWriteMs / 2)
    client.credit(slow.exchange.id, 1)
  }
  t.same(
    [stalled, starved, slow].map(({ exchange, source }) => [exchange.end, source.closeCount]),
    [
      [INTERNAL, 1],
      [INTERNAL, 1],
      [undefined, 0],
    ],
  )
})

t.test('a source in memory waits for its window without a limit', async (t) => {
  const bench = new Bench()
  const client = bench.connect(1000)
  const exchange = client.call('Watch')
  bench.watches[0]!.send(joinParts([ZEROS.subarray(0, MIB)]))
  await bench.clock.advance(2 * HTTP2_LIMITS.stalledWriteMs)
  client.credit(exchange.id, 2 * MIB)
  await bench.clock.settle()
  t.same([exchange.end, exchange.sizeBytes], [undefined, MIB + 5])
})

t.test('a TLS connection sends many buffers behind an unreported write, unless its client is slow', async (t) => {
  const bench = new Bench()
  const client = bench.connect(OPEN_WINDOW, OPEN_WINDOW, Object.assign(new MemoryClient(), { encrypted: true }))
  await bench.clock.settle()
  client.isBlocked = true
  const { exchange } = list(bench, client, 20 * MIB)
  /** Returns the bytes that were prepared while one write was in flight for `writeMs`. */
  const behindOneWrite = async (writeMs: number): Promise<number> => {
    const before = exchange.sizeBytes
    await bench.clock.advance(writeMs)
    await bench.clock.settle()
    client.unblock()
    for (let i = 0; i < 50; i++) await Promise.resolve()
    client.isBlocked = true
    return exchange.sizeBytes - before
  }
  await behindOneWrite(1)
  const quick = await behindOneWrite(1)
  t.ok(quick > MIB / 2 && quick < MIB, `${quick} bytes`)
  await behindOneWrite(2 * HTTP2_LIMITS.slowWriteMs)
  const slow = await behindOneWrite(1)
  t.ok(slow > 0 && slow <= 128 * 1024, `${slow} bytes`)
})

t.test('the probe of grpc-go is acknowledged with a later response, or by the next check', async (t) => {
  const bench = new Bench()
  const client = bench.connect()
  const probe = frame(6, 0, 0, Buffer.of(2, 4, 16, 16, 9, 14, 7, 7))
  const exchange = async (): Promise<void> => {
    client.call('Put')
    await bench.clock.turn()
  }
  await exchange()
  const { writes } = client
  client.send(probe)
  await bench.clock.turn()
  await exchange()
  await bench.clock.advance(HTTP2_LIMITS.probeHoldMs)
  t.same([client.writes - writes, client.pongs], [1, 0])
  await exchange()
  t.same([client.writes - writes, client.pongs], [2, 1])
  client.send(probe, frame(6, 0, 0, Buffer.alloc(8)))
  await bench.clock.turn()
  t.equal(client.pongs, 2, 'other pings are acknowledged at once')
  await bench.clock.advance(HTTP2_LIMITS.checkPeriodMs)
  t.equal(client.pongs, 3)
})

t.test('the calls of a lost connection are canceled in slices', async (t) => {
  const bench = new Bench()
  const client = bench.connect()
  const count = 3 * HTTP2_LIMITS.lostStreamsPerSlice
  for (let i = 0; i < count; i++) client.call('Watch')
  client.destroy()
  await Promise.resolve()
  t.same([bench.canceled.length, bench.server.connectionCount], [count / 3, 1])
  await bench.clock.turn()
  t.equal(bench.canceled.length, (2 * count) / 3)
  await bench.clock.settle()
  t.same([bench.canceled.length, bench.server.connectionCount], [count, 0])
})

t.test('compressed requests are inflated in slices, those of a stream in order', async (t) => {
  const bench = new Bench({ receiveBytesMax: 2 * MIB })
  const client = bench.connect()
  const packed = framed(gzipSync(ZEROS.subarray(0, MIB)), 1)
  const gzip = { 'grpc-encoding': 'gzip' }
  // Inflating a request takes a whole turn.
  let nowMs = 0
  const hear = bench.heard.push.bind(bench.heard)
  bench.heard.push = (sizeBytes: number) => ((nowMs += sizeBytes === MIB ? TURN_MS : 0), hear(sizeBytes))
  bench.clock.monotonicMs = () => nowMs
  for (let i = 0; i < 3; i++) client.call('Put', gzip, [packed])
  await bench.clock.turn()
  t.same(bench.heard, [MIB])
  await bench.clock.settle()
  t.equal(bench.heard.splice(0).length, 3)
  const { id } = client.call('Watch', gzip, [packed, framed(Buffer.of(1)), packed, packed])
  client.send(frame(0, 1, id))
  await bench.clock.turn()
  t.same(bench.heard, [MIB, 1])
  await bench.clock.settle()
  t.same(bench.heard, [MIB, 1, MIB, MIB, -1])
})

t.test('garbage is bounded before each request is inflated, also one that turns out too large', async (t) => {
  const memory = { outputBytesMax: () => Infinity, hasRoomFor: () => true, boundGarbage: () => bench.heard.push(0) }
  const bench: Bench = new Bench({ receiveBytesMax: MIB, memory })
  const packed = (sizeBytes: number): Buffer => framed(gzipSync(ZEROS.subarray(0, sizeBytes)), 1)
  const heardOf = async (method: 'Put' | 'Watch', ...frames: Buffer[]): Promise<number[]> => {
    bench.connect().call(method, { 'grpc-encoding': 'gzip' }, frames)
    await bench.clock.settle()
    return bench.heard.splice(0)
  }
  t.same(await heardOf('Put', packed(MIB)), [0, MIB])
  t.same(await heardOf('Put', packed(MIB + 1)), [0])
  t.same(await heardOf('Watch', packed(MIB), framed(Buffer.of(1)), packed(MIB)), [0, MIB, 1, 0, MIB])
})

t.test('incomplete requests count against one limit for all connections', async (t) => {
  const bench = new Bench({ receiveBytesMax: MIB, partialRequestBytes: 25_000 })
  const begun = framed(Buffer.alloc(10_000)).subarray(0, 9000)
  const exchanges = [1, 2, 3].map(() => bench.connect().call('Watch', {}, [begun]))
  await bench.clock.settle()
  t.same([exchanges.map(({ end }) => end), bench.server.partialBytes], [[undefined, undefined, 'status 8'], 20_010])
})

t.test('large responses stop below their share while memory is short, and go on when it is not', async (t) => {
  let bytesMax = PULL_BYTES
  const memory = { outputFloorBytes: PULL_BYTES, outputBytesMax: () => bytesMax, hasRoomFor: () => true }
  const bench = new Bench({ sendQueueBytes: 8 * PULL_BYTES, memory })
  const stalled = list(bench, bench.connect(1), MIB)
  await bench.clock.settle()
  const { exchange } = list(bench, bench.connect(), MIB)
  await bench.clock.settle()
  t.same([pulledOf([stalled]), exchange.end], [PULL_BYTES, undefined])
  bytesMax = Infinity
  await bench.clock.advance(HTTP2_LIMITS.checkPeriodMs)
  await bench.clock.settle()
  t.same([exchange.end, stalled.exchange.end], ['status 0', undefined])
})

t.test('large responses of all connections stop at one limit, and clients that read nothing give way', async (t) => {
  const memory = { outputBytesMax: () => 4 * PULL_BYTES, hasRoomFor: () => true }
  const bench = new Bench({ sendQueueBytes: PULL_BYTES, memory })
  const stalled = Array.from({ length: 7 }, () => list(bench, bench.connect(1), MIB))
  await bench.clock.settle()
  t.equal(pulledOf(stalled), 4 * PULL_BYTES)
  const reader = bench.connect()
  const [{ exchange }, put] = [list(bench, reader, MIB), reader.call('Put')]
  await bench.clock.advance(HTTP2_LIMITS.stalledShortMs)
  await bench.clock.settle()
  t.same([exchange.end, put.end, stalled[0]!.exchange.end], [undefined, 'status 0', undefined])
  await bench.clock.advance(HTTP2_LIMITS.checkPeriodMs)
  await bench.clock.settle()
  t.same([exchange.end, stalled[0]!.exchange.end], ['status 0', `reset ${Http2Error.internalError}`])
})

/** Returns a server whose memory for responses is taken by watches that read nothing. */
async function besideStalledWatches() {
  const memory = { outputFloorBytes: 2 * PULL_BYTES, outputBytesMax: () => 4 * PULL_BYTES, hasRoomFor: () => true }
  const bench = new Bench({ sendQueueBytes: 2 * PULL_BYTES, memory })
  const clients = Array.from({ length: 30 }, () => bench.connect(101_000))
  const watches = clients.map((client, i) => {
    client.call('Watch')
    const source = sourceOf(MIB)
    bench.watches[i]!.send(source)
    return { source }
  })
  await bench.clock.settle()
  return { bench, clients, watches }
}

t.test('reads pass stalled watches, also those of their own connection', async (t) => {
  const { bench, clients, watches } = await besideStalledWatches()
  const pulledBytes = pulledOf(watches)
  const reads = clients.flatMap((client) => [list(bench, client, 20_000), list(bench, client, 100_000)])
  reads.push(list(bench, bench.connect(), 10 * MIB))
  await bench.clock.settle()
  t.same([...new Set(reads.map(({ exchange }) => exchange.end))], ['status 0'])
  t.equal(pulledOf(watches), pulledBytes)
})

t.test('beside stalled watches, reads on many connections share the floor, and go on when it is free', async (t) => {
  const { bench } = await besideStalledWatches()
  const clients = Array.from({ length: 50 }, () => bench.connect(1))
  const stalled = clients.map((client) => list(bench, client, 240_000))
  const { exchange } = list(bench, bench.connect(), 240_000)
  await bench.clock.settle()
  t.same([pulledOf(stalled), exchange.end], [2 * PULL_BYTES, undefined])
  for (const [i, client] of clients.entries()) client.cancel(stalled[i]!.exchange)
  await bench.clock.settle()
  t.equal(exchange.end, 'status 0')
})

t.test('streams and connections count, and are refused without memory', async (t) => {
  const full = new Set<string>()
  const bench = new Bench({ memory: { outputBytesMax: () => Infinity, hasRoomFor: (kind) => !full.has(kind) } })
  const client = bench.connect()
  const idleBytes = bench.server.connectionBytes
  const first = client.call('Watch')
  t.ok(idleBytes > 0 && bench.server.connectionBytes > idleBytes)
  full.add('stream').add('connection')
  const [second, put] = [client.call('Watch'), client.call('Put')]
  client.cancel(first)
  await bench.clock.settle()
  t.same([second.end, put.end, bench.connect().destroyed], ['status 8', 'status 0', true])
  t.equal(bench.server.connectionBytes, idleBytes)
})
