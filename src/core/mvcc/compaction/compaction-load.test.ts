// Compactions and hashes beside writers that fill every turn, on a slow disk, and within open transactions.
import t from 'tap'
import { NO_LEASE } from '../../../base/index.ts'
import { TURN_MS } from '../../../env/index.ts'
import { seededRandom } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { RangeQuery } from '../read/range.ts'
import { revisionKey } from '../revision-key.ts'
import { scanRevisions } from '../log/revision-row-packer.ts'
import type { Store, StoreOptions } from '../store.ts'
import { commit, key, MemoryBackend, openStore, RowList, rangeOf } from '#support/core/mvcc.ts'
import { coldBackend } from '#support/core/mvcc/cold.ts'
import { matches } from '#support/match.ts'

const MIB = 1024 * 1024

/** A store on a slow disk and a clock that the test turns. Each step of a pass takes 1 ms. */
class Rig {
  readonly clock = new HandClock({ turns: 'process' })
  readonly random = seededRandom()
  readonly rows: MemoryBackend
  readonly disk
  readonly failures: unknown[] = []
  store!: Store
  steps = 0
  passes = 0

  constructor(rows = new MemoryBackend()) {
    this.rows = rows
    this.disk = coldBackend(rows, async () => {
      for (let turns = this.random.below(3); turns > 0; turns--) await this.clock.yieldTurn()
    })
  }

  async open(options: Partial<StoreOptions> = {}): Promise<this> {
    const onSlice = (): void => {
      this.steps++
      this.clock.skip(1)
    }
    this.store = await openStore(this.disk, {
      clock: this.clock,
      compactions: { onSlice, onFinished: () => this.passes++ },
      onFailure: (error) => this.failures.push(error),
      ...options,
    })
    this.clock.turns = 'hand'
    return this
  }

  /** Puts the keys `from` to `from + count - 1`, each in a transaction of its own. */
  put(count: number, sizeBytes: number, from = 0): void {
    const bytes = Buffer.alloc(sizeBytes, this.store.revision)
    for (let i = from; i < from + count; i++) {
      const txn = this.store.beginWrite()
      txn.put(key(`k${i}`), bytes, NO_LEASE)
      txn.end()
    }
  }

  /** One turn, in which other work takes `ms`. */
  async turn(ms = 0): Promise<void> {
    this.clock.tick(ms)
    await this.clock.turn()
  }

  /** Turns until `work` is done, with a commit in each turn unless told otherwise. */
  async finish<T>(work: Promise<T>, commits = true): Promise<T> {
    const progress = { isOver: false }
    const ended = work.finally(() => (progress.isOver = true))
    for (let turns = 0; !progress.isOver; turns++) {
      if (turns > 5000) throw new Error('work that never ends')
      if (commits) await commit(this.store, this.rows)
      await this.turn(1)
    }
    return ended
  }

  /** The scan after `skipped` further ones delivers nothing until the returned function is called. */
  stallScan(skipped = 0): () => void {
    const { disk } = this
    const scan = disk.scan.bind(disk)
    let resume = (): void => undefined
    const resumed = new Promise<void>((resolve) => (resume = resolve))
    disk.scan = async function* (...range) {
      const isStalled = skipped-- === 0
      for await (const slice of scan(...range)) yield isStalled ? resumed.then(() => slice) : slice
    }
    return resume
  }
}

const revisionsOf = async (rows: MemoryBackend): Promise<string[]> => {
  const names: string[] = []
  for await (const slice of scanRevisions(rows)) names.push(...slice.map((row) => Buffer.from(row.key).toString('hex')))
  return names
}

/** Leaves chunks that are dead, half dead and nearly whole. */
const history = async (rig: Rig): Promise<void> => {
  for (let round = 0; round < 6; round++) {
    rig.put(300 >> round, 700, round * 20)
    for (let i = 0; i < 300; i += 2 + round) rig.put(1, 700, i)
    await commit(rig.store, rig.rows)
  }
}

/** Returns a store after a start. It has no digests, so its first pass reads every row. */
const restartedAfter = async (write: (rig: Rig) => unknown, options: Partial<StoreOptions> = {}): Promise<Rig> => {
  const rig = await new Rig().open()
  await write(rig)
  await commit(rig.store, rig.rows)
  return new Rig(rig.rows).open({ cacheBytes: 0, ...options })
}

