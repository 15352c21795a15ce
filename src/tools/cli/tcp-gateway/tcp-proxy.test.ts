import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import type { Clock, Logger } from '../../../env/index.ts'
import { FAR_MS } from '#support/env.ts'
import { systemClock } from '../../../host/index.ts'
import { EndpointPool, PooledEndpoint } from './endpoint-pool.ts'
import { TcpProxy } from './tcp-proxy.ts'

/** Server that replies with its name and the received text when the client has finished sending. */
const answering = async (t: Test, name: string, port = 0): Promise<{ server: Server; port: number }> => {
  const server = createServer({ allowHalfOpen: true }, (socket: Socket) => {
    socket.on('error', () => undefined)
    let said = ''
    socket.setEncoding('utf8').on('data', (piece: string) => (said += piece))
    socket.on('end', () => socket.end(`${name} ${said}`))
  })
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  return { server, port: (server.address() as AddressInfo).port }
}

const ask = (port: number, words: string): Promise<string> =>
  new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true })
    socket.on('error', reject)
    socket.end(words)
    text(socket).then(resolve, reject)
  })

/** Clock whose intervals only fire by `tick`. */
const stoppedClock = (): { clock: Clock; tick: () => void } => {
  const callbacks: (() => void)[] = []
  const clock: Clock = {
    ...systemClock,
    every: (_periodMs, callback) => {
      callbacks.push(callback)
      return { cancel: () => undefined }
    },
  }
  return { clock, tick: () => callbacks.forEach((callback) => callback()) }
}

const start = async (t: Test, ports: readonly number[], connectionsMax = 100) => {
  const lines: string[] = []
  const heard: (() => void)[] = []
  const log = (message: string, fields?: object): void => {
    lines.push(`${message} ${JSON.stringify(fields)}`)
    heard.splice(0).forEach((wake) => wake())
  }
  const logger = { info: log, warn: log } as unknown as Logger
  const pool = new EndpointPool(
    ports.map((port) => new PooledEndpoint('127.0.0.1', port, `127.0.0.1:${port}`)),
    seededRandom(1),
  )
  const { clock, tick } = stoppedClock()
  const options = { pool, retryDelayMs: 1000, dialTimeoutMs: FAR_MS, connectionsMax, clock, logger, interval: '1s' }
  const proxy = new TcpProxy(options)
  const port = await proxy.open('127.0.0.1', 0)
  t.teardown(() => proxy.close())
  return { proxy, pool, port, lines, tick, nextLine: () => new Promise<void>((resolve) => heard.push(resolve)) }
}

t.test('connections take turns among the endpoints; a half-closed one still gets its reply', async (t) => {
  const [one, two] = [await answering(t, 'one'), await answering(t, 'two')]
  const { port } = await start(t, [one.port, two.port])
  t.equal(await ask(port, 'a'), 'one a')
  t.equal(await ask(port, 'b'), 'two b')
  const long = 'x'.repeat(5_000_000)
  t.equal(await ask(port, long), `one ${long}`)
})

t.test('avoids an endpoint that has failed until it accepts connections again', async (t) => {
  const [one, two] = [await answering(t, 'one'), await answering(t, 'two')]
  await new Promise((resolve) => one.server.close(resolve))
  const { port, pool, lines, tick, nextLine } = await start(t, [one.port, two.port])
  for (const words of ['a', 'b', 'c']) t.equal(await ask(port, words), `two ${words}`)
  const address = `127.0.0.1:${one.port}`
  const error = `dial tcp ${address}: connect: connection refused`
  t.same(lines, [`deactivated endpoint ${JSON.stringify({ address, interval: '1s', error })}`], 'tried once')
  const failed = nextLine()
  tick()
  await failed
  t.match(lines[1], /^failed to activate endpoint \(stay inactive for another interval\)/)
  await answering(t, 'one', one.port)
  const activated = nextLine()
  tick()
  await activated
  t.equal(lines[2], `activated ${JSON.stringify({ address })}`)
  t.same(pool.failed, [])
  t.same([await ask(port, ''), await ask(port, '')].sort(), ['one ', 'two '])
})

t.test('with no active endpoint left, a client tries the failed ones at once', async (t) => {
  const [one, two] = [await answering(t, 'one'), await answering(t, 'two')]
  const stop = (server: Server) => new Promise((resolve) => server.close(resolve))
  await Promise.all([stop(one.server), stop(two.server)])
  const { port, lines } = await start(t, [one.port, two.port])
  for (let i = 0; i < 3; i++) t.equal(await ask(port, '').catch(() => ''), '')
  t.equal(lines.length, 2, 'only the first failures are logged')
  const back = await answering(t, 'two', two.port)
  t.same(await Promise.all([ask(port, 'a'), ask(port, 'b')]), ['two a', 'two b'])
  t.equal(lines.length, 3, 'waiting clients share one attempt')
  await stop(back.server)
  await answering(t, 'one', one.port)
  t.equal(await ask(port, 'c'), 'one c', 'also if the last active one fails for this client')
})

t.test('closes connections without any endpoint, beyond the limit, and after the end', async (t) => {
  const gone = await answering(t, 'gone')
  await new Promise((resolve) => gone.server.close(resolve))
  const none = await start(t, [gone.port])
  t.equal(await ask(none.port, '').catch(() => ''), '')
  const one = await answering(t, 'one')
  const { proxy, port } = await start(t, [one.port], 1)
  const held = connect(port, '127.0.0.1')
  const ended = new Promise((resolve) => held.once('close', resolve))
  held.on('error', () => undefined)
  await new Promise((resolve) => held.once('connect', resolve))
  t.equal(await ask(port, 'x').catch(() => ''), '', 'one too many')
  await proxy.close()
  await proxy.close()
  await ended
  await t.rejects(ask(port, 'x'))
})
