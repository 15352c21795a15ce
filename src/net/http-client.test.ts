import { type RequestListener, createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '../host/testing.js'
import { fetchPage } from './http-client.js'

t.test('fetches pages from a member behind a socket file', async (t) => {
  const directory = temporaryDirectory(t)
  const answer: RequestListener = (request, response) => void response.end(`${request.headers.host} ${request.url}`)
  const server = createServer(answer)
  const path = join(directory, 'e.sock:1')
  await new Promise<void>((resolve) => server.listen(path, resolve))
  t.teardown(() => void server.close())
  t.match(await fetchPage(`unix://${path}`, '/members', 10_000), { status: 200, body: 'e.sock /members' })
  await t.rejects(fetchPage(`unix://${path}.gone`, '/members', 10_000), { code: 'ENOENT' })
})
