// Compares every log line that has one of etcd's messages with etcd's line, field by field: in the sources, which have
// all lines, and in the logs of a cluster of each, which have the types of the values.
//
// To rewrite the table of etcd's lines, set ETCD_SOURCES to the directories of its Go modules, joined by colons.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { insist } from '../../support/elections.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { mustFindTool, repositoryRoot } from '../../support/repository.ts'
import type { ServerKind } from '../../support/server.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { type LogCalls, etcdCalls, ownCalls } from './sources.ts'

const TABLE = join(repositoryRoot, 'test/compat/logs/testdata/etcd-3.7.json')
/** Fields of etcd that quorate leaves out, by message. The manual refers to this list. */
const LEFT_OUT: Readonly<Record<string, readonly string[]>> = {
  'applied snapshot': ['current-snapshot-index'],
  'applying snapshot': ['current-snapshot-index'],
  'dropped internal Raft message since sending buffer is full': ['remote-peer-name'],
  'failed hash kv request': ['remote-peer-endpoint'],
  'failed to convert response': ['remote-member-id'],
  'failed to reach the peer URL': ['remote-member-id'],
  'failed to resolve URL Host': ['url'],
  'prober found high clock drift': ['error'],
  'receiving database snapshot': ['incoming-snapshot-message-size-bytes', 'incoming-snapshot-message-size'],
  'restored snapshot': ['initial-memory-map-size'],
  'restoring snapshot': ['initial-memory-map-size'],
  'starting compact hash check': ['timeout'],
  'starting initial corruption check': ['timeout'],
}
/** Lines with fields that come from another file, which only a running cluster shows. */
const ASSEMBLED = ['starting an etcd server']

/** Errors of a repeated command whose first attempt was applied, although an election has cost its response. */
const DONE_BEFORE =
  /has been compacted|member not found|already exists|user name is empty|authentication is not enabled/

/** Returns the fields that `own` lacks of the nearest of etcd's forms. */
const lacking = (message: string, own: readonly string[], forms: readonly (readonly string[])[]): string[] =>
  forms
    .map((form) => form.filter((field) => !own.includes(field) && !LEFT_OUT[message]?.includes(field.split(':')[0]!)))
    .sort((a, b) => a.length - b.length)[0]!
    .map((field) => `${message}: ${field}`)

t.test("each log call has the fields of etcd's call", async (t) => {
  const sources = process.env['ETCD_SOURCES']?.split(':')
  if (sources !== undefined) writeFileSync(TABLE, `${JSON.stringify(etcdCalls(sources)).replaceAll('],"', '],\n"')}\n`)
  const theirs = JSON.parse(readFileSync(TABLE, 'utf8')) as LogCalls
  const ours = ownCalls(join(repositoryRoot, 'src'), new Set(Object.keys(theirs)))
  const lacks = ours
    .filter(({ message }) => !ASSEMBLED.includes(message))
    .flatMap(({ message, fields }) =>
      lacking(
        message,
        fields,
        theirs[message]!.map((form) => form.split(',')),
      ),
    )
  t.same(lacks, [], `${ours.length} calls`)
  t.ok(ours.length > 150)
})

/** Runs a cluster through its routine, and returns each message with the fields of its lines, as `name:type`. */
async function linesOf(workbench: Workbench, kind: ServerKind): Promise<Map<string, string[][]>> {
  const flags = ['--unsafe-no-fsync', '--snapshot-count=10', '--snapshot-catchup-entries=1', '--bcrypt-cost=4']
  flags.push('--warning-apply-duration=1ns', '--warning-unary-request-duration=1ns', '--strict-reconfig-check=false')
  flags.push('--feature-gates=InitialCorruptCheck=true', '--corrupt-check-time=1s')
  const cluster = await workbench.startCluster({ kind, version: '3.7', size: 3, flags })
  const first = await cluster.leader()
  const [away, other] = cluster.members.filter((member) => member !== first)
  const ctl = (...args: string[]) => {
    let attempts = 0
    return waitFor(args.join(' '), async () => {
      const given = [`--endpoints=${first.clientUrl}`, '--command-timeout=60s', ...args]
      const child = workbench.spawn(mustFindTool('etcdctl', '3.7'), given)
      return (await child.exited).code === 0 || (attempts++ > 0 && DONE_BEFORE.test(child.stderr))
    })
  }
  await away!.terminate()
  const logs = [away!.log]
  for (let i = 0; i < 40; i++) await insist(first, 'KV/Put', { key: Buffer.from('k') })
  // An election may come at any time, so either must have cut its log, and any member may run the check.
  for (const member of [first, other!]) await waitForLog(member, 'saved snapshot to disk')
  await away!.start()
  await waitFor('a check', () => cluster.members.some(({ log }) => log.includes('finished peer corruption check')))
  await ctl('compact', '5', '--physical')
  await ctl('defrag')
  await ctl('snapshot', 'save', join(workbench.directory(), 'db'))
  await ctl('member', 'update', BigInt(await other!.id()).toString(16), `--peer-urls=${other!.peerUrl}`)
  await ctl('member', 'remove', BigInt(await away!.id()).toString(16))
  await ctl('user', 'add', 'root:x')
  await ctl('role', 'add', 'root')
  await ctl('role', 'grant-permission', 'root', 'read', 'k')
  await ctl('user', 'grant-role', 'root', 'root')
  await ctl('auth', 'enable')
  await ctl('--user=root:x', 'auth', 'disable')
  for (const member of [first, other!, away!]) await member.terminate()
  const lines = new Map<string, string[][]>()
  for (const text of [...logs, ...cluster.members.map(({ log }) => log)].join('\n').match(/^\{.*\}$/gm)!) {
    const { msg, ...fields } = JSON.parse(text) as Record<string, unknown>
    const typed = Object.entries(fields)
      .filter(([name]) => name !== 'logger' && name !== 'stacktrace')
      .map(([name, value]) => `${name}:${Array.isArray(value) ? 'list' : typeof value}`)
    lines.set(String(msg), [...(lines.get(String(msg)) ?? []), typed])
  }
  return lines
}

t.test(
  "each line of a cluster has the fields of etcd's, with their types",
  { skip: missingReference('3.7') },
  async (t) => {
    const workbench = new Workbench(t)
    const theirs = await linesOf(workbench, 'reference')
    const shared = [...(await linesOf(workbench, 'quorate'))].filter(([message]) => theirs.has(message))
    const lacks = shared.flatMap(([message, lines]) =>
      lines.flatMap((line) => lacking(message, line, theirs.get(message)!)),
    )
    t.same([...new Set(lacks)], [], `${shared.length} messages`)
    for (const message of [...ASSEMBLED, 'finished scheduled compaction', 'applied snapshot'])
      t.ok(new Map(shared).has(message), message)
  },
)
