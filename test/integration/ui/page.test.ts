// The status page in a real browser: one cluster, whose first member serves it, under load, with a lost member, unusual
// names and authentication.
import t from 'tap'
import { PROBLEMS } from '#src/api/status/problems.ts'
import { MANUAL } from '#src/api/ui/problems.ts'
import { containing, matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { bundledBuild } from '../cli/build.ts'
import { Browser, missingBrowser } from '../../support/browser.ts'
import { type ClusterMember, SLOW_ELECTIONS } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const ODD = '<img src=x onerror=window.hurt=1>'
const base64 = (text: string): string => Buffer.from(text).toString('base64')

const post = async ({ clientUrl }: ClusterMember, path: string, body: object): Promise<void> => {
  const response = await fetch(`${clientUrl}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  await response.arrayBuffer()
}

const EVENT_HISTORY = {
  name: ODD,
  clusterId: 'cafe',
  problems: [{ name: 'later', title: 'Odd', text: ODD, manual: 'docs/operating/space.md#compaction' }],
  backup: { archives: [{ id: 'abcd', reportAgeSeconds: 1, lagSeconds: 2, reasons: [] }], snapshotAgeSeconds: 98 },
  steps: [{ time: new Date().toISOString(), step: 'removed a member', fields: { id: 'abc', name: ODD } }],
  waits: [{ since: new Date(Date.now() - 9_000_000).toISOString(), task: 'replace m3', why: 'm2 does not answer' }],
}

/**
 * Records every response of /metrics with its time: the displayed figures must follow from them. The members take
 * no automatic actions here, so the event history of the first one is made up.
 */
const RECORD = `
  window.seen = []
  const ask = window.fetch
  window.fetch = async (url, options) => {
    if (url === 'quorate/journal') return new Response(${JSON.stringify(JSON.stringify(EVENT_HISTORY))})
    if (url !== 'metrics') return ask(url, options)
    // The page asks again only after it has shown the last reading.
    const rows = [...document.querySelectorAll('tr, #facts div')]
    window.settled = [[...seen], Object.fromEntries(rows.map((row) => [...row.children].slice(0, 2).map((cell) => cell.textContent)))]
    const response = await ask(url, options)
    const text = await response.text()
    // The page reads its clock in the same turn.
    response.text = async () => (seen.push({ atMs: Date.now(), text }), text)
    return response
  }`

interface Seen {
  readonly atMs: number
  readonly text: string
}

const valueOf = (text: string, start: string): number =>
  text
    .split('\n')
    .filter((line) => line.startsWith(start))
    .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0)

t.test('shows the status page', { skip: missingBrowser || missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const [cluster, browser] = await Promise.all([
    workbench.startCluster({ size: 3, flags: [...SLOW_ELECTIONS, '--enable-ui', '--bcrypt-cost', '4'] }),
    Browser.start().then((started) => workbench.own(started)),
  ])
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]

  await t.test('agrees with /metrics under load, on a phone too', async (t) => {
    await browser.show({ width: 360, height: 740 })
    await browser.beforeScripts(RECORD)
    await browser.open(`${first.clientUrl}/ui`)
    let isLoading = true
    const load = async (): Promise<void> => {
      for (let i = 0; isLoading; i++) {
        await post(first, 'kv/put', { key: base64(i === 0 ? ODD : `${i}`), value: '' })
        await post(first, 'kv/range', { key: base64(ODD) })
      }
    }
    const loads = Promise.all([load(), load()])
    await browser.waitForText(/3 members up\. m\d is the leader[^]*\bPut\s/)
    await waitFor('some readings', async () => Number(await browser.read('settled[0].length')) >= 3)
    const [seen, shown] = (await browser.read('settled')) as [readonly Seen[], Readonly<Record<string, string>>]
    isLoading = false
    await loads
    const last = seen.at(-1)!
    const earlier = seen.findLast(({ atMs }) => atMs <= last.atMs - 10_000) ?? seen[0]!
    for (const [kind, name] of [
      ['Put', 'Put'],
      ['Range', 'Get'],
    ] as const) {
      const series = `etcd_server_request_duration_seconds_count{success="true",type="${kind}"}`
      const rate = (valueOf(last.text, series) - valueOf(earlier.text, series)) / ((last.atMs - earlier.atMs) / 1000)
      t.ok(rate > 0, `${kind} ${rate}`)
      t.ok(Math.abs(Number(shown[name]?.replace(',', '')) - rate) <= 0.5 + 0.1 * rate, `${shown[name]} for ${rate}`)
    }
    const keys = valueOf(last.text, 'etcd_debugging_mvcc_keys_total ')
    t.ok(keys > 1)
    t.equal(shown['Keys'], keys.toLocaleString('en'))
    t.equal(shown['Revision'], valueOf(last.text, 'etcd_debugging_mvcc_current_revision ').toLocaleString('en'))
    const { version, commit } = bundledBuild()
    t.same([shown['Version'], shown['Commit']], [version, commit])
    const table = String(await browser.read(`document.getElementById('members').textContent`))
    t.match(table, containing(`quorate ${version} (${commit})`), 'the release of other members')
    const eventHistory = String(await browser.read(`document.getElementById('journal').innerText`))
    t.match(eventHistory, containing(`${ODD} waits to replace m3, for 2 h: m2 does not answer`))
    t.notMatch(eventHistory, /id abc/, 'the fields are folded')
    await browser.read(`document.querySelectorAll('#steps summary').forEach((summary) => summary.click())`)
    const text = await browser.text()
    t.match(text, containing(`${ODD}: removed a member\nid abc, name ${ODD}`))
    t.match(text, /Needs attention\s+Cluster cafe: .*\s+Last backup: 2 s ago\. Last snapshot: 98 s ago\./)
    t.match(text, containing(`Odd. ${ODD}: ${ODD}.`))
    t.equal(await browser.read(`document.querySelectorAll('[href="ui/manual/space#compaction"]').length`), 1)
    t.match(text, containing(third.clientUrl))
    t.match(text, /WAL sync, p99[^]*Automatic actions/)
    t.equal(await browser.read('document.images.length'), 0)
    t.equal(await browser.read('document.documentElement.scrollWidth'), 360, 'nothing sticks out')
    t.same(browser.complaints, [], 'no error, and nothing that the policy refuses')
  })

  await t.test('reports a stopped member, and shows names as text when it returns', async (t) => {
    await first.kill()
    await browser.waitForText(/m1 has stopped or is unreachable[^]*m2 and m3 still respond/)
    await first.start({ extra: ['--name', ODD] })
    await browser.waitForText(/Healthy|Needs attention/)
    await waitFor('the new name', async () => String(await browser.text()).includes(ODD))
    t.equal(await browser.read('document.images.length'), 0)
    t.equal(await browser.read('window.hurt'), undefined)
  })

  await t.test('asks for a user once authentication is on', async (t) => {
    await post(first, 'auth/user/add', { name: 'root', password: 'right' })
    await post(first, 'auth/user/grant', { user: 'root', role: 'root' })
    await post(first, 'auth/enable', {})
    await browser.waitForText(/Authentication is enabled/)
    const enter = async (password: string): Promise<void> => {
      await browser.read(`document.getElementById('user').select()`)
      await browser.type('root')
      await browser.press('Tab')
      await browser.type(password)
      await browser.press('Enter')
    }
    await enter('wrong')
    await browser.waitForText(/Wrong user name or password/)
    await enter('right')
    await browser.waitForText(/^(?![^]*Authentication is enabled)[^]*Sign out/)
    t.same(await browser.read('[localStorage.length, sessionStorage.length, document.cookie]'), [0, 0, ''])
    await third.kill()
    await browser.waitForText(/m3 is down\. Start it again, or replace it\. Losing one more/)
    t.match(
      await browser.read(`document.querySelector('#problems a').href`),
      containing(`/ui/manual/${MANUAL.replace}`),
    )
  })

  await t.test('reports a missing gateway, over TLS', async (t) => {
    const url = second.clientUrl.replace('http:', 'https:')
    await second.kill()
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    lab.certificate('ca', 'server')
    const tls = ['--cert-file', lab.path('server.crt'), '--key-file', lab.path('server.key')]
    const urls = ['--listen-client-urls', url, '--advertise-client-urls', url]
    await second.start({ extra: ['--enable-grpc-gateway=false', ...tls, ...urls] })
    await browser.acceptAnyCertificate()
    await browser.open(`${url}/ui`)
    t.equal(await browser.read(`performance.getEntriesByType('navigation')[0].nextHopProtocol`), 'h2')
    const text = await browser.waitForText(/The JSON gateway of this member is off/)
    t.match(text, /DB size\s+[\d.]+ \w+ of 2 GiB/)
  })

  const listed = Object.values(PROBLEMS).map(([, page]) => page.replace('.md', ''))
  for (const link of new Set([...Object.values(MANUAL), ...listed])) {
    const [page, heading] = link.split('#')
    const text = await (await fetch(`${first.clientUrl}/ui/manual/${page}`)).text()
    matches(t, text, heading === undefined ? /<h1 id=/ : containing(`id="${heading}"`), link)
  }
  const { headers } = await fetch(`${first.clientUrl}/ui`)
  t.match(headers.get('content-security-policy'), /default-src 'none'.*script-src 'self'/)
  t.equal(headers.get('x-content-type-options'), 'nosniff')
})
