import t from 'tap'
import { runSeed, seededRandom } from '../../base/testing.js'
import { Code } from '../../env/index.js'
import { systemClock } from '../../host/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { HttpServer } from '../../net/index.js'
import { REQUEST_BYTES_MAX, type Shell, Site, headOf } from './testing.js'

const shell: Shell = {
  clock: systemClock,
  serve: (listener) => new HttpServer({ listener, clock: systemClock, headerTimeoutMs: 10_000 }),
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
  const site = await Site.open(t, shell)
  const client = site.connect()
  const body = put('a')
  client.write(headOf(PUT, [`Content-Length: ${body.length + 4}`]) + body.slice(0, 9))
  const other = site.connect()
  other.post(PUT, put('b'))
  await site.until(() => site.puts.length > 0)
  t.same(
    site.puts.map(({ key }) => key),
    ['b'],
    'half a request asks nothing',
  )
  client.write(body.slice(9))
  await site.until(() => site.puts.length > 1)
  site.puts[1]!.call.respond(new etcdserverpb.PutResponse())
  const text = await client.seen(/\{\}$/)
  t.match(text, /^HTTP\/1\.1 200 OK\r\n/)
  t.match(text, /\r\nContent-Type: application\/json\r\n/)
  t.match(text, /\r\nGrpc-Metadata-Content-Type: application\/grpc\r\n/)
  client.write(' {x}')
  client.post(PUT, put('c'))
  await site.until(() => site.puts.length > 2)
  t.equal(site.puts[2]!.key, 'c', 'what follows a request in its body means nothing')
})

t.test('serves pipelined requests in order', async (t) => {
  const site = await Site.open(t, shell)
  const client = site.connect()
  for (const key of ['a', 'b', 'c']) client.post(PUT, put(key))
  for (const [i, key] of ['a', 'b', 'c'].entries()) {
    await site.until(() => site.puts.length > i)
    t.same([site.puts.length, site.puts[i]!.key], [i + 1, key])
    site.puts[i]!.call.fail({ code: Code.unknown, message: `no ${key}` })
  }
  await client.seen(/no a.*no b.*no c/s)

  const greedy = site.connect()
  greedy.write((headOf(PUT, ['Content-Length: 2']) + '{}').repeat(1500))
  t.equal(await greedy.closed(), '', 'too many of them')
})

t.test('a client that disconnects cancels its call', async (t) => {
  const site = await Site.open(t, shell)
  const client = site.connect()
  client.post(PUT, put('a'))
  const watcher = site.connect()
  watcher.post(WATCH, create('k'))
  await site.until(() => site.puts.length > 0 && site.watches[0]?.heard.includes('(half-closed)') === true)
  client.socket.destroy()
  watcher.socket.destroy()
  await site.until(() => site.puts[0]!.canceled.length > 0 && site.watches[0]!.heard.length > 2)
  t.same(site.puts[0]!.canceled, ['canceled'])
  t.same(site.watches[0]!.heard, ['k', '(half-closed)', '(canceled)'])
})

t.test('refuses requests that are too large or invalid JSON', async (t) => {
  const site = await Site.open(t, shell)
  const refusal = async (body: string, ...headers: string[]): Promise<string> => {
    const client = site.connect()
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
  t.same(site.puts, [])
  // Long enough for the call to reach its service on a busy machine.
  t.equal(await refusal('{}', 'Grpc-Timeout: 1000m'), '504 {"code":4,"message":"context deadline exceeded"}')
  t.same(site.puts[0]!.canceled, ['deadline'])
})

t.test('errors have the fields of 3.5 for clients that need them', async (t) => {
  const site = await Site.open(t, shell)
  for (const [agent, unary, stream] of [
    ['curl/8', '{"code":5,"message":"gone"}', '{"error":{"code":5,"message":"gone"}}'],
    [
      'Patroni/4.0.3 Python/3.11.2 Linux',
      '{"error":"gone","code":5,"message":"gone"}',
      '{"error":{"code":5,"message":"gone","grpc_code":5,"http_code":404,"http_status":"Not Found"}}',
    ],
  ] as const) {
    const [asker, watcher] = [site.connect(), site.connect()]
    const [puts, watches] = [site.puts.length, site.watches.length]
    asker.post(PUT, '{}', `User-Agent: ${agent}`)
    watcher.post(WATCH, '{}', `User-Agent: ${agent}`)
    await site.until(() => site.puts.length > puts && site.watches.length > watches)
    const gone = { code: Code.notFound, message: 'gone' } as const
    site.puts[puts]!.call.fail(gone)
    site.watches[watches]!.call.fail(gone)
    t.equal((await asker.seen(/\}$/)).split('\r\n\r\n')[1], unary)
    const text = await watcher.seen(/\}\n?$/)
    t.match(text, /^HTTP\/1\.1 404 /, 'nothing was sent before')
    t.equal(text.split('\r\n\r\n')[1]!.trim(), stream)
  }
})

