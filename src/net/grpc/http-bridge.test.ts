// HTTP/2 requests other than gRPC, from Node's client to a handler for HTTP/1.

import { once } from 'node:events'
import { type ClientHttp2Stream, type IncomingHttpHeaders, connect, constants } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { type TlsOptions, createServer } from 'node:tls'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import type { RequestListener } from '../grpc-server.ts'
import { grpcOptions } from '#support/net.ts'
import { createGrpcServer } from './server.ts'

/** Only connections with TLS reach the bridge. A shared key needs no certificate. */
const TLS = { ciphers: 'PSK-AES128-GCM-SHA256', maxVersion: 'TLSv1.2', ALPNProtocols: ['h2'] } satisfies TlsOptions
const psk = Buffer.alloc(16, 1)

/** Opens a request to a server with this handler. */
async function open(t: Test, method: string, http: RequestListener): Promise<ClientHttp2Stream> {
  const grpc = createGrpcServer({ ...grpcOptions([]), http })
  const server = createServer({ ...TLS, pskCallback: () => psk }, (socket) => grpc.accept(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const options = { ...TLS, pskCallback: () => ({ psk, identity: 'test' }), checkServerIdentity: () => undefined }
  const session = connect(`https://127.0.0.1:${(server.address() as AddressInfo).port}`, options)
  t.teardown(async () => {
    session.destroy()
    await Promise.all([grpc.close(1000), once(server.close(), 'close')])
  })
  const target = method === 'CONNECT' ? { ':authority': 'h' } : { ':path': '/' }
  return session.request({ ':method': method, ...target })
}

t.test('passes a request body, and a response that exceeds the queue of its stream', async (t) => {
  const body = Buffer.alloc(2_000_000, 'abcdefg')
  const stream = await open(
    t,
    'POST',
    (request, response) =>
      void buffer(request).then((all) => {
        for (let at = 0; at < all.length; at += 100_000) response.write(all.subarray(at, at + 100_000))
        response.end()
      }),
  )
  stream.end(body)
  t.ok(body.equals(await buffer(stream)))
})

t.test('a response that is complete before its request ends without an error', async (t) => {
  const stream = await open(t, 'POST', (_, response) => response.end('early'))
  stream.write('more follows')
  const [text] = (await once(stream.setEncoding('utf8'), 'data')) as [string]
  await once(stream.end(), 'close')
  t.same([text, stream.rstCode], ['early', constants.NGHTTP2_NO_ERROR])
})

t.test('closes the response of a request that the client cancels', async (t) => {
  let isClosed = false
  const stream = await open(t, 'GET', (_, response) => response.on('close', () => (isClosed = true)).write('first'))
  await once(stream, 'data')
  t.notOk(isClosed)
  stream.close(constants.NGHTTP2_CANCEL)
  await until(() => isClosed)
})

t.test('resets the stream when the handler destroys its response', async (t) => {
  const stream = await open(t, 'GET', (_, response) => response.destroy())
  await once(stream, 'error')
  t.equal(stream.rstCode, constants.NGHTTP2_INTERNAL_ERROR)
})

t.test('a handler may tune its socket as a real one', async (t) => {
  const stream = await open(t, 'GET', ({ socket }, response) =>
    response.end(socket.setTimeout(0).setNoDelay().setKeepAlive().unref().ref().remoteAddress),
  )
  t.equal(String(await buffer(stream)), '127.0.0.1')
})

t.test('sends headers that exceed a frame', async (t) => {
  const long = '<>{}'.repeat(10_000)
  for (const method of ['GET', 'HEAD']) {
    const stream = await open(t, method, (_, response) => response.setHeader('x-long', long).end('body'))
    const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders]
    t.ok(headers['x-long'] === long, method)
    t.equal(String(await buffer(stream)), method === 'GET' ? 'body' : '')
  }
})

t.test('the handler sees the method as it was sent', async (t) => {
  for (const method of ['connect', 'get', 'head', 'G(T', 'BREW']) {
    const stream = await open(t, method, (request, response) => {
      void buffer(request).then((body) => response.end(`${request.method} ${body.toString()}`))
    })
    t.equal((await buffer(stream.end('body'))).toString(), `${method} body`)
  }
})

t.test('CONNECT gets the response of the handler', async (t) => {
  const stream = await open(t, 'CONNECT', (request, response) => response.writeHead(404).end(request.method))
  t.equal((await buffer(stream.end())).toString(), 'CONNECT')
})
