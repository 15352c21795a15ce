// Snapshots that go to standard output, a pipe, a device or a link.
import { lstatSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { PROGRAM } from '../../support/program.ts'
import { frequentCommand, quorateCommand } from '../../support/quorate-command.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { relayTo } from '../embed/relay.ts'
import { Operator } from '../inspect/support.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'it needs Linux' }
const workbench = new Workbench(t)
const server = await workbench.start('quorate')
const operator = new Operator(workbench, server.endpoint)
const client = await operator.connect()
const directory = workbench.directory()
const at = (name: string): string => join(directory, name)

/** Runs `script` in `directory`, with the program in "$@". */
const shell = (script: string, endpoints = server.endpoint) =>
  quorateCommand(workbench, PROGRAM, { ETCDCTL_ENDPOINTS: endpoints, ETCDCTL_DIAL_TIMEOUT: '20s' }, [
    'bash',
    '-c',
    `set -o pipefail; cd '${directory}'; ${script}`,
    '-',
  ])

function isSnapshot(name: string, from = 0): boolean {
  const bytes = readFileSync(at(name)).subarray(from)
  return createHash('sha256').update(bytes.subarray(0, -32)).digest().equals(bytes.subarray(-32))
}

t.test('a stream gets the snapshot and nothing else', ON_LINUX, async (t) => {
  for (const [script, from] of [
    ['"$@" snapshot save - | cat >out', 0],
    ['{ echo head; "$@" snapshot save /dev/stdout; } >out', 5],
    ['echo head >out; "$@" snapshot save /dev/fd/5 5>>out', 5],
    ['mkfifo pipe; ln -s pipe to-pipe; cat pipe >out & "$@" snapshot save to-pipe && wait && test -p pipe', 0],
  ] as const) {
    matches(t, await shell(script), { code: 0, stdout: '', stderr: /^Snapshot saved at / }, script)
    t.ok(isSnapshot('out', from))
  }
  t.same(readdirSync(directory).sort(), ['out', 'pipe', 'to-pipe'])
  matches(t, await shell('"$@" snapshot save /dev/fd/5 5>/dev/full'), { code: 5, stderr: /^Error: ENOSPC/ })
})

t.test('a link stays, and its target is replaced', async (t) => {
  mkdirSync(at('disk'))
  symlinkSync('disk/a.db', at('link'))
  symlinkSync(at('link'), at('outer'))
  for (const old of [undefined, 'old']) {
    if (old !== undefined) writeFileSync(at('disk/a.db'), old)
    t.match(await operator.run('snapshot', 'save', at('outer')), /^Snapshot saved at /)
    t.ok(isSnapshot('disk/a.db') && ['link', 'outer'].every((name) => lstatSync(at(name)).isSymbolicLink()))
  }
  symlinkSync('loop', at('loop'))
  matches(t, await operator.attempt('snapshot', 'save', at('loop')), { code: 5, stderr: /ELOOP/ })
})

t.test('a salvage refuses a stream', async (t) => {
  mkdirSync(at('data/member'), { recursive: true })
  const args = ['snapshot', 'save', '-', '--salvage', '--data-dir', at('data')]
  matches(t, await frequentCommand(workbench, args), { code: 128, stderr: /only to a regular file/ })
})

t.test('backup restore streams too', ON_LINUX, async (t) => {
  const archiver = operator.spawn(['backup', 'run', '--to', at('archive')])
  const isListed = async () => (await operator.attempt('backup', 'list', '--from', at('archive'))).code === 0
  await waitFor('the archive', isListed, { intervalMs: 200 })
  await archiver.terminate()
  matches(t, await shell('"$@" backup restore --from archive --output - >out'), { code: 0, stderr: /^Restored /m })
  t.ok(isSnapshot('out'))
})

t.test('a stream gets no second snapshot after a part of the first', ON_LINUX, async (t) => {
  // More than the windows of the connection, so that the rest is still at the server.
  for (let i = 0; i < 12; i++) await client.put('large', 'v'.repeat(1_000_000))
  const relays = [workbench.own(await relayTo(server.url)), workbench.own(await relayTo(server.url))]
  const reader = '{ head -c 1 >first; until [ -e go ]; do sleep 0.05; done; cat >/dev/null; }'
  const saving = shell(`"$@" snapshot save - | ${reader}`, relays.map(({ endpoint }) => endpoint).join())
  await waitFor('the first byte', () => lstatSync(at('first'), { throwIfNoEntry: false })?.size === 1)
  for (const relay of relays) relay.cut()
  writeFileSync(at('go'), '')
  matches(t, await saving, { code: 5, stderr: /^Error: [^\n]*\n$/ })
})
