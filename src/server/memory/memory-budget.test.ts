import t from 'tap'
import type { ProcessMemory } from '../../env/index.js'
import { MetricsRegistry } from '../../telemetry/metrics/index.js'
import { LentMemory } from './client-memory.js'
import { type BudgetConfig, MemoryBudget } from './memory-budget.js'

const MIB = 2 ** 20
const budgetOf = (config: Partial<BudgetConfig>, process: Partial<ProcessMemory> = {}): MemoryBudget =>
  new MemoryBudget(
    { memoryLimitBytes: undefined, maxRequestBytes: 1.5 * MIB, audit: undefined, ...config },
    {
      availableBytes: 2 ** 34,
      heapLimitBytes: 2 ** 32,
      source: 'cgroup',
      share: 1,
      residentBytes: () => 900,
      ...process,
    },
  )
const total = ({ shares }: MemoryBudget): number => Object.values(shares).reduce((sum, bytes) => sum + bytes)

void t.test('the shares fill the limit and never exceed it', async (t) => {
  for (let limit = 192 * MIB; limit < 2 ** 38; limit = Math.floor(limit * 1.7)) {
    for (const audit of [undefined, { bufferBytes: 32 * MIB }]) {
      const left = limit - total(budgetOf({ memoryLimitBytes: limit, audit }))
      t.ok(left >= 0 && left < 2, `${left} bytes are left of ${limit}`)
    }
  }
})

void t.test('with plenty of memory every buffer has its full size', async (t) => {
  const sizes = { row_cache: 96 * MIB, row_slots: 32 * MIB, unflushed: 64 * MIB, raft_log: 128 * MIB }
  t.has(budgetOf({}).shares, { ...sizes, proposals: 256 * MIB, page_lists: 16 * MIB, leveldb: 16 * MIB })
})

void t.test('the largest request fits under the smallest limit', async (t) => {
  const { shares } = budgetOf({ memoryLimitBytes: 192 * MIB, maxRequestBytes: 10 * MIB })
  t.ok(Math.min(shares.proposals, shares.unflushed, shares.partial_requests) >= 20 * MIB)
  t.ok(shares.key_index >= 20 * MIB)
})

void t.test("the default is the process's limit, divided between its servers", async (t) => {
  t.has(budgetOf({}), { limitBytes: 2 ** 34, source: 'cgroup' })
  t.has(budgetOf({}, { share: 1 / 4 }), { limitBytes: 2 ** 32 })
  t.has(budgetOf({ memoryLimitBytes: 2 ** 30 }, { share: 1 / 4 }), { limitBytes: 2 ** 30, source: 'flag' })
  t.same(budgetOf({}, { availableBytes: 64 * MIB }).shares, budgetOf({ memoryLimitBytes: 192 * MIB }).shares)
})

void t.test('metrics show the limit, and share and use by holder', async (t) => {
  const budget = budgetOf({ memoryLimitBytes: 192 * MIB })
  const metrics = new MetricsRegistry(new Map())
  budget.addMetrics(metrics)
  budget.meter('leveldb', () => 100)
  budget.meter('leveldb', () => 20)
  const text = String(metrics.render())
  t.match(text, /^quorate_memory_limit_bytes 201326592$/m)
  t.match(text, 'quorate_memory_share_bytes{holder="key_index"}')
  t.match(text, 'quorate_memory_used_bytes{holder="leveldb"} 120\n')
  t.match(text, 'quorate_memory_used_bytes{holder="runtime"} 780\n')
})

void t.test('the key index borrows the share of snapshots, which shrinks by as much', async (t) => {
  const budget = budgetOf({ memoryLimitBytes: 256 * MIB })
  const { key_index: own, snapshots } = budget.shares
  t.ok(budget.indexMax.bytes > own + snapshots)
  let indexBytes = 0
  budget.meter('key_index', () => indexBytes)
  const unlent = [own, own + MIB, budget.indexMax.bytes].map(
    (bytes) => ((indexBytes = bytes), budget.unlentSnapshotBytes),
  )
  t.same(unlent, [snapshots, snapshots - MIB, 0])
})

void t.test('clients borrow what the index leaves, and connections are refused last', async (t) => {
  const budget = budgetOf({ memoryLimitBytes: 256 * MIB })
  const used = { key_index: 0, watchers: 30 * MIB }
  budget.meter('key_index', () => used.key_index)
  budget.meter('watchers', () => used.watchers)
  const lent = new LentMemory(budget)
  const room = (): boolean[] => (['watcher', 'stream', 'connection'] as const).map((kind) => lent.hasRoomFor(kind))
  t.same(room(), [true, true, true])
  t.ok(lent.outputBytesMax() > 30 * MIB)
  used.key_index = 200 * MIB
  t.same(room(), [false, false, false])
  t.ok(lent.outputBytesMax() < 20 * MIB)
  used.watchers = 20 * MIB
  t.same(room(), [false, false, true])
})

void t.test('neither the index nor a deletion gets what clients have borrowed', async (t) => {
  const budget = budgetOf({ memoryLimitBytes: 256 * MIB })
  const used = { key_index: 0, watchers: 20 * MIB }
  budget.meter('key_index', () => used.key_index)
  budget.meter('watchers', () => used.watchers)
  const lent = new LentMemory(budget)
  t.same(lent.indexMax, budget.indexMax, 'their least part is not borrowed')
  used.watchers = 50 * MIB
  t.ok(lent.indexMax.bytes < budget.indexMax.bytes - 28 * MIB)
  used.key_index = 80 * MIB
  t.equal(budget.deletionBytesMax, 14 * MIB)
})
