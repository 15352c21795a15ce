import type { ServerResponse } from 'node:http'
import t from 'tap'
import { runSeed, seededRandom, until } from '#support/base.ts'
import { Code } from '../../env/index.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { systemClock } from '../../host/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { HttpServer } from '../../net/index.ts'
import { REQUEST_BYTES_MAX, type HarnessDeps, GatewayHarness, requestHead } from '#support/api/json.ts'

const shell: HarnessDeps = {
  clock: systemClock,
  serve: (listener) => new HttpServer({ listener, clock: systemClock, headerTimeoutMs: FAR_MS }),
}

const SEED = runSeed()
const PUT = '/v3/kv/put'
const WATCH = '/v3/watch'

const put = (key: string): string => JSON.stringify({ key: Buffer.from(key).toString('base64') })
const create = (key: string): string => JSON.stringify({ create_request: JSON.parse(put(key)) as unknown })

/** A watch response identified by its number, with `sizeBytes` of text. */
const answer = (watchId: number, sizeBytes = 0): etcdserverpb.WatchResponse => {
  const response = new etcdserverpb.WatchResponse()
  response.watchId = BigInt(watchId)
  response.cancelReason = 'x'.repeat(sizeBytes)
  return response
}

t.test('a call begins when its request is complete, and ends with the response', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  const body = put('a')
  client.write(requestHead(PUT, [`Content-Length: ${body.length + 4}`]) + body.slice(0, 9))
  const other = harness.connect()
  other.post(PUT, put('b'))
  await harness.until(() => harness.puts.length > 0)
  t.same(
    harness.puts.map(({ key }) => key),
    ['b'],
    'half a request asks nothing',
  )
  client.write(body.slice(9))
  await harness.until(() => harness.puts.length > 1)
  harness.puts[1]!.call.respond(new etcdserverpb.PutResponse())
  const text = await client.seen(/\{\}$/)
  t.match(text, /^HTTP\/1\.1 200 OK\r\n/)
  t.match(text, /\r\nContent-Type: application\/json\r\n/)
  t.match(text, /\r\nGrpc-Metadata-Content-Type: application\/grpc\r\n/)
  client.write(' {x}')
  client.post(PUT, put('c'))
  await harness.until(() => harness.puts.length > 2)
  t.equal(harness.puts[2]!.key, 'c', 'the body after a complete request is ignored')
})

t.test('serves pipelined requests in order', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  for (const key of ['a', 'b', 'c']) client.post(PUT, put(key))
  for (const [i, key] of ['a', 'b', 'c'].entries()) {
    await harness.until(() => harness.puts.length > i)
    t.same([harness.puts.length, harness.puts[i]!.key], [i + 1, key])
    harness.puts[i]!.call.fail({ code: Code.unknown, message: `no ${key}` })
  }
  await client.seen(/no a.*no b.*no c/s)

  const greedy = harness.connect()
  greedy.write((requestHead(PUT, ['Content-Length: 2']) + '{}').repeat(1500))
  t.equal(await greedy.closed(), '', 'too many pipelined requests close the connection')
})

t.test('a request waits for a pipeline whose first response has closed', async (t) => {
  let onArrived = (): void => undefined
  const harness = await GatewayHarness.open(t, {
    ...shell,
    serve: (listener) =>
      shell.serve((request, response) => {
        listener(request, response)
        onArrived()
      }),
  })
  const client = harness.connect()
  const post = async (path: string, body: string): Promise<void> => {
    client.post(path, body)
    await new Promise<void>((resolve) => (onArrived = resolve))
  }
  for (const key of ['a', 'b']) await post(PUT, put(key))
  await harness.until(() => harness.puts.length === 1)
  harness.puts[0]!.call.respond(new etcdserverpb.PutResponse())
  await harness.until(() => harness.puts.length === 2)
  // A watch reaches its service as soon as it is served.
  await post(WATCH, create('c'))
  t.equal(harness.watches.length, 0)
  harness.puts[1]!.call.respond(new etcdserverpb.PutResponse())
  await harness.until(() => harness.watches.length === 1)
})

