// What restores and `undelete` do about a state that would be a guess, and the forms of `backup list`.
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fullSnapshotName } from '#src/backup/archive/names.ts'
import { TestingArchive, timeOf } from '#support/backup/archive/archive.ts'
import { History } from '#support/backup/archive/history.ts'
import { containing, matches } from '#support/match.ts'
import { PACKAGE } from '../../support/program.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { onTerminal } from '../../support/terminal.ts'
import { Workbench } from '../../support/workbench.ts'
import { Operator } from '../inspect/support.ts'

const workbench = new Workbench(t)
const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
const client = await operator.connect()
const history = new History()
history.toggle(['k'])
const [empty, snapshot] = [await history.snapshot(1), await history.snapshot(2)]
const at = (second: number): number => timeOf(0) + 1000 * second
// Its warnings are log lines, which only a process of its own captures.
const restore = (...flags: string[]) =>
  quorateCommand(workbench, ['backup', 'restore', `--output=${join(workbench.directory(), 'restored.db')}`, ...flags])

type Change = (files: TestingArchive) => void

/** Writes an archive of the key `k` that has a pause from second 10 to 100, and ends at second 110. */
const archiveOf = async (change?: Change): Promise<string> => {
  const [files, directory] = [new TestingArchive(), workbench.directory()]
  files.append(fullSnapshotName(2, at(0), '0000000a'), snapshot)
  files.scriptedLog('0000000a', '00000001', 2, 'start@0 put@10 start@100 put@100 put@110')
  change?.(files)
  for (const { name, sizeBytes } of await files.list())
    writeFileSync(join(directory, name), await (await files.open(name)).read(0, sizeBytes))
  return directory
}

const toSecond = (second: number): string => `--to-time=${new Date(at(second)).toISOString()}`
const CASES: readonly (readonly [why: string, target: string, revisions: number[], change?: Change])[] = [
  ['no archiver followed the cluster', toSecond(50), [3]],
  ['no archiver followed the cluster', toSecond(500), [5]],
  [
    'is corrupt from byte',
    toSecond(110),
    [4],
    (files) => files.change('00000001', (log) => log.fill(0, log.length - 4)),
  ],
  [
    'seem to be of different histories',
    '--to-revision=2',
    [2, 2],
    (files) => files.append(fullSnapshotName(2, at(-99), '0000000b'), snapshot),
  ],
]

const remediesIn = (text: string): string[][] =>
  (text.match(/--span=\w+( --to-revision=\d+)?/g) ?? []).map((flags) => flags.split(' '))

for (const [why, target, revisions, change] of CASES) {
  t.test(`a restore and undelete refuse, and the named flags work: ${why}, ${target}`, async (t) => {
    const from = `--from=${await archiveOf(change)}`
    const refused = { code: 1, stdout: '', stderr: containing(why) }
    const parent = workbench.directory()
    for (const output of [`--output=${parent}/restored.db`, `--data-dir=${parent}/data`])
      matches(t, await quorateCommand(workbench, ['backup', 'restore', from, target, output]), refused)
    t.same(readdirSync(parent), [])
    const undeleted = await operator.attempt('undelete', 'k', from, target, '--apply')
    matches(t, undeleted, refused)
    t.equal(await client.get('k'), undefined)
    const remedies = remediesIn(undeleted.stderr).map((flags) => (flags.length > 1 ? flags : [...flags, target]))
    matches(
      t,
      await Promise.all(remedies.map((flags) => restore(from, ...flags))),
      revisions.map((revision) => ({ code: 0, stdout: containing(`Restored revision ${revision}`), stderr: '' })),
    )
    matches(t, await operator.attempt('undelete', 'k', from, ...remedies[0]!), { code: 0, stdout: /^restore k / })
  })
}

t.test('verify --replay warns if a restore of the newest state would need a choice of the span', async (t) => {
  const verifyWith = async (revision: number, bytes: Uint8Array) => {
    const from = await archiveOf((files) => files.append(fullSnapshotName(revision, at(200), '0000000b'), bytes))
    return quorateCommand(workbench, ['backup', 'verify', '--replay', `--from=${from}`])
  }
  matches(t, await verifyWith(1, empty), { code: 0, stderr: /^Warning: .*would refuse: .*began anew.*--span=0000000a/ })
  history.toggle(['other'])
  for (let i = 0; i < 4; i++) history.toggle(['k'])
  matches(t, await verifyWith(7, await history.snapshot(7)), { code: 0, stderr: '' })
})

t.test('undelete warns of a corrupt snapshot like a restore', async (t) => {
  const from = await archiveOf((files) => files.append(fullSnapshotName(3, at(10), '0000000a'), snapshot))
  const flags = [`--from=${from}`, '--to-revision=4']
  matches(t, await restore(...flags), { code: 0, stderr: containing('corrupt snapshot') })
  const expected = { code: 0, stdout: /^restore k /, stderr: containing('Warning: corrupt snapshot') }
  matches(t, await operator.attempt('undelete', 'k', ...flags), expected)
})

t.test('a point in time from an unset variable is refused', async (t) => {
  const args = ['backup', 'restore', `--from=${await archiveOf()}`, `--output=${workbench.directory()}/restored.db`]
  for (const [flags, env] of [
    [['--to-time='], {}],
    [['--to-revision=0'], {}],
    [[], { ETCDCTL_TO_TIME: '' }],
  ] as const) {
    const expected = { code: 128, stdout: '', stderr: /names no point in time; .* leave it out/ }
    matches(t, await quorateCommand(workbench, [...args, ...flags], env), expected)
  }
  matches(t, await quorateCommand(workbench, [...args, '--to-time=', '--to-revision=3']), { code: 0 })
  matches(t, await quorateCommand(workbench, args), { code: 0, stdout: /^Restored revision 5/ })
})

t.test('an exact time causes no warning', async (t) => {
  matches(t, await operator.attempt('undelete', 'k', `--from=${await archiveOf()}`, toSecond(105)), {
    code: 0,
    stderr: '',
  })
})

t.test('the restore of a cluster that began anew names the last span with keys', async (t) => {
  const from = await archiveOf((files) => {
    files.append(fullSnapshotName(1, at(200), '0000000b'), empty)
    files.append(fullSnapshotName(1, at(300), '0000000c'), empty)
  })
  const { code, stderr } = await restore(`--from=${from}`)
  t.equal(code, 1)
  t.same(remediesIn(stderr), [['--span=0000000a'], ['--span=0000000c']])
  matches(t, await restore(`--from=${from}`, '--span=0000000a'), { code: 0, stdout: /^1 keys/m, stderr: '' })
  matches(t, await restore(`--from=${from}`, '--span=0000000c'), { code: 0, stdout: /^0 keys/m, stderr: '' })
})

t.test('backup list labels its columns on a terminal, unless a format is given', async (t) => {
  const args = ['backup', 'list', `--from=${await archiveOf()}`]
  const shown = async (...flags: string[]) =>
    (await quorateCommand(workbench, [...args, ...flags], { NODE_OPTIONS: onTerminal('stdout') }, PACKAGE)).stdout
  t.equal(await shown(), await operator.run(...args, '-w', 'table'))
  for (const output of [await shown('-w', 'simple'), await operator.run(...args)])
    t.match(output, /^0000000a, 2, 5, .*\n$/)
})
