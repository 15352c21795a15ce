import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { containing, matches } from '#support/match.ts'
import { errorOf, load, mustRun } from '#support/server/config.ts'

const given = (...flags: string[]) => ({ argv: flags.map((flag) => `--quorate-audit-${flag}`) })

t.test('reads outputs and filters', async (t) => {
  t.equal(mustRun({}).config.audit, undefined)
  t.same(mustRun(given('output=tcp://[::1]:9')).config.audit?.output, { socket: { host: '::1', port: 9 } })
  t.same(mustRun(given('output=unix:a.sock')).config.audit?.output, { socket: { path: 'a.sock' } })
  const file = 'quorate-audit-output: a.log\nquorate-audit-kinds: [read, write]\nquorate-audit-prefixes: [/a, "%ff"]\n'
  matches(t, mustRun({ file }).config.audit, {
    output: { file: 'a.log', rotation: { maxBackups: 10 } },
    kinds: ['read', 'write'],
    prefixes: ['/a', '\xff'],
  })
})

t.test('refuses flags that are wrong or would have no effect', async (t) => {
  for (const output of [
    'stdout',
    'unix://',
    'tcp://h',
    'tcp://h:65536',
    'udp://h:1',
    '127.0.0.1:9',
    `unix:${'s'.repeat(104)}`,
  ])
    t.match(errorOf(given(`output=${output}`)), /^--quorate-audit-output/, output)
  for (const flag of [
    ...['kinds=', 'kinds=writes', 'prefixes=5%', 'prefixes=a, b', 'read-percent=101', 'read-percent=5'],
    ...['rotation={', 'rotation={"size":1}', 'buffer-bytes=1'],
  ])
    t.match(errorOf(given('output=a.log', flag)), containing(`--quorate-audit-${flag.split('=')[0]}`), flag)
  t.match(errorOf(given('kinds=all')), /needs --quorate-audit-output/)
  t.match(errorOf(given('output=unix:s', 'rotation={}')), /needs a file/)
})

t.test('random values are accepted, or refused by the name of their flag', async (t) => {
  const random = seededRandom().fraction
  const pick = (from: string[]): string => from[Math.floor(random() * from.length)]!
  const pieces = ['', '', 'tcp://', 'unix:', '[', ']', ':', '1', '%', ',', 'all', 'null', '{}', '"', 'é', '\n']
  for (let i = 0; i < 200; i++) {
    const name = pick(['output', 'kinds', 'prefixes', 'rotation'])
    const flags = given('output=a', `${name}=${pick(pieces)}${pick(pieces)}${pick(pieces)}`)
    if (load(flags).kind !== 'run' && !String(errorOf(flags)).includes(`audit-${name}`)) t.fail(flags.argv.join(' '))
  }
})
