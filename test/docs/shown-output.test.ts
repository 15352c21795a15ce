// Checks which differences between shown and printed output are accepted.
//
// Runs: quick
import t from 'tap'
import { isShown } from './shown-output.ts'

t.test('ignores IDs, times, sizes, spacing and omitted lines', async (t) => {
  for (const [printed, shown] of [
    ['Cluster 630e151a266e2753: healthy', 'Cluster e9e05c52164694d: healthy'],
    ['full-2-1798857739-76df3a7a.db', 'full-2-1769882400-12345678.db'],
    ['2027-01-02T02:42:25.464Z, 02:42:13, 5.8 ms', '2026-01-31T18:00:00Z, 18:00:00, 2 s'],
    ['┌────┐\n│ 1 byte │  20 KiB', '┌──┐\n│   17 kB │ 1.5 GiB\n'],
    ['quorate 1.2.3 (73187ead) ok', 'quorate 1.0.0 ok'],
    ['a\nb\nc\nb\nd', 'a\n...\nb\nd\n  ...'],
  ] as const) {
    t.ok(isShown(printed, shown), shown)
  }
  t.ok(isShown('term 3, keys 2', 'term 4, keys 2', /term \d+/g))
})

t.test('notices other words, counts, addresses and lines', async (t) => {
  for (const [printed, shown] of [
    ['not healthy', 'healthy'],
    ['2 keys', '3 keys'],
    ['revision 1000000002', 'revision 1000000003'],
    ['full-2-1798857739-76df3a7a.db', 'full-3-1798857739-76df3a7a.db'],
    ['127.0.0.1:12379', '127.0.0.1:22379'],
    ['5 ms', '5 kB'],
    ['a\nb', 'a'],
    ['a', 'a\nb'],
    ['b\na', '...\na\n...\nb\n...'],
  ] as const) {
    t.notOk(isShown(printed, shown), shown)
  }
  t.notOk(isShown('term 3, keys 2', 'term 4, keys 3', /term \d+/g))
})
