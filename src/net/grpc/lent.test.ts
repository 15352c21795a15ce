import t from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { chat, framed, serve } from '#support/net.ts'
import { Bench } from '#support/net/grpc.ts'
import { frame, literal, POST } from '#support/net/http2.ts'
import { Invoker } from '../../api/invoker/index.ts'
import { type Codec, type StreamCall, streamMethod, unaryMethod } from '../../env/index.ts'
import { HTTP2_LIMITS } from '../http2/index.ts'

t.test('a lent message is sent at once or refused, and never overtakes another', async (t) => {
  const served = await serve()
  const client = chat(served.client, 'Endless').on('error', () => undefined)
  t.teardown(() => served.close())
  const received: string[] = []
  client.on('data', (message: Buffer) => received.push(message.toString()))
  await served.echo.events.until('chat open')
  const call = served.echo.streams[0]!
  const lend = (text: string): boolean => {
    const memory = Buffer.from(`<${text}>`)
    const isSent = call.trySendLent!(memory, 1, memory.length - 1)
    memory.fill(0)
    return isSent
  }

  t.notOk(lend('before the headers'))
  const sent = ['first']
  call.send('first')
  t.notOk(lend('x'.repeat(HTTP2_LIMITS.smallBytes)), 'a large message')
  // With its prefix, a message of 16,379 bytes fills one frame.
  for (const sizeBytes of [0, 100, 16_379, 16_380, 30_000]) {
    sent.push(Buffer.alloc(sizeBytes, `${sizeBytes} bytes, `).toString())
    await until(() => lend(sent.at(-1)!))
  }
  sent.push('q'.repeat(200_000))
  call.send(sent.at(-1)!)
  t.notOk(lend('behind a queue'))
  await until(() => received.length === sent.length)
  t.ok(received.join() === sent.join())
  call.end()
  t.notOk(lend('after the end'))
})

/** A server whose services keep the requests, which are views of the received bytes. */
function keepingServer() {
  const kept: Uint8Array[] = []
  const calls: StreamCall<Uint8Array>[] = []
  const bytes: Codec<Uint8Array> = { decode: (all, start, end) => all.subarray(start, end), encode: (all) => all }
  const codecs = { request: bytes, response: bytes }
  const ignore = (): void => undefined
  const methods = [
    unaryMethod({ ...codecs, name: 'Put', handle: (request) => void kept.push(request) }),
    streamMethod({
      ...codecs,
      name: 'Watch',
      kind: 'bidi_stream',
      open: (call) => {
        calls.push(call)
        const onMessage = (request: Uint8Array): void => call.holdRequests!(kept.push(request) === 1)
        return { onMessage, onHalfClose: ignore, onCancel: ignore, onDrain: ignore }
      },
    }),
  ]
  const bench = new Bench({ invoker: new Invoker({ services: [{ name: 'T', methods }], clock: new HandClock() }) })
  return { client: bench.connect(), calls, texts: () => kept.map((request) => Buffer.from(request).toString()) }
}

const message = (text: string): Buffer => framed(Buffer.from(text))

t.test('a service may keep the request of a unary call', async (t) => {
  const { client, texts } = keepingServer()
  client.call('Put', {}, [message('one')])
  t.same(texts(), ['one'])
})

t.test('a service may keep the requests of a stream, also those that arrive before and during a pause', async (t) => {
  const { client, calls, texts } = keepingServer()
  const { id } = client.call('Watch', {}, [message('one'), message('two')])
  client.send(frame(0, 0, id, message('three')))
  t.same(texts(), ['one'])
  calls[0]!.holdRequests!(false)
  t.same(texts(), ['one', 'two', 'three'])
})

t.test('a header block may continue in a later read', async (t) => {
  const { client, texts } = keepingServer()
  client.send(frame(1, 0, 1, Buffer.concat([POST.subarray(0, 2), literal(':path', '/T/Put')])))
  client.send(frame(9, 4, 1, literal('content-type', 'application/grpc')), frame(0, 1, 1, message('one')))
  t.same(texts(), ['one'])
})
