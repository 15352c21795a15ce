// What restores and `undelete` say about a state that may not be the expected one, and the forms of `backup list`.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fullSnapshotName } from '#src/backup/archive/names.js'
import { TestingArchive, timeOf } from '#support/backup/archive/archive.js'
import { History } from '#support/backup/archive/history.js'
import { containing, matches } from '#support/match.js'
import { PACKAGE } from '../../support/program.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { onTerminal } from '../../support/terminal.js'
import { Workbench } from '../../support/workbench.js'
import { Operator } from '../inspect/support.js'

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
const CASES: readonly (readonly [warning: string, target: string, change?: Change])[] = [
  ['no archiver followed the cluster', toSecond(50)],
  ['Nothing is known of the time', toSecond(500)],
  ['corrupt snapshot', '--to-revision=4', (files) => files.append(fullSnapshotName(3, at(10), '0000000a'), snapshot)],
  [
    'the end of the archive is corrupt',
    toSecond(110),
    (files) => files.change('00000001', (log) => log.fill(0, log.length - 4)),
  ],
  [
    'Span 0000000b also contains',
    '--to-revision=2',
    (files) => files.append(fullSnapshotName(2, at(-99), '0000000b'), snapshot),
  ],
]

for (const [warning, target, change] of CASES) {
  t.test(`undelete warns like a restore: ${warning}`, async (t) => {
    const flags = [`--from=${await archiveOf(change)}`, target]
    const { stdout, stderr } = await restore(...flags)
    matches(t, stdout + stderr, containing(warning))
    await client.delete('k')
    for (const apply of [[], ['--apply']]) {
      const expected = { code: 0, stdout: /^restore k /, stderr: containing(`Warning: ${warning}`) }
      matches(t, await operator.attempt('undelete', 'k', ...flags, ...apply), expected)
    }
  })
}

t.test('an exact time causes no warning', async (t) => {
  matches(t, await operator.attempt('undelete', 'k', `--from=${await archiveOf()}`, toSecond(105)), {
    code: 0,
    stderr: '',
  })
})

t.test('the restore of an empty state names the last span that was used', async (t) => {
  const from = await archiveOf((files) => {
    files.append(fullSnapshotName(1, at(200), '0000000b'), empty)
    files.append(fullSnapshotName(1, at(300), '0000000c'), empty)
  })
  const advice = /has no keys.* --span 0000000a/
  matches(t, await restore(`--from=${from}`), { code: 0, stderr: advice })
  matches(t, await restore(`--from=${from}`, '--span=0000000a'), { code: 0, stdout: /^1 keys/m, stderr: '' })
  const { log } = await workbench.start('quorate', { flags: [`--quorate-restore-from=${from}`] })
  matches(t, log, advice)
  t.match(log, /"authentication":"off"/)
})

t.test('backup list labels its columns on a terminal, unless a format is given', async (t) => {
  const args = ['backup', 'list', `--from=${await archiveOf()}`]
  const shown = async (...flags: string[]) =>
    (await quorateCommand(workbench, [...args, ...flags], { NODE_OPTIONS: onTerminal('stdout') }, PACKAGE)).stdout
  t.equal(await shown(), await operator.run(...args, '-w', 'table'))
  for (const output of [await shown('-w', 'simple'), await operator.run(...args)])
    t.match(output, /^0000000a, 2, 5, .*\n$/)
})
