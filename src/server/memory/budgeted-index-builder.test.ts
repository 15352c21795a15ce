import t from 'tap'
import { NO_LEASE } from '../../base/index.ts'
import { type ProcessMemory, silentLogger } from '../../env/index.ts'
import { MemoryBackend, commit, key, openStore } from '#support/core/mvcc.ts'
import { MemoryBudget } from './memory-budget.ts'
import { BudgetedIndexBuilder } from './budgeted-index-builder.ts'

const MIB = 2 ** 20
const KEYS = 400

/** Its index takes 39 MiB. */
const backend = new MemoryBackend()
const store = await openStore(backend)
for (let i = 0; i < KEYS; i++) {
  const txn = store.beginWrite()
  txn.put(key(`${i}/`.padEnd(100_000, 'x')), new Uint8Array(0), NO_LEASE)
  txn.end()
}
await commit(store, backend)
await store.close()

const within = (process: Partial<ProcessMemory>): BudgetedIndexBuilder => {
  const config = { memoryLimitBytes: 192 * MIB, maxRequestBytes: MIB, audit: undefined }
  const roomy = { availableBytes: 2 ** 32, heapLimitBytes: 2 ** 32, share: 1, residentBytes: () => 0 }
  return new BudgetedIndexBuilder(new MemoryBudget(config, { ...roomy, source: 'cgroup', ...process }), silentLogger)
}

void t.test('a store that cannot fit names the memory for all of its keys', async (t) => {
  await t.rejects(within({ availableBytes: 115 * MIB }).load(backend), /needs about 135MiB, but its cgroup has 115MiB$/)
  await t.rejects(within({ heapLimitBytes: 45 * MIB }).load(backend), /heap needs about 68MiB, but has 45MiB/)
})

void t.test('a store beyond its share loads, and no second index is built beside it', async (t) => {
  const memory = within({ availableBytes: 140 * MIB })
  const rebuilder = await memory.load(backend)
  t.equal(rebuilder.index.records.size, KEYS)
  t.equal(rebuilder.log.rows.cacheBytesMax < 6 * MIB, true, 'with the cache of the budget')
  memory.use(rebuilder)
  const arriving = memory.begin(backend)
  let fits = true
  await arriving.scan(() => (fits &&= memory.check(arriving)))
  t.equal(fits, false)
})

void t.test('the row cache evicts when another holder needs its memory, and grows again', async (t) => {
  const config = { memoryLimitBytes: 256 * MIB, maxRequestBytes: MIB, audit: undefined }
  const process = { availableBytes: 2 ** 32, heapLimitBytes: 2 ** 32, share: 1, residentBytes: () => 0 }
  const budget = new MemoryBudget(config, { ...process, source: 'cgroup' })
  const memory = new BudgetedIndexBuilder(budget, silentLogger)
  const rebuilder = await memory.load(backend)
  memory.use(rebuilder)
  const readAll = (): void => {
    for (let i = 0; i < KEYS; i++) rebuilder.log.tryRead(i + 2, 0)
  }
  readAll()
  t.ok(budget.heldBy('row_cache') > 8 * MIB)
  let watcherBytes = budget.freeBytes
  budget.meter('watchers', () => watcherBytes)
  budget.balance()
  t.ok(budget.heldBy('row_cache') < 4 * MIB)
  watcherBytes = 0
  budget.balance()
  readAll()
  t.ok(budget.heldBy('row_cache') > 8 * MIB)
})

void t.test('an index that does not fit alone is given up', async (t) => {
  const memory = within({ availableBytes: 115 * MIB })
  const rebuilder = memory.begin(backend)
  await t.rejects(
    rebuilder.scan(() => memory.check(rebuilder)),
    /new store: so far the process needs about 1\d\dMiB/,
  )
})
