// The samples are values of a real API server, each with kubectl's output. test/ecosystem/kubernetes/objects.test.ts
// records them.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { parse, parseAllDocuments } from 'yaml'
import { seededRandom } from '#support/base.ts'
import { compressed, framed, inCbor } from '#support/kubernetes.ts'
import { containing, matches } from '#support/match.ts'
import { putVarint } from '../base/index.ts'
import { SCHEMAS } from './generated/schemas.ts'
import { describeValue, diffLines, managerOfChange, readMetadata, yamlOfValue } from './index.ts'
import { schemaOf } from './schema.ts'

interface Sample {
  readonly key: string
  readonly modRevision: number
  readonly value: string
  readonly yaml: string
}

const samples = readFileSync(join(import.meta.dirname, 'testdata/samples.jsonl'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Sample)
  .map((sample) => ({ ...sample, value: Buffer.from(sample.value, 'base64') }))

const varint = (value: number): Buffer => {
  const bytes = Buffer.alloc(10)
  return bytes.subarray(0, putVarint(bytes, 0, value))
}
const integer = (number: number, value: number): Buffer => Buffer.concat([varint(number * 8), varint(value)])
const field = (number: number, ...parts: (string | Uint8Array)[]): Buffer => {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)))
  return Buffer.concat([varint(number * 8 + 2), varint(content.length), content])
}
const stored = (apiVersion: string, kind: string, ...fields: Uint8Array[]): Buffer =>
  Buffer.concat([Buffer.from('k8s\0'), field(1, field(1, apiVersion), field(2, kind)), field(2, ...fields)])
const json = (fields: object): Buffer =>
  Buffer.from(JSON.stringify({ apiVersion: 'example.com/v1', kind: 'Widget', metadata: {}, ...fields }))

const describe = (value: Uint8Array | string, key = '/k', showSecrets = false) =>
  describeValue(Buffer.from(key), Buffer.from(value), { showSecrets })
const textOf = async (...args: Parameters<typeof describe>): Promise<string> => (await describe(...args)).text

t.test('values of a real API server read as kubectl prints them', async (t) => {
  t.ok(samples.length >= 9)
  for (const { key, value, modRevision, yaml } of samples) {
    const { format, text } = await describeValue(Buffer.from(key), value, { showSecrets: true, modRevision })
    t.strictSame([format, `${text}\n`], ['kubernetes', yaml], key)
    const { kind, metadata } = parse(yaml) as { kind: string; metadata: Record<string, string> }
    const { name, uid, namespace = '' } = metadata
    matches(t, readMetadata(value), { kind, name, uid, namespace, isDeleting: false })
    t.match(readMetadata(value)?.manager, /^kube/)
    t.equal(await textOf(compressed(value)), await textOf(value), 'compressed')
  }
})

t.test('metadata is the same in protobuf and JSON, and missing in other values', async (t) => {
  const expected = { isDeleting: true, finalizers: ['f'], ownerReferences: [{ uid: 'u', kind: 'K', name: 'n' }] }
  const owner = field(13, field(1, 'K'), field(3, 'n'), field(4, 'u'))
  matches(t, readMetadata(stored('v1', 'Pod', field(1, field(9, integer(1, 5)), owner, field(14, 'f')))), expected)
  matches(t, readMetadata(json({ metadata: { ...expected, deletionTimestamp: '2026-01-01T00:00:00Z' } })), expected)
  for (const other of ['', 'k8s\0', 'k8s\0\x0a\x7f', '{', '{"kind":"A","apiVersion":"v1"}', 'k8s:enc:x'])
    t.equal(readMetadata(Buffer.from(other)), undefined, JSON.stringify(other))
})

t.test('a change is attributed to the manager whose entry grew or became newer, or to none', async (t) => {
  type Entry = readonly [manager: string, second: number, fields: string]
  const metadataOf = (entries: readonly Entry[], deletionTimestamp?: string) => {
    const managedFields = entries.map(([manager, second, fields]) => ({
      manager,
      time: new Date(second * 1000),
      fieldsV1: { ...[...fields] },
    }))
    return readMetadata(json({ metadata: { managedFields, deletionTimestamp } }))!
  }
  const a: Entry = ['a', 5, 'x']
  const b: Entry = ['b', 5, 'yz']
  const manager = (...entries: Entry[]) => managerOfChange(metadataOf([a, b]), metadataOf(entries))
  t.equal(manager(['a', 6, 'x'], b), 'a')
  t.equal(manager(['a', 5, 'xw'], b), 'a', 'within one second')
  t.equal(manager(['0', 5, 'y'], a, ['b', 5, 'z']), '0', 'takes a field from another')
  t.equal(manager(a, b), 'a or b')
  t.equal(manager(a, ['b', 5, 'y']), undefined, 'a removed field')
  t.equal(managerOfChange(metadataOf([a]), metadataOf([a], '2026-01-01T00:00:00Z')), undefined, 'a deletion')
  t.equal(managerOfChange(undefined, metadataOf([a, ['b', 4, 'y']])), 'a')
})

