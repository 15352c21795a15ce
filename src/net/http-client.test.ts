import { type RequestListener, createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { FAR_MS } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { getFromMember, httpGet } from './http-client.ts'
import { lacks } from '#support/host/platform.ts'
import { matches, rejects } from '#support/match.ts'

t.test('gets an endpoint of a member behind a socket file', { skip: lacks.socketFiles }, async (t) => {
  const directory = temporaryDirectory(t)
  const reply: RequestListener = (request, response) => void response.end(`${request.headers.host} ${request.url}`)
  const server = createServer(reply)
  const path = join(directory, 'e.sock:1')
  await new Promise<void>((resolve) => server.listen(path, resolve))
  t.teardown(() => void server.close())
  matches(t, await getFromMember(`unix://${path}`, '/members', FAR_MS), { status: 200, body: 'e.sock /members' })
  await rejects(t, getFromMember(`unix://${path}.gone`, '/members', FAR_MS), { code: 'ENOENT' })
})

t.test('limits the time and the size of a whole response', async (t) => {
  const server = createServer(({ url }, response) => void (url === '/stuck' ? response.write('a') : response.end(url)))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => void server.close())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  t.equal((await httpGet(new URL('/a?b', origin), FAR_MS, { bytesMax: 4 })).body.toString(), '/a?b')
  await t.rejects(httpGet(new URL('/a?bc', origin), FAR_MS, { bytesMax: 4 }), /more than 4 bytes/)
  await rejects(t, httpGet(new URL('/stuck', origin), 50, {}), { message: 'no response within 50 ms' })
  await rejects(t, getFromMember(origin, '/stuck', 50), { message: 'i/o timeout' })
})
