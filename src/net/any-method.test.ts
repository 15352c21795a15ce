import { METHODS } from 'node:http'
import { type Socket, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { FAR_MS } from '#support/env.ts'
import type { RequestListener } from './grpc-server.ts'
import { HttpServer } from './http1.ts'
import { realClock } from '#support/net.ts'

const afterTurns = (count: number, run: () => void): void =>
  count === 0 ? run() : void setImmediate(afterTurns, count - 1, run)

/** Responds with `METHOD URL host`; below `/slow` with a delay. */
async function serve(t: Test): Promise<number> {
  const listener: RequestListener = (request, response) => {
    const reply = (): void => {
      const text = `${request.method} ${request.url} ${request.headers.host}`
      response.writeHead(request.method === 'GET' ? 200 : 405, { 'content-length': text.length })
      response.end(text)
    }
    request.resume()
    if (request.url?.startsWith('/slow') === true) afterTurns(10, reply)
    else reply()
  }
  const http = new HttpServer({ listener, clock: realClock, headerTimeoutMs: FAR_MS })
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => undefined) // as the listener does
    http.accept(socket)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  const address = server.address()
  return typeof address === 'object' && address !== null ? address.port : 0
}

/** Last piece of a client whose request may be incomplete: it closes after slow responses have had their turns. */
const GIVE_UP = 'give up'

/** Sends one piece in each turn; returns everything received until the connection closes. */
const exchange = (port: number, ...pieces: string[]): Promise<string> =>
  new Promise((resolve) => {
    let text = ''
    const socket = connect(port, '127.0.0.1')
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')))
    socket.on('error', () => undefined)
    socket.on('close', () => resolve(text))
    const send = (): void => {
      const piece = pieces.shift()
      if (piece === undefined || !socket.writable) return
      if (piece === GIVE_UP) afterTurns(50, () => socket.end())
      else socket.write(piece, 'latin1', () => setImmediate(send))
    }
    send()
  })

/** Status and body of each response. */
const responsesIn = (text: string): string[] =>
  [...text.matchAll(/HTTP\/1\.1 (\d+)[^]*?\r\n\r\n([^]*?)(?=HTTP\/1\.1 |$)/g)].map((match) => `${match[1]} ${match[2]}`)

const request = (method: string, url = '/a'): string => `${method} ${url} HTTP/1.1\r\nHost: h\r\n\r\n`

t.test('a request with any token as method reaches the handler', async (t) => {
  const port = await serve(t)
  const odd = ['FOO', 'get', 'GETX', 'PRI', 'SETUP', 'X-Y', 'Z', "!#$%&'*+-.^_`|~", 'A'.repeat(60)]
  const known = METHODS.filter((method) => method !== 'GET' && method !== 'HEAD')
  await Promise.all(
    [...odd, ...known].map(async (method) => {
      const last = known.includes(method) ? [request('Z')] : []
      const [reply] = responsesIn(await exchange(port, request(method), ...last))
      t.equal(reply, `405 ${method} /a h`)
    }),
  )
  t.same(responsesIn(await exchange(port, 'CONNECT example.com:443 HTTP/1.1\r\nHost: h\r\n\r\n')), ['405 CONNECT  h'])
})

t.test('responses keep their order, and one to an unknown method is the last', async (t) => {
  const port = await serve(t)
  for (const method of ['FOO', 'CONNECT']) {
    const text = await exchange(port, request('GET', '/slow') + request('GET') + request(method) + request('GET'))
    t.same(responsesIn(text), ['200 GET /slow h', '200 GET /a h', `405 ${method} /a h`])
  }
  const withBody = 'FOO /slow HTTP/1.1\r\nHost: h\r\nContent-Length: 6\r\n\r\nabc'
  t.same(responsesIn(await exchange(port, withBody, 'def', 'garbage\r\n\r\n')), ['405 FOO /slow h'])
})

t.test('refuses invalid requests', async (t) => {
  const port = await serve(t)
  for (const bytes of [
    '(\n',
    'FOO a HTTP/1.1\r\n\r\n',
    'FOO /a HTTP/1.1\r\nno field\r\n\r\n',
    'GET /a HTTP/1.1\r\nno field\r\n\r\n',
  ]) {
    t.same(responsesIn(await exchange(port, bytes)), ['400 400 Bad Request'], JSON.stringify(bytes))
  }
  const long = `GET /a HTTP/1.1\r\na: ${'b'.repeat(100_000)}\r\n\r\n`
  t.match(await exchange(port, long), /^(?:HTTP\/1.1 431 |$)/)
})

t.test('survives random input and serves other clients', async (t) => {
  const random = seededRandom().below
  const pick = (values: readonly string[]): string => values[random(values.length)] ?? ''
  const any = (): string => {
    const method = pick(['GET', 'GET', 'POST', 'FOO', 'PRI', 'CONNECT', 'Z', '('])
    const head = `${method} ${pick(['/a', '/slow', '*', 'x:1'])} HTTP/1.${pick(['1', '0', '9'])}\r\n`
    const fields = pick([
      'Host: h\r\n',
      'Host: h\r\nContent-Length: 3\r\n',
      'Connection: close\r\n',
      'x\r\n',
      'Transfer-Encoding: chunked\r\n',
      '',
    ])
    return `${head}${fields}\r\n${pick(['', 'abc', '3\r\nabc\r\n0\r\n\r\n', '\0\xff'])}`
  }
  const port = await serve(t)
  for (let round = 0; round < 12; round++) {
    await Promise.all(
      Array.from({ length: 25 }, () => {
        const text = Array.from({ length: 1 + random(4) }, any).join('')
        const cut = random(text.length)
        return exchange(port, text.slice(0, cut), text.slice(cut), request('Z'), GIVE_UP)
      }),
    )
    const [reply] = responsesIn(await exchange(port, request('GET'), request('Z')))
    t.equal(reply, '200 GET /a h')
  }
})

t.test('ignores offers of other protocols than websockets', async (t) => {
  const port = await serve(t)
  const offer = (method: string, protocol: string, ...lines: string[]): string =>
    [`${method} /a HTTP/1.1`, 'Host: h', `Connection: Upgrade`, `Upgrade: ${protocol}`, ...lines, '', ''].join('\r\n')
  const h2c = offer('POST', 'h2c', 'Content-Length: 3') + 'abc'
  // Each gets a response, in order, and the connection stays open.
  const last = 'GET /c HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n'
  const requests = request('GET', '/slow') + h2c + request('GET') + h2c.replace('/a', '/b') + last
  t.same(responsesIn(await exchange(port, requests)), [
    '200 GET /slow h',
    '405 POST /a h',
    '200 GET /a h',
    '405 POST /b h',
    '200 GET /c h',
  ])
  // A handler that does not take over the socket responds as usual.
  t.same(responsesIn(await exchange(port, offer('GET', 'websocket'), request('GET', '/b'))), ['200 GET /a h'])
})
