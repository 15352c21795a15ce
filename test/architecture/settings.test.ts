// Some code must read the setting of every documented flag and feature gate. Outside of config/, it reads the flag in
// `ServerConfig.flags`, or the properties of `ServerConfig` that the flag changes. Properties of option records built
// from settings must be read too.
//
// Runs: computing
import { join, relative } from 'node:path'
import ts from 'typescript'
import t from 'tap'
import { type ServerConfig, UNKNOWN_PLATFORM, loadConfig } from '#src/server/config/index.ts'
import { GATE_SPECS } from '#src/server/config/feature-gates.ts'
import type { FlagEffect, FlagKind } from '#src/server/config/flag-row.ts'
import { FLAG_NAMES, type FlagName, fileKeyOf, flagDefinition } from '#src/server/config/flag-table.ts'
import { repositoryRoot } from '../support/repository.ts'

/** Valid values other than the defaults, by type of the flag. */
const OTHER: Readonly<Record<Exclude<FlagKind, 'bool' | 'ignored'>, string>> = {
  string: 'other',
  int: '7',
  int64: '7',
  uint: '7',
  uint64: '7',
  uint32: '7',
  duration: '7s',
  size: '768MiB',
  urls: 'http://127.0.0.1:7',
  origins: 'http://127.0.0.1:7',
  set: 'other',
  list: 'other',
  choice: 'existing',
  choices: 'gone',
  gates: 'CompactHashCheck=false',
}

const audited = (...flags: string[]): string[] => ['output=file', ...flags].map((flag) => `--quorate-audit-${flag}`)

const HTTPS = ['--listen-client-urls=https://127.0.0.1:7', '--advertise-client-urls=http://localhost:2379']
const TLS = [...HTTPS, '--listen-peer-urls=https://127.0.0.1:8'].concat(
  ['cert', 'key', 'trusted-ca'].flatMap((file) => [`--${file}-file=given`, `--peer-${file}-file=given`]),
)

/** Flags that need other flags with them. */
const GIVEN: Partial<Record<FlagName, readonly string[]>> = {
  'quorate-witness': ['--quorate-witness=s3://bucket/prefix'],
  'quorate-accept-loss': ['--quorate-accept-loss=1f'],
  'quorate-restore-id': [
    '--quorate-restore-from=/archive',
    '--quorate-restore-to-time=2026-01-31T18:00:00Z',
    '--quorate-restore-id=other',
  ],
  'quorate-restore-to-time': ['--quorate-restore-from=/archive', '--quorate-restore-to-time=2026-01-31T18:00:00Z'],
  'election-timeout': ['--election-timeout=7000'],
  'initial-cluster': ['--initial-cluster=default=http://localhost:2380,b=http://127.0.0.1:7'],
  'auto-compaction-retention': ['--auto-compaction-retention=7'],
  'auto-compaction-mode': ['--auto-compaction-mode=revision', '--auto-compaction-retention=7'],
  'listen-client-urls': ['--listen-client-urls=http://127.0.0.1:7', '--advertise-client-urls=http://localhost:2379'],
  'enable-log-rotation': ['--enable-log-rotation', '--log-outputs=file'],
  'log-rotation-config-json': [
    '--log-rotation-config-json={"maxsize": 7}',
    ...['--enable-log-rotation', '--log-outputs=file'],
  ],
  'quorate-etcd-database': ['--quorate-etcd-database=7s'],
  'quorate-remove-after': ['--quorate-remove-after=1h'],
  'quorate-learner-max-lag': ['--quorate-learner-max-lag=7s', '--quorate-learner-reads'],
  'quorate-audit-kinds': audited('kinds=all'),
  'quorate-audit-prefixes': audited('prefixes=other'),
  'quorate-audit-read-percent': audited('kinds=read', 'read-percent=7'),
  'quorate-audit-rotation': audited('rotation={}'),
  'quorate-audit-buffer-bytes': audited('buffer-bytes=700000'),
  'log-level': ['--log-level=debug'],
  'log-format': ['--log-format=console'],
  metrics: ['--metrics=extensive'],
  'cipher-suites': ['--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'],
  'tls-min-version': ['--tls-min-version=TLS1.3'],
  'tls-max-version': ['--tls-max-version=TLS1.2'],
  'auth-token': ['--auth-token='],
  'experimental-compact-hash-check-enabled': ['--experimental-compact-hash-check-enabled=false'],
  'discovery-endpoints': ['--discovery-endpoints=other', '--discovery-token=other'],
  'discovery-token': ['--discovery-endpoints=other', '--discovery-token=other'],
  'discovery-user': ['--discovery-user=other:password'],
  'discovery-password': ['--discovery-user=other', '--discovery-password=password'],
}

