import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { LogCheck, expectOutput } from './log-check.ts'
import { PACKAGE, PROGRAM } from './program.ts'
import { Workbench } from './workbench.ts'

const MEMBER = ['nohup', ...PROGRAM, '--name=a', '--data-dir', 'a']
const record = (msg: string): string => JSON.stringify({ level: 'warn', ts: '2026-01-01T00:00:00Z', msg })
const consoleRecord = (msg: string): string => `2026-01-01T00:00:00Z\terror\ta/b.ts:1\t${msg}\t{}`

function faultsOf(words: readonly string[], ...lines: string[]): string[] {
  const faults: string[] = []
  const listener = new LogCheck(words, (line) => faults.push(line)).listener()
  for (const part of `${lines.join('\n')}\n{"cut`.match(/.{1,7}/gs)!) listener(part)
  return faults
}

t.test('finds warnings and foreign lines, before and after the first record', async (t) => {
  const warnings = [record('runtime warning'), consoleRecord('runtime warning'), '(node:7) TimeoutNaNWarning: NaN']
  for (const line of [...warnings, 'text', '', '{}', 'null', '    at f', record('a') + record('b')])
    t.same(faultsOf(MEMBER, line, record('fine'), line), [line, line])
  t.same(faultsOf(MEMBER, ...warnings), warnings)
  t.same(faultsOf(['sh', '-c', 'script'], 'text', warnings[0]!), [warnings[0]])
})

t.test('accepts both formats, refused flags, other programs and expected lines', async (t) => {
  t.same(faultsOf(MEMBER, record('early'), consoleRecord('failed'), '    at f'), [])
  t.same(faultsOf(MEMBER, 'flag provided but not defined: -x'), [])
  for (const first of [['etcd'], [...PROGRAM, 'verify']])
    t.same(faultsOf([...first, '--data-dir=a'], record('fine'), 'text'), [])
  await t.test('while a test expects them', async (t) => {
    expectOutput(t, /^text$/)
    t.same(faultsOf(MEMBER, record('fine'), 'text', 'other'), ['other'])
  })
  t.same(faultsOf(MEMBER, record('fine'), 'text'), ['text'])
})

t.test('a test file that only starts a member fails on its warning', async (t) => {
  const file = join(new Workbench(t).directory(), 'a.test.ts')
  const command = [PACKAGE[0], '--import=data:text/javascript,process.emitWarning("planted")', PACKAGE[1]]
  writeFileSync(
    file,
    `import(${JSON.stringify(new URL('workbench.ts', import.meta.url))}).then(async ({ Workbench }) => {
      const workbench = new Workbench()
      await workbench.start('quorate', ${JSON.stringify({ command })})
      await workbench.close()
    })`,
  )
  matches(t, spawnSync(process.execPath, [file], { encoding: 'utf8' }), { status: 1, stderr: /^not ok - .*planted/m })
})
