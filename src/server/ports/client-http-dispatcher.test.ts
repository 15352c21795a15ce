import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, type Socket, connect } from 'node:net'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { lacks } from '#support/host/platform.ts'
import { ClientHttpDispatcher, HELD_MAX, PAUSED_REQUEST_MS_MAX } from './client-http-dispatcher.ts'

const skip = lacks.fetch

async function open(t: Test) {
  const clock = new HandClock()
  const dispatcher = new ClientHttpDispatcher(clock)
  const arrived: Socket[] = []
  const server = createServer(dispatcher.respond).on('request', ({ socket }) => arrived.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const pipeline = async (...paths: string[]): Promise<Socket> => {
    const [socket, count] = [connect(port, '127.0.0.1').resume(), arrived.length + paths.length]
    socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: h\r\n\r\n`).join(''))
    await until(() => arrived.length === count)
    return socket
  }
  const ask = async (agent: string, init = {}): Promise<unknown> => {
    const response = await fetch(`http://127.0.0.1:${port}`, { ...init, headers: { 'user-agent': agent } })
    return [response.status, await response.json()]
  }
  return { clock, dispatcher, arrived, pipeline, ask }
}

t.test('passes requests on in their order, except those whose client has left', async (t) => {
  const { dispatcher, arrived, pipeline } = await open(t)
  const leaving = await pipeline('/a', '/b')
  await pipeline('/c', '/d')
  leaving.destroy()
  await until(() => arrived[0]!.destroyed)
  const served: unknown[] = []
  dispatcher.use(({ url }) => void served.push(url))
  await pipeline('/e')
  t.same(served, ['/c', '/d', '/e'])
})

t.test('refuses the oldest request at the limit, in the form that its client reads', { skip }, async (t) => {
  const { arrived, pipeline, ask } = await open(t)
  const oldest = ask('Patroni/4.0.0')
  await until(() => arrived.length === 1)
  await pipeline(...Array<string>(HELD_MAX).fill('/'))
  const message = 'the member is starting'
  t.same(await oldest, [503, { error: message, code: 14, message }])
})

t.test('refuses a large request after a long wait, since its client may have left unseen', { skip }, async (t) => {
  const { clock, dispatcher, arrived, ask } = await open(t)
  const post = (bytes: number) => ask('curl', { method: 'POST', body: 'x'.repeat(bytes) })
  const paused = (): number => arrived.filter((socket) => socket.isPaused()).length
  const calls = [post(300_000), post(100)]
  await until(() => arrived.length === 2 && paused() === 1)
  clock.skip(PAUSED_REQUEST_MS_MAX + 1)
  calls.push(post(300_000))
  await until(() => paused() === 2)
  dispatcher.use((_, response) => response.end('{}'))
  t.same(await Promise.all(calls), [
    [503, { code: 14, message: 'the member is starting' }],
    [200, {}],
    [200, {}],
  ])
})

t.test('refuses all at a stop', { skip }, async (t) => {
  const { dispatcher, arrived, ask } = await open(t)
  const early = ask('curl')
  await until(() => arrived.length === 1)
  dispatcher.close()
  for (const call of [early, ask('curl')])
    t.same(await call, [503, { code: 14, message: 'etcdserver: server stopped' }])
})
