import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { Http2Error } from './protocol.ts'
import {
  type BareServer,
  GET,
  POST,
  RawClient,
  frame,
  hex,
  literal,
  serveBare,
  setting,
  uint32,
} from '#support/net/http2.ts'

const CALM = `GOAWAY ${Http2Error.enhanceYourCalm}`

/** Time stands still, so that no allowance refills during a flood. */
const stillClock = (): HandClock => new HandClock({ turns: 'process' })

async function attack(t: Test, body: (server: BareServer, attacker: RawClient) => Promise<void>): Promise<void> {
  const server = await serveBare(stillClock())
  t.teardown(() => server.close())
  const bystander = new RawClient(server.port)
  bystander.start(frame(1, 5, 1, GET))
  await bystander.until(({ texts }) => texts.includes('DATA 1 0 end'))
  const attacker = new RawClient(server.port)
  attacker.start()
  await body(server, attacker)
  attacker.close()
  bystander.send(frame(1, 5, 3, GET))
  await bystander.until(({ texts }) => texts.includes('DATA 3 0 end'))
  await until(() => server.connections.size === 1)
  bystander.close()
}

/** Frames without any use, sent over and over. */
const IDLE_FLOODS: readonly [name: string, frame: Buffer, first?: Buffer][] = [
  ['SETTINGS', frame(4, 0, 0)],
  ['SETTINGS with values', frame(4, 0, 0, setting(4, 1000))],
  ['acknowledgements of SETTINGS', frame(4, 1, 0)],
  ['PING', frame(6, 0, 0, Buffer.alloc(8))],
  ['acknowledgements of PING', frame(6, 1, 0, Buffer.alloc(8))],
  ['PRIORITY', frame(2, 0, 1, hex('00000003 01'))],
  ['WINDOW_UPDATE', frame(8, 0, 0, uint32(1))],
  ['unknown frames', frame(99, 0, 0)],
  ['empty DATA', frame(0, 0, 1), frame(1, 4, 1, POST)],
  ['DATA of padding alone', frame(0, 8, 1, hex('00')), frame(1, 4, 1, POST)],
  ['DATA on a closed stream', frame(0, 0, 1, hex('01')), frame(1, 5, 1, GET)],
  ['END_STREAM on a closed stream', frame(0, 1, 1), frame(1, 5, 1, GET)],
  ['END_STREAM on a stream that is not remembered', frame(0, 1, 1), frame(1, 5, 3, GET)],
  ['DATA on an idle stream', frame(0, 0, 1, hex('01'))],
  ['RST_STREAM on an idle stream', frame(3, 0, 1, uint32(8))],
  ['PUSH_PROMISE', frame(5, 4, 1, uint32(2))],
  ['GOAWAY', frame(7, 0, 0, uint32(0, 0))],
]

t.test('floods of useless frames end with ENHANCE_YOUR_CALM', async (t) => {
  for (const [name, piece, first] of IDLE_FLOODS) {
    await attack(t, async (_server, attacker) => {
      if (first !== undefined) attacker.send(first)
      const burst = Buffer.concat(new Array<Buffer>(1000).fill(piece))
      for (let i = 0; i <= HTTP2_LIMITS.idleFrames / 1000 && !attacker.isClosed; i++) attacker.send(burst)
      await attacker.untilClosed()
      t.equal(attacker.texts.at(-1), CALM, name)
    })
  }
})

t.test('a stream that waits for days with only pings stays open', async (t) => {
  const clock = stillClock()
  const server = await serveBare(clock)
  t.teardown(() => server.close())
  const client = new RawClient(server.port)
  client.start(frame(1, 4, 1, POST))
  const pings = Buffer.concat(new Array<Buffer>(1000).fill(frame(6, 0, 0, Buffer.alloc(8))))
  for (let sent = 0; sent < 3 * HTTP2_LIMITS.idleFrames; sent += 1000) {
    client.send(pings)
    await client.settled()
    clock.skip(1000 * 10_000) // one in ten seconds
  }
  client.send(frame(0, 1, 1, hex('01')))
  await client.until(({ texts }) => texts.includes('DATA 1 0 end'))
  client.close()
})

t.test('ends a connection that opens and resets streams (rapid reset)', async (t) => {
  await attack(t, async (server, attacker) => {
    let id = 1
    const total = HTTP2_LIMITS.resetBurst + 5 * HTTP2_LIMITS.resetsPerSecond
    for (let sent = 0; sent < total && !attacker.isClosed; sent += 500) {
      const parts: Buffer[] = []
      for (let i = 0; i < 500; i++, id += 2) parts.push(frame(1, 4, id, POST), frame(3, 0, id, uint32(8)))
      attacker.send(...parts)
    }
    await attacker.untilClosed()
    t.equal(attacker.texts.at(-1), CALM)
    const count = (end: string): number => server.events.filter((text) => text.endsWith(end)).length
    t.equal(count('reset') + count('lost'), count('request /') - 1, 'all but the bystander’s were told')
  })
})

