import { chmodSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { type ServerConfig, loadConfig } from '../config/index.ts'
import { nodeFileSystem, nodeDirectories } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { identifyDataDir, prepareDataDir } from './directory-checks.ts'
import { recordingLogger } from '#support/server.ts'
import { lacks } from '#support/host/platform.ts'
import { matches, rejects } from '#support/match.ts'

const configOf = (dataDir: string, ...flags: string[]): ServerConfig => {
  const outcome = loadConfig(['--data-dir', dataDir, ...flags], {}, () => new Uint8Array())
  if (outcome.kind !== 'run') throw new Error('the flags are good')
  return outcome.config
}

/** Creates a data directory with these entries; names that end in `/` are directories. */
const world = (entries: readonly string[], flags: readonly string[] = []) => {
  const dataDir = temporaryDirectory(t)
  for (const entry of entries) {
    const path = join(dataDir, entry)
    mkdirSync(entry.endsWith('/') ? path : dirname(path), { recursive: true, mode: 0o700 })
    if (!entry.endsWith('/')) writeFileSync(path, '')
  }
  const { logger, lines } = recordingLogger()
  const parts = { directories: nodeDirectories, fs: nodeFileSystem(), logger }
  return { dataDir, lines, parts, config: configOf(dataDir, ...flags) }
}

t.test('identifies a data directory by its contents', async (t) => {
  const cases: [string[], string[]][] = [
    [[], ['info Initialize and start etcd server empty']],
    [['member/'], ['info server has already been initialized member']],
    [
      ['member/', 'fixtures/', 'x'],
      [
        'warn found invalid file under data directory fixtures',
        'warn found invalid file under data directory x',
        'info server has already been initialized member',
      ],
    ],
  ]
  for (const [entries, expected] of cases) {
    const { config, parts, lines } = world(entries)
    await identifyDataDir(config, parts)
    const texts = lines.map(
      ({ level, message, fields }) => `${level} ${message} ${String(fields['filename'] ?? fields['dir-type'])}`,
    )
    t.same(texts, expected)
  }
  const { config, parts, lines } = world([])
  await identifyDataDir(configOf(join(config.dataDir, 'none')), parts)
  matches(t, lines, [{ message: 'Initialize and start etcd server' }])
})

t.test('refuses directories of the v2 proxy and files in place of directories', async (t) => {
  const both = world(['member/', 'proxy/'])
  await rejects(t, identifyDataDir(both.config, both.parts), {
    message: 'invalid datadir; both member and proxy directories exist',
    exitCode: 1,
  })
  const proxy = world(['proxy/'])
  await rejects(t, identifyDataDir(proxy.config, proxy.parts), {
    message: 'v2 http proxy has already been deprecated in 3.6',
    exitCode: 2,
  })
  const file = world(['file'])
  await rejects(t, identifyDataDir(configOf(join(file.dataDir, 'file')), file.parts), {
    message: 'failed to list data directory',
    fields: { error: { message: `open ${join(file.dataDir, 'file')}: not a directory` } },
  })
})

t.test('creates private directories and warns of others', { skip: lacks.modes }, async (t) => {
  const fresh = world([])
  const inner = configOf(join(fresh.dataDir, 'a/b'))
  await prepareDataDir(inner, fresh.parts)
  for (const path of [inner.dataDir, inner.memberDir, inner.snapDir]) t.equal(statSync(path).mode & 0o777, 0o700, path)
  t.same(fresh.lines, [])

  const open = world(['member/'])
  chmodSync(open.dataDir, 0o755)
  await prepareDataDir(open.config, open.parts)
  t.equal(statSync(open.dataDir).mode & 0o777, 0o755, 'it stays as it is')
  t.same(open.lines, [
    {
      level: 'warn',
      message: 'check file permission',
      fields: {
        error: `directory "${open.dataDir}" exist, but the permission is "drwxr-xr-x". The recommended permission is "-rwx------" to prevent possible unprivileged access to the data`,
      },
    },
  ])
})

t.test('names the path that cannot be written to', async (t) => {
  const cases: [string, string, string[]][] = [
    ['.touch/', 'cannot access data directory: open', []],
    ['member/.touch/', 'cannot access member directory: open', []],
    ['member/snap/.touch/', 'cannot access snap directory: open', []],
    ['member/wal/.touch/', 'cannot write to WAL directory: open', ['member/wal/0000000000000000-0000000000000000.wal']],
    ['member', 'cannot access member directory: open', []],
  ]
  for (const [obstacle, message, others] of cases) {
    const { config, parts } = world([...others, obstacle])
    await rejects(t, prepareDataDir(config, parts), { message: new RegExp(`^${message}`) }, obstacle)
  }
  const { config, parts } = world(['member/wal/.touch/'])
  await t.resolves(prepareDataDir(config, parts), 'without a log nothing is written there yet')
})

t.test('a member does not start empty beside an unfinished restore', async (t) => {
  const [unfinished, used] = [world(['member.part/']), world(['member.part/', 'member/'])]
  await rejects(t, identifyDataDir(unfinished.config, unfinished.parts), /holds an unfinished restore/)
  await t.resolves(identifyDataDir(used.config, used.parts))
})
