import t from 'tap'
import { containing } from '#support/match.ts'
import { errorOf, mustRun } from '#support/server/config.ts'

const flag = (value: string): string => `--quorate-etcd-database=${value}`
const KEYS = '--quorate-encryption-keys=keys'

void t.test('the interval is auto, zero or a duration', async (t) => {
  t.equal(mustRun({}).config.etcdDatabaseMs, 'auto')
  for (const [text, ms] of Object.entries({ auto: 'auto', '0': 0, '0s': 0, '100ms': 100, '5m': 300_000 }))
    t.equal(mustRun({ argv: [flag(text)] }).config.etcdDatabaseMs, ms, text)
  for (const text of ['', 'off', '5', '-1s', '99ms'])
    t.match(
      errorOf({ argv: [flag(text)] }),
      containing(`is "${text}", but must be auto, 0s, or a duration of at least 100ms`),
    )
})

void t.test('an interval is refused together with encryption', async (t) => {
  t.match(errorOf({ argv: [flag('1m'), KEYS] }), /would hold unencrypted what --quorate-encryption-keys protects/)
  for (const text of ['auto', '0s']) t.ok(mustRun({ argv: [flag(text), KEYS] }), text)
})
