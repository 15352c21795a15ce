// Compares the JSON form with etcd's own gateway, and tests the limits of the reader.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches, throws } from '#support/match.ts'
import { etcdserverpb } from '../index.ts'
import { DEPTH_MAX } from '../reader.ts'
import { fromHex, hex, repositoryRoot } from '#support/proto.ts'
import { EMPTY_OBJECT, type JsonCodec, JsonReader, JsonRefused, escapeHtml, gatewayRoutes } from './index.ts'
import { loadJsonSuite, parseJson } from '#support/proto/json.ts'

/** Created with Go's protojson, grpc-gateway 2.29 and the message types of etcd 3.7.1. */
interface Vector {
  readonly type: string
  /** A request body, with each byte as one character. */
  readonly input?: string
  /** The message decoded from it, or the message to write. */
  readonly bytes?: string
  readonly error?: string
  readonly json?: string
}

const suite = await loadJsonSuite()
const vectors = readFileSync(join(repositoryRoot, 'src/proto/json/testdata/vectors.jsonl'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Vector)

t.test('reads and refuses bodies like etcd', async (t) => {
  const inputs = vectors.filter(({ input }) => input !== undefined)
  t.ok(inputs.length > 300)
  for (const { type, input, bytes, error } of inputs) {
    const codec = suite.codecs.get(type)!
    const wire = suite.messages.get(type)!.codec
    let found: string
    try {
      const encoded = codec.fromJson(parseJson(Buffer.from(input!, 'latin1')) ?? EMPTY_OBJECT)
      found = hex(wire.encode(wire.decode(encoded)))
    } catch (refusal) {
      if (!(refusal instanceof JsonRefused)) throw refusal
      found = refusal.message
    }
    // Go orders fields differently, and its counters do not saturate.
    const expected = error ?? hex(wire.encode(wire.decode(fromHex(bytes!))))
    t.equal(found, expected, `${type} ${JSON.stringify(input)}`)
  }
})

t.test('writes messages like etcd', async (t) => {
  const outputs = vectors.filter(({ json }) => json !== undefined)
  const etcdTypes = [...suite.codecs.keys()].filter((type) => !type.startsWith('quoratepb.'))
  t.same([...new Set(outputs.map(({ type }) => type))].sort(), etcdTypes.sort())
  for (const { type, bytes, json } of outputs) {
    const message = suite.messages.get(type)!.codec.decode(fromHex(bytes!))
    t.equal(suite.codecs.get(type)!.toJson(message), json, type)
  }
})

const codecsOf = (path: string): { request: JsonCodec<unknown>; response: JsonCodec<unknown> } =>
  gatewayRoutes.find((route) => route.path === path)!

t.test("has etcd's routes, and those for inspection", async (t) => {
  const own = gatewayRoutes.filter(({ path }) => path.startsWith('/v3/quorate/'))
  t.same([gatewayRoutes.length - own.length, own.length], [51, 4])
  t.equal(new Set(gatewayRoutes.map(({ path }) => path)).size, gatewayRoutes.length)
  for (const { service, method, kind } of gatewayRoutes) {
    const model = suite.services.find(({ model }) => model.full === service)!.model
    t.equal(model.methods.find(({ name }) => name === method)?.kind, kind, `${service}/${method}`)
  }
})

t.test('counters saturate, identifiers keep 64 bits', async (t) => {
  const body = parseJson('{"revision":"9223372036854775807","key":""}')!
  const range = codecsOf('/v3/kv/range').request.fromJson(body)
  matches(t, etcdserverpb.RangeRequestCodec.decode(range), { revision: Number.MAX_SAFE_INTEGER })
  const lease = codecsOf('/v3/lease/revoke').request.fromJson(parseJson('{"ID":-9223372036854775808}')!)
  matches(t, etcdserverpb.LeaseRevokeRequestCodec.decode(lease), { id: -(2n ** 63n) })
})

t.test('nests transactions as deep as the log can hold them', async (t) => {
  const { request } = codecsOf('/v3/kv/txn')
  const nested = (levels: number): string =>
    '{"success":[{"request_txn":'.repeat(levels / 2) + '{}' + '}]}'.repeat(levels / 2)
  const deepest = etcdserverpb.TxnRequestCodec.decode(request.fromJson(parseJson(nested(DEPTH_MAX))!))
  t.equal(request.toJson(deepest), nested(DEPTH_MAX))
  throws(t, () => request.fromJson(parseJson(nested(DEPTH_MAX + 2))!), { message: /exceeded max recursion depth/ })
})

t.test('converts long lists and large nested messages whole', async (t) => {
  const peerURLs = Array.from({ length: 2500 }, (_, i) => `u${i}`)
  const add = codecsOf('/v3/cluster/member/add').request.fromJson(parseJson(JSON.stringify({ peerURLs }))!)
  t.same(etcdserverpb.MemberAddRequestCodec.decode(add).peerUrls, peerURLs)
  const { request } = codecsOf('/v3/kv/txn')
  // Their lengths take one to four bytes.
  const puts = [3, 126, 16_380, 2_100_000].map((size) => ({ request_put: { value: btoa('v'.repeat(size)) } }))
  const json = JSON.stringify({ success: [{ request_txn: { failure: puts } }, ...puts.slice(0, 3)] })
  t.ok(request.toJson(etcdserverpb.TxnRequestCodec.decode(request.fromJson(parseJson(json)!))) === json)
})

t.test('a reader enforces its limits', async (t) => {
  const reader = (): JsonReader => new JsonReader({ maxBytes: 10, maxDepth: 3 })
  const fits = reader()
  fits.push(Buffer.from('[[[1234]]]      [[[1]]]'))
  t.equal(fits.next()?.bytes.toString(), '[[[1234]]]')
  t.equal(fits.next()?.bytes.toString(), '[[[1]]]')
  t.equal(fits.next(), undefined)
  for (const text of ['"123456789"', '"1234567890', '12345678901']) {
    const tooLarge = reader()
    tooLarge.push(Buffer.from(text))
    throws(t, () => tooLarge.next(), { message: 'JSON value larger than 10 bytes', isTooLarge: true }, text)
    t.throws(() => tooLarge.next(), JsonRefused, 'and stays refused')
  }
  const tooDeep = reader()
  tooDeep.push(Buffer.from('[[[['))
  throws(t, () => tooDeep.next(), { message: "invalid character '[' exceeded max depth", isTooLarge: false })
})

t.test('parsing time is linear in the size', async (t) => {
  const size = 1_000_000
  const { request } = codecsOf('/v3/kv/put')
  const digits = `{"lease":${'1'.repeat(size)}}`
  const zeros = `{"lease":0.${'0'.repeat(size)}1}`
  for (const text of [digits, zeros]) t.throws(() => request.fromJson(parseJson(text)!), JsonRefused)
  const escapes = `{"key":"${'\\u0041'.repeat(size / 8)}"}`
  t.equal(etcdserverpb.PutRequestCodec.decode(request.fromJson(parseJson(escapes)!)).key.length, (size / 8 / 4) * 3)
  const reader = new JsonReader({ maxBytes: 2 * size, maxDepth: 1 })
  const chunk = Buffer.from('"'.padEnd(10, 'a'))
  reader.push(chunk)
  for (let i = 0; i < size / 10; i++) {
    reader.push(chunk.subarray(1))
    reader.next()
  }
  reader.push(Buffer.from('"'))
  t.equal(reader.next()?.bytes.length, 11 + (size / 10) * 9)
})

t.test('escapes HTML in lines of streams', async (t) => {
  t.equal(escapeHtml('{"a":"<&>\u2028"}'), '{"a":"\\u003c\\u0026\\u003e\\u2028"}')
})
