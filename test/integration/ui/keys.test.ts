// Space, top clients and the key browser in a real browser: 100,000 keys, hostile names, and a user with narrow
// permissions. With SCREENSHOTS=DIRECTORY it saves pictures; docs/operating/diagnose.md has the top of `space.png`.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Browser, missingBrowser } from '../../support/browser.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { AUTH_FLAGS, Operator, enableUsers, fill } from '../inspect/support.js'

t.setTimeout(10 * 60_000)
const MARKUP = '<img src=x onerror=window.hurt=1>'
const BINARY = Buffer.from('/odd/\xff\x00"&key=#%41', 'latin1')
const DESKTOP = { width: 1024, height: 800 }

const save = async (browser: Browser, name: string, id?: string): Promise<void> => {
  const directory = process.env['SCREENSHOTS']
  if (directory !== undefined) writeFileSync(join(directory, `${name}.png`), await browser.picture(id))
}

/** Clicks the first link or button within `scope` whose text starts with `text`. */
const click = (browser: Browser, scope: string, text: string): Promise<unknown> => {
  const all = `[...document.querySelectorAll('${scope} :is(a, button, summary, label)')]`
  const script = `((one) => (one?.click(), one !== undefined))(${all}.find((one) => one.textContent.trim().startsWith(${JSON.stringify(text)})))`
  return waitFor(text, async () => (await browser.read(script)) === true, { timeoutMs: 30_000, intervalMs: 50 })
}

const fitsWidth = (browser: Browser): Promise<unknown> =>
  browser.read('document.documentElement.scrollWidth <= document.documentElement.clientWidth')