const LOADS = [
  { name: 'large values', keys: 6, sizeBytes: 500_000, turnMs: 10 },
  { name: 'many small values', keys: 1500, sizeBytes: 10, turnMs: 4 },
]
for (const { name, keys, sizeBytes, turnMs } of LOADS) {
  t.test(`keeps up with writers of ${name} that fill every turn`, async (t) => {
    const rig = await new Rig().open({ cacheBytes: 256 * MIB })
    const { store, rows } = rig
    let periodBytes = 0
    let batch = { sink: new RowList(), token: 0 }
    for (let turn = 1; turn <= 40; turn++) {
      rig.put(keys, sizeBytes)
      // A commit is always in flight, and takes four turns.
      if (turn % 4 === 0) {
        await rows.write(batch.sink.rows)
        rows.batches.length = 0
        store.flushed(batch.token)
        const sink = new RowList()
        batch = { sink, token: store.collectRows(sink) }
      }
      if (turn === 8) periodBytes = store.inUseBytes
      if (turn % 8 === 0) store.compact(store.revision)
      await rig.turn(turnMs)
    }
    const periods = store.allocatedBytes / periodBytes
    t.ok(periods < 2, `the store held the writes of ${periods.toFixed(1)} periods between compactions at most`)
  })
}

t.test('takes one step in a short turn, and a third of the time of a long one', async (t) => {
  const rig = await new Rig().open({ compactionBatchLimit: 100_000 })
  rig.put(30, MIB)
  rig.store.compact(rig.store.revision)
  await rig.turn()
  const stepsIn = async (turnMs: number): Promise<number> => {
    const before = rig.steps
    await rig.turn(turnMs)
    return rig.steps - before
  }
  t.same([await stepsIn(0), await stepsIn(2), await stepsIn(12), await stepsIn(1000)], [1, 1, 4, TURN_MS])
})

t.test('pauses after each batch while nothing is written, until it is hurried', async (t) => {
  const rig = await new Rig().open({ compactionBatchLimit: 10, compactionSleepMs: 500 })
  rig.put(200, 2000)
  rig.store.compact(rig.store.revision)
  await rig.clock.advance(1200)
  t.equal(rig.steps, 3)
  rig.store.hurryCompaction()
  await rig.clock.settle()
  t.notOk(rig.store.isCompacting)
  rig.put(1, 1)
  rig.store.compact(rig.store.revision)
  await rig.clock.settle()
  t.ok(rig.store.isCompacting, 'the next one pauses again')
})

t.test('waits for a commit when its own rows pile up', async (t) => {
  const rig = await new Rig().open({ compactionSleepMs: 0, cacheBytes: 256 * MIB })
  for (let i = 1; i <= 2000; i++) {
    rig.put(1, 7000, i)
    rig.put(1, 8000)
  }
  await commit(rig.store, rig.rows)
  const { swept } = rig.store.compact(rig.store.revision)
  await rig.clock.settle()
  t.ok(rig.store.isCompacting && rig.store.pendingBytes < 3 * MIB, `${rig.store.pendingBytes} bytes wait`)
  rig.store.hurryCompaction()
  await commit(rig.store, rig.rows)
  await rig.clock.settle()
  const { isCompacting, pendingBytes } = rig.store
  t.ok(isCompacting && pendingBytes > 5 * MIB && pendingBytes < 9 * MIB, `${pendingBytes} bytes wait in a hurry`)
  await rig.finish(swept)
  t.equal(rig.store.counts.compactedRevisions, 1999)
})

t.test('compactions that queue up share one pass, as far as reads allow', async (t) => {
  const rig = await restartedAfter(history)
  const { store } = rig
  for (const at of [100, 200, 300, 400]) store.compact(at)
  const resume = rig.stallScan()
  const hash = store.hashKv(0)
  const swept = [500, 600, 700].map((at) => store.compact(at).swept)
  await rig.clock.advance(1000)
  t.same([rig.passes, store.isCompacting], [2, true], 'the last three wait for the hash')
  resume()
  await rig.finish(Promise.all(swept))
  t.equal(rig.passes, 3)
  matches(t, store.compactionHashes(), [{ hashRevision: 100 }])
  const single = await new Rig().open()
  await history(single)
  await single.finish(single.store.compact(400).swept)
  t.same(await hash, await single.finish(single.store.hashKv(0)), 'the hash that held back the later ones')
  await single.finish(single.store.compact(700).swept)
  t.same(await revisionsOf(rig.rows), await revisionsOf(single.rows))
})

t.test('compactions and hashes never block on cold rows, and give the results of cached ones', async (t) => {
  const results = []
  for (const cacheBytes of [0, 256 * MIB]) {
    const rig = await new Rig().open({ cacheBytes, compactionBatchLimit: 50 })
    const { store } = rig
    await history(rig)
    // More than is read ahead at once.
    rig.put(30, 400_000, 1000)
    await history(rig)
    const { swept } = store.compact(store.revision - 100)
    const during = await rig.finish(Promise.all([store.hashKv(0), store.hashKv(store.revision - 50)]))
    await rig.finish(swept)
    results.push([during, await rig.finish(store.hashKv(0)), store.compactionHashes(), await revisionsOf(rig.rows)])
    t.same([rig.disk.blockingReads, rig.disk.reading, rig.failures], [0, 0, []])
  }
  t.same(results[0], results[1])
})

t.test('a hash takes a turn for each MiB of large values', async (t) => {
  const rig = await new Rig().open()
  rig.put(8, MIB)
  const hash = rig.store.hashKv(0)
  let turns = 0
  while (await rig.clock.turn()) turns++
  t.ok(turns >= 7, `${turns} turns`)
  matches(t, await hash, { kind: 'ok' })
})

