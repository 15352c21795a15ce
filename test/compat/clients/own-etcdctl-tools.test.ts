// `make-mirror`, `check`, etcdutl's `hashkv`, and the lists of commands and flags, against the real tools.
//
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { containing, matches } from '#support/match.ts'
import type { Child } from '../../support/child.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { ProgramThread, linkNamed } from '../../support/own-etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { mustFindTool } from '../../support/repository.ts'
import type { Server } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const PATIENT = ['--dial-timeout=60s', '--command-timeout=60s']
const ALL = { key: Buffer.of(0), range_end: Buffer.of(0) }

const workbench = new Workbench(t)
const link = linkNamed(workbench, 'etcdctl')
const threads = { etcdctl: new ProgramThread('etcdctl'), etcdutl: new ProgramThread('etcdutl') }
for (const thread of Object.values(threads)) workbench.own(thread)
type Tool = keyof typeof threads
const real = (tool: Tool, args: readonly string[]) => quorateCommand(workbench, args, {}, [mustFindTool(tool, '3.7')])

const flags = [...QUICK_START, '--bcrypt-cost=4', '--max-txn-ops=1000']
const [source, theirs, ours] = (await Promise.all([0, 1, 2].map(() => workbench.start('reference', { flags })))) as [
  Server,
  Server,
  Server,
]

async function call<T>(server: Server, name: string, request: object = {}): Promise<T> {
  const client = new GrpcClient(server.endpoint)
  return client.call<T>(name, request).finally(() => client.close())
}
const put = (server: Server, key: string, value = 'v') =>
  call(server, 'KV/Put', { key: Buffer.from(key), value: Buffer.from(value) })
const rangeAt = (server: Server, request: object = {}) =>
  call<RangeResponse>(server, 'KV/Range', { ...ALL, ...request })
const revisionOf = async (server: Server): Promise<number> =>
  Number((await rangeAt(server, { limit: 1 })).header.revision)

/** Starts the real etcdctl with the words for `theirs`, and ours with those for `ours`. */
const startBoth = (wordsFor: (server: Server) => readonly string[]): Child[] => [
  workbench.spawn(mustFindTool('etcdctl', '3.7'), [...PATIENT, ...wordsFor(theirs)]),
  workbench.spawn(process.execPath, [link, ...PATIENT, ...wordsFor(ours)]),
]
const mirrors = (...words: string[]): Child[] =>
  startBoth(({ endpoint }) => [`--endpoints=${source.endpoint}`, 'make-mirror', ...words, endpoint])
const endsOf = (children: readonly Child[]) =>
  Promise.all(children.map(async (child) => ({ ...(await child.exited), stdout: child.stdout })))

async function arrival(key: string, children: readonly Child[]): Promise<void> {
  const has = async (server: Server) =>
    (await rangeAt(server, { key: Buffer.from(key), range_end: undefined })).kvs.length > 0
  const detail = (): string => children.map(({ stderr }) => stderr).join('\n')
  for (const server of [theirs, ours])
    await waitFor(key, () => has(server).catch(() => false), { detail, intervalMs: 50 })
}

/** Equal hashes mean the same keys and values, written in the same order and transactions. */
async function hashes(): Promise<unknown[]> {
  return Promise.all([ours, theirs].map(async (one) => (await call<{ hash: number }>(one, 'Maintenance/HashKV')).hash))
}

const commandsIn = (help: string): string[] =>
  [...help.matchAll(/^[\w -]* [cC]ommands:?\n((?: {2}.*\n)+)/gm)].flatMap(([, rows]) => rows!.match(/(?<=^ {2})\S+/gm)!)

await t.test('each command and flag of the real tools exists', async (t) => {
  const visit = async (tool: Tool, path: readonly string[]): Promise<void> => {
    const args = [...path, '--help']
    const { stdout: help } = await real(tool, args)
    const flags = help.match(/(?<=^ {2}(?:-\w,| {3}) )--[\w-]+/gm) ?? []
    const commands = commandsIn(help)
    const offered = async (last: string) =>
      (await threads[tool].run({ args: ['__completeNoDesc', ...path, last] })).stdout.split('\n')
    const found = [...(await offered('')), ...(await offered('-'))]
    t.same(
      [...commands, ...flags].filter((word) => !found.includes(word)),
      [],
      [tool, ...path].join(' '),
    )
    if (path.length === 0) t.ok(commands.includes('completion'), 'the list was read')
    for (const command of commands) if (command !== 'help') await visit(tool, [...path, command])
  }
  await visit('etcdctl', [])
  await visit('etcdutl', [])
})