t.test('cancellations are no flood after a response, or after a wait', async (t) => {
  for (const isAnswered of [true, false]) {
    const clock = stillClock()
    const server = await serveBare(clock, HTTP2_LIMITS.openStreams)
    t.teardown(() => server.close())
    const client = new RawClient(server.port)
    const ids = Array.from({ length: HTTP2_LIMITS.resetBurst + 1000 }, (_, i) => 2 * i + 1)
    client.start(
      frame(8, 0, 0, uint32(2 ** 30)),
      Buffer.concat(ids.map((id) => (isAnswered ? frame(1, 5, id, GET) : frame(1, 4, id, POST)))),
    )
    await client.settled()
    if (!isAnswered) clock.skip(HTTP2_LIMITS.rapidResetMs)
    client.send(Buffer.concat(ids.map((id) => frame(3, 0, id, uint32(8)))), frame(1, 5, 99_999, GET))
    await client.until(({ texts }) => texts.includes('DATA 99999 0 end') || texts.includes(CALM))
    t.notOk(client.texts.includes(CALM))
    client.close()
  }
})

t.test('the late frames of a batch of successful calls are no flood', async (t) => {
  const server = await serveBare(stillClock())
  t.teardown(() => server.close())
  const client = new RawClient(server.port)
  const ids = Array.from({ length: HTTP2_LIMITS.resetBurst + 1000 }, (_, i) => 2 * i + 1)
  client.start(frame(8, 0, 0, uint32(2 ** 30)))
  // As in a unary call, the response does not wait for the end of the request.
  const ask = Buffer.concat([hex('83 86'), literal(':path', '/silent')])
  for (let i = 0; i < ids.length; i += 100) {
    client.send(...ids.slice(i, i + 100).map((id) => frame(1, 4, id, ask)))
    await until(() => server.streams.length === 100)
    for (const stream of server.streams.splice(0)) stream.respond([], true)
  }
  client.send(Buffer.concat(ids.flatMap((id) => [frame(8, 0, id, uint32(1)), frame(0, 1, id)])))
  await client.settled()
  t.equal(client.texts.at(-1), 'PING ack')
  t.equal(client.texts.filter((text) => /^RST \d+ [^0]/.test(text)).length, 0)
  client.close()
})

t.test('the rest of requests that the server has reset is no flood', async (t) => {
  await attack(t, async (server, client) => {
    client.send(frame(1, 4, 1, POST))
    await client.settled()
    server.streams.at(-1)!.reset(Http2Error.cancel)
    const later = Array.from({ length: HTTP2_LIMITS.closedStreams }, (_, i) => frame(1, 5, 2 * i + 3, GET))
    const rest = Buffer.concat(new Array<Buffer>(HTTP2_LIMITS.resetBurst + 1000).fill(frame(0, 0, 1, hex('01'))))
    client.send(rest, ...later, rest)
    await client.settled()
    t.equal(client.texts.at(-1), 'PING ack')
  })
})

t.test('ends a connection that provokes resets by the server', async (t) => {
  await attack(t, async (_server, attacker) => {
    let id = 1
    for (let i = 0; i < 60 && !attacker.isClosed; i++) {
      const parts: Buffer[] = []
      for (let n = 0; n < 100; n++, id += 2) parts.push(frame(1, 4, id, POST), frame(8, 0, id, uint32(0)))
      attacker.send(...parts)
    }
    await attacker.untilClosed()
    t.equal(attacker.texts.at(-1), CALM)
  })
})

t.test('ends a connection with an endless header block (CONTINUATION flood)', async (t) => {
  for (const piece of [Buffer.alloc(0), literal('a', 'b'.repeat(100))]) {
    await attack(t, async (_server, attacker) => {
      attacker.send(frame(1, 0, 1, GET))
      for (let i = 0; i < 2000; i++) attacker.send(frame(9, 0, 1, piece))
      await attacker.untilClosed()
      t.equal(attacker.texts.at(-1), CALM)
    })
  }
  await attack(t, async (_server, attacker) => {
    attacker.send(
      frame(1, 0, 1, Buffer.alloc(16_384)),
      ...new Array<Buffer>(5).fill(frame(9, 0, 1, Buffer.alloc(16_384))),
    )
    await attacker.untilClosed()
    t.equal(attacker.texts.at(-1), CALM)
  })
})

t.test('refuses a small block that decodes to a large list (HPACK bomb)', async (t) => {
  await attack(t, async (_server, attacker) => {
    const value = 'v'.repeat(3900)
    const length = Buffer.of(0x7f, ((value.length - 127) & 0x7f) | 0x80, (value.length - 127) >>> 7)
    const big = Buffer.concat([hex('40 01 61'), length, Buffer.from(value)])
    const bomb = Buffer.concat([GET, big, Buffer.alloc(12_000, 0xbe)])
    attacker.send(frame(1, 5, 1, bomb), frame(1, 5, 3, Buffer.concat([GET, hex('be')])))
    await attacker.until(({ texts }) => texts.includes('DATA 3 0 end'))
    t.equal(attacker.texts[0], `RST 1 ${Http2Error.enhanceYourCalm}`)
    t.equal(attacker.isClosed, false, 'the table is the same on both sides')
  })
})

