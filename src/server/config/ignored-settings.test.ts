import t from 'tap'
import { type Given, load, mustExit, mustRun } from '#support/server/config.ts'
import { FLAG_NAMES, envVariableOf } from './flag-table.ts'

const warningsOf = (given: Given, subject: RegExp): string[] =>
  load(given).lines.flatMap(({ level, message }) => (level === 'warn' && subject.test(message) ? message : []))

const ignored = (setting: string, key: string): string =>
  `${setting} is ignored because of the configuration file; set the key ${key} in that file`

t.test('names each quorate flag and variable that a configuration file makes void', async (t) => {
  const argv = ['--quorate-limits-file=limits', '--name=y']
  const warning = ignored('--quorate-limits-file', 'quorate-limits-file')
  const env = { ETCD_WAL_DIR: 'w', ETCD_QUORATE_EXPECT: '' }
  t.same(warningsOf({ file: 'name: x', argv, env }, /is ignored/), [warning])
  t.same(warningsOf({ argv }, /is ignored/), [], 'not without a file')
  t.ok(
    mustExit({ file: 'quorate-learner-max-lag: 1s', argv }).lines.some(({ message }) => message === warning),
    'a refusal may be its consequence',
  )
  for (const name of FLAG_NAMES.filter((each) => each.startsWith('quorate-'))) {
    const given = { file: `${name}: null`, env: { [envVariableOf(name)]: 'x' } }
    t.same(warningsOf(given, /is ignored/), [ignored(envVariableOf(name), name)], `the file knows ${name}`)
  }
})

t.test('names the variables of OpenTelemetry that tracing ignores, without their values', async (t) => {
  const env = { OTEL_RESOURCE_ATTRIBUTES: 'a=hush', OTEL_EXPORTER_OTLP_HEADERS: 'key=hush', OTEL_SERVICE_NAME: '' }
  for (const tracing of [{ argv: ['--enable-distributed-tracing'] }, { file: 'enable-distributed-tracing: true' }]) {
    t.same(warningsOf({ ...tracing, env }, /tracing/), [
      'tracing ignores OTEL_EXPORTER_OTLP_HEADERS, OTEL_RESOURCE_ATTRIBUTES; only the --distributed-tracing flags configure it',
    ])
    const { earlyLines, lines } = mustRun({ ...tracing, env })
    t.notMatch(JSON.stringify([earlyLines, lines]), /hush/)
    t.same(warningsOf(tracing, /tracing/), [])
  }
  t.same(warningsOf({ env }, /tracing/), [])
})
