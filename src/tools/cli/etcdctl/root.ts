// The program under the names `etcdctl` and `etcdutl`: it has their commands, and never starts a server.

import type { Command } from '../command.js'
import { asTyped } from '../common/program.js'
import { commandNamed, expandHelp, splitCommand } from '../common/split-command.js'

type Row = readonly [summary: string, load: () => Promise<Command>]
type Table = Readonly<Record<string, Row>>

/** etcdctl's commands, which quorate has under all its names. Each is loaded only when it is used. */
export const ETCDCTL: Table = {
  alarm: ['List and clear alarms', async () => (await import('./maintenance.js')).alarm],
  auth: ['Turn authentication on and off', async () => (await import('./auth.js')).auth],
  compaction: ['Discard old history', async () => (await import('./kv.js')).compaction],
  defrag: ['Return unused space to the file system', async () => (await import('./maintenance.js')).defrag],
  del: ['Delete keys', async () => (await import('./kv.js')).del],
  downgrade: ['Lower the version of the cluster', async () => (await import('./cluster.js')).downgrade],
  elect: ['Take part in an election, or follow it', async () => (await import('./concurrency.js')).elect],
  endpoint: ['Show the health, status or hash of members', async () => (await import('./maintenance.js')).endpoint],
  get: ['Read keys', async () => (await import('./kv.js')).get],
  lease: ['Grant, renew, list and revoke leases', async () => (await import('./lease.js')).lease],
  lock: ['Hold a lock', async () => (await import('./concurrency.js')).lock],
  member: ['List, add, change and remove members', async () => (await import('./cluster.js')).member],
  'move-leader': ['Make another member the leader', async () => (await import('./cluster.js')).moveLeader],
  options: ['List the flags that these commands share', async () => (await import('./about.js')).options],
  put: ['Write a key', async () => (await import('./kv.js')).put],
  role: ['Manage roles and their permissions', async () => (await import('./auth.js')).role],
  snapshot: ['Save, check and restore snapshots', async () => (await import('../snapshot.js')).snapshot],
  txn: ['Run a transaction', async () => (await import('./kv.js')).txn],
  user: ['Manage users', async () => (await import('./auth.js')).user],
  watch: ['Print the changes of keys', async () => (await import('./watch.js')).watch],
}

const version: Row = ['Print the version of etcd that it matches', async () => (await import('./about.js')).version]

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
  const { name: word, rest } = splitCommand(args)
  if (word === undefined) {
    const { overview } = await import('./about.js')
    return overview(tool, Object.entries(table).map(([name, [summary]]) => [name, summary]), rest)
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