t.test('a client that does not read holds little memory, and is disconnected', async (t) => {
  const clock = stillClock()
  const server = await serveBare(clock)
  t.teardown(() => server.close())
  const client = new RawClient(server.port)
  client.start(frame(4, 0, 0, setting(4, 2 ** 31 - 1)), frame(8, 0, 0, uint32(2 ** 31 - 65_536)))
  await client.settled()
  client.socket.pause()
  const ask = Buffer.concat([hex('82 86'), literal(':path', '/large')])
  for (let id = 1; id < 200; id += 2) client.send(frame(1, 5, id, ask))
  const [connection] = server.connections
  await until(() => server.streams.length === 100)
  await until(() => server.sockets[0]!.writableLength > 0)
  t.ok(connection!.sender.queuedBytes > 10_000_000, 'responses wait at their streams')
  connection!.check(clock.monotonicMs())
  t.equal(server.connections.size, 1)
  clock.skip(HTTP2_LIMITS.stalledWriteMs + 1000)
  connection!.check(clock.monotonicMs())
  await until(() => server.connections.size === 0)
  t.equal(connection!.sender.queuedBytes, 0)
  client.close()
})

t.test('stops reading from a client that pings without reading', async (t) => {
  const server = await serveBare(stillClock())
  t.teardown(() => server.close())
  const client = new RawClient(server.port)
  client.start(frame(1, 4, 1, POST))
  await client.settled()
  client.socket.pause()
  // One byte of a request in each burst keeps the flood guard quiet.
  const burst = Buffer.concat([
    ...new Array<Buffer>(900).fill(frame(6, 0, 0, Buffer.alloc(8))),
    frame(0, 0, 1, hex('01')),
  ])
  let taken = 0
  let rounds = 0
  const send = (): void => {
    if (client.isClosed || rounds++ > 5000) return
    client.socket.write(burst, () => {
      taken++
      send()
    })
  }
  send()
  const socket = server.sockets[0]!
  await until(() => socket.isPaused())
  const readBytes = socket.bytesRead
  t.ok(taken < 5000, `the server stopped reading after ${taken} bursts`)
  client.socket.resume()
  await until(() => socket.bytesRead > readBytes + 100 * burst.length)
  t.equal(client.isClosed, false, 'and goes on when it can')
  client.close()
})

t.test('refuses new streams while too many responses wait unread, and accepts them again later', async (t) => {
  const server = await serveBare(stillClock(), 1000)
  t.teardown(() => server.close())
  const client = new RawClient(server.port)
  client.start(frame(4, 0, 0, setting(4, 0)))
  const ask = Buffer.concat([hex('82 86'), literal(':path', '/large')])
  let id = 1
  const needed = Math.ceil(HTTP2_LIMITS.queuedBytes / 300_000) + 2 // the largest response does not count
  for (let i = 0; i < needed; i++, id += 2) client.send(frame(1, 5, id, ask))
  client.send(frame(1, 5, id, GET))
  await client.until(({ texts }) => texts.includes(`RST ${id} ${Http2Error.refusedStream}`))
  client.send(frame(8, 0, 0, uint32(2 ** 30)), frame(4, 0, 0, setting(4, 2 ** 20)))
  const next = id + 2
  await until(() => [...server.connections][0]!.sender.queuedBytes === 0)
  client.send(frame(1, 5, next, GET))
  await client.until(({ texts }) => texts.includes(`DATA ${next} 0 end`))
  client.close()
})

t.test('one huge waiting response does not block other streams', async (t) => {
  const server = await serveBare(stillClock(), 1000)
  t.teardown(() => server.close())
  const client = new RawClient(server.port)
  client.start(
    frame(4, 0, 0, setting(4, 100)),
    frame(1, 5, 1, Buffer.concat([hex('82 86'), literal(':path', '/huge')])),
  )
  const ended = (id: number): boolean =>
    client.texts.some((text) => text.startsWith(`DATA ${id} `) && text.endsWith(' end'))
  for (const id of [3, 5]) {
    client.send(frame(1, 5, id, GET))
    await client.until(() => ended(id))
  }
  client.send(frame(3, 0, 1, uint32(8)), frame(1, 5, 7, GET))
  await client.until(() => ended(7))
  t.equal([...server.connections][0]!.sender.queuedBytes, 0)
  client.close()
})

t.test('sends through windows of one byte, and through windows that open byte by byte', async (t) => {
  await attack(t, async (_server, attacker) => {
    attacker.send(frame(4, 0, 0, setting(4, 1)))
    for (let id = 1; id < 101; id += 2) attacker.send(frame(1, 5, id, GET))
    for (let round = 0; round < 43; round++) {
      for (let id = 1; id < 101; id += 2) attacker.send(frame(8, 0, id, uint32(1)))
    }
    await attacker.until(({ texts }) => texts.filter((text) => text.endsWith(' end')).length === 50)
    t.equal(attacker.isClosed, false)
  })
})