await t.test('quorate takes the shortest form of each command of etcdctl', async (t) => {
  const quorate = workbench.own(new ProgramThread('quorate'))
  const visit = async (path: readonly string[], short: readonly string[]): Promise<void> => {
    const { stdout: help } = await real('etcdctl', [...short, '--help'])
    t.notMatch(help, /^Aliases/m)
    if (path.length > 0) {
      t.match(help, containing(`  etcdctl ${path.join(' ')}`))
      const { stdout } = await quorate.run({ args: [...path, '--help'] })
      for (const args of [
        [...short, '--help'],
        ['--endpoints=127.0.0.1:1', 'h', ...short],
      ])
        matches(t, await quorate.run({ args }), { code: 0, stdout }, args.join(' '))
    }
    const commands = commandsIn(help)
    for (const command of commands.filter((name) => name !== 'help')) {
      const starts = Array.from(command, (_, i) => command.slice(0, i + 1))
      const shortest = starts.find((start) => commands.filter((name) => name.startsWith(start)).length === 1)
      await visit([...path, command], [...short, shortest ?? command])
    }
  }
  await visit([], [])
  const args = [...PATIENT, `--endpoints=${source.endpoint}`, 'compact', '1']
  matches(t, await quorate.run({ args }), { code: 0, stdout: 'compacted revision 1\n' })
})

await t.test('make-mirror writes the same history, also across restarts of both clusters', async (t) => {
  const txn = (keys: readonly string[]) =>
    call(source, 'KV/Txn', {
      success: keys.map((key) => ({ request_put: { key: Buffer.from(key), value: Buffer.of(255) } })),
    })
  // Only one key exists at first, because ours would copy several in one revision.
  await txn(['a/z', 'a0', 'a'])
  const children = mirrors('--prefix=a/', '--dest-prefix=b/', '--max-txn-ops=7')
  await arrival('b/z', children)
  await txn(Array.from({ length: 40 }, (_, i) => `a/${i}`))
  await txn(Array.from({ length: 20 }, (_, i) => `a/new${i}`))
  await call(source, 'KV/DeleteRange', { key: Buffer.from('a/1'), range_end: Buffer.from('a/3') })
  await put(source, 'a/idle')
  await arrival('b/idle', children)
  // The responses to the last write have arrived once the destinations have stopped in order.
  await Promise.all([theirs, ours].map((one) => one.terminate()))
  await source.kill()
  await source.restart()
  await put(source, 'a/late')
  await Promise.all([theirs, ours].map((one) => one.restart()))
  await arrival('b/late', children)
  const [found, expected] = await hashes()
  t.equal(found, expected)
  for (const child of children) child.signal('SIGTERM')
  matches(t, await endsOf(children), [{ signal: 'SIGTERM' }, { signal: 'SIGTERM' }])
})

await t.test('make-mirror --rev, with a revision that exceeds a request', async (t) => {
  const start = (await revisionOf(source)) + 1
  for (const name of ['1', '2', '3']) await put(source, `f/${name.repeat(900_000)}`)
  await call(source, 'KV/DeleteRange', { key: Buffer.from('f/'), range_end: Buffer.from('f0') })
  for (const name of ['4', '5']) await put(source, `f/${name}`)
  // The deletion exceeds a request, unless it is split. Without --dest-prefix, the real tool would remove the prefix.
  const words = [`--endpoints=${source.endpoint}`, 'make-mirror', '--prefix=f/', `--rev=${start}`, '--max-txn-ops=1']
  const children = startBoth((server) => [
    ...words,
    ...(server === theirs ? ['--dest-prefix=f/'] : []),
    server.endpoint,
  ])
  await arrival('f/5', children)
  const [found, expected] = await hashes()
  t.equal(found, expected)
  await Promise.all(children.map((child) => child.kill()))
})

