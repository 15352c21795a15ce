// Every kind of client address, as real etcdctl dials it.
import { existsSync } from 'node:fs'
import { get } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import type { Child } from '../../support/child.ts'
import { missingIpv6 } from '../../support/ipv6.ts'
import { freePort } from '../../support/ports.ts'
import { findTool, missing, mustFindTool } from '../../support/repository.ts'
import { READY_LINE, serverCommand, subjectKind } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const workbench = new Workbench(t)
const directory = workbench.directory()
/** Debian has etcdctl 3.4. */
const VERSION = findTool('etcdctl') === undefined && findTool('etcdctl', '3.4') !== undefined ? '3.4' : '3.7'
const skip = missing('openssl', `etcdctl ${VERSION}`)

const start = async (flags: readonly string[]): Promise<Child> => {
  const [path, firstArgs] = serverCommand(subjectKind)
  const server = workbench.spawn(path, [...firstArgs, ...flags], { cwd: directory })
  await waitFor('the server', () => server.stderr.includes(READY_LINE) || !server.running, {
    detail: () => server.stderr.slice(-4000),
  })
  return server
}

/** Runs etcdctl in the server's working directory and returns its standard output. */
const etcdctl = async (endpoint: string, ...args: string[]): Promise<string> => {
  const child = workbench.spawn(mustFindTool('etcdctl', VERSION), [`--endpoints=${endpoint}`, ...args], {
    cwd: directory,
  })
  const { code } = await child.exited
  return code === 0 ? child.stdout : child.stderr
}

const page = (target: { port: number; host: string } | { socketPath: string }, path: string): Promise<number> =>
  new Promise((resolve, reject) => {
    get({ ...target, path }, (response) => {
      response.resume()
      resolve(response.statusCode ?? 0)
    }).on('error', reject)
  })

const isListening = (port: number, host = '127.0.0.1'): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ port, host }, () => resolve(true)).on('error', () => resolve(false))
    socket.once('connect', () => socket.destroy())
  })

t.test('serves one member on addresses of every kind', { skip }, async (t) => {
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server', { names: 'IP:127.0.0.1,IP:::1,DNS:localhost,DNS:secure.sock' })
  const [both, plain, peer, metrics] = [await freePort(), await freePort(), await freePort(), await freePort()]
  const ipv6 = missingIpv6 === false ? [`http://[::1]:${plain}`, `https://[::1]:${both}`] : []
  const urls = [
    ...[`http://127.0.0.1:${both}`, `https://127.0.0.1:${both}`, `http://localhost:${plain}`],
    ...[`unix://${directory}/plain%20one.sock`, 'unix://localhost:2379', `unixs://${directory}/secure.sock`],
    ...ipv6,
  ]
  const flags = [
    ...['--data-dir', 'data', '--listen-client-urls', urls.join(), '--advertise-client-urls', urls.join()],
    ...['--listen-peer-urls', `http://127.0.0.1:${peer}`, '--cert-file', lab.path('server.crt')],
    ...['--key-file', lab.path('server.key'), '--listen-metrics-urls', `http://127.0.0.1:${metrics},unix://metrics:1`],
  ]
  const server = await start(flags)
  const files = ['plain one.sock', 'localhost:2379', 'secure.sock', 'metrics:1'].map((name) => join(directory, name))
  t.same(files.filter(existsSync), files)

  await t.test('etcdctl reaches each address', async (t) => {
    for (const url of urls) {
      const flags = /^(?:https|unixs):/.test(url) ? ['--cacert', lab.path('ca.crt')] : []
      // 3.4 requires a certificate for the whole path of a socket, which no certificate can contain.
      if (VERSION === '3.4' && url.startsWith('unixs:')) flags.push('--insecure-skip-tls-verify')
      t.equal(await etcdctl(url.replace('%20', ' '), ...flags, 'put', 'k', url), 'OK\n', url)
      t.equal(await etcdctl(`127.0.0.1:${both}`, 'get', 'k', '--print-value-only'), `${url}\n`)
    }
  })
  await t.test('the member list has the addresses as configured', async (t) => {
    const { members } = JSON.parse(await etcdctl(`localhost:${plain}`, 'member', 'list', '-w', 'json')) as {
      members: { clientURLs: string[] }[]
    }
    t.same(members[0]?.clientURLs, [...urls].sort())
  })
  await t.test('HTTP endpoints are served on them too', async (t) => {
    t.equal(await page({ host: '127.0.0.1', port: metrics }, '/health'), 200)
    t.equal(await page({ socketPath: join(directory, 'metrics:1') }, '/metrics'), 200)
    t.equal(await page({ socketPath: join(directory, 'localhost:2379') }, '/version'), 200)
  })
  await t.test('does not take over a socket in use, and leaves nothing open after a failed start', async (t) => {
    const [port, otherPeer] = [await freePort(), await freePort()]
    const second = await start([
      ...['--data-dir', 'second', '--listen-client-urls', `http://127.0.0.1:${port},unix://localhost:2379,unix://free`],
      ...['--advertise-client-urls', `http://127.0.0.1:${port}`, '--listen-peer-urls', `http://127.0.0.1:${otherPeer}`],
    ])
    matches(t, await second.exited, { code: 1 })
    t.match(second.stderr, /listen unix localhost:2379: bind: address already in use/)
    t.same(
      [await isListening(port), await isListening(otherPeer), existsSync(join(directory, 'free'))],
      [false, false, false],
    )
    t.equal(await etcdctl('unix://localhost:2379', 'get', 'k', '--keys-only'), 'k\n\n')
  })
  await t.test('replaces socket files after a crash, and removes them at a stop', async (t) => {
    await server.kill()
    t.same(files.filter(existsSync), files)
    const next = await start(flags)
    t.equal(await etcdctl('unix://localhost:2379', 'get', 'k', '--keys-only'), 'k\n\n')
    await next.terminate()
    t.same(files.filter(existsSync), [])
  })
})
