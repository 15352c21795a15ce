import t from 'tap'
import { WebSocket } from 'ws'
import { Code } from '../../env/index.ts'
import { FAR_MS } from '#support/env.ts'
import { systemClock } from '../../host/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { HttpServer } from '../../net/index.ts'
import { type HarnessDeps, GatewayHarness } from '#support/api/json.ts'

const shell: HarnessDeps = {
  clock: systemClock,
  serve: (listener) => new HttpServer({ listener, clock: systemClock, headerTimeoutMs: FAR_MS }),
}

interface Talk {
  readonly socket: WebSocket
  readonly texts: string[]
  /** Returns the next message, or the code with which the socket was closed. */
  next(): Promise<string | number>
}

function talk(
  harness: GatewayHarness,
  path: string,
  protocols: string[] = [],
  headers: Record<string, string> = {},
): Talk {
  const socket = new WebSocket(`ws://127.0.0.1:${harness.port}${path}`, protocols, { headers })
  const texts: string[] = []
  const waiting: (string | number)[] = []
  let wake = (): void => undefined
  const add = (what: string | number): void => {
    waiting.push(what)
    wake()
  }
  socket.on('message', (data: Buffer, isBinary) => {
    texts.push(data.toString())
    add(isBinary ? 'binary' : data.toString())
  })
  socket.on('error', () => undefined)
  socket.on('close', add)
  return {
    socket,
    texts,
    next: async () => {
      while (waiting.length === 0) await new Promise<void>((resolve) => (wake = resolve))
      return waiting.shift()!
    },
  }
}

const opened = (socket: WebSocket): Promise<void> => new Promise((resolve) => socket.once('open', () => resolve()))

t.test('each text is a message, on unary calls and streams', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const asker = talk(harness, '/v3/kv/put')
  await opened(asker.socket)
  asker.socket.send('{"key":"YQ=="}')
  await harness.until(() => harness.puts.length > 0)
  t.equal(harness.puts[0]!.key, 'a')
  harness.puts[0]!.call.respond(new etcdserverpb.PutResponse())
  t.same([await asker.next(), await asker.next()], ['{}', 1000])

  const watcher = talk(harness, '/v3/watch')
  await opened(watcher.socket)
  watcher.socket.send('{"create_request":{"key":"Yg=="}}')
  watcher.socket.send('{"create_request":{"key":"Yw=="}}')
  await harness.until(() => harness.watches[0]?.events.length === 2)
  const { call, events } = harness.watches[0]!
  const response = new etcdserverpb.WatchResponse()
  response.created = true
  call.send(response)
  call.send(response)
  t.equal(await watcher.next(), '{"result":{"created":true}}')
  t.equal(await watcher.next(), '{"result":{"created":true}}')
  watcher.socket.close()
  await harness.until(() => events.length === 3)
  t.same(events, ['b', 'c', '(canceled)'])

  const failing = talk(harness, '/v3/watch')
  await opened(failing.socket)
  await harness.until(() => harness.watches.length === 2)
  harness.watches[1]!.call.fail({ code: Code.notFound, message: 'gone' })
  t.same([await failing.next(), await failing.next()], ['{"error":{"code":5,"message":"gone"}}', 1000])
  t.equal(await talk(harness, '/v3/nothing').next(), '{"code":5,"message":"Not Found"}')
})

t.test('accepts a token as a subprotocol or in a cookie', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const tokenOf = async (asker: Talk): Promise<string | undefined> => {
    const count = harness.watches.length
    await opened(asker.socket)
    await harness.until(() => harness.watches.length > count)
    asker.socket.terminate()
    return harness.watches[count]!.call.metadata.get('authorization')
  }
  const withProtocol = talk(harness, '/v3/watch', ['Bearer', 'abc.12'])
  t.equal(await tokenOf(withProtocol), 'Bearer abc.12')
  t.equal(withProtocol.socket.protocol, 'Bearer')
  t.equal(await tokenOf(talk(harness, '/v3/watch', [], { Cookie: 'a=b; token=xyz.3' })), 'Bearer xyz.3')
  t.equal(await tokenOf(talk(harness, '/v3/watch', [], { Authorization: 'xyz.3' })), undefined)
})

t.test('a client that does not read blocks the service', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = talk(harness, '/v3/watch')
  await opened(client.socket)
  await harness.until(() => harness.watches.length > 0)
  client.socket.pause()
  const { call, events } = harness.watches[0]!
  const response = new etcdserverpb.WatchResponse()
  response.cancelReason = 'x'.repeat(50_000)
  let sent = 1
  for (; call.send(response) && sent < 2000; sent++) await new Promise((resolve) => setImmediate(resolve))
  t.ok(sent < 2000, `${sent} messages of 50 KB`)
  client.socket.resume()
  await harness.until(() => events.includes('(drained)'))
  while (client.texts.length < sent) await client.next()
})

t.test('a message beyond the limit closes the socket', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const client = talk(harness, '/v3/kv/put')
  await opened(client.socket)
  client.socket.send('x'.repeat(1_000_000))
  t.equal(await client.next(), 1009)
  t.same(harness.puts, [])
})
