// The import rules: a module imports only the modules of its row, through their `index.ts`, and there are no cycles
// between files or between the subdirectories of a module.
//
// Runs: quick, computing
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import t from 'tap'
import { slashed } from '#support/host/platform.ts'

const root = join(import.meta.dirname, '../../src')

const basics = ['base', 'env', 'proto']
const state = ['core/mvcc', 'core/lease', 'core/auth', 'core/apply']
const core = [...basics, 'core/raft', ...state]
const api = ['api/invoker', 'api/grpc', 'api/json', 'api/http', 'api/status']
const telemetry = ['metrics', 'tracing', 'audit', 'request-log', 'activity'].map((name) => `telemetry/${name}`)
const storage = ['storage', 'storage/encryption']
const shell = [
  ...core,
  'files',
  'host',
  'trust',
  ...storage,
  'member',
  'net',
  ...api,
  ...telemetry,
  'server/config',
  'kubernetes',
  's3',
]

/** Module -> modules that it may import. A file belongs to the innermost module that contains it. */
const MAY_IMPORT: Record<string, readonly string[]> = {
  base: [],
  env: ['base'],
  proto: ['base', 'env'],
  files: [],
  host: ['base', 'env', 'files'],
  trust: ['base', 'files'],
  kubernetes: ['base', 'proto'],
  'core/raft': basics,
  'core/mvcc': basics,
  'core/lease': basics,
  'core/auth': basics,
  'core/apply': [...basics, ...state],
  storage: basics,
  'storage/encryption': [...basics, 'storage'],
  member: core,
  'api/invoker': ['base', 'env'],
  'api/grpc': [...basics, 'api/invoker', 'api/status', 'member'],
  'api/json': [...basics, 'api/invoker'],
  'api/http': [...basics, 'member', 'telemetry/metrics', 'kubernetes'],
  'api/progress': ['proto'],
  'api/status': ['base'],
  'api/ui': ['kubernetes', 'api/progress', 'api/status'],
  net: [...basics, 'api/invoker', 'files', 'host', 'trust'],
  'telemetry/metrics': [...basics, 'member'],
  'telemetry/tracing': [...basics, 'member', 'client'],
  'telemetry/request-log': [...basics, 'member', 'host'],
  'telemetry/audit': [...basics, 'core/mvcc', 'member', 'host'],
  'telemetry/activity': [...basics, 'core/mvcc'],
  client: [...basics, 'trust'],
  s3: ['base', 'env', 'files', 'host', 'trust', 'net', 'client'],
  'backup/snapshot': [...core, 'member', ...storage],
  'backup/archive': [...basics, ...storage, 's3', 'api/status', 'client', 'backup/snapshot'],
  server: [...shell, 'api/progress', 'server/import', 'server/discovery', 'server/limits'],
  'server/limits': [
    ...basics,
    'api/status',
    'core/mvcc',
    'telemetry/activity',
    'telemetry/metrics',
    'server/config',
    'kubernetes',
  ],
  'server/config': ['base', 'env'],
  'server/import': [...basics, 'core/mvcc', 'core/apply', 'member', 'storage'],
  'server/discovery': [...basics, 'server/config', 'client'],
  'server/embed': [
    ...basics,
    'host',
    'storage',
    'net',
    'api/invoker',
    'telemetry/metrics',
    'server',
    'server/config',
    'client',
  ],
  'server/supervisor': ['base', 'env', 'files', 'host', 'trust', 'net', 'server/config', 'server/embed', 'client'],
  'tools/launch': ['base'],
  'tools/grpc-proxy': [...basics, 'client'],
  'tools/cli': [
    ...shell,
    'api/progress',
    'server',
    'server/supervisor',
    'client',
    'backup/snapshot',
    'backup/archive',
    'tools/launch',
    'tools/grpc-proxy',
  ],
}

/** Entry points beside `index.ts`: code that a plain start does not load, and types that ship alone. */
const OTHER_ENTRY_POINTS: ReadonlySet<string> = new Set([
  // The status page loads nothing else of base/ and proto/, which need Node.js.
  'base/json-fields.ts',
  'proto/error-catalogue.ts',
  'proto/json/index.ts',
  'client/api.ts',
  'server/embed/api.ts',
  'server/embed/flag-options.ts',
  'server/embed/options.ts',
  'server/supervisor/directory.ts',
  'server/supervisor/free-ports.ts',
  'server/supervisor/messages.ts',
  'net/http-client.ts',
  'backup/archive/s3/index.ts',
  's3/witness-store.ts',
])

interface Import {
  /** The importing file, below `src/`. */
  readonly file: string
  /** The imported file, below `src/`, with the extension `.ts`. */
  readonly path: string
}

const belowRoot = (path: string): string => slashed(relative(root, path))

const moduleOf = (path: string): string => {
  const [top = '', second] = path.split('/')
  return `${top}/${second}` in MAY_IMPORT ? `${top}/${second}` : top
}

