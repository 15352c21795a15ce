// Failed starts end with one clear line. The tests run the command itself, since exit codes and streams matter too.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { SUBCOMMANDS } from '#src/tools/cli/index.ts'
import { matches } from '#support/match.ts'
import type { Exit } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor, within } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { programWith } from '../../support/program.ts'

interface Line {
  readonly level: string
  readonly msg: string
  readonly error?: string
}

interface Run {
  readonly exit: Exit
  readonly lines: readonly Line[]
}

/** Runs the server to its end. Everything on standard error must be JSON. */
const run = async (workbench: Workbench, flags: readonly string[]): Promise<Run> => {
  const child = workbench.spawn(...programWith(flags))
  const exit = await within(`the end of ${flags.join(' ')}`, HANG_MS, child.exited)
  const texts = child.stderr.split('\n').filter((text) => text !== '')
  return { exit, lines: texts.map((text) => JSON.parse(text) as Line) }
}

const listenFlags = async (): Promise<string[]> => {
  const [client, peer] = [await freePort(), await freePort()]
  return [
    ...['--listen-client-urls', `http://127.0.0.1:${client}`, '--advertise-client-urls', `http://127.0.0.1:${client}`],
    ...['--listen-peer-urls', `http://127.0.0.1:${peer}`],
  ]
}

t.test('an impossible start exits with one fatal line and code 1', async (t) => {
  const workbench = new Workbench(t)
  const url = 'http://localhost:2380'
  const cases: [string[], Partial<Line>][] = [
    [
      ['--initial-cluster-state', 'existing'],
      {
        msg: 'discovery failed',
        error: 'cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs',
      },
    ],
    // Without the other flags it queries no name server, which a test must not do here.
    [
      ['--discovery-srv-name', 'x'],
      {
        msg: 'discovery failed',
        error: `couldn't find local name "default" in the initial cluster configuration`,
      },
    ],
    [
      ['--initial-cluster', `other=${url}`],
      {
        msg: 'discovery failed',
        error: `couldn't find local name "default" in the initial cluster configuration`,
      },
    ],
    [['--auth-token', 'jwt,sign-method=RS256'], { msg: 'discovery failed' }],
    [['--auth-token', 'foo'], { msg: 'discovery failed', error: 'auth: invalid auth options' }],
    [
      ['--listen-metrics-urls', 'https://127.0.0.1:1', '--cert-file', '/none', '--key-file', '/none'],
      { msg: 'listener failed', error: 'open /none: no such file or directory' },
    ],
    [
      ['--listen-peer-urls', 'https://127.0.0.1:1', '--peer-cert-file', '/none'],
      { msg: 'discovery failed', error: 'KeyFile and CertFile must both be present[key: , cert: /none]' },
    ],
    [
      ['--listen-peer-urls', 'https://127.0.0.1:1', '--peer-auto-tls', '--self-signed-cert-validity', '0'],
      {
        msg: 'failed to get peer self-signed certs',
        error: 'selfSignedCertValidity is invalid,it should be greater than 0',
      },
    ],
    [
      ['--quorate-root-password-file', '/dev/null'],
      { msg: 'failed to read --quorate-root-password-file', error: '/dev/null is empty' },
    ],
  ]
  await Promise.all(
    cases.map(async ([flags, expected]) => {
      const dataDir = join(workbench.directory(), 'data')
      const { exit, lines } = await run(workbench, ['--data-dir', dataDir, ...(await listenFlags()), ...flags])
      t.same(exit, { code: 1, signal: null }, flags.join(' '))
      t.equal(lines.filter(({ level }) => level === 'fatal').length, 1)
      matches(t, lines.at(-1), { level: 'fatal', ...expected }, flags.join(' '))
      t.notOk(existsSync(join(dataDir, 'member/wal')), 'no log was made, so that the start may be repeated')
    }),
  )
})

t.test('a problem with the disk or the ports fails the start', async (t) => {
  const workbench = new Workbench(t)
  const taken = createServer()
  await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve))
  workbench.own(taken)
  const address = taken.address()
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0
  const inUse = `listen tcp 127.0.0.1:${port}: bind: address already in use`
  const withEntries = (...names: string[]): string => {
    const dataDir = join(workbench.directory(), 'data')
    for (const name of names) {
      const path = join(dataDir, name)
      mkdirSync(join(path, '..'), { recursive: true, mode: 0o700 })
      if (name.endsWith('/')) mkdirSync(path, { recursive: true })
      else writeFileSync(path, 'no database of ours')
    }
    return dataDir
  }
  const longPath = join(workbench.directory(), 's'.repeat(100))
  const pathCut = `listen unix ${longPath}: bind: invalid argument`
  const cases: [string, string[], number, Partial<Line>][] = [
    [withEntries(), ['--listen-client-urls', `unix://${longPath}`], 1, { msg: 'discovery failed', error: pathCut }],
    [withEntries(), ['--listen-peer-urls', `http://127.0.0.1:${port}`], 1, { msg: 'discovery failed', error: inUse }],
    [
      withEntries(),
      ['--listen-metrics-urls', `http://127.0.0.1:${port}`],
      1,
      { msg: 'discovery failed', error: inUse },
    ],
    [
      withEntries('member/snap/db', 'member/wal/0000000000000000-0000000000000000.wal'),
      [],
      1,
      { msg: 'failed to read WAL, cannot be repaired', error: /\.wal: / as unknown as string },
    ],
    [withEntries('member/', 'proxy/'), [], 1, { msg: 'invalid datadir; both member and proxy directories exist' }],
    [withEntries('proxy/'), [], 2, { level: 'panic', msg: 'v2 http proxy has already been deprecated in 3.6' }],
    [withEntries('file') + '/file', [], 1, { msg: 'failed to list data directory' }],
    [
      withEntries('member/wal/0000000000000000-0000000000000000.wal'),
      [],
      1,
      {
        msg: 'failed to read WAL, cannot be repaired',
        error: /0000000000000000-0000000000000000\.wal: .* at offset \d+$/ as unknown as string,
      },
    ],
  ]
  await Promise.all(
    cases.map(async ([dataDir, flags, code, expected]) => {
      const { exit, lines } = await run(workbench, ['--data-dir', dataDir, ...(await listenFlags()), ...flags])
      t.same(exit, { code, signal: null }, String(expected.msg))
      matches(t, lines.at(-1), { level: 'fatal', ...expected })
    }),
  )
})

