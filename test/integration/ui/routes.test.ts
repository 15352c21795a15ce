// The status page in a real browser, over TLS with a client certificate, and behind HAProxy.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { missingOpenssl } from '#support/net/tls/certificates.ts'
import { Browser, missingBrowser } from '../../support/browser.ts'
import { type ClusterMember, SLOW_ELECTIONS } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { AUTH_FLAGS } from '../inspect/support.ts'
import { click, go, signIn, waitForDetails } from './support.ts'

const NAME = 'admin.test'
const FLAGS = [...SLOW_ELECTIONS, '--enable-ui', ...AUTH_FLAGS]
const skip = missingBrowser || missingOpenssl || missing('certutil')

t.test('the page works by other routes than plain HTTP', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const pki = workbench.directory()
  const at = (name: string): string => join(pki, name)
  const clients = ['--client=root', '--nameless-client=web']
  const made = await quorateCommand(workbench, ['cert', 'create', `--dir=${pki}`, ...clients, `m=127.0.0.1,${NAME}`])
  t.equal(made.code, 0, made.stderr)
  const browserOf = async (name: string): Promise<Browser> => {
    const files = ['-in', `${name}.crt`, '-inkey', `${name}.key`, '-out', `${name}.p12`]
    execFileSync('openssl', ['pkcs12', '-export', ...files, '-passout', 'pass:'], { cwd: pki })
    const certificates = { home: workbench.directory(), caPath: at('ca.crt'), identityPath: at(`${name}.p12`) }
    return workbench.own(await Browser.start([NAME], certificates))
  }
  const browser = await browserOf('web')
  const prepare = async ({ client }: ClusterMember): Promise<void> => {
    await client.call('KV/Put', { key: Buffer.from('key'), value: Buffer.from('{"a":1}') })
    await client.call('Auth/UserAdd', { name: 'root', password: 'root' })
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    await client.call('Auth/AuthEnable', {})
  }
  const showsKey = async (): Promise<void> => {
    await click(browser, '#views', 'Keys')
    await click(browser, '#key-rows', 'key')
    await browser.waitForText(/"a": 1/)
    await go(browser, '#cluster')
  }

  await t.test('over TLS with a client certificate', async (t) => {
    const [ca, cert, key] = ['ca.crt', 'root.crt', 'root.key'].map((name) => readFileSync(at(name)))
    const tls = [`--cert-file=${at('m/server.crt')}`, `--key-file=${at('m/server.key')}`]
    const flags = [...FLAGS, ...tls, `--trusted-ca-file=${at('ca.crt')}`, '--client-cert-auth']
    const cluster = await workbench.startCluster({ size: 2, flags, clientTls: { ca: ca!, cert: cert!, key: key! } })
    const first = cluster.members[0]!
    await prepare(first)
    await browser.open(`${first.clientUrl}/ui`)
    await signIn(browser, 'root')
    await waitForDetails(browser, 2)
    await showsKey()
    await browser.waitForText(/Top clients[^]*busiest prefix\. More/)

    const named = await browserOf('root')
    await named.open(`${first.clientUrl}/ui`)
    t.match(await named.waitForText(/common name|CommonName/), /quorate cert create --nameless-client/)
    await Promise.all([named.close(), browser.open('about:blank')])
    await cluster.close()
  })

  await t.test('behind a proxy, under a path', { skip: missing('haproxy') }, async (t) => {
    const [plain, secure] = [await freePort(), await freePort()]
    const cluster = await workbench.startCluster({ size: 2, flags: FLAGS })
    const first = cluster.members[0]!
    await prepare(first)
    writeFileSync(at('proxy.pem'), ['m/server.crt', 'm/server.key'].map((name) => readFileSync(at(name))).join(''))
    const settings = [
      ...['global', 'maxconn 100', 'listen page', 'mode http', 'retries 0'],
      ...['connect', 'client', 'server'].map((phase) => `timeout ${phase} 60s`),
      ...[`bind 127.0.0.1:${plain}`, `bind 127.0.0.1:${secure} ssl crt ${at('proxy.pem')}`],
      'http-request deny unless { path_beg /etcd/ }',
      'http-request replace-path /etcd(/.*) \\1',
      `server m1 ${first.endpoint}`,
    ]
    writeFileSync(at('haproxy.cfg'), `${settings.join('\n')}\n`)
    const proxy = workbench.spawn(mustFindTool('haproxy'), ['-db', '-f', at('haproxy.cfg')])
    const isUp = (): Promise<boolean> =>
      fetch(`http://127.0.0.1:${plain}/etcd/version`).then(
        ({ ok }) => ok,
        () => false,
      )
    await waitFor('the proxy', isUp, { detail: () => proxy.stderr })

    const base = `https://${NAME}:${secure}/etcd`
    await browser.open(`${base}/ui/manual/monitoring`)
    await browser.open(`${String(await browser.read(`document.querySelector('a').href`))}/`)
    await signIn(browser, 'root')
    t.equal(await browser.read('location.href'), `${base}/ui`)
    await browser.waitForText(/2 members up[^]*Top clients/)
    await showsKey()

    await browser.open(`https://127.0.0.1:${secure}/etcd/ui`)
    await signIn(browser, 'root')
    t.match(await browser.waitForText(/No details from m2/), /Open this page at a client URL: with https it cannot use/)

    const cors = `--cors=http://${NAME}:${plain}`
    await browser.open(`http://${NAME}:${plain}/etcd/ui`)
    matches(t, await browser.text(), containing(cors), 'without TLS, the name must be trusted')
    const foreign = `fetch('${base}/v3/auth/status', { method: 'POST' }).then(({ status }) => status, () => 0)`
    t.equal(await browser.read(foreign), 0, 'the proxy lets no foreign page in')
    await first.terminate()
    await first.start({ extra: [cors] })
    await browser.reload()
    await signIn(browser, 'root')
    await showsKey()

    await first.kill()
    await browser.waitForText(/m1 does not respond\. A proxy responded in place of the member, with status 50\d/)
    await click(browser, '#views', 'Keys')
    t.notMatch(await browser.waitForText(/Show deleted keys\s+A proxy responded/), '<html>')
  })
})
