// Kubernetes objects in get, watch and history, and the history of a prefix and of a snapshot file.
import { readFileSync, readdirSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseAllDocuments } from 'yaml'
import { seededRandom } from '#support/base.ts'
import { compressed, framed, inCbor } from '#support/kubernetes.ts'
import { containing, matches } from '#support/match.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing, repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Operator, fill } from './support.ts'
import { PACKAGE } from '../../support/program.ts'

const PATIENT = { timeoutMs: 60_000 }
const [MAP, SECRET] = ['/registry/configmaps/shop/settings', '/registry/secrets/shop/login']

const samples = readFileSync(join(repositoryRoot, 'src/kubernetes/testdata/samples.jsonl'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as { key: string; value: string; yaml: string })
const sampleOf = (key: string) => samples.find((sample) => sample.key === key)!

/** Returns a stored object; `to` is as long as `from`. */
const valueOf = (key: string, from = '', to = ''): Buffer =>
  Buffer.from(Buffer.from(sampleOf(key).value, 'base64').toString('latin1').replaceAll(from, to), 'latin1')

t.test('get, watch and history show objects, mask secrets, and leave bytes to programs', async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  await client.put(MAP, valueOf(MAP))
  await client.put(MAP, valueOf(MAP, 'green', 'b\x1b[2J'))
  await client.put(SECRET, valueOf(SECRET))
  await client.put(SECRET, valueOf(SECRET, 'hunter2', 'hunter3'))
  await client.put('/registry/sealed', 'k8s:enc:aescbc:v1:key1:\0')
  await client.put('/registry/text', 'one\n---\n')
  await client.deletePrefix(MAP)

  t.equal(
    await operator.run('get', MAP, '--rev=2', '-w', 'yaml'),
    sampleOf(MAP).yaml.replace(/(resourceVersion: )"\d+"/, '$1"2"'),
  )
  t.match(await operator.run('get', SECRET), /^\/registry\/secrets\/shop\/login\nk8s\0[^]*hunter3/)
  t.match(await operator.run('get', SECRET, '-w', 'yaml', '--show-secrets'), containing(`password: ${btoa('hunter3')}`))
  const all = await operator.run('get', '--prefix', '/registry/', '-w', 'yaml')
  t.match(all, /^---\n# \/registry\/sealed\n# \(encrypted by the API server with aescbc:v1:key1\)\n---\n/)
  matches(
    t,
    parseAllDocuments(all).map((document) => document.toJS() as unknown),
    [null, { kind: 'Secret' }, /^one\n---\n$/],
  )

  const history = await operator.run('history', MAP)
  t.match(
    history,
    /version 2, .*, by kubectl-client-side-apply\n[^]*\n {2}- {2}colour: green\n {2}\+ {2}colour: "b\\e\[2J"\n/,
  )
  const secretHistory = await operator.run('history', SECRET)
  t.match(secretHistory, /\n {2}- {2}password: \(masked \w+\)\n {2}\+ {2}password: \(masked \w+\)\n/)
  t.match(await operator.run('history', SECRET, '--show-secrets'), containing(`+  password: ${btoa('hunter3')}`))
  t.match(
    await operator.run('history', '--prefix', '/registry/c'),
    containing(`8  deleted  ${MAP}\n3  changed  ${MAP}  by kubectl-client-side-apply\n2  created`),
  )

  const watch = ['watch', '--prefix', '/registry/', '--rev=1']
  const watches = [
    operator.spawn([...watch, '-w', 'yaml']),
    operator.spawn([...watch, '--prev-kv'], 24),
    operator.spawn(watch),
  ]
  await waitFor('the last event', () => watches.every(({ stdout }) => /DELETE\s\/registry.*\n/.test(stdout)), PATIENT)
  const [yaml = '', terminal = '', piped] = watches.map(({ stdout }) => stdout)
  t.match(yaml, containing(`---\n# PUT ${MAP}, revision 3, by kubectl-client-side-apply\n`))
  t.match(yaml, containing('\n#   -  colour: green\n'))
  matches(t, parseAllDocuments(yaml)[1]!.toJS(), { data: { colour: 'b\x1b[2J' }, metadata: { resourceVersion: '3' } })
  t.match(terminal, /previous value:\n[^]*\n {2}- {2}colour: green\n[^]*\nPUT\n\/registry\/text\none\n/)
  t.match(piped, containing(`PUT\n${MAP}\nk8s\0`))
  for (const text of [all, history, secretHistory, yaml, terminal]) t.notMatch(text, /hunter|aHVudGVy|(?!\n)\p{C}/u)
})

t.test('no form of a Secret shows its data to people, and YAML keeps plain text', async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  const metadata = { name: 'login', annotations: { applied: 'hunter2' } }
  const copied = JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata })
  const secret = valueOf(SECRET)
  const forms = [copied, compressed(secret), framed(0, secret), framed(2, secret), inCbor('hunter2'), copied.slice(1)]
  for (const [i, value] of forms.entries()) await client.put(`${SECRET}-${i}`, value)
  const texts = ['one\r\ntwo\r\n', '👩\u200d💻']
  for (const [i, text] of texts.entries()) await client.put(`/registry/text/${i}`, text)
  await client.put('/registry/z', 'end')

  const all = await operator.run('get', '--prefix', '/registry/', '-w', 'yaml')
  const watch = ['watch', '--prefix', '/registry/', '--rev=1']
  const watches = [operator.spawn([...watch, '-w', 'yaml']), operator.spawn(watch, 24)]
  await waitFor('the last event', () => watches.every(({ stdout }) => stdout.endsWith('end\n')), PATIENT)
  const histories = await Promise.all([0, 1].map((i) => operator.run('history', `${SECRET}-${i}`)))
  for (const text of [all, ...histories, ...watches.map(({ stdout }) => stdout)]) {
    t.match(text, containing('(masked '))
    t.notMatch(text, /hunter|aHVudGVy/)
  }
  for (const yaml of [all, watches[0]!.stdout]) {
    const documents = parseAllDocuments(yaml).map((document) => document.toJS() as unknown)
    matches(t, documents.slice(0, 5), [{ kind: 'Secret' }, { kind: 'Secret' }, { kind: 'Secret' }, null, null])
    t.same(documents.slice(forms.length), [...texts, 'end'])
  }
})