/** Flags that have their effect within config/: it refuses, prints, or reads another source. */
const WITHIN_CONFIG: ReadonlySet<FlagName> = new Set<FlagName>(['logger', 'config-file', 'version'])

const works = (effect: FlagEffect): boolean => effect.state === 'works'

const configOf = (argv: readonly string[]): ServerConfig => {
  const outcome = loadConfig(argv, {}, () => new Uint8Array(), UNKNOWN_PLATFORM)
  if (outcome.kind === 'run') return outcome.config
  throw new Error(`${argv.join(' ')}: ${outcome.stderr.split('\n')[0]} ${JSON.stringify(outcome.lines.at(-1))}`)
}

/** Returns the property names that lead to each difference, outermost first. */
const differences = (a: unknown, b: unknown, path: readonly string[] = []): string[][] => {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null || Array.isArray(a)) {
    return JSON.stringify(a) === JSON.stringify(b) ? [] : [[...path]]
  }
  if (a instanceof Map && b instanceof Map) return differences([...a], [...b], path)
  const [left, right] = [Object.entries(a), new Map<string, unknown>(Object.entries(b))]
  const names = new Set([...left.map(([name]) => name), ...right.keys()])
  return [...names].flatMap((name) => differences(new Map(left).get(name), right.get(name), [...path, name]))
}

const SETTINGS = join(repositoryRoot, 'src/server/config/server-config.ts')

/** Returns the properties declared in `server-config.ts`, and a search for those that some directories of src/ read. */
const findSettings = (): {
  readonly declared: ReadonlySet<string>
  /** Properties of option records that no code reads, as `Record.property`. */
  readonly unreadOptions: readonly string[]
  readonly readIn: (isSearched: (path: string) => boolean) => ReadonlySet<string>
} => {
  const file = ts.readConfigFile(join(repositoryRoot, 'tsconfig.json'), (path) => ts.sys.readFile(path))
  const { fileNames, options } = ts.parseJsonConfigFileContent(file.config, ts.sys, repositoryRoot)
  const program = ts.createProgram(
    fileNames.filter((name) => name.includes('/src/') && !name.endsWith('.test.ts')),
    { ...options, incremental: false },
  )
  const checker = program.getTypeChecker()
  const declared = new Set<string>()
  const isSetting = (symbol: ts.Symbol | undefined): boolean =>
    symbol?.declarations?.some((declaration) => declaration.getSourceFile().fileName === SETTINGS) === true
  const collect = (node: ts.Node): void => {
    if (ts.isPropertySignature(node)) declared.add(node.name.getText())
    ts.forEachChild(node, collect)
  }
  const visit = (node: ts.Node, read: Set<string>): void => {
    if (ts.isPropertyAccessExpression(node) && declared.has(node.name.text)) {
      if (isSetting(checker.getSymbolAtLocation(node.name))) read.add(node.name.text)
    } else if (ts.isBindingElement(node) && ts.isObjectBindingPattern(node.parent)) {
      const name = (node.propertyName ?? node.name).getText()
      if (declared.has(name) && isSetting(checker.getTypeAtLocation(node.parent).getProperty(name))) read.add(name)
    }
    ts.forEachChild(node, (child) => visit(child, read))
  }
  const settings = program.getSourceFile(SETTINGS)
  if (settings === undefined) throw new Error(`${SETTINGS} is not part of the program`)
  collect(settings)
  const readIn = (isSearched: (directory: string) => boolean): ReadonlySet<string> => {
    const read = new Set<string>()
    for (const source of program.getSourceFiles()) {
      const path = relative(join(repositoryRoot, 'src'), source.fileName)
      if (!path.startsWith('..') && isSearched(path)) visit(source, read)
    }
    return read
  }
  return { declared, readIn, unreadOptions: unreadOptions(program) }
}

