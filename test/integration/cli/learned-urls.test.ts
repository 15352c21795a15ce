// No program that was given an endpoint with TLS sends a password or token to a URL of the member list without it.
import { once } from 'node:events'
import * as http2 from 'node:http2'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { GatewayClient } from '#src/api/ui/gateway.ts'
import { CREDENTIALS_WITHHELD_MESSAGE } from '#src/client/index.ts'
import { connect } from '#src/index.ts'
import { seededRandom } from '#support/base.ts'
import { containing } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { ProgramThread } from '../../support/own-etcdctl.ts'
import { freePort } from '../../support/ports.ts'
import { frequentCommand } from '../../support/quorate-command.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Archivers } from '../backup/archivers.ts'
import { logged, startProxy } from '../proxy/support.ts'

const user = { name: 'root', password: 'open-sesame' }
const USER = `--user=${user.name}:${user.password}`
const ignore = (): void => undefined

/** Listens without TLS, passes gRPC calls on to `target`, and adds the paths of those with a secret to `leaks`. */
async function record(target: string, leaks: string[]): Promise<string> {
  const server = http2.createServer().on('session', (session) => {
    const member = http2.connect(target).on('error', ignore)
    member.on('close', () => session.destroy())
    session.on('close', () => member.destroy())
    session.on('stream', (call, headers) => {
      const path = headers[':path']!
      if ('token' in headers) leaks.push(path)
      call.on('data', (bytes: Buffer) => bytes.includes(user.password) && leaks.push(path)).on('error', ignore)
      if (member.closed || member.destroyed) return session.destroy()
      const passed = member.request(headers).on('error', ignore)
      let trailers = {}
      passed.on('trailers', (received: object) => (trailers = received))
      passed.on('response', (first) => {
        if (call.closed || call.destroyed) return
        if ('grpc-status' in first) return call.respond(first, { endStream: true })
        call.respond(first, { waitForTrailers: true })
        passed.pipe(call).on('wantTrailers', () => call.sendTrailers(trailers))
      })
      call.pipe(passed)
    })
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

t.test('m1 and m2 advertise only http, m3 also https', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server')
  const tls = { ca: lab.read('ca.crt') }
  const CA = `--cacert=${lab.path('ca.crt')}`
  const pair = [`--cert-file=${lab.path('server.crt')}`, `--key-file=${lab.path('server.key')}`]
  const flags = [...pair, ...STEADY_LEADER, '--bcrypt-cost=4', '--strict-reconfig-check=false']
  const cluster = await workbench.makeCluster({ kind: 'quorate', size: 3, clientTls: tls, flags })
  const [m1, m3] = [cluster.members[0]!, cluster.members[2]!]
  const leaks: string[] = []
  const plain: string[] = []
  for (const member of cluster.members) {
    const listener = `http://127.0.0.1:${await freePort()}`
    plain.push(await record(listener, leaks))
    const advertised = [plain.at(-1), ...(member === m3 ? [m3.clientUrl] : [])].join()
    const extra = [`--listen-client-urls=${member.clientUrl},${listener}`, `--advertise-client-urls=${advertised}`]
    member.launch({ initialCluster: cluster.initialCluster(), extra })
  }
  await Promise.all(cluster.members.map((member) => member.ready()))
  const given = [CA, '--dial-timeout=60s', '--command-timeout=60s', `--endpoints=${m1.endpoint}`]
  const thread = workbench.own(new ProgramThread('etcdctl'))
  const etcdctl = (...args: string[]) => thread.run({ args: [...args, ...given] })
  const urlsIn = (text: string): string[] => [...new Set(text.match(/https?:\/\/[\d.]+:\d+/g))].sort()
  const discovering = async (as?: typeof user) => {
    let found: readonly string[] | undefined
    const client = await connect({
      endpoints: m1.clientUrl,
      tls,
      user: as,
      discoverMembers: true,
      timeoutMs: 60_000,
      onEvent: (event) => void (event.type === 'members' && (found = event.endpoints)),
    })
    return { client: workbench.own(client), found: await waitFor('the members', () => found) }
  }
  const keepsSecrets = (name: string, run: (test: typeof t) => Promise<unknown>) =>
    t.test(name, async (t) => {
      await run(t)
      t.same(leaks.splice(0), [], 'no secret without TLS')
    })

  await keepsSecrets('--cluster without credentials uses every URL', async (t) => {
    const { code, stdout } = await etcdctl('endpoint', 'status', '--cluster')
    t.same([code, urlsIn(stdout)], [0, [...plain, m3.clientUrl].sort()])
  })

  await keepsSecrets('a client without a user uses plain URLs, but sets a password with TLS', async (t) => {
    const { client, found } = await discovering()
    t.ok(found.some((url) => plain.includes(url)))
    await client.auth.addUser(user.name, user.password)
    await client.auth.grantRole('root', 'root')
    await client.close()
  })

  for (const secret of ['password', 'token', 'token of a stream']) {
    await keepsSecrets(`the proxy uses plain URLs until the first ${secret}`, async (t) => {
      const { child, client } = await startProxy(workbench, m1.endpoint, [CA, '--endpoints-auto-sync-interval=100ms'])
      await logged(child, plain[1]!)
      t.notMatch(child.stderr, CREDENTIALS_WITHHELD_MESSAGE)
      const as = { metadata: { token: 'a.1' } }
      // The four URLs would take turns.
      for (let i = 0; i < 4; i++) {
        if (secret === 'password') await client.call('Auth/UserChangePassword', user)
        else await (secret === 'token' ? client.put('k', 'v', as) : client.watch('k', {}, as))
      }
      if (leaks.length === 0) await logged(child, CREDENTIALS_WITHHELD_MESSAGE)
      if (leaks.length === 0) await logged(child, JSON.stringify([m3.clientUrl, m1.endpoint]))
      await child.kill()
    })
  }

  await m1.client.call('Auth/AuthEnable', {})
  const { token } = await m1.client.call<{ token: string }>('Auth/Authenticate', user)

  await keepsSecrets('a client with a user discovers only URLs with TLS', async (t) => {
    const { client, found } = await discovering(user)
    t.same(found, [m3.clientUrl])
    await client.close()
  })

  await keepsSecrets('--cluster serves the member with TLS, and names the others', async (t) => {
    for (const command of ['endpoint status', 'endpoint health', 'defrag']) {
      for (const secret of [USER, `--auth-jwt-token=${token}`]) {
        const { code, stdout, stderr } = await etcdctl(...command.split(' '), '--cluster', secret)
        t.same([code, urlsIn(stdout), urlsIn(stderr)], [1, [m3.clientUrl], plain.slice(0, 2).sort()], command)
        t.match(stderr, containing(CREDENTIALS_WITHHELD_MESSAGE))
      }
    }
  })

  await t.test('plain URLs get the password if they are given, or if no endpoint has TLS', async (t) => {
    const command = ['endpoint', 'status', '--cluster', USER]
    t.equal((await etcdctl(...command, `--endpoints=${plain[0]},${plain[1]}`)).code, 0)
    t.equal((await thread.run({ args: [...command, ...given.slice(0, -1), `--endpoints=${plain[0]}`] })).code, 0)
    t.ok(leaks.splice(0).includes('/etcdserverpb.Auth/Authenticate'))
  })

  await keepsSecrets('status and top name the member that they cannot ask', async (t) => {
    const membersOf = async (...args: string[]) => {
      const { stdout } = await frequentCommand(workbench, [...args, '--write-out=json', USER, ...given])
      return (JSON.parse(stdout) as { members: { health?: string; problem?: string }[] }).members
    }
    const [status, top] = [await membersOf('status'), await membersOf('top', '--once')]
    t.equal(status[1]!.health, 'unknown')
    for (const members of [status, top])
      t.same(
        members.map(({ problem = '' }) => problem.includes(CREDENTIALS_WITHHELD_MESSAGE)),
        [false, true, false],
      )
  })

  await keepsSecrets('a member leaves, and its archiver continues at the URL with TLS', async (t) => {
    const archivers = new Archivers(workbench, m1.clientUrl, seededRandom(1), [CA, USER])
    const archiver = archivers.start()
    await archivers.following(archiver)
    await logged(archiver, m3.clientUrl)
    const { code, stderr } = await frequentCommand(workbench, ['leave', USER, ...given])
    t.same([code, stderr], [0, ''])
    await waitFor('another member', () => archivers.log.split('backup: following').length > 2, {
      detail: () => archivers.log,
    })
    await archivers.kill()
  })
})

t.test('a status page with TLS sends its token only with TLS', async (t) => {
  const { fetch } = globalThis
  t.teardown(() => void Object.assign(globalThis, { fetch, location: undefined }))
  const echo = async (_: string, { headers }: RequestInit) =>
    Response.json({ token: 'secret', sent: new Headers(headers).has('Authorization') })
  for (const [page, base, sent] of [
    ['https://a/ui', '', true],
    ['https://a/ui', 'https://b', true],
    ['https://localhost/ui', 'http://localhost', false],
    ['http://a/ui', 'http://b', true],
  ] as const) {
    Object.assign(globalThis, { fetch: echo, location: new URL(page) })
    const gateway = new GatewayClient()
    await gateway.signIn(user.name, user.password)
    t.same(await gateway.call(base, 'maintenance/status'), { token: 'secret', sent }, `${base} from ${page}`)
  }
})