t.test('the history of a prefix is the same in a member and its snapshot, and pages lose nothing', async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  const random = seededRandom()
  await fill(client, 1100, (i) => `/p/old/${i}`, '')
  const { revision: first } = await client.put('/other', '')
  const expected: string[] = []
  const live = new Set<string>()
  for (let i = 0; i < 30; i++) {
    const key = `/p/z/${random.below(5)}`
    const isDeletion = i % 10 === 9
    if (isDeletion) await client.deletePrefix('/p/z/')
    else await client.put(key, `${i}`)
    const lines = isDeletion
      ? [...live].sort().map((one) => `deleted  ${one}`)
      : [`${live.has(key) ? 'changed' : 'created'}  ${key}`]
    expected.unshift(...lines.map((line) => `${first + 1 + i}  ${line}`))
    if (isDeletion) live.clear()
    else live.add(key)
  }
  await client.compact(first)
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)
  const both = async (...args: string[]): Promise<string> => {
    const [text, fromFile] = await Promise.all(
      [[], ['--snapshot', file]].map((more) => operator.run('history', ...args, ...more)),
    )
    t.equal(fromFile, text, args.join(' '))
    return text!
  }
  const found = []
  for (let page = 0, revision = '0'; page < 3; page++) {
    const lines = (await both('--prefix', '/p/', '--limit=10', `--rev=${revision}`)).trimEnd().split('\n')
    revision = /^Older revisions: --rev (\d+)$/.exec(lines.pop()!)![1]!
    found.push(...lines)
  }
  t.strictSame(found, expected)
  t.match(await both(expected.at(-1)!.split(' ').at(-1)!), /: created, 1 byte\n {2}\+0\n\n$/)
  t.match(
    await both('--prefix', '/o'),
    containing(`${first}  created  /other\nThe history before revision ${first} is compacted.\n`),
  )
  t.strictSame(JSON.parse(await both('--prefix', '/o', '-w', 'json')), {
    revision: first,
    deleted: false,
    version: 1,
    key: btoa('/other'),
  })
  matches(t, await operator.attempt('history', '--prefix', '/none'), {
    code: 1,
    stderr: /the prefix \/none has no revisions/,
  })
  truncateSync(file, 5000)
  matches(t, await operator.attempt('history', 'k', '--snapshot', file), {
    code: 1,
    stderr: /^Error: .*snapshot\.db.*\n$/,
  })
})

t.test('history reads a snapshot of etcd', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('reference')).endpoint)
  const client = await operator.connect()
  for (const colour of ['green', 'black']) await client.put(MAP, valueOf(MAP, 'green', colour))
  await client.deletePrefix(MAP)
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)
  t.match(
    await operator.run('history', MAP, '--snapshot', file),
    /^revision 4: deleted\n[^]*- {2}colour: green\n {2}\+ {2}colour: black\n/,
  )
})

t.test('a member that stores objects, and a plain get, load no decoder', async (t) => {
  const workbench = new Workbench(t)
  const bundle = join(repositoryRoot, 'bundle')
  // Scripts have no comments with the names of their sources, but their tables of positions have those names.
  const decoders = readdirSync(bundle)
    .filter((name) => /\.c?js(\.positions)?$/.test(name))
    .filter((name) => /src\/kubernetes\/(generated|yaml|protobuf|diff)/.test(readFileSync(join(bundle, name), 'utf8')))
    .map((name) => name.replace(/\.positions$/, ''))
  /** V8's record of coverage names each script that a process loaded. */
  const loadsDecoder = async (run: (env: Record<string, string>) => Promise<unknown>): Promise<boolean> => {
    const directory = workbench.directory()
    await run({ NODE_V8_COVERAGE: directory })
    const record = readdirSync(directory)
      .map((name) => readFileSync(join(directory, name), 'utf8'))
      .join()
    t.ok(record.includes('/bundle/'), 'scripts were recorded')
    return decoders.some((name) => record.includes(`/bundle/${name}"`))
  }
  const isLoadedByMember = await loadsDecoder(async (env) => {
    const server = await workbench.start('quorate', { command: PACKAGE, env })
    const client = await new Operator(workbench, server.endpoint).connect()
    await client.put(MAP, valueOf(MAP))
    const get = ['get', MAP, `--endpoints=${server.endpoint}`, '--dial-timeout=20s', '--command-timeout=60s']
    t.equal(await loadsDecoder((env) => quorateCommand(workbench, get, env, PACKAGE)), false)
    t.equal(await loadsDecoder((env) => quorateCommand(workbench, [...get, '-w', 'yaml'], env, PACKAGE)), true)
    await server.terminate(60_000)
  })
  t.equal(isLoadedByMember, false)
})