t.test('a client that disconnects cancels its call', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  client.post(PUT, put('a'))
  const watcher = harness.connect()
  watcher.post(WATCH, create('k'))
  await harness.until(() => harness.puts.length > 0 && harness.watches[0]?.events.includes('(half-closed)') === true)
  client.socket.destroy()
  watcher.socket.destroy()
  await harness.until(() => harness.puts[0]!.canceled.length > 0 && harness.watches[0]!.events.length > 2)
  t.same(harness.puts[0]!.canceled, ['canceled'])
  t.same(harness.watches[0]!.events, ['k', '(half-closed)', '(canceled)'])
})

t.test('refuses requests that are too large or invalid JSON', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const harness = await GatewayHarness.open(t, { ...shell, clock })
  const refusal = async (body: string, ...headers: string[]): Promise<string> => {
    const client = harness.connect()
    client.post(PUT, body, ...headers)
    const text = await client.seen(/\r\n\r\n\{.*\}$/s)
    client.socket.destroy()
    return `${/^HTTP\/1\.1 (\d+)/.exec(text)?.[1]} ${text.split('\r\n\r\n')[1]}`
  }
  const value = (sizeBytes: number): string => JSON.stringify({ value: Buffer.alloc(sizeBytes).toString('base64') })
  t.equal(
    await refusal(value(REQUEST_BYTES_MAX)),
    `429 {"code":8,"message":"grpc: received message larger than max (${REQUEST_BYTES_MAX + 4} vs. ${REQUEST_BYTES_MAX})"}`,
  )
  t.match(await refusal(value(2 * REQUEST_BYTES_MAX)), /^429 \{"code":8,/)
  for (const body of ['{"key":', 'nonsense', '{"key":5}', '[]', '"a"', '{"key":"?"}']) {
    t.match(await refusal(body), /^400 \{"code":3,"message":".+"\}$/, body)
  }
  t.match(await refusal('{}', 'Grpc-Timeout: soon'), /^400 \{"code":3,"message":"invalid grpc-timeout: soon"\}$/)
  t.same(harness.puts, [])
  const late = refusal('{}', 'Grpc-Timeout: 1000m')
  await harness.until(() => harness.puts.length > 0)
  clock.tick(1000)
  t.equal(await late, '504 {"code":4,"message":"context deadline exceeded"}')
  t.same(harness.puts[0]!.canceled, ['deadline'])
})

t.test('errors have the fields of 3.5 for clients that need them', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  for (const [agent, unary, stream] of [
    ['curl/8', '{"code":5,"message":"gone"}', '{"error":{"code":5,"message":"gone"}}'],
    [
      'Patroni/4.0.3 Python/3.11.2 Linux',
      '{"error":"gone","code":5,"message":"gone"}',
      '{"error":{"code":5,"message":"gone","grpc_code":5,"http_code":404,"http_status":"Not Found"}}',
    ],
  ] as const) {
    const [asker, watcher] = [harness.connect(), harness.connect()]
    const [puts, watches] = [harness.puts.length, harness.watches.length]
    asker.post(PUT, '{}', `User-Agent: ${agent}`)
    watcher.post(WATCH, '{}', `User-Agent: ${agent}`)
    await harness.until(() => harness.puts.length > puts && harness.watches.length > watches)
    const gone = { code: Code.notFound, message: 'gone' } as const
    harness.puts[puts]!.call.fail(gone)
    harness.watches[watches]!.call.fail(gone)
    t.equal((await asker.seen(/\}$/)).split('\r\n\r\n')[1], unary)
    const text = await watcher.seen(/\}\n?$/)
    t.match(text, /^HTTP\/1\.1 404 /, 'nothing was sent before')
    t.equal(text.split('\r\n\r\n')[1]!.trim(), stream)
  }
})

