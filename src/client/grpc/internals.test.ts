import { once } from 'node:events'
import { type ServerHttp2Stream, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { Client, credentials } from '@grpc/grpc-js'
import t from 'tap'
import { onEndWithoutStatus } from './internals.ts'

const HEADERS = { ':status': 200, 'content-type': 'application/grpc' }

/** Opens a stream that the server ends by `end`, and tells whether this counts as an end without a status. */
const halfEnds = async (end: (stream: ServerHttp2Stream) => void): Promise<unknown> => {
  const server = createServer().on('stream', end)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = new Client(`127.0.0.1:${(server.address() as AddressInfo).port}`, credentials.createInsecure())
  const copy = (bytes: Buffer): Buffer => bytes
  const call = client.makeBidiStreamRequest('/a/b', copy, copy)
  call.on('data', () => undefined)
  try {
    return await new Promise((resolve) => {
      call.once('error', ({ code }: Error & { code: number }) => resolve(code))
      call.once('metadata', () => {
        const isDetected = onEndWithoutStatus(call, () => resolve('without a status'))
        if (!isDetected) resolve('the fields of grpc-js have changed: internals.ts has to follow')
      })
    })
  } finally {
    call.cancel()
    client.close()
    server.close()
  }
}

t.test('a stream that ends without a status is distinguished from others', async (t) => {
  const withoutStatus = await halfEnds((stream) => {
    stream.respond(HEADERS)
    stream.end()
  })
  t.equal(withoutStatus, 'without a status')
  const refused = await halfEnds((stream) => {
    stream.respond(HEADERS, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '7' }))
    stream.end()
  })
  t.equal(refused, 7)
})

t.test('ignores calls without the expected fields', async (t) => {
  const circle: Record<string, unknown> = {}
  circle['call'] = circle
  const stream = { once: () => t.fail('it is not looked at') }
  const calls = [
    {},
    circle,
    { call: null, child: 'text', underlyingCalls: [] },
    { call: { http2Stream: {}, finalStatus: null } },
    { nextCall: { http2Stream: null, finalStatus: null } },
    { nextCall: { http2Stream: stream } },
  ]
  for (const call of calls) t.equal(onEndWithoutStatus(call, t.fail), false)
})
