// The details of a key in a real browser: revisions and their differences, Kubernetes objects, and masked Secrets.
import t from 'tap'
import { describeValue } from '#src/kubernetes/index.ts'
import { seededRandom } from '#support/base.ts'
import { compressed, framed, inCbor } from '#support/kubernetes.ts'
import { containing, matches } from '#support/match.ts'
import { Browser, missingBrowser } from '../../support/browser.ts'
import { Workbench } from '../../support/workbench.ts'
import { Operator } from '../inspect/support.ts'
import { DESKTOP, MARKUP, PHONE, click, fitsWidth, go, save, settled, textsOf } from './support.ts'

/** Returns a protobuf field of bytes, below 16 KiB. */
function field(number: number, ...parts: readonly (string | Buffer)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)))
  const length = body.length < 128 ? [body.length] : [(body.length & 127) | 128, body.length >> 7]
  return Buffer.concat([Buffer.of((number << 3) | 2, ...length), body])
}

const stored = (apiVersion: string, kind: string, ...fields: readonly Buffer[]): Buffer =>
  Buffer.concat([Buffer.from('k8s\0'), field(1, field(1, apiVersion), field(2, kind)), field(2, ...fields)])

/** Returns a ConfigMap or a Secret. */
const withData = (kind: string, data: Readonly<Record<string, string>>): Buffer =>
  stored(
    'v1',
    kind,
    field(1, field(1, 'web'), field(3, 'shop')),
    ...Object.entries(data).map(([name, value]) => field(2, field(1, name), field(2, value))),
  )

const base64 = (text: string): string => Buffer.from(text).toString('base64')

