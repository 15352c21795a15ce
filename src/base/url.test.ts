import t from 'tap'
import { throws } from '#support/match.ts'
import { joinHostPort } from './host-port.ts'
import { seededRandom } from '#support/base.ts'
import { authorityOf, isTlsDowngrade, memberAddress, parseEndpoint } from './url.ts'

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
    const { socket } = address
    t.same(
      [
        'socketPath' in socket ? socket.socketPath : joinHostPort(socket.host, socket.port),
        address.name,
        address.secure,
      ],
      [target, name, secure],
      url,
    )
  }
  t.equal(authorityOf(memberAddress('http://[fe80::1%25eth0]:2380')), '[fe80::1]:2380')
  t.equal(authorityOf(memberAddress('unix:/run/e.sock')), 'localhost')
  for (const url of ['', 'ftp://a:1', 'http://a', 'a:1', 'http://::1:1'])
    throws(t, () => memberAddress(url), { message: `not a member's URL: ${url}` })
})

t.test('parses endpoints with and without a scheme', async (t) => {
  const cases: [string, string, boolean | undefined, string?][] = [
    ['127.0.0.1:2379', '127.0.0.1:2379', undefined],
    ['localhost:1', 'localhost:1', undefined],
    ['[::1]:2379', '[::1]:2379', undefined],
    ['http://a:1', 'a:1', false],
    ['https://a:1/', 'a:1', true],
    ['HTTPS://[::1]:1', '[::1]:1', true],
    ['unix:///run/x.sock', 'unix:/run/x.sock', undefined, 'x.sock'],
    ['unixs://run/x:12', 'unix:run/x:12', true, 'x'],
    ['unix:/run/x', 'unix:/run/x', undefined, 'x'],
    ['unixs:x', 'unix:x', true, 'x'],
    ['unix://localhost:2379', 'unix:localhost:2379', undefined, 'localhost'],
  ]
  for (const [text, target, secure, fileName] of cases) {
    t.same(parseEndpoint(text), { target, secure, ...(fileName !== undefined && { fileName }) }, text)
  }
})

t.test('an endpoint may have the forms that Go dials', async (t) => {
  for (const text of [':1', 'http://:1', '[]:1', '[127.0.0.1]:+1', 'http://u:p@127.0.0.1:1?a#b'])
    t.equal(parseEndpoint(text).target, '127.0.0.1:1', text)
  t.equal(parseEndpoint('http://[fe80::1%25eth0]:1').target, '[fe80::1%eth0]:1')
})

t.test('any text gives a target', async (t) => {
  const { below } = seededRandom()
  const parts = ['http', 'https', 'unix', 'unixs', '://', ':', '/', 'a', '[::1]', '2379', '', ' ', 'é', '\n', '%']
  for (let round = 0; round < 5000; round++) {
    const text = Array.from({ length: below(7) }, () => parts[below(parts.length)]!).join('')
    const { target, secure } = parseEndpoint(text)
    if (typeof target !== 'string' || !text.includes(target.replace(/^unix:|^127\.0\.0\.1/, '')))
      t.fail(JSON.stringify(text))
    if (/^https:\/\//.test(text) && !text.includes('\n') && secure !== true) t.fail(JSON.stringify(text))
  }
})

t.test('a learned URL loses TLS if a given endpoint has it, unless it is given too', async (t) => {
  for (const [url, given, prefersTls, loses] of [
    ['http://b:1', 'https://a:1', false, true],
    ['HTTP://a:1', 'https://a:1', true, true],
    ['https://b:1', 'https://a:1', false, false],
    ['http://b:1', 'http://a:1', true, false],
    ['http://b:1', 'a:1', true, true],
    ['http://b:1', 'a:1', false, false],
    ['http://b:1', 'unixs://a:1', false, true],
    ['http://b:1', 'unix://a:1', false, false],
    ['unix://b:1', 'https://a:1', false, true],
    ['unix://b:1', 'https://a:1', true, false],
    ['http://b:1', 'https://a:1,http://c:1', true, true],
    ['http://b:1/', 'https://a:1,b:1', false, false],
    ['http://b:1', 'https://a:1,b:1', true, true],
  ] as const)
    t.equal(isTlsDowngrade(url, given.split(','), prefersTls), loses, `${url} from ${given}, TLS flags: ${prefersTls}`)
})

t.test('a member is dialed without the blanks around its URL', async (t) => {
  for (const url of ['https://a:1', 'unix://name:1']) t.same(memberAddress(` ${url} `), memberAddress(url))
})
