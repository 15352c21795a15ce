import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { releaseWithTxnChecks } from './older-etcd.ts'

t.test('names the first release of the same minor version that checks all permissions of a transaction', async (t) => {
  for (const [version, release] of [
    ['3.4.43', '3.4.44'],
    ['3.4.44', undefined],
    ['3.5.4', '3.5.30'],
    ['3.5.29', '3.5.30'],
    ['3.5.30', undefined],
    ['3.5.100', undefined],
    ['3.6.0-rc.1', '3.6.11'],
    ['3.6.10+k3s1', '3.6.11'],
    ['3.6.11', undefined],
    ['3.7.0', undefined],
    ['3.50.1', undefined],
    ['', undefined],
  ] as const)
    t.equal(releaseWithTxnChecks(version), release, version)
})

t.test('for any text, the named release needs no further upgrade', async (t) => {
  const random = seededRandom()
  const part = (): string => random.pick(['3', '3', '4', '5', '6', '29', '', '-1', 'x', '9'.repeat(400)])
  const named = Array.from({ length: 2000 }, () => releaseWithTxnChecks(`${part()}.${part()}.${part()}`) ?? []).flat()
  t.ok(named.length > 0)
  t.same(named.filter(releaseWithTxnChecks), [])
})