t.test('shows the revisions of a key', { skip: missingBrowser }, async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate', { flags: ['--enable-ui'] })
  const browser = workbench.own(await Browser.start())
  const client = await new Operator(workbench, server.endpoint).connect()
  let revision = 1
  const put = (key: string, value: string | Buffer): Promise<number> => client.put(key, value).then(() => ++revision)
  const changes = (): Promise<string[]> => textsOf(browser, '#diff :is(ins, del)')
  const everything = async (): Promise<string> => String(await browser.read('document.documentElement.outerHTML'))
  const MAP = '/registry/configmaps/shop/web'
  await browser.show(DESKTOP)
  await browser.open(`${server.url}/ui#keys`)

  await t.test('an object is YAML, with the difference from any revision', async (t) => {
    await browser.waitForText(/No keys/)
    const loaded = `performance.getEntriesByType('resource').some(({ name }) => name.endsWith('readable.js'))`
    t.equal(await browser.read(loaded), false, 'the decoder waits for the first key')
    for (const colour of ['red', 'green', 'blue']) await put(MAP, withData('ConfigMap', { colour, html: MARKUP }))
    await go(browser, `#keys?key=${MAP}`)
    await browser.waitForText(/Revision 4: version 3[^]*kind: ConfigMap\nmetadata:\n {2}name: web/)
    t.equal(await browser.read(loaded), true)
    t.same(await changes(), ['-   colour: green', '+   colour: blue'])
    t.notMatch(await browser.text(), 'secret data')
    await save(browser, 'object')

    await settled(browser, `against.focus(), against.value = '2', against.dispatchEvent(new Event('change'))`)
    await browser.waitForText(/colour: red/)
    t.same(await changes(), ['-   colour: red', '+   colour: blue'])
    t.same(await browser.read('[location.hash, document.activeElement.id]'), [
      `#keys?key=${MAP}&revision=4&against=2`,
      'against',
    ])
    await browser.read(`document.getElementById('revision-3').focus()`)
    await browser.press('Enter')
    await browser.waitForText(/Revision 3: version 2/)
    t.equal(await browser.read('document.activeElement.id'), 'revision-3', 'the keyboard keeps its place')
    await browser.reload()
    await browser.waitForText(/Revision 3: version 2/)
    t.same(await changes(), ['-   colour: red', '+   colour: green'])
    await browser.read('history.back()')
    await browser.waitForText(/Revision 4: version 3/)
    t.same(await changes(), ['-   colour: red', '+   colour: blue'])
  })

  await t.test('Secret data is in the page only while it is asked for', async (t) => {
    const key = '/registry/secrets/shop/web'
    const secrets = new RegExp(['hunter', 'admin', ...['hunter2', 'hunter3', 'admin'].map(base64)].join('|'))
    for (const password of ['hunter2', 'hunter3']) await put(key, withData('Secret', { password, user: 'admin' }))
    await go(browser, `#keys?key=${key}`)
    await browser.waitForText(/kind: Secret/)
    matches(t, await changes(), [/^- +password: \(masked/, /^\+ +password: \(masked/])
    t.notMatch(await everything(), secrets)
    await click(browser, '#key-details', 'Show secret data')
    await browser.waitForText(/Hide secret data/)
    t.same(await changes(), [`-   password: ${base64('hunter2')}`, `+   password: ${base64('hunter3')}`])
    t.equal(await browser.read('location.hash'), `#keys?key=${key}`, 'no link shows them')
    await click(browser, '#key-details', 'Hide secret data')
    await browser.waitForText(/Show secret data/)
    t.notMatch(await everything(), secrets)
    await click(browser, '#key-details', 'Show secret data')
    await click(browser, '#revisions', String(revision - 1))
    await browser.waitForText(/version 1,[^]*kind: Secret/)
    t.notMatch(await everything(), secrets, 'another revision is masked again')

    await client.delete(key)
    await go(browser, `#keys?key=${key}&revision=${++revision}`)
    await browser.waitForText(/: deleted\.[^]*- kind: Secret/)
    t.notMatch(await everything(), secrets, 'a deleted Secret')
    await put('/other-prefix/damaged', withData('Secret', { password: 'hunter2', user: 'admin' }).subarray(0, -1))
    await go(browser, '#keys?key=/other-prefix/damaged')
    await browser.waitForText(/Show secret data[^]*\(binary value\)/)
    t.notMatch(await everything(), secrets, 'a damaged Secret')
    for (const password of ['hunter2', 'hunter3']) await put('/registry/secrets/plain', JSON.stringify({ password }))
    await go(browser, '#keys?key=/registry/secrets/plain')
    await browser.waitForText(/secrets\/plain\s[^]*Changes/)
    t.notMatch(await everything(), secrets, 'JSON that is no object of Kubernetes, and would be indented')
    const copy = field(1, field(12, field(1, 'applied'), field(2, 'hunter2')))
    for (const [name, value, shown] of [
      ['compressed', compressed(stored('v1', 'Secret', copy)), /applied: \(masked/],
      ['future', framed(2, withData('Secret', { password: 'hunter2' })), /compressed in an unknown way/],
      ['cbor', inCbor('hunter2'), /stored as CBOR/],
    ] as const) {
      await put(`/other-prefix/${name}`, value)
      await go(browser, `#keys?key=/other-prefix/${name}`)
      await browser.waitForText(shown)
      t.notMatch(await everything(), secrets, name)
    }
    await put(key, Buffer.from('k8s:enc:aescbc:v1:key1:\xff\x00\x81', 'latin1'))
    await go(browser, `#keys?key=${key}`)
    await browser.waitForText(/\(encrypted by the API server with aescbc:v1:key1\)/)
  })

  await t.test('the browser decodes what Node.js decodes, also from damaged values', async (t) => {
    const random = seededRandom()
    const maximum = Buffer.alloc(9, (9 << 3) | 1)
    maximum.writeDoubleLE(2.5, 1)
    const versions = field(7, field(1, 'v1'), field(4, field(1, maximum)))
    const samples = [
      withData('ConfigMap', { text: 'größe\n\u202e😀', ['k'.repeat(200)]: '\ufeff\x1b' }),
      withData('Secret', { password: '\0ÿ' }),
      stored('apiextensions.k8s.io/v1', 'CustomResourceDefinition', field(2, versions)),
      stored('example.com/v1', 'Unknown', field(9, field(1, 'text'), field(2, Buffer.of(0xff, 0)))),
      Buffer.from('{"apiVersion":"a/v1","kind":"B","metadata":{"name":"é"},"spec":{"n":9007199254740993}}'),
      Buffer.from('plain \x1b\u202e text'),
    ]
    const damaged = Array.from({ length: 600 }, (_, i) => {
      const copy = Buffer.from(samples[i % samples.length]!)
      copy[random.below(copy.length)] = random.below(256)
      return copy
    })
    const frames = [...samples, ...damaged.slice(0, 30)].flatMap((value) => [compressed(value), framed(0, value)])
    const values = [...samples, ...damaged, ...frames, compressed(samples[1]!, 10), compressed(samples[1]!, 1000)]
    const shown = (await browser.read(`import('./ui/readable.js').then(({ toReadableValue }) => Promise.all(
      ${JSON.stringify(values.map((value) => value.toString('base64')))}.map((value) => toReadableValue('k', atob(value)))))`)) as {
      masked: string
      open: string
    }[]
    const withoutMarks = (text: string): string => text.replace(/\(masked\s+[\da-f]{8}\)/g, '(masked)')
    const differing = []
    for (const [i, value] of values.entries()) {
      const describe = (showSecrets: boolean) => describeValue(Buffer.from('k'), value, { showSecrets })
      const [open, masked] = [await describe(true), await describe(false)]
      const isSame = shown[i]!.open === open.text && withoutMarks(shown[i]!.masked) === withoutMarks(masked.text)
      const isFrame = i >= samples.length + damaged.length
      if (open.format === 'binary' ? isFrame && shown[i]!.masked !== masked.text : !isSame)
        differing.push([shown[i], open.text])
    }
    t.same(differing, [])
    t.match(shown[2]!.open, containing('maximum: 2.5'))
  })

  await t.test('long histories, large values and compacted revisions', async (t) => {
    const first = revision + 1
    for (let i = 1; i <= 60; i++) await put('counter', `count ${i}`)
    await go(browser, '#keys?key=counter')
    await click(browser, '#revisions', 'Older')
    await browser.waitForText(/Newest[^]*version 10,/)
    t.same(await changes(), ['- count 9', '+ count 10'])
    await go(browser, `#keys?key=counter&revision=${first + 10}`)
    await browser.waitForText(/version 11,/)
    t.same(await changes(), ['- count 10', '+ count 11'], 'the last listed revision has a difference too')
    await go(browser, `#keys?key=counter&against=${first}`)
    await browser.waitForText(/version 60,/)
    t.same(await changes(), ['- count 1', '+ count 60'])

    for (const word of ['old', 'new'])
      await put('large', `${'x'.repeat(500_000)}${word}\n${`${word}\n`.repeat(100_000)}`)
    await go(browser, '#keys?key=large')
    await browser.waitForText(
      /x… 499,840 characters …x+old\s[^]*99,001 more lines[^]*xnew\s[^]*Only the start is shown/,
    )
    await browser.show(PHONE)
    t.ok(await fitsWidth(browser))

    await client.compact(revision)
    await go(browser, `#keys?key=counter&revision=${first}`)
    await browser.waitForText(/This key has no revisions up to \d+\. History before revision \d+ is compacted/)
    await go(browser, `#keys?key=counter&against=${first}`)
    await browser.waitForText(/There is no revision \d+ to compare with[^]*count 60/)
  })

  t.same([await browser.read('document.images.length'), browser.complaints], [0, []])
})
