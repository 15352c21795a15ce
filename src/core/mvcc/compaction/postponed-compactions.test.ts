import t from 'tap'
import { NO_LEASE, OPEN_END } from '../../../base/index.ts'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { commit, deleteRange, key, MemoryBackend, openStore, sweep, value } from '#support/core/mvcc.ts'
import { ReadPins } from '../read/read-pins.ts'
import type { Store } from '../store.ts'
import { RetainedHistory } from '../watch/retained-history.ts'
import { COMPACTION_POSTPONE_MS, PostponedCompactions } from './postponed-compactions.ts'

t.test('compactions that come during a wait share the next one, which counts from the last', async (t) => {
  const clock = new HandClock()
  const pins = new ReadPins(clock)
  const over: number[] = []
  const postponement = new PostponedCompactions(pins, clock, (revision) => over.push(revision))
  for (const revision of [1, 10, 30]) {
    const pin = pins.pin(revision, { postpones: true, onExpired: () => pins.release(pin) })
  }
  for (const revision of [5, 15, 20]) {
    postponement.add(revision)
    await clock.advance(1000)
  }
  t.equal(clock.timers, 1)
  await clock.advance(COMPACTION_POSTPONE_MS.roomy - 1001)
  t.same(over, [5])
  await clock.advance(1)
  t.same(over, [5, 20])
  postponement.shorten(40)
  postponement.add(40)
  await clock.advance(COMPACTION_POSTPONE_MS.short - 1)
  t.same(over, [5, 20])
  await clock.advance(1)
  t.same([over, clock.timers], [[5, 20, 40], 0])
})

t.test('a store that postpones keeps the history, and has the hashes of one that does not', async (t) => {
  let postponed = 0
  for (const seed of seedsToRun(30)) {
    const random = seededRandom(seed)
    const open = async () => {
      const backend = new MemoryBackend()
      // This clock stands still, so no hold expires.
      const options = { clock: new HandClock({ turns: 'process' }), compactionSleepMs: 0 }
      return { backend, store: await openStore(backend, options) }
    }
    const sides = [await open(), await open()] as const
    const [{ store: plain }, { store, backend }] = sides
    const history = new RetainedHistory(store)
    let hold = history.hold(1, 'client')
    const catchUp = (): void => {
      history.release(hold)
      hold = history.hold(store.revision, 'client')
    }
    const changesFrom = (from: number): number => {
      const changes = store.history(from, store.revision).next(10_000)
      return new Set((changes as { main: number }[] | undefined)?.map(({ main }) => main)).size
    }
    const hashes = async (each: Store): Promise<unknown[]> => [
      each.compactionHashes(),
      await each.hashKv(0),
      await each.hashKv(Math.max(1, each.compactRevision)),
    ]
    for (let step = 0; step < 60; step++) {
      const [dice, name] = [random.below(100), key(`k${random.below(4)}`)]
      if (dice < 65) {
        for (const side of sides) {
          const txn = side.store.beginWrite()
          // Without a live key, hashes follow another rule. A put behind a deletion may be a lost one.
          if (dice < 20) deleteRange(txn, key('k'), OPEN_END)
          if (dice >= 15) txn.put(name, value(`${step}`), NO_LEASE)
          txn.end()
        }
      } else if (dice < 72) catchUp()
      else {
        const at = store.revision - random.below(3)
        await sweep(plain, sides[0].backend, plain.compact(at).swept)
        const { swept } = store.compact(at)
        // The pass of this compaction then comes before a postponed one.
        if (dice < 78) catchUp()
        await sweep(store, backend, swept)
        if (store.isCompacting) postponed++
        const restarted = await openStore(backend.crashed(Infinity))
        const found = [await hashes(store), await restarted.hashKv(0), changesFrom(hold.revision + 1)]
        const wanted = [await hashes(plain), await plain.hashKv(0), store.revision - hold.revision]
        if (JSON.stringify(found) !== JSON.stringify(wanted)) t.same(found, wanted, `seed ${seed}, step ${step}`)
        await restarted.close()
      }
    }
    history.release(hold)
    for (const side of sides) await sweep(side.store, side.backend, side.store.defragment())
    await commit(store, backend)
    t.same([store.indexedKeys, store.counts.compactedRevisions], [plain.indexedKeys, plain.counts.compactedRevisions])
    for (const side of sides) await side.store.close()
  }
  if (hasFixedSeeds()) t.ok(postponed > 100, `${postponed} compactions were postponed`)
})
