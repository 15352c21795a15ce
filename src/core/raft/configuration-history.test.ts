import t from 'tap'
import { index, memberId } from '../../base/index.ts'
import { EMPTY_CONFIGURATION } from './configuration.ts'
import type { Configuration } from './configuration.ts'
import { ConfigurationHistory } from './configuration-history.ts'

const voters = (...ids: number[]): Configuration => ({
  ...EMPTY_CONFIGURATION,
  voters: ids.map((id) => memberId(BigInt(id))),
})

t.test('consecutive changes build on each other without a snapshot', async (t) => {
  const history = new ConfigurationHistory(index(5), voters(1))
  t.same(history.before(index(6)), voters(1))
  t.ok(history.change(index(6), voters(1, 2)))
  t.same(history.before(index(9)), voters(1, 2))
  t.same(history.current, voters(1, 2))
})

t.test('a snapshot takes effect at once, and earlier changes apply to the configuration before it', async (t) => {
  const history = new ConfigurationHistory(index(5), voters(1))
  history.restore(index(20), voters(7, 8, 9), index(12))
  t.same(history.current, voters(7, 8, 9))
  t.same(history.before(index(10)), voters(1))
  t.notOk(history.change(index(10), voters(1, 2)), 'not in force')
  t.same(history.before(index(12)), voters(1, 2))
  t.same(history.current, voters(7, 8, 9))
  t.ok(history.change(index(21), voters(7, 8)), 'in force')
  t.same(history.current, voters(7, 8))
})

t.test('several snapshots may arrive while entries are being applied', async (t) => {
  const history = new ConfigurationHistory(index(0), voters(1))
  history.restore(index(20), voters(2), index(10))
  history.restore(index(40), voters(4), index(30))
  t.notOk(history.change(index(9), voters(1, 11)))
  t.notOk(history.change(index(25), voters(2, 22)))
  t.ok(history.change(index(41), voters(4, 44)))
  t.same(history.before(index(10)), voters(1, 11))
  t.same(history.before(index(30)), voters(2, 22))
  t.same(history.current, voters(4, 44))
})

t.test('an era ends when its entries are applied; an era without entries is dropped', async (t) => {
  const history = new ConfigurationHistory(index(0), voters(1))
  history.restore(index(20), voters(2), index(10))
  history.appliedTo(index(10))
  t.same(history.before(index(10)), voters(1), 'a report from the first era')
  history.appliedTo(index(21))
  t.same(history.before(index(10)), voters(2), 'the first era is over')

  history.restore(index(40), voters(4), index(20))
  t.same(history.before(index(21)), voters(4), 'no entry of the era after 20 was handed out')
})
