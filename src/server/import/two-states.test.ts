import t from 'tap'
import { type Index, type Term, index, term } from '../../base/index.ts'
import { type LogPart, chooseStoreOrDatabase } from './two-states.ts'

const point = (at: number, itsTerm: number): { index: Index; term: Term } => ({ index: index(at), term: term(itsTerm) })

/** A log with a snapshot at entry 10 of term 2, and the entries 11 to 14: two of term 2, two of term 4. */
const LOG: LogPart = {
  snapshot: point(10, 2),
  entries: [point(11, 2), point(12, 2), point(13, 4), point(14, 4)],
}

t.test('the state with more entries of the log wins', async (t) => {
  const cases: [string, ReturnType<typeof point>, ReturnType<typeof point> | undefined, boolean, string | undefined][] =
    [
      ['etcd stopped, and quorate went on', point(13, 4), point(11, 2), false, 'store'],
      ['quorate stopped, and etcd was never started', point(12, 2), point(12, 2), false, 'store'],
      ['an etcd that never began', point(12, 2), undefined, false, 'store'],
      ['etcd went on', point(12, 2), point(14, 4), false, 'database'],
      ['etcd went on for long', point(5, 1), point(14, 4), false, 'database'],
      ['etcd received a snapshot, and was killed before it took it over', point(5, 1), point(7, 1), true, 'database'],
      ['neither reaches the log', point(5, 1), point(7, 1), false, undefined],
      ['a store of another log, further than this one', point(15, 4), point(14, 4), false, undefined],
      ['a store of another log, with another term', point(13, 2), point(14, 4), false, undefined],
      ['a database of another log, with another term', point(12, 2), point(13, 2), false, undefined],
      ['a database of another log, further than this one', point(12, 2), point(20, 4), false, undefined],
      ['the same beside a store that the log has left behind', point(5, 1), point(13, 2), false, undefined],
    ]
  for (const [name, own, there, hasReceived, expected] of cases) {
    t.equal(chooseStoreOrDatabase(LOG, own, there, hasReceived), expected, name)
  }
  const from34 = { index: index(13), term: undefined }
  t.equal(chooseStoreOrDatabase(LOG, point(12, 2), from34, false), 'database', 'etcd 3.4 writes no term')
})

t.test('a log without a snapshot begins with entry 1', async (t) => {
  const log: LogPart = { snapshot: undefined, entries: [point(1, 1), point(2, 1), point(3, 2)] }
  t.equal(chooseStoreOrDatabase(log, point(1, 1), point(3, 2), false), 'database')
  t.equal(chooseStoreOrDatabase(log, point(3, 2), point(1, 1), false), 'store')
  t.equal(chooseStoreOrDatabase(log, point(4, 2), point(3, 2), false), undefined)
})