t.test('refuses a start without the previous --wal-dir, and creates no log', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const flags = ['--wal-dir', join(workbench.directory(), 'wal')]
  const server = await workbench.start('quorate', { dataDir, flags })
  // Stop it gracefully, so that the store has the state: until the last line of a start, a signal ends the process at
  // once.
  await waitFor('the last line', () => server.log.includes('"successfully notified init daemon"'))
  await server.terminate()
  const { exit, lines } = await run(workbench, ['--data-dir', dataDir, ...(await listenFlags())])
  t.same(exit, { code: 1, signal: null })
  const error = new RegExp(
    `^the store in ${dataDir}/member holds everything up to index \\d+, but there is no log in ${dataDir}/member/wal; .* --wal-dir`,
  )
  matches(t, lines.at(-1), { level: 'fatal', msg: 'discovery failed', error })
  t.notOk(existsSync(join(dataDir, 'member/wal')))
  const again = await workbench.start('quorate', { dataDir, flags })
  t.match(again.log, /"restarting local member"/)
})

t.test('an empty --wal-dir is refused if member/wal has a log, and the error names it', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const server = await workbench.start('quorate', { dataDir })
  await waitFor('the last line', () => server.log.includes('"successfully notified init daemon"'))
  await server.terminate()
  const walDir = join(workbench.directory(), 'wal')
  const { lines } = await run(workbench, ['--data-dir', dataDir, '--wal-dir', walDir, ...(await listenFlags())])
  const advice = `there is one in ${dataDir}/member/wal: start without --wal-dir, or move its files to ${walDir} first`
  matches(t, lines.at(-1), { level: 'fatal', error: new RegExp(`no log in ${walDir}; ${advice}$`) })
  mkdirSync(walDir, { recursive: true })
  for (const name of readdirSync(join(dataDir, 'member/wal')))
    renameSync(join(dataDir, 'member/wal', name), join(walDir, name))
  const again = await workbench.start('quorate', { dataDir, flags: ['--wal-dir', walDir] })
  t.match(again.log, /"restarting local member"/, 'the advice works')
})

t.test('a wrong command suggests the right one, and the help lists all of them', async (t) => {
  const workbench = new Workbench(t)
  const program = (...words: string[]) =>
    spawnSync(process.execPath, [join(repositoryRoot, 'bin/quorate.js'), ...words], {
      encoding: 'utf8',
      cwd: workbench.directory(),
    })
  for (const [words, near] of [
    ['snapshto', 'quorate snapshot'],
    ['snapshot svae', 'quorate snapshot save'],
    ['backup rn', 'quorate backup run'],
    ['gateway strt', 'etcd gateway start'],
  ] as const) {
    const { status, stdout, stderr } = program(...words.split(' '))
    t.same([status, stdout], [1, ''], words)
    t.match(stderr, new RegExp(`^Error: unknown command ".*Did you mean "${near}"\\?\n$`))
  }
  const { status, stdout, stderr } = program('--help')
  t.equal(status, 0)
  for (const name of Object.keys(SUBCOMMANDS)) {
    for (const text of [stdout, stderr]) t.match(text, new RegExp(`^  etcd ${name}$`, 'm'))
  }
})

t.test('a log output that cannot be opened is an error in the flags', async (t) => {
  const workbench = new Workbench(t)
  const target = join(workbench.directory(), 'none/log')
  const { exit, lines } = await run(workbench, ['--log-outputs', target])
  t.same(exit, { code: 1, signal: null })
  matches(t, lines.at(-1), {
    msg: 'failed to verify flags',
    error: `open sink "${target}": open ${target}: no such file or directory`,
  })
})

t.test('a restart ignores the flags for a new cluster', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const first = await workbench.start('quorate', { dataDir })
  await first.kill()
  const second = await workbench.start('quorate', {
    dataDir,
    flags: ['--initial-cluster', 'a=http://127.0.0.1:1,b=http://127.0.0.1:2', '--initial-cluster-state', 'existing'],
  })
  t.match(second.log, /"restarting local member"/)
  await second.kill()
})
