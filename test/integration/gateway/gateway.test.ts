// Compares the JSON gateway with that of real etcd: the same calls by curl, plain, over TLS and with tokens, and the
// same streams. One server of each kind for all tests.
import { createHash } from 'node:crypto'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { missing } from '../../support/repository.ts'
import { subjectKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { ACCOUNTS, CALLS, CHECKED, type GatewayCall, LOGINS, base64 } from './calls.ts'
import { type CurlResponse, curl } from './curl.ts'
import { as37 } from './known-deltas.ts'
import { type Side, startSides } from './sides.ts'
import { type OpenStream, openByCurl, openWebsocket } from './streams.ts'

const skip = missing('curl', 'openssl') || missingReference('3.5')

/** Fields that depend on the time, the store's files or random values. */
const CHANGING = new Set([
  'TTL',
  'token',
  'dbSize',
  'dbSizeInUse',
  'raftIndex',
  'raftAppliedIndex',
  'raft_term',
  'raftTerm',
])

const masked = (value: unknown): unknown => {
  // Go's protobuf library uses one of two kinds of blanks there, depending on its build.
  if (typeof value === 'string') return value.replace(/^proto:\u00a0/, 'proto: ')
  if (Array.isArray(value)) return value.map(masked)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [name, CHANGING.has(name) ? `some ${typeof field}` : masked(field)]),
  )
}

/** Maintenance/Hash covers all buckets of the store, not only the keys. */
const essence = (call: GatewayCall, answer: CurlResponse): unknown =>
  JSON.parse(
    JSON.stringify(masked(answer)).replace(call.path === '/v3/maintenance/hash' ? /"hash":\d+/ : /(?!)/, '"hash":0'),
  )

const create = (key: string): string => JSON.stringify({ create_request: { key: base64(key), prev_kv: true } })

t.test('responses equal those of etcd', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const sides = await startSides(workbench)
  const translate = subjectKind === 'reference' ? (_call: GatewayCall, answer: CurlResponse) => answer : as37

  /** Compares the responses of both servers. `tokens` has one for each. */
  const answers = async (
    t: Test,
    where: keyof Side,
    calls: readonly GatewayCall[],
    tokens?: readonly string[],
  ): Promise<readonly CurlResponse[][]> => {
    const both = await Promise.all(
      sides.map((side, i) => {
        const { url, options = [] } = side[where]
        const token = tokens === undefined ? [] : ['--header', `Authorization: ${tokens[i]}`]
        return curl(workbench, { url, options: [...options, ...token] }, calls)
      }),
    )
    for (const [i, call] of calls.entries()) {
      const [expected, found] = both.map((list) => list[i]!) as [CurlResponse, CurlResponse]
      const title = `${call.method ?? 'POST'} ${call.path} ${call.body.slice(0, 200)}`
      t.same(essence(call, found), essence(call, translate(call, expected)), title)
    }
    return both
  }

  /** Compares the messages of the same stream on both servers. */
  const messages = async (t: Test, what: string, streams: readonly OpenStream[], count: number): Promise<void> => {
    const [expected, found] = await Promise.all(streams.map((stream) => stream.take(count)))
    t.same(masked(found), masked(expected), what)
  }

  const put = (value: string): GatewayCall => ({
    path: '/v3/kv/put',
    body: JSON.stringify({ key: base64('watched'), value: base64(value) }),
  })

  t.ok(CALLS.length >= 100, 'a hundred different calls')
  await t.test('plain connections', (t) => answers(t, 'clear', CALLS))
  await t.test('over TLS', (t) => answers(t, 'secure', CALLS))

  await t.test('streams', async (t) => {
    const urls = sides.map(({ clear }) => clear.url)
    const lease = { path: '/v3/lease/grant', body: '{"ID":"99","TTL":"600"}' }
    const campaign = {
      path: '/v3/election/campaign',
      body: JSON.stringify({ name: base64('e'), lease: 99, value: base64('v') }),
    }
    await answers(t, 'clear', [lease, campaign])
    const watches = urls.map((url) => openByCurl(workbench, `${url}/v3/watch`, create('watched')))
    const two = urls.map((url) => openByCurl(workbench, `${url}/v3/watch`, create('watched') + create('other')))
    const sockets = urls.map((url) => openWebsocket(workbench, `${url}/v3/watch`, [create('watched'), create('other')]))
    const observers = urls.map((url) =>
      openByCurl(workbench, `${url}/v3/election/observe`, `{"name":"${base64('e')}"}`),
    )
    await messages(t, 'the leader of an election', observers, 1)
    await messages(t, 'a watcher', watches, 1)
    await messages(t, 'two watchers of one request', two, 2)
    await messages(t, 'two watchers of a websocket', sockets, 2)
    await answers(t, 'secure', [put('1'), put('2')])
    await messages(t, 'events', watches, 3)
    await messages(t, 'events beside another watcher', two, 4)
    await messages(t, 'events over a websocket', sockets, 4)
    const asked = urls.map((url) => openWebsocket(workbench, `${url}/v3/kv/range`, [`{"key":"${base64('watched')}"}`]))
    await messages(t, 'a unary call over a websocket', asked, 1)
  })

  await t.test('returns a snapshot', async (t) => {
    const [, subject] = sides
    const [answer] = await curl(workbench, subject.clear, [{ path: '/v3/maintenance/snapshot', body: '' }])
    const blobs = (answer!.body as { result: { blob: string } }[]).map(({ result }) =>
      Buffer.from(result.blob, 'base64'),
    )
    const file = Buffer.concat(blobs)
    t.equal(file.length % 512, 32)
    t.same(createHash('sha256').update(file.subarray(0, -32)).digest(), file.subarray(-32))
  })

  await t.test('checks accounts', async (t) => {
    await answers(t, 'clear', ACCOUNTS)
    const logins = await answers(t, 'clear', LOGINS)
    const tokensOf = (login: number): string[] =>
      logins.map((list) => (list[login]!.body[0] as { token: string }).token)
    const [root, ann] = [tokensOf(0), tokensOf(1)]
    await answers(t, 'clear', CHECKED)
    await answers(t, 'clear', CHECKED, root)
    await answers(t, 'secure', CHECKED, ann)
    await answers(t, 'secure', CHECKED, ['wrong', 'wrong'])
    await answers(t, 'clear', CHECKED, ['wrong.1', 'wrong.1'])
    const watch = (tokens: readonly string[] | undefined): OpenStream[] =>
      sides.map(({ clear }, i) =>
        openWebsocket(workbench, `${clear.url}/v3/watch`, [create('a')], tokens && ['Bearer', tokens[i]!]),
      )
    await messages(t, 'a websocket without a token', watch(undefined), 1)
    if (subjectKind !== 'reference') {
      // 3.5 does not remove the word before the token.
      const [, subject] = watch(ann)
      matches(t, await subject!.take(1), [{ result: { created: true } }])
    }
  })
})
