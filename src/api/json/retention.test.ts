// Connections that stay open keep nothing of the requests that they have sent.
// Runs: own process
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { WebSocket } from 'ws'
import { type HarnessDeps, GatewayHarness, requestHead } from '#support/api/json.ts'
import { FAR_MS } from '#support/env.ts'
import { systemClock } from '../../host/index.ts'
import { HttpServer } from '../../net/index.ts'
import { JsonReader } from '../../proto/json/index.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
const CREATE = '{"create_request":{"key":"YQ=="}}'

const shell: HarnessDeps = {
  clock: systemClock,
  serve: (listener) => new HttpServer({ listener, clock: systemClock, headerTimeoutMs: FAR_MS }),
}

t.test('a stream is charged only for its unread bytes', async (t) => {
  const harness = await GatewayHarness.open(t, shell)
  const socket = new WebSocket(`ws://127.0.0.1:${harness.port}/v3/watch`).on('error', () => undefined)
  await once(socket, 'open')
  for (const text of [CREATE, ' \t', ` ${CREATE}\r\n${CREATE} `]) socket.send(text)
  await harness.until(() => harness.watches[0]?.events.length === 3)
  t.equal(harness.gateway.partialBytes, 0, 'on a websocket')

  harness.connect().write(`${requestHead('/v3/watch', ['Content-Length: 1000'])}\n ${CREATE}\n\n${CREATE}\n{ "cre`)
  await harness.until(() => harness.watches[1]?.events.length === 2)
  t.equal(harness.gateway.partialBytes, '{ "cre'.length, 'in a body')
})

t.test('a stream frees the buffer of a large request', async (t) => {
  const buffersBytes = (): number => {
    // The second collection waits for the first one to free buffers.
    collect()
    collect()
    return process.memoryUsage().arrayBuffers
  }
  const large = Buffer.from(`"${'x'.repeat(1_000_000)}"\n`)
  const reader = new JsonReader({ maxBytes: large.length, maxDepth: 1 })
  const read = (text: Buffer): number | undefined => (reader.push(text), reader.next()?.bytes.length)
  const before = buffersBytes()
  t.equal(read(large), large.length - 1)
  t.ok(buffersBytes() - before < large.length / 2)
  t.equal(read(Buffer.from('{}')), 2)
})

t.test('an idle connection frees its responses, and with them their requests', async (t) => {
  const responses: WeakRef<ServerResponse>[] = []
  const closed: Promise<unknown>[] = []
  const harness = await GatewayHarness.open(t, {
    ...shell,
    serve: (listener) =>
      shell.serve((request, response) => {
        responses.push(new WeakRef(response))
        closed.push(once(response, 'close'))
        listener(request, response)
      }),
  })
  const [single, pipelining] = [harness.connect(), harness.connect()]
  const request = `${requestHead('/v3/kv/put', ['Content-Length: 9'])}{"key":1}`
  single.write(request)
  pipelining.write(request.repeat(2))
  await Promise.all([single.seen(/"code"/), pipelining.seen(/"code".*"code"/s)])
  await Promise.all(closed)
  await nextTurn()
  collect()
  t.same(
    responses.map((response) => response.deref() === undefined),
    [true, true, true],
  )
  single.write(request)
  await single.seen(/"code".*"code"/s)
})
