import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { parseReport, reportText } from './archiver-report.ts'
import { parseJournal } from './journal.ts'
import { memberProblem, problemsFrom } from './problems.ts'
import { backupLines, clusterProblems, parseProblemsAndBackup } from './summary.ts'

t.test('finds problems in the facts that older members report', async (t) => {
  for (const [facts, names] of [
    [{ sizeBytes: 79, quotaBytes: 100 }, []],
    [{ sizeBytes: 80, quotaBytes: 100 }, ['quota-low']],
    [{ sizeBytes: 80, quotaBytes: -1 }, []],
    [{ waits: [{ code: 'no-space', why: 'any words' }] }, ['no-space']],
    [{ waits: [{ code: 'no-memory', why: 'NOSPACE' }] }, ['no-memory']],
    [{ waits: [{ why: 'NOSPACE' }] }, []],
    [{ unreadableCrls: [{ file: 'crl', error: 'ENOENT' }] }, ['crl-unreadable']],
  ] as const) {
    t.same(
      problemsFrom(facts, 0).map(({ name }) => name),
      names,
    )
  }
})

t.test('shows a problem once, and believes the newest report of the backup', async (t) => {
  const [disk, silent] = [memberProblem('disk-low', 'full'), memberProblem('backup-silent', 'silent')]
  const backup = (age: number) => ({ archives: [{ id: 'x', reportAgeSeconds: age, lagSeconds: age, reasons: [] }] })
  const members = [
    { name: 'etcd' },
    { name: 'a', problems: [disk, silent], backup: { ...backup(400), snapshotAgeSeconds: 7200 } },
    { name: 'b', problems: [disk, silent], backup: backup(400) },
    { name: 'c', problems: [], backup: backup(3) },
  ]
  const textsOf = (count: number) => clusterProblems(members.slice(0, count)).flatMap(({ texts }) => texts)
  t.same([textsOf(3), textsOf(4)], [['a, b: full', 'silent'], ['a, b: full']])
  t.same(backupLines(members), ['Last backup: 3 s ago', 'Last snapshot: 2 h ago'])
  t.equal(backupLines(members.slice(0, 3))[0], 'Last backup: 6 min ago')
  t.same(backupLines([]), ['no archiver or snapshot has been reported'])
})

t.test('names archives only if there are several, and claims no backup that cannot be restored', async (t) => {
  const archives = [
    { id: 'a', reportAgeSeconds: 65, lagSeconds: 66, reasons: ['log_failed'] },
    { id: 'b', reportAgeSeconds: 1, lagSeconds: 1, reasons: ['no_snapshot'] },
    { id: 'c', reportAgeSeconds: 1, reasons: [] },
  ]
  t.same(backupLines([{ backup: { archives } }]), [
    'Last backup to archive a: 66 s ago, but its archiver reports log_failed',
    'Last backup to archive b: no verified full snapshot yet, as reported 1 s ago',
    'Last backup to archive c: catching up, as reported 1 s ago',
  ])
})

t.test('hides a dismissed archive', async (t) => {
  const archives = [
    { id: 'a', reportAgeSeconds: 400, reasons: ['dismissed'] },
    { id: 'b', reportAgeSeconds: 400, lagSeconds: 400, reasons: [] },
  ]
  t.same(backupLines([{ backup: { archives } }]), ['Last backup: 6 min ago'])
})

t.test('a wait has the code that its member sends, whatever its words', async (t) => {
  const waits = [{ task: 'any words', code: 'size-limit' }, { task: 'accept more data' }, { task: 'other', code: 5 }]
  t.strictSame(
    parseJournal({ waits }).waits.map(({ code }) => code),
    ['size-limit', undefined, undefined],
  )
})

t.test('a damaged report is ignored, or is short and plain', async (t) => {
  const random = seededRandom()
  const report = { archive: '0123abcd', lagMs: 12, reasons: ['log_failed', 'behind'] }
  const text = reportText(report)
  t.same(parseReport(`${text} later=field`), report)
  const taken = Array.from({ length: 5000 }, () => {
    const pos = random.below(text.length + 1)
    const piece = random.pick([...'9a,_ =-.</\n\x1b']).repeat(random.pick([0, 1, 20, 400]))
    return parseReport(text.slice(0, pos) + piece + text.slice(pos + random.below(3))) ?? []
  }).flat()
  t.ok(taken.length > 0)
  t.same(
    taken.map(reportText).filter((again) => !/^[\w =,-]{1,200}$/.test(again) || !parseReport(again)),
    [],
  )
})

t.test('any JSON can be shown as a journal, and each text is cleaned', async (t) => {
  const random = seededRandom()
  const archives = [{ id: '\x1b', reportAgeSeconds: 1, lagSeconds: 1, reasons: ['\x1b'] }]
  const page = JSON.stringify({
    problems: [memberProblem('disk-low', '\x1b')],
    backup: { archives, snapshotAgeSeconds: 1 },
  })
  const damage = (_key: string, value: unknown): unknown =>
    random.chance(10) ? random.pick<unknown>([null, undefined, -1, '\x1b', [], [null], { toString: 1 }]) : value
  const shown = Array.from({ length: 2000 }, () => {
    const members = [
      { name: 'a', ...parseProblemsAndBackup(JSON.parse(page, damage), (text) => text.replace('\x1b', '?')) },
    ]
    return JSON.stringify([members, clusterProblems(members), backupLines(members)])
  })
  t.same(
    shown.filter((text) => /u001b|undefined|NaN/.test(text)),
    [],
  )
})

t.test('the order of problems does not depend on who speaks for the backup', async (t) => {
  const backup = { archives: [{ id: 'x', reportAgeSeconds: 400, reasons: [] }] }
  const speaker = { name: 'a', problems: [memberProblem('backup-silent', 'silent')], backup }
  const other = { name: 'b', problems: [memberProblem('disk-low', 'full')] }
  t.same(clusterProblems([speaker, other]), clusterProblems([other, speaker]))
})
