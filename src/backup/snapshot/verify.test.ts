import t from 'tap'
import { type VerifiedDir, dirsWithNewestLog } from './verify.ts'

const dir = (dataDir: string, lastTerm: number, last: number, problem?: string, cluster = 'c1'): VerifiedDir => ({
  dataDir,
  findings: [
    { part: 'log', facts: { lastTerm, last, cluster, commit: 1000 - last, term: 9 }, problem: undefined },
    { part: 'store', facts: {}, problem },
  ],
})

t.test('finds the most up-to-date log, as raft compares logs', async (t) => {
  t.same(
    dirsWithNewestLog([dir('a', 3, 90), dir('b', 4, 50), dir('c', 4, 49)]),
    ['b'],
    'the term goes before the index',
  )
  t.same(dirsWithNewestLog([dir('a', 3, 9), dir('b', 3, 10)]), ['b'], 'indexes are numbers')
  t.same(dirsWithNewestLog([dir('a', 3, 10), dir('b', 3, 10), dir('c', 3, 9)]), ['a', 'b'])
  t.same(
    dirsWithNewestLog([dir('a', 3, 10, 'damaged'), dir('b', 3, 9)]),
    ['b'],
    'what cannot be trusted does not take part',
  )
  t.same(dirsWithNewestLog([dir('a', 3, 10, 'damaged')]), [])
  t.throws(() => dirsWithNewestLog([dir('a', 3, 10), dir('b', 3, 9, undefined, 'c2')]), /different clusters/)
})