await t.test('make-mirror fails alike', async (t) => {
  await call(source, 'KV/Compact', { revision: await revisionOf(source) })
  for (const key of ['g1', 'h', 'g']) await put(source, key)
  const refused = await revisionOf(source)
  for (const [words, code, error, advice] of [
    [
      ['--rev=2'],
      1,
      'etcdserver: mvcc: required revision has been compacted',
      'at the source. It cannot resume from revision 2',
    ],
    [['--prefix=a0', '--no-dest-prefix'], 1, 'etcdserver: key is not provided', 'at the destination. Not all keys'],
    [
      ['--prefix=g', '--no-dest-prefix', `--rev=${refused - 2}`],
      1,
      'etcdserver: key is not provided',
      `provided\nThe mirror failed at the destination. Resume with --rev=${refused}\n`,
    ],
    [['--dest-prefix=a', '--no-dest-prefix'], 128, '`--dest-prefix` and `--no-dest-prefix` cannot be set', 'one'],
  ] as const) {
    const children = mirrors(...words)
    matches(t, await endsOf(children), [{ code }, { code }], words.join(' '))
    for (const { stderr } of children) t.match(stderr, containing(`Error: ${error}`))
    t.match(children[1]!.stderr, containing(advice))
  }
  const args = [`--endpoints=${source.endpoint}`, 'make-mirror', '']
  matches(t, await quorateCommand(workbench, args), { code: 128, stderr: /destination is empty/ })
})

await t.test('hashkv prints the same for each revision, before and after compactions', async (t) => {
  const server = await workbench.start('reference', { flags: QUICK_START })
  const random = seededRandom()
  const [file, copy] = ['a.db', 'b.db'].map((name) => join(workbench.directory(), name)) as [string, string]
  const compare = async (words: readonly string[]): Promise<void> => {
    const [found, expected] = await Promise.all([
      threads.etcdutl.run({ args: ['hashkv', file, ...words] }),
      real('etcdutl', ['hashkv', copy, ...words]),
    ])
    t.same(
      [found.code, Buffer.from(found.stdout, 'latin1').toString()],
      [expected.code, expected.stdout],
      words.join(' '),
    )
  }
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 8; i++) {
      const key = `k${random.below(4)}`
      await (random.chance(30) ? call(server, 'KV/DeleteRange', { key: Buffer.from(key) }) : put(server, key, `${i}`))
    }
    // The last round compacts at a deletion of all keys.
    await (round === 2 ? call(server, 'KV/DeleteRange', ALL) : put(server, 'last'))
    const newest = await revisionOf(server)
    if (round > 0) await call(server, 'KV/Compact', { revision: round === 1 ? newest - 4 : newest, physical: true })
    await real('etcdctl', [...PATIENT, `--endpoints=${server.endpoint}`, 'snapshot', 'save', file])
    copyFileSync(file, copy)
    for (const revision of [0, -1, ...[-5, -4, -3, -2, -1, 0, 1].map((by) => newest + by)])
      await compare([`--rev=${revision}`])
  }
  for (const words of ['-w json', '-w fields', '-w table', '-w protobuf', 'second']) await compare(words.split(' '))

  const { dataDir } = server.options
  const database = join(dataDir, 'member/snap/db')
  const running = await threads.etcdutl.run({ args: ['hashkv', database, '--timeout=1ms'] })
  if (process.platform === 'linux') matches(t, running, { code: 1, stderr: /already locked/ })
  await server.terminate()
  const bytes = readFileSync(database)
  const refused = await threads.etcdutl.run({ args: ['defrag', `--data-dir=${dataDir}`] })
  matches(t, refused, { code: 1, stderr: /etcd's database.*Do not copy it over this etcdutl/ })
  const found = await threads.etcdutl.run({ args: ['hashkv', database] })
  t.ok(readFileSync(database).equals(bytes), "etcd's file is unchanged")
  t.equal(found.stdout, (await real('etcdutl', ['hashkv', database])).stdout)
})