t.test('drops a fetched row whose chunk was extended meanwhile', async (t) => {
  const rig = await new Rig().open({ cacheBytes: 2000 })
  rig.put(2, 100)
  await commit(rig.store, rig.rows)
  const cold = await new Rig(rig.rows).open({ cacheBytes: 2000 })
  const { store } = cold
  const resume = cold.stallScan()
  const { swept } = store.compact(store.revision)
  await cold.turn()
  t.equal(cold.disk.reading, 1)
  // The read brings the row into memory, where it grows until the cache has no room for it.
  rangeOf(store, new RangeQuery(key('k0'), undefined))
  cold.put(1, 3000, 2)
  await commit(store, cold.rows)
  t.equal(store.cachedBytes, 0)
  const reads = cold.disk.scans
  resume()
  await cold.finish(swept)
  t.equal(cold.disk.scans, reads + 1, 'it is fetched again')
  t.equal((await revisionsOf(cold.rows)).length, 3)
})

t.test('a missing cold row fails the pass and the hash', async (t) => {
  const rig = await restartedAfter(history)
  await rig.rows.write([{ bucket: 'key', key: revisionKey(2, 0), value: undefined }])
  await rig.finish(t.rejects(rig.store.hashKv(0), /row of chunk 2.0 is missing/))
  await rig.finish(rig.store.compact(500).swept)
  matches(t, rig.failures, [{ name: 'CorruptStore' }])
})

t.test('a missing row among scattered ones fails the pass, and leaves no read in flight', async (t) => {
  const rig = await new Rig().open({ cacheBytes: 0 })
  rig.put(300, 3000)
  for (const i of [0, 100, 200]) rig.put(1, 3000, i)
  await commit(rig.store, rig.rows)
  await rig.rows.write([{ bucket: 'key', key: revisionKey(2, 0), value: undefined }])
  await rig.finish(rig.store.compact(rig.store.revision).swept)
  matches(t, rig.failures, [{ name: 'CorruptStore' }])
  t.same([rig.disk.blockingReads, rig.disk.reading], [0, 0])
})

t.test('closing waits for the rows that a pass or a hash fetches ahead', async (t) => {
  for (const isHash of [false, true]) {
    const rig = await restartedAfter((rig) => rig.put(8, MIB), { compactionBatchLimit: 1 })
    const resume = rig.stallScan(1)
    const { scans } = rig.disk
    void (isHash ? rig.store.hashKv(0) : rig.store.compact(rig.store.revision))
    while (rig.disk.scans < scans + 2) await rig.turn(1)
    let isClosed = false
    const closed = rig.store.close().then(() => (isClosed = true))
    await rig.clock.settle()
    t.notOk(isClosed)
    resume()
    await rig.finish(closed, false)
    t.equal(rig.disk.reading, 0)
  }
})

t.test('a crash at any point of a shared pass over cold rows leaves the same store', async (t) => {
  const rig = await new Rig().open({ cacheBytes: 0, compactionBatchLimit: 200 })
  await history(rig)
  const written = rig.rows.batches.length
  const at = rig.store.revision - 20
  for (const earlier of [50, 300]) rig.store.compact(earlier)
  await rig.finish(rig.store.compact(at).swept)
  const expected = [await rig.finish(rig.store.hashKv(0)), await revisionsOf(rig.rows)]
  t.ok(rig.rows.batches.length > written + 5)
  for (let kept = written + 1; kept < rig.rows.batches.length; kept++) {
    const again = await new Rig(rig.rows.crashed(kept)).open({ cacheBytes: 0 })
    const hash = await again.finish(again.store.hashKv(0))
    await again.finish(again.store.compact(at).swept)
    t.same([hash, await revisionsOf(again.rows)], expected, `after ${kept} batches`)
  }
})

t.test('a pass and a hash are right between the slices of an open transaction', async (t) => {
  const results = []
  for (const isSliced of [true, false]) {
    const rig = await new Rig().open({ cacheBytes: 0, compactionBatchLimit: 20, compactionSleepMs: 0 })
    const { store } = rig
    await history(rig)
    rig.put(3, 10)
    const { swept } = store.compact(store.revision)
    const hash = store.hashKv(0)
    const txn = store.beginWrite()
    for (let i = 0; i < 400; i++) {
      if (i % 3 === 0) txn.put(key(`k${i}`), Buffer.alloc(100), NO_LEASE)
      else txn.deleteKey(key(`k${i}`))
      if (isSliced) await rig.turn()
    }
    t.equal(store.isCompacting, !isSliced)
    txn.end()
    await rig.finish(Promise.all([swept, hash]))
    results.push([await hash, store.compactionHashes(), await rig.finish(store.hashKv(0)), await revisionsOf(rig.rows)])
  }
  t.same(results[0], results[1])
})