t.test('a client that does not read blocks the service, and loses nothing', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  client.socket.pause()
  client.write(requestHead(WATCH, ['Transfer-Encoding: chunked']))
  const chunk = (text: string): string => `${text.length.toString(16)}\r\n${text}\r\n`
  client.write(chunk(create('k')))
  await harness.until(() => harness.watches[0]?.events.length === 1)
  const { call, events } = harness.watches[0]!
  let sent = 0
  // The system's socket buffers take a part, the rest waits.
  const sendAll = async (): Promise<void> => {
    while (call.send(answer(++sent, 50_000)) && sent < 2000) await new Promise((resolve) => setImmediate(resolve))
  }
  await sendAll()
  t.ok(sent < 2000, `${sent} messages of 50 KB`)
  t.ok(call.bufferedBytes < 2 * 1024 * 1024)
  client.write(chunk(create('l').repeat(3)))
  // A request that leaves later, on another connection, arrives.
  harness.connect().post(PUT, '{}')
  await harness.until(() => harness.puts.length > 0)
  t.same(events, ['k'], 'its requests are not read either')
  client.socket.resume()
  await harness.until(() => events.length === 5)
  t.same(events.toSorted(), ['(drained)', 'k', 'l', 'l', 'l'])
  await client.seen(new RegExp(`"watch_id":"${sent}"`))
  const ids = [...client.text.matchAll(/"watch_id":"(\d+)"/g)].map((match) => Number(match[1]))
  t.same(
    ids,
    Array.from({ length: sent }, (_, i) => i + 1),
  )
})

t.test('a large response arrives complete', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  client.post(PUT, '{}')
  await harness.until(() => harness.puts.length > 0)
  const message = 'y'.repeat(3_000_000)
  harness.puts[0]!.call.fail({ code: Code.unknown, message })
  const text = await client.seen(/"\}$/)
  t.ok(text.endsWith(`\r\n\r\n${JSON.stringify({ code: 2, message })}`))
  t.ok(text.slice(0, 200).includes(`\r\nContent-Length: ${message.length + 23}\r\n`))
})

t.test('a stopping server ends endless calls, and lets others finish', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const [putter, locker, watcher, idler] = [harness.connect(), harness.connect(), harness.connect(), harness.connect()]
  putter.post(PUT, '{}')
  locker.post('/v3/lock/lock', '{}')
  watcher.post(WATCH, create('k'))
  idler.post(WATCH, create('k'))
  await harness.until(() => harness.puts.length + harness.locks.length + harness.watches.length === 4)
  harness.watches[0]!.call.send(answer(7))
  await Promise.any([watcher.seen(/"7"/), idler.seen(/"7"/)])
  harness.gateway.close()
  t.match(await locker.seen(/\}$/), /^HTTP\/1\.1 503 [^]*\{"code":14,"message":"stopped"\}$/)
  const error = /\{"error":\{"code":14,"message":"stopped"\}\}/
  const texts = [await watcher.seen(error), await idler.seen(error)].map((text) => text.slice(0, 12))
  t.same(texts.toSorted(), ['HTTP/1.1 200', 'HTTP/1.1 503'])
  harness.puts[0]!.call.respond(new etcdserverpb.PutResponse())
  t.match(await putter.seen(/\{\}$/), /^HTTP\/1\.1 200 /)
  const late = harness.connect()
  late.post(WATCH, '{}')
  await late.seen(error)
})

t.test('routes paths and methods', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  client.post('/v3/kv/nothing', '{}')
  await client.seen(/^HTTP\/1\.1 404 [^]*\{"code":5,"message":"Not Found"\}$/)
  client.write(`GET ${PUT} HTTP/1.1\r\nHost: h\r\n\r\n`)
  await client.seen(/HTTP\/1\.1 501 [^]*\{"code":12,"message":"Method Not Allowed"\}$/)
  t.same(harness.puts, [])
})

