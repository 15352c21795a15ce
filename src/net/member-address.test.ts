import { type RequestListener, createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '../host/testing.js'
import { authorityOf, memberAddress } from './member-address.js'
import { fetchPage } from './page-client.js'
import { joinHostPort } from './url-parts.js'

t.test('converts URLs of members to addresses', async (t) => {
  for (const [url, target, name, secure] of [
    ['http://10.0.0.1:2380', '10.0.0.1:2380', '10.0.0.1', false],
    ['https://a.example:2380', 'a.example:2380', 'a.example', true],
    ['https://[::1]:2380', '[::1]:2380', '::1', true],
    ['http://[fe80::1%25eth0]:2380', '[fe80::1%eth0]:2380', 'fe80::1', false],
    ['http://user@a:1?x=y#z', 'a:1', 'a', false],
    ['unix://name:1', 'name:1', 'name', false],
    ['unixs:///run/a%20b/e.sock:12', '/run/a b/e.sock:12', 'e.sock', true],
    ['unix:/run/e.sock', '/run/e.sock', 'e.sock', false],
    ['unix:////run/e.sock', '//run/e.sock', 'e.sock', false],
    ['unix:///run/%zz', '/run/%zz', '%zz', false],
  ] as const) {
    const address = memberAddress(url)
    const { place } = address
    t.same(
      ['socketPath' in place ? place.socketPath : joinHostPort(place), address.name, address.secure],
      [target, name, secure],
      url,
    )
  }
  t.equal(authorityOf(memberAddress('http://[fe80::1%25eth0]:2380')), '[fe80::1]:2380')
  t.equal(authorityOf(memberAddress('unix:/run/e.sock')), 'localhost')
  for (const url of ['', 'ftp://a:1', 'http://a', 'a:1', 'http://::1:1']) t.throws(() => memberAddress(url), url)
})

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