const importsOf = (file: string, source: string): Import[] =>
  [...source.matchAll(/(?:from|import)\s*\(?\s*'(\.{1,2}\/[^']+)'/g)].map(([, specifier = '']) => ({
    file: belowRoot(file),
    path: belowRoot(join(dirname(file), specifier)),
  }))

const violation = ({ file, path }: Import): string | undefined => {
  const [from, to] = [moduleOf(file), moduleOf(path)]
  const allowed = MAY_IMPORT[from]
  if (allowed === undefined) return `${file}: no import rule covers it`
  if (to === from) return undefined
  if (!allowed.includes(to)) return `${file}: ${from}/ may not import ${to}/`
  if (path !== `${to}/index.ts` && !OTHER_ENTRY_POINTS.has(path))
    return `${file}: imports ${path}, not the entry point ${to}/index.ts`
  return undefined
}

/** Returns the first cycle as the files along it. `graph`: file -> files it imports. */
function cycleIn(graph: ReadonlyMap<string, readonly string[]>): readonly string[] | undefined {
  const done = new Set<string>()
  const visit = (file: string, path: readonly string[]): readonly string[] | undefined => {
    if (path.includes(file)) return [...path.slice(path.indexOf(file)), file]
    if (done.has(file)) return undefined
    for (const next of graph.get(file) ?? []) {
      const cycle = visit(next, [...path, file])
      if (cycle !== undefined) return cycle
    }
    done.add(file)
    return undefined
  }
  for (const file of graph.keys()) {
    const cycle = visit(file, [])
    if (cycle !== undefined) return cycle
  }
  return undefined
}

/**
 * Returns the imports between sibling directories within each module, at any depth. Generated code is not a layer of
 * its own: it may import the runtime of the directory that it is generated for.
 */
function directoryGraph(found: readonly Import[]): Map<string, string[]> {
  const graph = new Map<string, string[]>()
  for (const { file, path } of found) {
    if (moduleOf(file) !== moduleOf(path) || file.includes('/generated/')) continue
    const [from, to] = [dirname(file).split('/'), dirname(path).split('/')]
    const fork = from.findIndex((name, i) => name !== to[i])
    if (fork === -1 || fork >= to.length) continue
    const sibling = (names: readonly string[]): string => names.slice(0, fork + 1).join('/')
    graph.set(sibling(from), [...(graph.get(sibling(from)) ?? []), sibling(to)])
  }
  return graph
}

const sources = (readdirSync(root, { recursive: true }) as string[])
  .filter((name) => name.endsWith('.ts') && slashed(name).includes('/'))
  .map((name) => join(root, name))
/** A unit test may import real parts that it needs. */
const product = sources.filter((file) => !file.endsWith('.test.ts'))
const imports = product.map((file) => importsOf(file, readFileSync(file, 'utf8')))

t.test('modules import only what their rule allows, through `index.ts`', async (t) => {
  t.ok(product.length > 100, 'sources were found')
  t.same(
    imports.flat().flatMap((found) => violation(found) ?? []),
    [],
  )
})

t.test('only tests import test support', async (t) => {
  t.same(
    product.filter((file) => readFileSync(file, 'utf8').includes("'#support/")),
    [],
  )
})

t.test('there are no import cycles', async (t) => {
  const graph = new Map(
    product.map((file, i) => [belowRoot(file), imports[i]!.map(({ path }) => path.replace(/\.ts$/, '.ts'))]),
  )
  t.equal(cycleIn(graph)?.join(' -> '), undefined)
})

t.test('the subdirectories of a module do not import each other in a cycle', async (t) => {
  t.equal(cycleIn(directoryGraph(imports.flat()))?.join(' -> '), undefined)
})

t.test('the rules name the existing modules', async (t) => {
  t.same(Object.keys(MAY_IMPORT).sort(), [...new Set(product.map((file) => moduleOf(belowRoot(file))))].sort())
})

t.test('detects forbidden imports and cycles', async (t) => {
  const file = join(root, 'core/raft/node.ts')
  const check = (source: string) => importsOf(file, source).map(violation)
  t.match(check(`import type { Wal } from '../../storage/index.ts'`)[0], /may not import storage/)
  t.match(check(`export * from '../../base/bytes.ts'`)[0], /not the entry point/)
  t.same(check(`import { invariant } from '../../base/index.ts'`), [undefined])
  const graph = new Map([
    ['a', ['b']],
    ['b', ['c', 'd']],
    ['c', []],
    ['d', ['b']],
  ])
  t.same(cycleIn(graph), ['b', 'd', 'b'])
  t.equal(cycleIn(new Map([...graph, ['d', ['c']]])), undefined)
  const there = { file: 'member/a/deep/x.ts', path: 'member/b/y.ts' }
  const back = { file: 'member/b/z.ts', path: 'member/a/w.ts' }
  t.same(cycleIn(directoryGraph([there, back])), ['member/a', 'member/b', 'member/a'])
  t.equal(cycleIn(directoryGraph([there, { ...back, path: 'member/api.ts' }])), undefined)
})
