import t from 'tap'
import { type Key, keyOf } from '../../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { Usage, UsageReport } from './usage-report.ts'

/** Returns the prefixes with their numbers of keys, which have 100 bytes each. */
function prefixesOf(keys: readonly string[], depth = 2, limit = 30, prefix = ''): [string, number][] {
  const report = new UsageReport(prefix as Key, depth, limit)
  for (const key of [...keys].sort()) report.add(Object.assign(new Usage(key as Key), { keys: 1, liveBytes: 100 }))
  return report.end().prefixes.map((row) => [keyOf(row.prefix), row.keys])
}

const many = (count: number, keyAt: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => keyAt(i))

t.test('finds the separator of keys that slashes do not divide', async (t) => {
  const cases: [string[], Record<string, number>][] = [
    [[...many(9, (i) => `session:${i}`), '/config/a'], { 'session:': 9, '/config/': 1 }],
    [many(4, (i) => `my-app:user_${i}`), { 'my-app:user_': 4 }],
    [many(6, (i) => `app.${i % 2}.${i}`), { 'app.': 6, 'app.0.': 3, 'app.1.': 3 }],
    [many(3, (i) => `/app/job|${i}`), { '/app/': 3, '/app/job|': 3 }],
    [many(20, (i) => `token:${i}${i % 2 === 0 ? '/' : ''}A`), { 'token:': 20 }],
    [many(200, (i) => `user:${i}/name`), { 'user:': 200 }],
    [many(3, (i) => `${i}-uuid-${i}`), {}],
    [
      ['/r/api.k8s.io/a', '/r/api.x.io/a', '/r/kube-a/b', '/r/kube-b/b'],
      { '/r/': 4, '/r/api.k8s.io/': 1, '/r/api.x.io/': 1, '/r/kube-a/': 1, '/r/kube-b/': 1 },
    ],
  ]
  for (const [keys, expected] of cases) t.strictSame(Object.fromEntries(prefixesOf(keys)), expected, keys[0]!)
  t.strictSame(prefixesOf(['a:1:x', 'a:1:y', 'a:2'], 1, 30, 'a:'), [['a:1:', 2]], 'below a prefix')
})

t.test('shows namespaces with similar names, however many there are', async (t) => {
  const keys = many(2000, (i) => `/pods/tenant-${i % 1000}/web${i}`)
  t.strictSame(prefixesOf(keys, 1, 2, '/pods/'), [
    ['/pods/tenant-0/', 2],
    ['/pods/tenant-1/', 2],
  ])
})

t.test('each row has all keys of its prefix, follows its parents, and is within the depth', async (t) => {
  const random = seededRandom()
  const wrong: unknown[] = []
  for (let round = 0; round < 500; round++) {
    const keyAt = (): string => many(1 + random.below(12), () => random.pick([...'ab::/.-'])).join('')
    const keys = [...new Set(many(random.below(200), keyAt))]
    const [depth, limit] = [random.below(4), random.pick([1, 5, 1000])]
    const rows = prefixesOf(keys, depth, limit)
    for (const [i, [name, count]] of rows.entries()) {
      const parents = rows.flatMap(([other], pos) => (pos !== i && name.startsWith(other) ? pos : []))
      const isRight = count === keys.filter((key) => key.startsWith(name)).length
      if (!isRight || i >= limit || parents.length >= depth || parents.some((pos) => pos > i)) wrong.push([round, name])
    }
  }
  t.same(wrong, [])
})