t.test('a client that does not read blocks the service, and loses nothing', async (t) => {
  const site = await Site.open(t, shell)
  const client = site.connect()
  client.socket.pause()
  client.write(headOf(WATCH, ['Transfer-Encoding: chunked']))
  const chunk = (text: string): string => `${text.length.toString(16)}\r\n${text}\r\n`
  client.write(chunk(create('k')))
  await site.until(() => site.watches[0]?.heard.length === 1)
  const { call, heard } = site.watches[0]!
  let sent = 0
  // The system's socket buffers take a part, the rest waits.
  const sendAll = async (): Promise<void> => {
    while (call.send(answer(++sent, 50_000)) && sent < 2000) await new Promise((resolve) => setImmediate(resolve))
  }
  await sendAll()
  t.ok(sent < 2000, `${sent} messages of 50 KB`)
  t.ok(call.bufferedBytes < 2 * 1024 * 1024)
  client.write(chunk(create('l').repeat(3)))
  await new Promise((resolve) => setTimeout(resolve, 50))
  t.same(heard, ['k'], 'it is not read from either')
  client.socket.resume()
  await site.until(() => heard.length === 5)
  t.same(heard.toSorted(), ['(drained)', 'k', 'l', 'l', 'l'])
  await client.seen(new RegExp(`"watch_id":"${sent}"`))
  const ids = [...client.text.matchAll(/"watch_id":"(\d+)"/g)].map((match) => Number(match[1]))
  t.same(
    ids,
    Array.from({ length: sent }, (_, i) => i + 1),
  )
})

t.test('a large response arrives complete', async (t) => {
  const site = await Site.open(t, shell)
  const client = site.connect()
  client.post(PUT, '{}')
  await site.until(() => site.puts.length > 0)
  const message = 'y'.repeat(3_000_000)
  site.puts[0]!.call.fail({ code: Code.unknown, message })
  const text = await client.seen(/"\}$/)
  t.ok(text.endsWith(`\r\n\r\n${JSON.stringify({ code: 2, message })}`))
  t.ok(text.slice(0, 200).includes(`\r\nContent-Length: ${message.length + 23}\r\n`))
})

t.test('a stopping server ends endless calls, and lets others finish', async (t) => {
  const site = await Site.open(t, shell)
  const [putter, locker, watcher, idler] = [site.connect(), site.connect(), site.connect(), site.connect()]
  putter.post(PUT, '{}')
  locker.post('/v3/lock/lock', '{}')
  watcher.post(WATCH, create('k'))
  idler.post(WATCH, create('k'))
  await site.until(() => site.puts.length + site.locks.length + site.watches.length === 4)
  site.watches[0]!.call.send(answer(7))
  await Promise.any([watcher.seen(/"7"/), idler.seen(/"7"/)])
  site.gateway.close()
  t.match(await locker.seen(/\}$/), /^HTTP\/1\.1 503 [^]*\{"code":14,"message":"stopped"\}$/)
  const error = /\{"error":\{"code":14,"message":"stopped"\}\}/
  const texts = [await watcher.seen(error), await idler.seen(error)].map((text) => text.slice(0, 12))
  t.same(texts.toSorted(), ['HTTP/1.1 200', 'HTTP/1.1 503'])
  site.puts[0]!.call.respond(new etcdserverpb.PutResponse())
  t.match(await putter.seen(/\{\}$/), /^HTTP\/1\.1 200 /)
  const late = site.connect()
  late.post(WATCH, '{}')
  await late.seen(error)
})

t.test('routes paths and methods', async (t) => {
  const site = await Site.open(t, shell)
  const client = site.connect()
  client.post('/v3/kv/nothing', '{}')
  await client.seen(/^HTTP\/1\.1 404 [^]*\{"code":5,"message":"Not Found"\}$/)
  client.write(`GET ${PUT} HTTP/1.1\r\nHost: h\r\n\r\n`)
  await client.seen(/HTTP\/1\.1 501 [^]*\{"code":12,"message":"Method Not Allowed"\}$/)
  t.same(site.puts, [])
})

t.test('accepts requests in pieces of any size, and answers any input', async (t) => {
  const site = await Site.open(t, shell)
  const random = seededRandom(SEED)
  const chunk = (text: string): string => `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`
  for (let round = 0; round < 20; round++) {
    const keys = Array.from({ length: random.below(20) }, (_, i) => `k${i}`)
    const text = keys.map((key) => create(key) + ' \r\n\t'.slice(random.below(4))).join('')
    const client = site.connect()
    client.write(headOf(WATCH, ['Transfer-Encoding: chunked']))
    for (let start = 0; start < text.length;) {
      const end = start + 1 + random.below(random.below(2) === 0 ? 5 : 200)
      client.write(chunk(text.slice(start, end)))
      if (random.below(4) === 0) await new Promise((resolve) => setImmediate(resolve))
      start = end
    }
    client.write('0\r\n\r\n')
    await site.until(() => site.watches[round]?.heard.includes('(half-closed)') === true)
    t.same(site.watches[round]!.heard, [...keys, '(half-closed)'], `seed ${SEED}, round ${round}`)
    client.socket.destroy()
  }
  for (let round = 0; round < 100; round++) {
    const bytes = [...(random.below(2) === 0 ? put('key') : create('key'))]
    for (let i = random.below(4); i >= 0; i--) {
      bytes.splice(random.below(bytes.length), random.below(3), String.fromCharCode(random.below(128)))
    }
    const client = site.connect()
    const asked = site.puts.length
    client.post(PUT, bytes.join(''))
    await Promise.race([client.seen(/\}$/), site.until(() => site.puts.length > asked)])
    site.puts[asked]?.call.respond(new etcdserverpb.PutResponse())
    t.match(await client.seen(/\}$/), /^HTTP\/1\.1 (?:200|400) /, JSON.stringify(bytes.join('')))
    client.socket.destroy()
  }
})
