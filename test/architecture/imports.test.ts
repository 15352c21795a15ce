// Checks the import rules of docs/architecture.md in the sources: folders import only allowed folders, through their
// `index.ts`, and there are no import cycles.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import t from 'tap'

const root = join(import.meta.dirname, '../../../src')

const core = ['base', 'env', 'proto']
const services = [...core, 'raft', 'mvcc', 'lease', 'auth', 'apply', 'member', 'rpc']
const shell = ['calls', 'storage', 'transport', 'http', 'gateway', 'config', 'host', 'audit']
/** Folder -> folders it may import. */
const MAY_IMPORT: Record<string, readonly string[]> = {
  base: [],
  env: ['base'],
  proto: ['base'],
  raft: core,
  mvcc: core,
  lease: core,
  auth: core,
  apply: [...core, 'mvcc', 'lease', 'auth'],
  calls: ['base', 'env'],
  member: [...core, 'raft', 'mvcc', 'lease', 'auth', 'apply'],
  rpc: [...core, 'calls', 'member'],
  storage: core,
  transport: [...core, 'calls'],
  gateway: [...core, 'calls'],
  http: [...core, 'member'],
  config: ['base', 'env'],
  host: ['base', 'env'],
  migration: [...core, 'mvcc', 'apply', 'member', 'storage'],
  encryption: [...core, 'storage'],
  tracing: [...core, 'member'],
  audit: [...core, 'mvcc', 'calls', 'member', 'host'],
  ui: [],
  client: core,
  discovery: [...core, 'config', 'client'],
  server: [...services, ...shell, 'migration', 'tracing', 'discovery', 'encryption'],
  launch: [],
  proxy: [...core, 'client'],
  offline: [...core, 'raft', 'mvcc', 'lease', 'apply', 'member', 'storage', 'encryption'],
  backup: [...core, 'storage', 'client', 'offline', 'encryption'],
  commands: [...services, ...shell, 'server', 'launch', 'client', 'offline', 'backup', 'encryption', 'proxy'],
  embed: [...core, 'calls', 'config', 'host', 'http', 'storage', 'transport', 'server', 'client'],
}

/** Doors beside `index.ts`: to what a plain start does not load, to types that are shipped without the rest, and to helpers of all tests. */
const LATE_DOORS: ReadonlySet<string> = new Set([
  'proto/json/index.js',
  'client/api.js',
  'backup/s3/index.js',
  'base/testing.js',
  'env/testing.js',
])

interface Import {
  readonly file: string
  readonly folder: string
  readonly target: string
  /** Path below `src/`, with the extension `.js`. */
  readonly path: string
}

const importsOf = (file: string, source: string): Import[] => {
  const folder = relative(root, file).split('/')[0] ?? ''
  const specifiers = [...source.matchAll(/(?:from|import)\s*\(?\s*'(\.{1,2}\/[^']+)'/g)].map((match) => match[1] ?? '')
  return specifiers
    .map((specifier) => relative(root, join(dirname(file), specifier)))
    .map((path) => ({ file: relative(root, file), folder, target: path.split('/')[0] ?? '', path }))
}

const violation = ({ file, folder, target, path }: Import): string | undefined => {
  if (target === folder) return undefined
  const allowed = MAY_IMPORT[folder]
  if (allowed === undefined) return `${file}: folder ${folder} has no import rule`
  if (!allowed.includes(target)) return `${file}: ${folder}/ may not import ${target}/`
  if (path !== `${target}/index.js` && !LATE_DOORS.has(path))
    return `${file}: imports ${path}, not the door ${target}/index.js`
  return undefined
}

/** Returns the first cycle as the files along it. `graph`: file -> files it imports. */
function circleIn(graph: ReadonlyMap<string, readonly string[]>): readonly string[] | undefined {
  const done = new Set<string>()
  const visit = (file: string, path: readonly string[]): readonly string[] | undefined => {
    if (path.includes(file)) return [...path.slice(path.indexOf(file)), file]
    if (done.has(file)) return undefined
    for (const next of graph.get(file) ?? []) {
      const circle = visit(next, [...path, file])
      if (circle !== undefined) return circle
    }
    done.add(file)
    return undefined
  }
  for (const file of graph.keys()) {
    const circle = visit(file, [])
    if (circle !== undefined) return circle
  }
  return undefined
}

const sources = (readdirSync(root, { recursive: true }) as string[])
  .filter((name) => name.endsWith('.ts') && name.includes('/'))
  .map((name) => join(root, name))
/** A unit test may import real parts that it needs. */
const product = sources.filter((file) => !file.endsWith('.test.ts'))
const imports = product.map((file) => importsOf(file, readFileSync(file, 'utf8')))

t.test('folders import only what their rule allows, through `index.ts`', async (t) => {
  t.ok(product.length > 100, 'sources were found')
  t.same(
    imports.flat().flatMap((found) => violation(found) ?? []),
    [],
  )
})

t.test('there are no import cycles', async (t) => {
  const graph = new Map(
    product.map((file, i) => [relative(root, file), imports[i]!.map(({ path }) => path.replace(/\.js$/, '.ts'))]),
  )
  t.equal(circleIn(graph)?.join(' -> '), undefined)
})

t.test('the rules name the existing folders, and so does the linter', async (t) => {
  const folders = readdirSync(root, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? entry.name : []))
  t.same(Object.keys(MAY_IMPORT).sort(), folders.sort())
  const linter = readFileSync(join(root, '../eslint.config.mjs'), 'utf8')
  const named = [...linter.matchAll(/'(src\/\w[\w/.-]*?)(?:\/\*\*)?'/g)].map((match) => match[1]!)
  t.ok(named.length > 3, 'the linter names folders')
  t.same(
    named.filter((path) => !existsSync(join(root, '..', path))),
    [],
  )
})

t.test('detects forbidden imports and cycles', async (t) => {
  const file = join(root, 'raft/node.ts')
  const check = (source: string) => importsOf(file, source).map(violation)
  t.match(check(`import type { Wal } from '../storage/index.js'`)[0], /may not import storage/)
  t.match(check(`export * from '../base/bytes.js'`)[0], /not the door/)
  t.same(check(`import { invariant } from '../base/index.js'`), [undefined])
  const graph = new Map([
    ['a', ['b']],
    ['b', ['c', 'd']],
    ['c', []],
    ['d', ['b']],
  ])
  t.same(circleIn(graph), ['b', 'd', 'b'])
  t.equal(circleIn(new Map([...graph, ['d', ['c']]])), undefined)
})