/** Compares by name: a record that is passed on whole may be read as one of another type. */
const unreadOptions = (program: ts.Program): string[] => {
  const options = new Map<string, string>()
  const read = new Set<string>()
  const visit = (node: ts.Node): void => {
    if (ts.isPropertyAccessExpression(node)) read.add(node.name.text)
    else if (ts.isBindingElement(node)) read.add((node.propertyName ?? node.name).getText())
    else if (ts.isInterfaceDeclaration(node) && node.name.text.endsWith('Options')) {
      for (const member of node.members) {
        if (member.name !== undefined) options.set(`${node.name.text}.${member.name.getText()}`, member.name.getText())
      }
    }
    ts.forEachChild(node, visit)
  }
  const own = join(repositoryRoot, 'src/')
  // Generated from the flag table, and read through it.
  const generated = join(own, 'server/embed/flag-options.ts')
  for (const { fileName } of program.getSourceFiles()) {
    if (fileName.startsWith(own) && fileName !== generated) visit(program.getSourceFile(fileName)!)
  }
  return [...options].filter(([, name]) => !read.has(name)).map(([property]) => property)
}

const { declared, readIn, unreadOptions: unreadByAll } = findSettings()
const read = readIn((path) => !path.startsWith('server/config/'))
const initial = configOf([])
const sources = ts.sys
  .readDirectory(join(repositoryRoot, 'src'), ['.ts'], ['**/config/**', '**/*.test.ts'])
  .map((path) => ts.sys.readFile(path) ?? '')
const serverSources = sources.filter((source) => source.includes('ServerConfig') || source.includes('config.flags'))

const isReadByName = (flag: FlagName): boolean =>
  serverSources.some((source) => source.includes(flag.includes('-') ? `flags['${flag}']` : `flags.${flag}`))

/** Records that are passed on whole, to code with its own types. */
const WHOLE: ReadonlySet<string> = new Set(['logging'])

/**
 * Returns the settings that differ from the defaults, by their innermost name; a record that is passed on whole counts
 * as one.
 */
const changedBy = (argv: readonly string[], base = initial): string[] =>
  differences(base, configOf(argv))
    .filter(([name]) => name !== 'startFields' && name !== 'flags')
    .map((path) => path.find((name) => WHOLE.has(name)) ?? path.findLast((name) => declared.has(name)) ?? '')

t.test('the search distinguishes settings that are read from others', async (t) => {
  t.ok(declared.size > 70)
  t.ok(read.has('walDir') && read.has('certFile') && read.has('flags'))
  t.same([isReadByName('max-learners'), isReadByName('wal-dir')], [true, false])
  // The wiring passes settings on under other names; equal property names elsewhere do not count.
  const others = readIn((path) => !/^(server|tools\/cli)\//.test(path))
  t.same([...others], [])
})

t.test('every setting is read, and every option derived from one', async (t) => {
  t.same(
    Object.keys(initial).filter((name) => !read.has(name)),
    [],
  )
  t.same(unreadByAll, [])
})

t.test('every flag documented as working is read', async (t) => {
  for (const flag of FLAG_NAMES) {
    const { kind, initial: text, effect } = flagDefinition(flag)
    if (!works(effect) || WITHIN_CONFIG.has(flag) || kind === 'ignored') continue
    // A flag of TLS is refused on a port that has none.
    const base = fileKeyOf(flag)?.includes('-transport-security.') ? TLS : []
    const argv = [...base, ...(GIVEN[flag] ?? [`--${flag}=${kind === 'bool' ? String(text !== 'true') : OTHER[kind]}`])]
    const changed = changedBy(argv, configOf(base))
    // A deprecated flag sets its successor.
    const flags = differences(configOf(base).flags, configOf(argv).flags).map(([name]) => name as FlagName)
    const isRead = flags.some(
      (name) => isReadByName(name) && (name === flag || flagDefinition(flag).successor !== undefined),
    )
    t.ok(
      (isRead || changed.length > 0) && changed.every((name) => read.has(name)),
      `--${flag} changes ${changed.join(', ') || 'nothing'}`,
    )
  }
})

t.test('every feature gate documented as working is read', async (t) => {
  for (const [gate, { initial, effect }] of Object.entries(GATE_SPECS)) {
    if (!works(effect)) continue
    const argv = [`--feature-gates=${gate}=${!initial}`, '--initial-advertise-peer-urls=http://192.0.2.1:7']
    const others = changedBy(argv).filter((name) => !['gates', 'enabled', 'advertisePeerUrls'].includes(name))
    const isNamed = sources.some((source) => source.includes(`'${gate}'`))
    t.ok(isNamed || others.some((name) => read.has(name)), gate)
  }
})