t.test('unknown fields and kinds show by number', async (t) => {
  const fields = [
    field(1, field(1, 'a')),
    integer(90, 7),
    field(91, field(1, 'x'), field(1, 'y')),
    field(92, Buffer.of(255)),
  ]
  for (const kind of ['ConfigMap', 'Future', 'constructor']) {
    t.equal(
      await textOf(stored('v1', kind, ...fields)),
      `"90": 7\n"91":\n  "1":\n  - x\n  - "y"\n"92": /w==\napiVersion: v1\nkind: ${kind}\nmetadata:\n  name: a`,
    )
  }
  t.match(await textOf(stored('v1', 'ConfigMap', integer(2, 1))), /"2": 1\n/, 'a field of another type')
})

t.test('unions, numbers and string lists take their JSON form', async (t) => {
  const double = Buffer.concat([varint(9 * 8 + 1), Buffer.from(Float64Array.of(0.5).buffer)])
  const schema = [double, field(8, field(1, '[1]')), field(24, field(1, field(5, 'string'))), field(30, integer(1, 0))]
  const version = field(7, field(4, field(1, ...schema)))
  matches(t, parse(await textOf(stored('apiextensions.k8s.io/v1', 'CustomResourceDefinition', field(2, version)))), {
    spec: {
      versions: [
        {
          schema: {
            openAPIV3Schema: { maximum: 0.5, default: [1], items: { type: 'string' }, additionalProperties: false },
          },
        },
      ],
    },
  })
  const extra = field(6, field(1, 'scopes'), field(2, field(1, 'a')))
  t.match(
    await textOf(stored('certificates.k8s.io/v1', 'CertificateSigningRequest', field(2, extra))),
    containing('scopes:\n    - a\n'),
  )
})

t.test('every type in the table is a message of the table, or built in', async (t) => {
  const others = new Set<string>()
  for (const [home, messages] of Object.entries(SCHEMAS)) {
    for (const name of Object.keys(messages))
      for (const { type } of schemaOf(`${home}.${name}`)!.values()) if (schemaOf(type) === undefined) others.add(type)
  }
  const known =
    'Duration FieldsV1 IntOrString JSON MicroTime Quantity RawExtension Time bool bytes double int32 int64 string'
  t.same(
    [...others].filter((type) => !known.split(' ').includes(type)),
    [],
  )
})

t.test('a Secret is masked unless asked for, and its change still shows', async (t) => {
  const real = samples.find(({ key }) => key.includes('/secrets/'))!.value
  const annotations = { copy: '{"data":{"a":"hunter2"}}' }
  const secret = (a: string) =>
    json({ apiVersion: 'v1', kind: 'Secret', metadata: { annotations }, stringData: { a, b: 'b' } })
  const damaged = secret('hunter2').subarray(0, -1)
  for (const value of [real, secret('hunter2'), stored('v1', 'Secrat', field(99, 'hunter2')), damaged]) {
    t.notMatch(await textOf(value, '/registry/secrets/a/b'), /hunter2|aHVudGVyMg/)
    t.match(await textOf(value, '/registry/secrets/a/b', true), /hunter2/)
  }
  t.match(await textOf(real), /\n {2}password: \(masked \w{8}\)\n[^]*name: login\n[^]*type: Opaque$/)
  const lines = await diffLines(await textOf(secret('hunter2')), await textOf(secret('hunter3')))
  t.match(lines.filter((line) => /^[-+]/.test(line)).join('\n'), /^- {2}a: \(masked \w+\)\n\+ {2}a: \(masked \w+\)$/)
})