await t.test('check refuses alike, and deletes nothing', async (t) => {
  for (const [line, code] of [
    ['perf --load=none', 4],
    ['perf --prefix=b/', 3],
    ['datascale --prefix=', 3],
  ] as const) {
    const children = startBoth(({ endpoint }) => [`--endpoints=${endpoint}`, 'check', ...line.split(' ')])
    matches(t, await endsOf(children), [{ code }, { code }], line)
  }
  const [found, expected] = await hashes()
  t.equal(found, expected)
})

await t.test('check perf writes the same load, and SIGINT shortens it', async (t) => {
  const children = startBoth(({ endpoint }) => [
    `--endpoints=${endpoint}`,
    'check',
    'perf',
    '--auto-compact',
    '--auto-defrag',
  ])
  const range = { key: Buffer.from('/etcdctl-check-perf/'), range_end: Buffer.from('/etcdctl-check-perf0'), limit: 1 }
  const sizes = await Promise.all(
    [theirs, ours].map(async (server, i) => {
      const { key, value } = await waitFor('a key', async () => (await rangeAt(server, range)).kvs[0], {
        intervalMs: 100,
      })
      children[i]!.signal('SIGINT')
      return [key.length, value.length]
    }),
  )
  t.same(sizes[1], sizes[0])
  // The verdict depends on the machine.
  const output = new RegExp(
    String.raw`^Compacting with revision (\d+)\nCompacted with revision \1\nDefragmenting (".*")\nDefragmented \2\n` +
      String.raw`(?:PASS: Throughput is|FAIL: Throughput too low:) \d+ writes/s\n` +
      String.raw`(?:PASS: Slowest request took|Slowest request took too long:) \d+\.\d{6}s\n` +
      String.raw`(?:PASS: Stddev is|Stddev too high:) \d+\.\d{6}s\n(?:PASS|FAIL)\n$`,
  )
  for (const { code, stdout } of await endsOf(children))
    matches(t, { code, stdout }, { code: stdout.endsWith('PASS\n') ? 0 : 1, stdout: output })
  t.same((await rangeAt(ours, range)).kvs, [])
})

await t.test('check datascale writes its keys, measures, and deletes them, also after a signal', async (t) => {
  const server = await workbench.start('quorate', { flags: ['--unsafe-no-fsync'] })
  const start = () =>
    workbench.spawn(process.execPath, [link, ...PATIENT, `--endpoints=${server.endpoint}`, 'check', 'datascale'])
  const [end] = await endsOf([start()])
  matches(t, end, {
    code: 0,
    stdout:
      /^Start data scale check for work load \[10000 key-value pairs, 1024 bytes per key-value, 50 concurrent clients\]\.\nPASS: Approximate system memory used : -?\d+\.\d\d MB\.\n$/,
  })
  t.equal(await revisionOf(server), 10_002)
  const second = start()
  await waitFor('a key', async () => (await revisionOf(server)) > 10_002)
  second.signal('SIGTERM')
  await second.exited
  t.same((await rangeAt(server, { limit: 1 })).kvs, [])
})

await t.test('make-mirror logs in at the destination, and asks for that password', async (t) => {
  for (const server of [theirs, ours]) {
    await call(server, 'Auth/UserAdd', { name: 'root', password: 'secret' })
    await call(server, 'Auth/UserGrantRole', { user: 'root', role: 'root' })
    await call(server, 'Auth/AuthEnable')
  }
  matches(t, await endsOf(mirrors('--dest-user=root:wrong')), [{ code: 2 }, { code: 2 }])
  const words = ['make-mirror', '--prefix=a/late', '--dest-prefix=secured', '--dest-user=root', ours.endpoint]
  const child = workbench.spawn(process.execPath, [link, ...PATIENT, `--endpoints=${source.endpoint}`, ...words])
  child.write('secret\n')
  const get = [...PATIENT, `--endpoints=${ours.endpoint}`, '--user=root:secret', 'get', 'secured']
  await waitFor('the key', async () => (await real('etcdctl', get)).stdout === 'secured\nv\n', { intervalMs: 300 })
  t.match(child.stdout, /^Destination Password: /)
})