t.test('accepts requests in pieces of any size, and responds to any input', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const random = seededRandom(SEED)
  const chunk = (text: string): string => `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`
  for (let round = 0; round < 20; round++) {
    const keys = Array.from({ length: random.below(20) }, (_, i) => `k${i}`)
    const text = keys.map((key) => create(key) + ' \r\n\t'.slice(random.below(4))).join('')
    const client = harness.connect()
    client.write(requestHead(WATCH, ['Transfer-Encoding: chunked']))
    for (let start = 0; start < text.length;) {
      const end = start + 1 + random.below(random.below(2) === 0 ? 5 : 200)
      client.write(chunk(text.slice(start, end)))
      if (random.below(4) === 0) await new Promise((resolve) => setImmediate(resolve))
      start = end
    }
    client.write('0\r\n\r\n')
    await harness.until(() => harness.watches[round]?.events.includes('(half-closed)') === true)
    t.same(harness.watches[round]!.events, [...keys, '(half-closed)'], `seed ${SEED}, round ${round}`)
    client.socket.destroy()
  }
  for (let round = 0; round < 100; round++) {
    const bytes = [...(random.below(2) === 0 ? put('key') : create('key'))]
    for (let i = random.below(4); i >= 0; i--) {
      bytes.splice(random.below(bytes.length), random.below(3), String.fromCharCode(random.below(128)))
    }
    const client = harness.connect()
    const asked = harness.puts.length
    client.post(PUT, bytes.join(''))
    await Promise.race([client.seen(/\}$/), harness.until(() => harness.puts.length > asked)])
    harness.puts[asked]?.call.respond(new etcdserverpb.PutResponse())
    t.match(await client.seen(/\}$/), /^HTTP\/1\.1 (?:200|400) /, JSON.stringify(bytes.join('')))
    client.socket.destroy()
  }
})

/** A line in place of a chunk's size. */
const BROKEN_END = 'x\r\n'
/** Returns a request up to the end of its first chunk. */
const chunked = (path: string, json: string): string =>
  `${requestHead(path, ['Transfer-Encoding: chunked'])}${json.length.toString(16)}\r\n${json}\r\n`

t.test('a request that was refused for a broken body starts no call', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = harness.connect()
  client.write(chunked(PUT, put('a')) + BROKEN_END)
  t.match(await client.closed(), /^HTTP\/1\.1 400 /)
  t.same(harness.puts, [])
})

t.test('a call that responds after the refusal of its broken body is ignored', async (t) => {
  const cases: [path: string, json: string, respond: (harness: GatewayHarness) => unknown][] = [
    [PUT, put('a'), ({ puts }) => puts[0]!.call.respond(new etcdserverpb.PutResponse())],
    [WATCH, create('a'), ({ watches }) => watches[0]!.call.send(answer(1))],
  ]
  for (const [path, json, respond] of cases) {
    const harness: GatewayHarness = await GatewayHarness.open(t, {
      ...shell,
      serve: (listener) =>
        shell.serve((request, response) => {
          listener(request, response)
          // The refusal has ended the response, which is not closed yet.
          response.once('prefinish', () => respond(harness))
        }),
    })
    const client = harness.connect()
    client.write(chunked(path, json))
    await harness.until(() => harness.puts.length > 0 || harness.watches[0]?.events[0] === 'a')
    client.write(BROKEN_END)
    t.match(await client.closed(), /^HTTP\/1\.1 400 .*\r\n\r\n400 Bad Request$/s, path)
  }
})

t.test('a call waits for the response of another handler, and never starts if its client leaves', async (t) => {
  const pages: ServerResponse[] = []
  let arrived = 0
  const harness = await GatewayHarness.open(t, {
    ...shell,
    serve: (listener) =>
      shell.serve((request, response) => {
        if (request.url === '/page') pages.push(response)
        else listener(request, response)
        arrived++
      }),
  })
  const [leaving, staying] = [harness.connect(), harness.connect()]
  for (const [i, client] of [leaving, staying].entries()) {
    client.post('/page', '')
    client.post(WATCH, create(String(i)))
    await until(() => arrived === 2 * (i + 1))
  }
  leaving.socket.destroy()
  await until(() => pages[0]!.destroyed)
  t.equal(harness.watches.length, 0, 'nothing would cancel a call whose response has no connection yet')
  for (const page of pages) page.end()
  await harness.until(() => harness.watches.some(({ events }) => events[0] === '1'))
  t.equal(harness.watches.length, 1)
})
