// The program under the names `etcdctl` and `etcdutl`: it has their commands, and never starts a server.

import type { Command } from '../command.js'
import { asTyped } from '../common/program.js'
import { commandNamed, expandHelp, splitCommand } from '../common/split-command.js'
import type * as Commands from './commands.js'

type Row = readonly [summary: string, load: () => Promise<Command>]
type Table = Readonly<Record<string, Row>>

const load = (name: Exclude<keyof typeof Commands, 'overview'>) => async (): Promise<Command> =>
  (await import('./commands.js'))[name]

/** etcdctl's commands, which quorate has under all its names. */
export const ETCDCTL: Table = {
  alarm: ['List and clear alarms', load('alarm')],
  auth: ['Turn authentication on and off', load('auth')],
  compaction: ['Discard old history', load('compaction')],
  defrag: ['Return unused space to the file system', load('defrag')],
  del: ['Delete keys', load('del')],
  downgrade: ['Lower the version of the cluster', load('downgrade')],
  elect: ['Take part in an election, or follow it', load('elect')],
  endpoint: ['Show the health, status or hash of members', load('endpoint')],
  get: ['Read keys', load('get')],
  lease: ['Grant, renew, list and revoke leases', load('lease')],
  lock: ['Hold a lock', load('lock')],
  member: ['List, add, change and remove members', load('member')],
  'move-leader': ['Make another member the leader', load('moveLeader')],
  options: ['List the flags that these commands share', load('options')],
  put: ['Write a key', load('put')],
  role: ['Manage roles and their permissions', load('role')],
  snapshot: ['Save, check and restore snapshots', async () => (await import('../snapshot.js')).snapshot],
  txn: ['Run a transaction', load('txn')],
  user: ['Manage users', load('user')],
  watch: ['Print the changes of keys', load('watch')],
}

const version: Row = ['Print the version of etcd that it matches', load('version')]

const TOOLS = {
  etcdctl: { ...ETCDCTL, version },
  etcdutl: { snapshot: ETCDCTL['snapshot']!, version },
} satisfies Record<string, Table>

const NO_COMPLETION = 'It has no completion for shells.'

/** Commands of each tool that quorate does not have, with what to do instead. */
const LEFT_OUT: Readonly<Record<keyof typeof TOOLS, Readonly<Record<string, string>>>> = {
  etcdctl: {
    check: "etcd's own etcdctl runs it against quorate.",
    completion: NO_COMPLETION,
    'make-mirror': "etcd's own etcdctl runs it against quorate.",
  },
  etcdutl: {
    completion: NO_COMPLETION,
    defrag: 'Run "etcdctl defrag" on the running member.',
    hashkv: 'Run "etcdctl endpoint hashkv" on the running member, or "quorate verify" on its data directory.',
    migrate: 'A member converts its data directory when it starts.',
  },
}

export const isLeftOut = (name: string): boolean => Object.hasOwn(LEFT_OUT.etcdctl, name)

/** Says that `name` is left out, and returns the exit code. */
export function refuseLeftOut(tool: keyof typeof TOOLS, name: string): number {
  process.stderr.write(`Error: quorate does not have ${tool}'s command "${name}". ${LEFT_OUT[tool][name]}\n`)
  return 1
}

/** `args` are the words after the program's name. */
export async function runTool(tool: keyof typeof TOOLS, args: readonly string[]): Promise<number | undefined> {
  const table: Table = TOOLS[tool]
  if (/^(?:-h|--help)$/.test(args[0] ?? '') && args[1]?.startsWith('-') === false)
    return runTool(tool, [...args.slice(1), '--help'])
  const { name: word, rest } = splitCommand(args)
  if (word === undefined) {
    const { overview } = await import('./commands.js')
    return overview(
      tool,
      Object.entries(table).map(([name, [summary]]) => [name, summary]),
      rest,
    )
  }
  const name = commandNamed(word, [...Object.keys(table), ...Object.keys(LEFT_OUT[tool]), 'help'])
  if (name === 'help') return runTool(tool, expandHelp(['help', ...args.slice(args.indexOf(word) + 1)]))
  if (name === undefined) {
    const { unknownCommand } = await import('../common/unknown-command.js')
    process.stderr.write(unknownCommand(asTyped('quorate'), word, Object.keys(table)))
    return 1
  }
  const row = table[name]
  return row === undefined ? refuseLeftOut(tool, name) : (await row[1]())(rest)
}