t.test('of a Secret, only harmless fields are shown, wherever else a copy is', async (t) => {
  const random = seededRandom()
  const labels = { 'app.kubernetes.io/name': 'shop', hash: 'hunter2' }
  const annotations = { 'kubernetes.io/service-account.name': 'robot', 'objectset.rio.cattle.io/applied': 'hunter2' }
  const shown = { name: 'db', uid: 'u', finalizers: ['f'], ownerReferences: [{ kind: 'K', controller: true }] }
  const secret = { apiVersion: 'v1', kind: 'Secret', type: 'Opaque', data: { password: 'hunter2' } }
  const mask = /^\(masked \w{8}\)$/
  matches(t, parse(await textOf(json({ ...secret, metadata: { ...shown, labels, annotations } }))), {
    ...secret,
    data: { password: mask },
    metadata: {
      ...shown,
      labels: { ...labels, hash: mask },
      annotations: { ...annotations, 'objectset.rio.cattle.io/applied': mask },
    },
  })
  const leaks = []
  for (let i = 0; i < 500; i++) {
    const copy = random.pick(['hunter2', ['hunter2'], { hunter2: 1 }, { a: [{ b: 'hunter2' }] }])
    const holder = { future: copy }
    const metadata = random.pick([
      holder,
      { labels: holder },
      { annotations: holder },
      { ownerReferences: [holder] },
      { name: holder },
    ])
    const inProtobuf = random.pick([
      field(99, 'hunter2'),
      field(4, 'hunter2'),
      field(12, field(1, 'a'), field(2, 'hunter2')),
    ])
    const plain = random.pick([
      json({ ...secret, metadata }),
      json({ ...secret, ...holder }),
      json({ ...secret, data: holder }),
      stored('v1', 'Secret', field(1, inProtobuf)),
    ])
    const value = random.pick([plain, compressed(plain), framed(0, plain), framed(2, plain), inCbor('hunter2')])
    const text = (await textOf(value)) + (await yamlOfValue(Buffer.from('/k'), value, { showSecrets: false }))
    if (/hunter2|!!binary/.test(text)) leaks.push(text)
  }
  t.same(leaks, [])
})

t.test('other values are text, binary or encrypted', async (t) => {
  t.strictSame(await describe('{"a":1}\x1b\n'), { format: 'text', text: '{"a":1}\\x1B\n' })
  t.strictSame(await describe('k8s\0\x0a\x7f'), { format: 'binary', text: '(binary value)' })
  t.strictSame(await describe('k8s:enc:aescbc:v1:key1:\0:'), {
    format: 'encrypted',
    text: '(encrypted by the API server with aescbc:v1:key1)',
  })
  t.equal(await textOf(compressed(inCbor(''))), '(a Kubernetes object that is stored as CBOR)')
  t.equal(await textOf(framed(2, json({}))), '(a Kubernetes object that is compressed in an unknown way, or corrupt)')
  t.equal(await textOf('k8s:enc:kms:v2:\x1b[2J:'), '(encrypted by the API server)')
})

