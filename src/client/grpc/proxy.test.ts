import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { text as textOf } from 'node:stream/consumers'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { openTunnel, proxyFor } from './proxy.ts'

const PROXY = 'http://proxy.test:3128'

t.test('NO_PROXY as Go reads it', async (t) => {
  const cases: [string, string, boolean][] = [
    ['', 'https://a.test', true],
    ['', 'https://localhost:2379', false],
    ['', 'https://127.0.0.1:2379', false],
    ['', 'https://127.8.9.1:2379', false],
    ['', 'https://[::1]:2379', false],
    ['', 'https://[::ffff:127.0.0.1]:2379', false],
    ['', 'https://127.0.0.1.test', true],
    ['*', 'https://a.test', false],
    ['a.test', 'https://a.test', false],
    ['a.test', 'https://b.a.test', false],
    ['a.test', 'https://ba.test', true],
    ['.a.test', 'https://a.test', true],
    ['.a.test', 'https://b.a.test', false],
    ['*.a.test', 'https://b.a.test', false],
    ['A.Test', 'https://a.TEST', false],
    ['a.test:443', 'https://a.test', false],
    ['a.test:444', 'https://a.test', true],
    ['b.test, a.test ,', 'https://a.test', false],
    ['b\u00fccher.test', 'https://xn--bcher-kva.test', false],
    ['10.0.0.0/8', 'https://10.1.2.3:2379', false],
    ['10.0.0.0/8', 'https://11.1.2.3:2379', true],
    ['10.0.0.0/8', 'https://10.test', true],
    ['0.0.0.0/0', 'https://1.2.3.4', false],
    ['0.0.0.0/0', 'https://[fd00::1]', true],
    ['::/0', 'https://1.2.3.4', true],
    ['10.1.2.3', 'https://10.1.2.3', false],
    ['10.1.2.3:1', 'https://10.1.2.3', true],
    ['10.1.2', 'https://10.1.2.3', true],
    ['fd00::/16', 'https://[fd00:1::2]:2379', false],
    ['fd00::/16', 'https://[fd01::2]:2379', true],
    ['fd00:0::1', 'https://[fd00::1]', false],
    ['[fd00::1]:2379', 'https://[fd00::1]:2379', false],
    ['10.0.0.0/33,10.0.0.0/x,/8,:,:80,[]:1', 'https://10.0.0.0', true],
  ]
  for (const [NO_PROXY, url, isProxied] of cases) {
    t.equal(
      proxyFor(url, { HTTPS_PROXY: PROXY, NO_PROXY })?.host,
      isProxied ? 'proxy.test:3128' : undefined,
      `${NO_PROXY} ${url}`,
    )
  }
})

t.test('the variable follows the scheme, in capitals or not', async (t) => {
  const cases: [Record<string, string>, string, string | undefined][] = [
    [{ https_proxy: PROXY }, 'https://a.test', `${PROXY}/`],
    [{ https_proxy: PROXY, no_proxy: 'a.test' }, 'https://a.test', undefined],
    [{ https_proxy: 'http://other.test', HTTPS_PROXY: PROXY }, 'https://a.test', `${PROXY}/`],
    [{ http_proxy: PROXY }, 'https://a.test', undefined],
    [{ http_proxy: PROXY }, 'http://a.test', `${PROXY}/`],
    [{ HTTPS_PROXY: PROXY }, 'http://a.test', undefined],
    [{ HTTPS_PROXY: 'proxy.test:3128' }, 'https://a.test', `${PROXY}/`],
    [{ HTTPS_PROXY: 'user:p%40ss@proxy.test:3128' }, 'https://a.test', 'http://user:p%40ss@proxy.test:3128/'],
    [{ HTTPS_PROXY: 'http://[' }, 'https://a.test', undefined],
    [{ HTTPS_PROXY: '' }, 'https://a.test', undefined],
    [{ HTTPS_PROXY: PROXY }, 'https://a b:1', undefined],
  ]
  for (const [env, url, expected] of cases) t.equal(proxyFor(url, env)?.href, expected, JSON.stringify(env))
})

t.test('accepts any text', async (t) => {
  const { below } = seededRandom()
  const parts = [
    '*',
    '.',
    ',',
    ':',
    '/',
    '[',
    ']',
    '::',
    '10.0.0.1',
    'fd00::',
    '8',
    '443',
    'a.test',
    ' ',
    '\u00fc',
    '%',
    '\0',
  ]
  const text = (): string => Array.from({ length: below(8) }, () => parts[below(parts.length)]!).join('')
  for (let round = 0; round < 5000; round++) {
    const env = { HTTPS_PROXY: below(4) === 0 ? text() : PROXY, NO_PROXY: text() }
    const excluded = proxyFor('https://a.test', { ...env, NO_PROXY: `${env.NO_PROXY},a.test` })
    if (excluded !== undefined) t.fail(JSON.stringify(env))
    proxyFor(`https://${text()}`, env)
  }
})

t.test('a tunnel starts after the headers of a 200, and any other response is named', async (t) => {
  const refused = 'the proxy proxy.test:3128 opens no way to db.test:1: '
  for (const [response, outcome] of [
    ['HTTP/1.1 200 Connection established\r\n\r\nearly', /^early$/],
    ['HTTP/1.0 200\r\nContent-Length: 2\r\nConnection: close\r\n\r\nearly', /^early$/],
    ['HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nearly', /^early$/],
    ['HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno', RegExp(`^${refused}HTTP/1.1 403 Forbidden$`)],
    ['', RegExp(`^${refused}it closed the connection$`)],
    ['SSH-2.0-OpenSSH\r\n', RegExp(`^${refused}Parse Error`)],
    [`HTTP/1.1 200 OK\r\nX: ${'x'.repeat(70_000)}\r\n\r\n`, RegExp(`^${refused}.*overflow`)],
  ] as const) {
    let asked = ''
    const proxy = createServer((socket) =>
      socket.on('error', String).once('data', (bytes) => {
        asked = String(bytes)
        socket.end(response)
      }),
    )
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const socket = connect((proxy.address() as AddressInfo).port, '127.0.0.1')
    const opened = openTunnel(socket, new URL('http://u:p%40@proxy.test:3128'), 'db.test:1')
    matches(
      t,
      await opened.then(
        () => textOf(socket),
        ({ message }: Error) => message,
      ),
      outcome,
    )
    t.equal(asked, 'CONNECT db.test:1 HTTP/1.1\r\nHost: db.test:1\r\nProxy-Authorization: Basic dTpwQA==\r\n\r\n')
    socket.destroy()
    await once(proxy.close(), 'close')
  }
})
