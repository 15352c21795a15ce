// Effects of the HTTP flags on the JSON gateway.
import { request } from 'node:http'
import { request as secureRequest } from 'node:https'
import t from 'tap'
import { WebSocket } from 'ws'
import { matches, rejects } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { freePort } from '../../support/ports.ts'
import { Workbench } from '../../support/workbench.ts'

interface HttpResult {
  readonly status: number
  readonly headers: Readonly<Record<string, unknown>>
  readonly body: string
}

const post = (url: string, body: object, options: object = {}): Promise<HttpResult> =>
  new Promise((resolve, reject) => {
    const ask = url.startsWith('https:') ? secureRequest : request
    const asked = ask(url, { method: 'POST', agent: false, ...options }, (response) => {
      let text = ''
      response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
      response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, body: text }))
    })
    asked.on('error', reject)
    asked.end(JSON.stringify(body))
  })

/** Returns the status of the response to a websocket offer. */
const offer = (url: string, headers: Record<string, string>): Promise<number> =>
  new Promise((resolve) => {
    const socket = new WebSocket(url, { headers })
    socket.on('error', () => undefined)
    socket.on('unexpected-response', (_request, response) => {
      resolve(response.statusCode ?? 0)
      response.destroy()
    })
    socket.on('open', () => {
      resolve(101)
      socket.terminate()
    })
  })

t.test('applies ports, hosts, origins and certificates', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  for (const name of ['server', 'client']) lab.certificate('ca', name)
  lab.certificate('ca', 'nameless', { commonName: '' })
  const [http, https] = [`http://127.0.0.1:${await freePort()}`, `https://127.0.0.1:${await freePort()}`]
  const server = await workbench.start('quorate', {
    flags: [
      ...['--listen-client-http-urls', `${http},${https}`, '--bcrypt-cost', '4'],
      ...['--host-whitelist', '127.0.0.1', '--cors', 'http://good.example:80'],
      ...['--cert-file', lab.path('server.crt'), '--key-file', lab.path('server.key')],
      ...['--client-cert-auth', '--trusted-ca-file', lab.path('ca.crt')],
    ],
  })
  const range = `${http}/v3/kv/range`
  matches(t, await post(range, {}, { headers: { Origin: 'http://good.example:80' } }), {
    status: 400,
    headers: { 'access-control-allow-origin': 'http://good.example:80' },
  })
  const other = await post(range, { key: 'YQ==' }, { headers: { Origin: 'http://other.example:80' } })
  t.equal(other.status, 403)
  t.notOk('access-control-allow-origin' in other.headers)
  t.equal((await post(range, {}, { headers: { Host: 'other.example' } })).status, 421)
  matches(t, await post(range, {}, { method: 'OPTIONS' }), { status: 200, body: '' })
  await rejects(t, post(`${server.url}/v3/kv/range`, {}), { code: 'ECONNRESET' }, 'gRPC alone is served there')

  const socket = range.replace('http:', 'ws:')
  t.equal(await offer(socket, { Host: 'other.example' }), 421)
  t.equal(await offer(socket, { Origin: 'http://other.example:80' }), 403)
  t.equal(await offer(socket, { Origin: 'http://good.example' }), 101)

  const as = (name: string): object => ({
    ca: lab.read('ca.crt'),
    cert: lab.read(`${name}.crt`),
    key: lab.read(`${name}.key`),
  })
  const list = `${https}/v3/auth/user/list`
  t.equal((await post(list, {}, as('client'))).status, 200)
  for (const [path, body] of [
    ['user/add', { name: 'root', password: 'x' }],
    ['user/grant', { user: 'root', role: 'root' }],
    ['user/add', { name: 'client', password: 'x' }],
    ['user/grant', { user: 'client', role: 'root' }],
    ['enable', {}],
  ] as const) {
    t.equal((await post(`${http}/v3/auth/${path}`, body)).status, 200, path)
  }
  matches(t, await post(list, {}, as('client')), { status: 400, body: /^CommonName of client .* will be ignored/ })
  matches(t, await post(list, {}, as('nameless')), { status: 400, body: /user name is empty/ }, 'no name says who asks')
  matches(t, await post(`${http}/v3/auth/user/list`, {}, { headers: { Authorization: 'x.1' } }), {
    status: 401,
    headers: { 'www-authenticate': 'etcdserver: invalid auth token' },
  })
})