t.test('depth, nodes and output are bounded', async (t) => {
  const withSpec = (spec: string): string => `${json({}).toString().slice(0, -1)},"spec":${spec}}`
  let nested = field(5, 'object')
  for (let i = 0; i < 5000; i++) nested = field(28, nested)
  for (const value of [
    withSpec('['.repeat(100_000) + ']'.repeat(100_000)),
    withSpec(`[${'0,'.repeat(600_000)}0]`),
    withSpec(`${'{"a":'.repeat(190)}[${'0,'.repeat(100_000)}0]${'}'.repeat(190)}`),
    stored('apiextensions.k8s.io/v1', 'CustomResourceDefinition', field(2, field(7, field(4, field(1, nested))))),
  ])
    t.match(await textOf(value), /^\(a Kubernetes object that is too large or too deeply nested/)
  t.ok((await textOf(stored('v1', 'Future', nested))).split('\n').length < 20, 'unknown fields end in base64')
})

t.test('any tree is written as YAML that reads back the same', async (t) => {
  const random = seededRandom()
  const pieces = [
    ...' \n\t\r:#-?\'"\\|>[{&*!%@`,.0_~é\x1b\x85\xa0\u202e\u2028\ufeff😀',
    ' ',
    ' ',
    '1',
    'no',
    'null',
    '\r\n',
    '👩\u200d💻',
    '---',
    'word'.repeat(9),
  ]
  const text = (): string =>
    Array.from({ length: random.below(random.pick([4, 30])) }, () =>
      random.pick(random.chance(50) ? pieces : ['ab', ' ', 'c'.repeat(20)]),
    ).join('')
  const tree = (depth: number): unknown => {
    const children = (): unknown[] => Array.from({ length: random.below(4) }, () => tree(depth - 1))
    if (depth > 0 && random.chance(30)) return children()
    if (depth > 0 && random.chance(50)) return Object.fromEntries(children().map((child) => [text(), child]))
    return random.chance(80) ? text() : random.pick([null, true, 0, -7, 0.25, 1.5e-7, 2.5e30])
  }
  for (let i = 0; i < 600; i++) {
    const spec = tree(4)
    const yaml = await textOf(json({ spec }))
    const read = (parse(`${yaml}\n`) as { spec: unknown }).spec
    if (!isDeepStrictEqual(read, spec)) return void t.strictSame(read, spec, yaml)
  }
  t.pass('all trees')
})

t.test('a YAML parser returns any text or bytes that were stored', async (t) => {
  const random = seededRandom()
  const common = ['a', 'word', ' ', '\n', '\n', '\t', '---', '...', '# ', ': ', '- ', '|', '"', "'", '\\', 'é', '😀']
  const rare = [
    '\r\n',
    '\r',
    '👩\u200d💻',
    '\\x0D',
    ...'\0\x1b\x7f\x85\xa0\xad\u2028\u2029\u202e\ufeff\ufffd\uffff\u{e0067}',
  ]
  const wrong = []
  const starts = new Set<string>()
  for (let i = 0; i < 1500; i++) {
    const pieces = random.chance(60) ? common : [...common, ...rare]
    const text = Array.from({ length: random.below(random.pick([5, 20])) }, () => random.pick(pieces)).join('')
    const value = random.chance(95) ? Buffer.from(text) : random.bytes(random.below(80))
    const yaml = await yamlOfValue(Buffer.from('/k'), value, { showSecrets: false })
    starts.add(yaml[0]!)
    // Alone, as `get KEY` prints it, and between others.
    const options = { version: random.pick(['1.1', '1.2'] as const) }
    const read = [yaml, `---\n# k\n${yaml}---\n# next\n`].map((all) => parseAllDocuments(all, options)[0]!)
    const isSame = read.every((one) => one.errors.length === 0 && value.equals(Buffer.from(one.toJS() as string)))
    if (!isSame || /(?![\n\t])[\p{C}\p{Zl}\p{Zp}]/u.test(yaml)) wrong.push([value.toString('hex'), yaml])
  }
  t.same(wrong.slice(0, 5), [])
  t.same([...starts].sort(), ['!', '"', '|'])
})

t.test('damaged values never throw, and stay text in a terminal', async (t) => {
  const random = seededRandom()
  const formats = new Map<string, number>()
  const unsafe = []
  for (let i = 0; i < 2000; i++) {
    let value = Buffer.from(random.pick(samples).value)
    for (let edits = 1 + random.below(4); edits > 0; edits--) {
      const at = random.below(value.length)
      if (random.chance(80)) value[at] = random.pick([random.below(256), 0x1b, 0x7f, 0x80, 0xff, value[at]! ^ 2])
      else
        value = Buffer.concat([
          value.subarray(0, at),
          random.bytes(1 + random.below(9)),
          value.subarray(at + random.below(9)),
        ])
    }
    readMetadata(value)
    const { format, text } = await describe(value, '/k', random.chance(50))
    formats.set(format, (formats.get(format) ?? 0) + 1)
    if (/(?![\n\t])[\p{C}\p{Zl}\p{Zp}]/u.test(text)) unsafe.push(value.toString('base64'))
  }
  t.same(unsafe, [])
  for (const format of ['kubernetes', 'binary', 'text']) t.ok(formats.get(format)! > 50, `reaches ${format}`)
})

t.test('random fields of any kind never throw', async (t) => {
  const random = seededRandom()
  const kinds = Object.entries(SCHEMAS).flatMap(([home, messages]) =>
    Object.keys(messages).map((name) => [home, name] as const),
  )
  const fields = (depth: number): Buffer[] =>
    Array.from({ length: random.below(5) }, () => {
      const number = 1 + random.below(random.pick([3, 3, 40]))
      if (depth > 0 && random.chance(70)) return field(number, ...fields(depth - 1))
      return random.chance(80)
        ? integer(number, random.pick([0, 1, 2 ** 53 - 1]))
        : field(number, random.bytes(random.below(9)))
    })
  let decoded = 0
  for (let i = 0; i < 3000; i++) {
    const value = stored(...random.pick(kinds), ...fields(4))
    readMetadata(value)
    if ((await describe(value)).format === 'kubernetes') decoded++
  }
  t.ok(decoded > 1000, `${decoded} were objects`)
})

t.test('a diff turns the old text into the new one, also beyond its bound', async (t) => {
  const random = seededRandom()
  const lines = (count: number): string[] => Array.from({ length: count }, () => `line ${random.below(5)}`)
  const wrong = []
  for (let i = 0; i < 300; i++) {
    const [head, tail, size] = [lines(random.below(6)), lines(random.below(6)), i === 0 ? 20_000 : random.below(20)]
    const [old, now] = [lines(size), lines(i === 0 ? size : random.below(20))].map((middle) => [
      ...head,
      ...middle,
      ...tail,
    ])
    const made: string[] = []
    let pos = 0
    for (const line of await diffLines(old!.join('\n'), now!.join('\n'))) {
      if (line.startsWith('@@')) while (made.length < Number(line.slice('@@ line '.length)) - 1) made.push(old![pos++]!)
      else if (line.startsWith('+')) made.push(line.slice(1))
      else if (old![pos++] !== line.slice(1)) wrong.push(i)
      else if (line.startsWith(' ')) made.push(line.slice(1))
    }
    if (!isDeepStrictEqual([...made, ...old!.slice(pos)], now)) wrong.push(i)
  }
  t.same(wrong, [])
})