t.test('shows space, clients and keys', { skip: missingBrowser }, async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate', { flags: ['--enable-ui', ...AUTH_FLAGS] })
  const browser = workbench.own(await Browser.start())
  const anonymous = new Operator(workbench, server.endpoint)
  const client = await anonymous.connect()
  await fill(
    client,
    90_000,
    (i) => `/registry/events/${['default', 'default', 'shop', 'kube-system'][i % 4]}/event-${i}`,
    'e'.repeat(200),
  )
  for (const value of ['a', 'b', 'c'])
    await fill(client, 4000, (i) => `/registry/pods/${['shop', 'default'][i % 2]}/pod-${i}`, value.repeat(1000))
  await fill(client, 3000, (i) => `/registry/secrets/default/secret-${i}`, 's'.repeat(1500))
  await fill(client, 3000, (i) => `/registry/configmaps/default/map-${i}`, 'm'.repeat(800))
  await browser.show(DESKTOP)
  await browser.open(`${server.url}/ui`)

  await t.test('the picture leads to a key, page by page', async (t) => {
    await browser.waitForText(/100,000 keys, .* live, .* of history\. A compaction would free 8\.\d MiB/)
    await fill(client, 1, () => '/registry/secrets/default/secret-0', 's')
    await browser.waitForText(/Top clients[^]*127\.0\.0\.1 grpc-node-js\S+\s+\/registry\//)
    await click(browser, '#space-picture', '/registry/')
    await browser.waitForText(/\/registry\/events\/\s+90,000[^]*\/registry\/pods\/\s+4,000[^]*secrets\//)
    const [events, all] = (await browser.read(
      `['#space-picture a', '#space-picture'].map((one) => document.querySelector(one).offsetWidth)`,
    )) as [number, number]
    t.ok(Math.abs(events / all - 0.54) < 0.03, `the events take ${events} of ${all} pixels`)
    await save(browser, 'space', 'keys')
    await save(browser, 'page')
    await click(browser, '#space-picture', 'events/')
    await browser.waitForText(/90,000 keys/)
    await click(browser, '#key-rows', 'default/')
    await browser.waitForText(/45,000 keys[^]*event-0\s/)
    t.equal(await browser.read(`document.querySelectorAll('#key-rows tr').length`), 50)
    await click(browser, '#keys', 'Next')
    t.notMatch(await browser.waitForText(/Previous/), /event-0\s/)
    await click(browser, '#keys', 'Previous')
    await click(browser, '#key-rows', 'event-0')
    await browser.waitForText(/Version 1, value of 200 bytes\s+e{200}/)
    await browser.read('history.back(), history.back()')
    await browser.waitForText(/90,000 keys/)
  })

  await t.test('names and values stay text, with history, leases and locks', async (t) => {
    for (const key of [
      `/odd/${MARKUP}`,
      `/odd/${MARKUP}/k`,
      '/odd/\u202egpj.exe\n',
      '/odd/javascript:hurt=1',
      `/odd/${'long'.repeat(50_000)}`,
      BINARY,
      '/odd/gone',
    ])
      await client.put(key, 'first')
    await client.put(BINARY, `</pre>${MARKUP}\x1b`, { lease: await client.lease(600) })
    await client.delete('/odd/gone')
    await fetch(`${server.url}/v3/kv/range`, {
      method: 'POST',
      headers: { 'user-agent': MARKUP },
      body: '{"key":"YQ=="}',
    })
    const lock = await client.lock('/odd/lock')
    client.lock('/odd/lock').catch(() => undefined)
    await browser.read(`location.hash = '#prefix=/odd/'`)
    const text = await browser.waitForText(/127\.0\.0\.1 <img[^]*javascript:hurt/)
    for (const name of [MARKUP, '%E2%80%AEgpj.exe%0A', '%FF%00"&key=#%2541', 'longlong…'])
      t.ok(text.includes(name), name)
    t.notMatch(text, 'gone')
    await click(browser, '#keys', 'Show deleted keys')
    await browser.waitForText(/gone\s+deleted/)
    await click(browser, '#key-rows', '%FF')
    await browser.waitForText(/Version 2, .*, lease [\da-f]+ \(\d+ min left\)\s+<\/pre><img .*>\\x1B/)
    await browser.read(`document.querySelectorAll('#key-details summary')[1].click()`)
    await browser.waitForText(/Version 1, value of 5 bytes\s+first/)
    await save(browser, 'hostile')
    await browser.show({ width: 360, height: 740, scheme: 'dark' })
    t.ok(await fitsWidth(browser), 'fits a phone')
    await save(browser, 'phone')
    await browser.show(DESKTOP)
    await click(browser, '#key-rows', 'lock/')
    const holder = lock.key.split('/').at(-1)!
    const locks = await browser.waitForText(/waits for the lock/)
    t.match(locks, `lease ${holder}, holds the lock`)
    t.same(
      [
        await browser.read('window.hurt'),
        await browser.read(`document.querySelectorAll('img').length`),
        browser.complaints,
      ],
      [undefined, 0, []],
    )
  })

  await t.test('a user sees only their keys, and nothing stays after signing out', async (t) => {
    await enableUsers(client, { shop: ['/registry/pods/shop/'] })
    const signIn = async (user: string): Promise<void> => {
      await browser.waitForText(/Sign in to see/)
      t.notMatch(await browser.read('document.body.textContent'), /registry|odd|grpc-node/)
      await browser.read(
        `location.hash = ''; user.value = password.value = '${user}'; document.getElementById('sign-in-button').click()`,
      )
    }
    await signIn('root')
    await browser.waitForText(/Top clients[^]*100,00\d keys/)
    await click(browser, 'footer', 'Sign out')
    await signIn('shop')
    await browser.waitForText(/2,000 keys.*Only keys that you may read/)
    await click(browser, '#key-rows', '/registry/')
    await browser.waitForText(/\/registry\/pods\/\s+2,000[^]*Name[^]*pods\//)
    t.notMatch(await browser.read('document.body.textContent'), /events\/|secrets\/|default\/|odd|grpc-node/)
    t.notMatch(await browser.text(), 'Top clients')
    await save(browser, 'narrow')
    await browser.read(`location.hash = '#prefix=/registry/secrets/&key=/registry/secrets/default/secret-1'`)
    await browser.waitForText(/(You have no permission to read this\.[^]*){3}/)
  })
})

t.test(
  'the NOSPACE advice names the prefix, and says whether a compaction helps',
  { skip: missingBrowser },
  async (t) => {
    const workbench = new Workbench(t)
    const browser = workbench.own(await Browser.start())
    await browser.show(DESKTOP)
    for (const [prefix, keys, advice] of [
      ['/app/cache/', 3, /\/app\/cache\/ takes .* \(9\d %\)\. A compaction will help: it frees 3\.\d MiB/],
      [
        '/app/cache/',
        1000,
        /\/app\/cache\/ takes .*\. A compaction alone will not help: it frees 0 bytes\. Delete keys/,
      ],
      ['session:', 999, /session: takes .* \(9\d %\)/],
      ['plain', 998, /Keys without a large common prefix take .* \(9\d %\)/],
    ] as const) {
      const server = await workbench.start('quorate', {
        flags: ['--enable-ui', `--quota-backend-bytes=${4 * 2 ** 20}`],
      })
      const client = await new Operator(workbench, server.endpoint).connect()
      await client.put('/app/config/k', 'v'.repeat(100_000))
      const write = async (): Promise<void> => {
        for (let i = 0; ; i++) await client.put(`${prefix}${i % keys}`, 'v'.repeat(50_000))
      }
      await t.rejects(write(), /database space exceeded/)
      await browser.open(`${server.url}/ui`)
      t.match(await browser.waitForText(advice), /Alarm NOSPACE/)
      await save(browser, `nospace-${keys}`)
    }
  },
)
