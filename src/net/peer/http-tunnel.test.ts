import { once } from 'node:events'
import { type IncomingMessage, createServer, get } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import t, { type Test } from 'tap'
import { seededRandom, until } from '#support/base.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { realClock } from '#support/net.ts'
import { SlowLink } from '#support/net/slow-link.ts'
import { requestMember } from '../http-client.ts'
import { AcceptedTunnels, dialTunnel } from './http-tunnel.ts'
import { PEER_LIMITS } from './limits.ts'

/** Serves tunnels, and records their input. `checkIdle` runs their idle checks. */
async function serve(t: Test) {
  const sockets: Socket[] = []
  const received: Buffer[] = []
  const checks: (() => void)[] = []
  const every = (_periodMs: number, check: () => void) => (checks.push(check), { cancel: () => undefined })
  const tunnels = new AcceptedTunnels(
    { every },
    { accept: (socket) => void sockets.push(socket.on('data', (data: Buffer) => received.push(data))) },
  )
  const server = createServer(
    (request, response) => tunnels.respond(request, response) || response.writeHead(404).end(),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const open = (): Promise<IncomingMessage> =>
    new Promise((resolve) => {
      const options = { agent: false, headers: { 'x-quorate-tunnel': 'new' } }
      get(`${url}/raft/tunnel`, options, (response) => resolve(response.on('error', () => undefined)))
    })
  return { url, sockets, open, input: () => Buffer.concat(received), checkIdle: () => checks.forEach((run) => run()) }
}

t.test('carries bytes in both directions, and all that were written before the end', async (t) => {
  const { url, sockets, input } = await serve(t)
  const bytes = Buffer.from(seededRandom().bytes(3 * PEER_LIMITS.tunnelPostBytes))
  const dialed = dialTunnel(url, { clock: realClock })
  const output: Buffer[] = []
  dialed.on('data', (data: Buffer) => output.push(data))
  await until(() => sockets.length === 1)
  sockets[0]!.write(bytes)
  await until(() => Buffer.concat(output).length >= bytes.length)
  t.ok(Buffer.concat(output).equals(bytes))
  for (let pos = 0; pos < bytes.length; pos += 60_000) dialed.write(bytes.subarray(pos, pos + 60_000))
  dialed.end()
  await once(sockets[0]!, 'close')
  t.ok(input().equals(bytes))
})

t.test('only the next post with the right ID takes effect', async (t) => {
  const { url, open, input } = await serve(t)
  const id = String((await open()).headers['x-quorate-tunnel'])
  const random = seededRandom()
  const post = async (tunnel: string, sequence: string, body: Uint8Array): Promise<number> => {
    const headers = { 'x-quorate-tunnel': tunnel, 'x-quorate-sequence': sequence }
    return (await requestMember(url, FAR_MS, { path: '/raft/tunnel', method: 'POST', agent: false, headers, body }))
      .status
  }
  t.equal(await post(id, '0', Buffer.alloc(PEER_LIMITS.tunnelPostBytes + 1)), 413)
  const taken: Uint8Array[] = []
  const wrong: unknown[] = []
  for (let i = 0; i < 100; i++) {
    const next = taken.length
    const tunnel = [id, id, id, 'new', id.slice(1)][random.below(5)]!
    const sequence = String([next, next, next - 1, next - 2, next + 1, '', 'NaN', `${next}.0`][random.below(8)])
    const body = random.bytes(random.below(20))
    const [isNext, isRepeated] = [sequence === `${next}`, next > 0 && sequence === `${next - 1}`]
    if (tunnel === id && isNext) taken.push(body)
    const status = await post(tunnel, sequence, body)
    if (status !== (tunnel !== id ? 410 : isNext || isRepeated ? 204 : 400)) wrong.push({ next, sequence, status })
  }
  t.same(wrong, [])
  t.same(input(), Buffer.concat(taken))
})

t.test('limits the tunnels, and closes those without traffic', async (t) => {
  const { sockets, open, checkIdle } = await serve(t)
  for (let i = 0; i < PEER_LIMITS.httpTunnels; i++) await open()
  t.equal((await open()).statusCode, 503)
  sockets[0]!.write('a')
  checkIdle()
  t.same(
    sockets.flatMap(({ destroyed }, i) => (destroyed ? [] : [i])),
    [0],
  )
  t.equal((await open()).statusCode, 200)
})

t.test('on a slow link, input arrives often enough for the timeouts of a lane', async (t) => {
  const { url, sockets, input } = await serve(t)
  const clock = new HandClock({ turns: 'process' })
  const link = await SlowLink.open(t, clock, Number(new URL(url).port))
  const dialed = dialTunnel(link.url, { clock })
  t.teardown(() => dialed.destroy())
  await until(() => sockets.length === 1)
  const arrivalsMs = [clock.monotonicMs()]
  sockets[0]!.on('data', () => arrivalsMs.push(clock.monotonicMs()))
  const bytes = Buffer.from(seededRandom().bytes(600_000))
  for (let pos = 0; pos < bytes.length; pos += 60_000) dialed.write(bytes.subarray(pos, pos + 60_000))
  await link.run(50_000, 60_000, () => input().length === bytes.length)
  t.ok(input().equals(bytes))
  t.ok(Math.max(...arrivalsMs.slice(1).map((ms, i) => ms - arrivalsMs[i]!)) < PEER_LIMITS.silenceMs / 2)
})
