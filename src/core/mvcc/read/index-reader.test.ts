import t from 'tap'
import { type Key, OPEN_END, keyOf, prefixEnd } from '../../../base/index.ts'
import { type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import type { quoratepb } from '../../../proto/index.ts'
import type { KeyInterval } from './index-reader.ts'
import { type Steps, runStepsToEnd } from '../slices.ts'
import { type PlainChange, RandomHistory } from '#support/core/mvcc/histories.ts'
import { commit } from '#support/core/mvcc.ts'
import { UsageReport } from './usage-report.ts'

const ALL = [{ lo: '' as Key, hi: OPEN_END }]

/** Returns the whole prefix, or parts of it as permissions would. */
function intervalsIn(history: RandomHistory, random: SeededRandom, prefix: Key): KeyInterval[] {
  if (random.chance(50)) return [{ lo: prefix, hi: prefixEnd(prefix) }]
  const bounds = [...new Set(Array.from({ length: 6 }, () => (prefix + history.text(1, 3)) as Key))].sort()
  return bounds.flatMap((lo, i) => (i % 2 === 0 ? [{ lo, hi: bounds[i + 1] ?? prefixEnd(prefix) }] : []))
}

function byKey(changes: readonly PlainChange[], intervals: readonly KeyInterval[]): [Key, PlainChange[]][] {
  const keys = new Map<Key, PlainChange[]>()
  for (const change of changes) {
    if (intervals.some(({ lo, hi }) => lo <= change.key && change.key < hi))
      keys.set(change.key, [...(keys.get(change.key) ?? []), change])
  }
  return [...keys].sort(([a], [b]) => (a < b ? -1 : 1))
}

function naiveSum(name: string, keys: readonly (readonly [Key, readonly PlainChange[]])[]) {
  const all = keys.flatMap(([, changes]) => changes)
  const live = keys.map(([, changes]) => changes.at(-1)!).filter(({ deleted }) => !deleted)
  const bytes = (changes: readonly PlainChange[]): number => changes.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  const [liveBytes, leasedKeys] = [bytes(live), live.filter(({ leased }) => leased).length]
  return { name, keys: live.length, liveBytes, historyBytes: bytes(all) - liveBytes, revisions: all.length, leasedKeys }
}

const plain = ({ prefix, ...figures }: quoratepb.PrefixUsage) => ({ name: keyOf(prefix) as string, ...figures })

/** Returns the prefixes of `key` below `prefix` that end with a slash. */
const levelsBelow = (prefix: string, key: string): string[] =>
  [...key].flatMap((byte, i) => (byte === '/' && i >= Math.max(1, prefix.length) ? [key.slice(0, i + 1)] : []))

/** Runs `steps` with writes between them, which they must not see. */
function amidWrites<T>(history: RandomHistory, steps: Steps<T>): T {
  for (let step = steps.next(), left = 20; ; step = steps.next()) {
    if (step.done === true) return step.value
    if (left-- > 0) history.write()
  }
}

t.test('usage equals a naive sum over random histories', async (t) => {
  for (const seed of seedsToRun(6)) {
    const random = seededRandom(seed)
    const history = await RandomHistory.open(random)
    for (let round = 0; round < 6; round++) {
      await history.advance(random.below(200))
      if (random.chance(30)) history.store = await history.copy()
      const [prefix, depth, limit] = [history.text(0, 1), random.below(4), random.pick([1, 5, 1000])]
      const intervals = intervalsIn(history, random, prefix)
      const keys = byKey(history.changes, intervals)
      const report = new UsageReport(prefix, depth, limit)
      amidWrites(history, history.store.index().usageSteps(intervals, report))
      const { total, prefixes, largest, mostRevised } = report.end()

      const levels = [...new Set(keys.flatMap(([key]) => levelsBelow(prefix, key).slice(0, depth)))]
      const sums = levels.map((level) =>
        naiveSum(
          level,
          keys.filter(([key]) => key.startsWith(level)),
        ),
      )
      const size = (sum: (typeof sums)[number]): number => sum.liveBytes + sum.historyBytes
      const singles = keys.map((one) => naiveSum(one[0], [one]))
      t.strictSame(
        [plain(total!), ...[prefixes, largest, mostRevised].map((list) => list.map(plain))],
        [
          naiveSum(prefix, keys),
          sums.sort((a, b) => size(b) - size(a) || a.name.length - b.name.length).slice(0, limit),
          singles
            .filter((one) => one.keys > 0)
            .sort((a, b) => b.liveBytes - a.liveBytes)
            .slice(0, limit),
          singles
            .filter((one) => one.revisions > 1)
            .sort((a, b) => b.revisions - a.revisions)
            .slice(0, limit),
        ],
        `SEED=${seed}, round ${round}`,
      )
    }
  }
})

t.test('a compaction frees what usage predicts', async (t) => {
  for (const seed of seedsToRun(3)) {
    const history = await RandomHistory.open(seededRandom(seed))
    for (let i = 0; i < 3000; i++) history.write()
    const { store } = history
    await commit(store, history.backend)
    const report = new UsageReport('' as Key, 0, 1)
    runStepsToEnd(store.index().usageSteps(ALL, report))
    const before = store.inUseBytes
    await history.compact(store.revision)
    const freed = before - store.inUseBytes
    // Sizes are whole pages, and rows that become empty take their own keys along.
    t.ok(freed > 200_000 && Math.abs(freed - report.reclaimableBytes) < 8192, `${freed}, ${report.reclaimableBytes}`)
  }
})

t.test('usage pauses within a key that has many revisions', async (t) => {
  const history = await RandomHistory.open(seededRandom())
  const { store } = history
  for (let i = 0; i < 30_000; i++) {
    const txn = store.beginWrite()
    // One long generation between many short ones.
    if (i % 2 === 1 && (i < 10_000 || i > 20_000)) txn.deleteKey('hot' as Key)
    else history.put(txn, 'hot' as Key)
    txn.end()
  }
  const report = new UsageReport('' as Key, 1, 1)
  const pauses = [...store.index().usageSteps(ALL, report)].length
  t.equal(report.end().total!.revisions, 30_000)
  t.ok(pauses >= 29, `${pauses} pauses`)
})

t.test('pages of keys equal a naive list', async (t) => {
  for (const seed of seedsToRun(6)) {
    const random = seededRandom(seed)
    const history = await RandomHistory.open(random)
    for (let round = 0; round < 8; round++) {
      await history.advance(random.below(200))
      const [folded, deleted, deletedOnly] = [random.chance(50), random.chance(50), random.chance(30)]
      const listing = {
        prefix: history.text(0, 1),
        limit: 1 + random.below(30),
        folded,
        deleted,
        deletedOnly,
        recreated: random.chance(50),
      }
      const intervals = intervalsIn(history, random, listing.prefix)
      const expected = byKey(history.changes, intervals).flatMap(([key, changes]) => {
        const last = changes.at(-1)!
        const deletion = listing.recreated && !last.deleted ? changes.findLast((one) => one.deleted) : undefined
        if (last.deleted ? !deleted && !deletedOnly : deletedOnly && deletion === undefined) return []
        const [level] = folded ? levelsBelow(listing.prefix, key) : []
        const sizeBytes = (last.deleted ? changes.at(-2) : last)?.sizeBytes ?? 0
        return JSON.stringify(
          level === undefined ? [key, last.revision, last.deleted, sizeBytes, deletion?.revision ?? 0] : [level],
        )
      })
      const reader = history.store.index()
      const listed: string[] = []
      for (let from: Key | undefined = listing.prefix; from !== undefined;) {
        const start: Key = from
        const rest = intervals.map(({ lo, hi }) => ({ lo: lo < start ? start : lo, hi }))
        const { entries, next } = runStepsToEnd(reader.keysSteps(rest, listing))
        for (const { key, isPrefix, modRevision, deleted, sizeBytes, deletedRevision } of entries)
          listed.push(
            JSON.stringify(isPrefix ? [keyOf(key)] : [keyOf(key), modRevision, deleted, sizeBytes, deletedRevision]),
          )
        from = next.length === 0 ? undefined : keyOf(next)
        if (from !== undefined && entries.length !== listing.limit) t.fail('a short page')
        history.write()
      }
      t.strictSame(listed, [...new Set(expected)], `SEED=${seed}, round ${round}`)
    }
  }
})

t.test('history lists the readable revisions, also while a compaction runs', async (t) => {
  for (const seed of seedsToRun(6)) {
    const random = seededRandom(seed)
    const history = await RandomHistory.open(random)
    for (let i = 0; i < 600; i++) history.write()
    const { store } = history
    const at = 2 + random.below(store.revision - 1)
    const queries = Array.from(
      { length: 200 },
      () => [history.text(1, 2), 1 + random.below(store.revision + 9), 1 + random.below(8)] as const,
    )
    const listAll = () =>
      queries.map(([key, newest, limit]) => {
        const { revisions, more } = store.index().history(key, newest, limit, at)
        return [revisions.map(({ revision, deleted, sizeBytes }) => [revision, deleted ? 0 : sizeBytes]), more]
      })
    const before = listAll()
    await history.compact(at)
    const expected = queries.map(([key, newest, limit]) => {
      const changes = history.changes.filter((change) => change.key === key && change.revision <= newest).reverse()
      return [
        changes.slice(0, limit).map(({ revision, deleted, sizeBytes }) => [revision, deleted ? 0 : sizeBytes]),
        changes.length > limit,
      ]
    })
    t.strictSame([before, listAll()], [expected, expected], `SEED=${seed}`)
  }
})
