import { once } from 'node:events'
import { type RequestListener, createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Server } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { temporaryDirectory } from '../../host/testing.js'
import { CertificateLab, missingOpenssl } from '../../net/tls/testing-certificates.js'
import { type HealthOptions, health, ownUrl } from './health.js'

t.test('derives the listener from the environment of the server', async (t) => {
  const cases: [Record<string, string>, string][] = [
    [{}, 'http://127.0.0.1:2379'],
    [{ ETCD_LISTEN_CLIENT_URLS: '' }, 'http://127.0.0.1:2379'],
    [{ ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:12379' }, 'http://127.0.0.1:12379'],
    [{ ETCD_LISTEN_CLIENT_URLS: 'http://[::]:12379' }, 'http://[::1]:12379'],
    [{ ETCD_LISTEN_CLIENT_URLS: 'unix://a, https://10.0.0.1:1 , http://b:2' }, 'http://b:2'],
    [{ ETCD_LISTEN_CLIENT_URLS: 'https://b:2' }, 'https://b:2'],
    [{ ETCD_LISTEN_CLIENT_URLS: 'unix://a,https://b:2' }, 'https://b:2'],
    [{ ETCD_LISTEN_CLIENT_URLS: 'unix:///run/e.sock' }, 'unix:///run/e.sock'],
    // With this variable the other client listeners only serve gRPC.
    [{ ETCD_LISTEN_CLIENT_URLS: 'http://a:1', ETCD_LISTEN_CLIENT_HTTP_URLS: 'https://a:2' }, 'https://a:2'],
    [
      { ETCD_LISTEN_CLIENT_HTTP_URLS: 'http://a:2', ETCD_LISTEN_METRICS_URLS: 'http://127.0.0.1:2381' },
      'http://127.0.0.1:2381',
    ],
  ]
  for (const [env, url] of cases) t.equal(ownUrl(env), url, JSON.stringify(env))
})

interface Answer {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

const run = async (args: readonly string[], options: HealthOptions = {}): Promise<Answer> => {
  const texts = { stdout: '', stderr: '' }
  const code = await health(args, { env: {}, ...options, print: (text, stream) => (texts[stream] += text) })
  return { code, ...texts }
}

const listen = async (t: Test, server: Server): Promise<number> => {
  t.teardown(() => new Promise((resolve) => server.close(resolve)))
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

const member: RequestListener = ({ url }, response) => {
  if (url === '/stuck') return
  response.statusCode = url === '/readyz' ? 200 : 503
  response.end(`${url}\n`)
}

t.test('the exit code tells whether the member is healthy', async (t) => {
  const port = await listen(t, createServer(member))
  const url = `http://127.0.0.1:${port}`
  t.same(await run([], { env: { ETCD_LISTEN_CLIENT_URLS: `http://0.0.0.0:${port}` } }), {
    code: 0,
    stdout: '/readyz\n',
    stderr: '',
  })
  t.same(await run([`${url}/livez?verbose`]), { code: 1, stdout: '', stderr: '/livez?verbose\n' })
  t.match(await run([`${url}/stuck`], { timeoutMs: 20 }), { code: 1, stderr: /\/stuck: no response within 20 ms/ })
})

t.test('checks a member behind a socket file', async (t) => {
  const directory = temporaryDirectory(t)
  const server = createServer(member)
  t.teardown(() => void server.close())
  server.listen(join(directory, 'a b.sock'))
  await once(server, 'listening')
  t.match(await run([`unix://${directory}/a%20b.sock`]), { code: 0, stdout: '/readyz\n' })
  t.match(await run([`unix://${directory}/other`]), { code: 1, stderr: /ENOENT/ })
})

t.test('a port without a listener is a failure with its cause', async (t) => {
  const server = createServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await new Promise((resolve) => server.close(resolve))
  for (const host of ['127.0.0.1', 'localhost']) {
    t.match(await run([`http://${host}:${port}`]), { code: 1, stderr: /ECONNREFUSED/ }, host)
  }
})

t.test('refuses wrong arguments and prints help', async (t) => {
  for (const args of [['127.0.0.1:2379'], ['ftp://a'], ['http://a', 'http://b'], ['http://'], ['--live']]) {
    t.match(await run(args), { code: 2, stdout: '', stderr: /Usage: quorate health/ }, args.join(' '))
  }
  t.match(await run(['--help']), { code: 0, stdout: /^Usage: quorate health/, stderr: '' })
})

t.test('uses the certificate of the server if the server requires one', { skip: missingOpenssl }, async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.authority('ca')
  lab.certificate('ca', 'server', { names: 'DNS:etcd1' })
  const pair = { cert: lab.read('server.crt'), key: lab.read('server.key') }
  const port = await listen(t, createTlsServer({ ...pair, ca: lab.read('ca.crt'), requestCert: true }, member))
  const url = { ETCD_LISTEN_CLIENT_URLS: `https://0.0.0.0:${port}` }
  const files = { ETCD_CERT_FILE: lab.path('server.crt'), ETCD_KEY_FILE: lab.path('server.key') }
  t.match(await run([], { env: { ...url, ...files } }), { code: 0, stdout: '/readyz\n' })
  t.match(await run([], { env: url }), { code: 1 }, 'not without')
})
