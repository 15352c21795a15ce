import t from 'tap'
import type { Key } from '../../../base/index.ts'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import type { PrefixMeter } from './prefix-meters.ts'
import { RandomHistory } from '#support/core/mvcc/histories.ts'
import { commit, openStore } from '#support/core/mvcc.ts'

t.test('meters equal a naive sum, whenever writes, new prefixes and snapshots come', async (t) => {
  let writesAmidCounts = 0
  for (const seed of seedsToRun(4)) {
    const random = seededRandom(seed)
    const history = await RandomHistory.open(random)
    for (let i = 0; i < 1500; i++) history.write()
    // Every step uses up a slice, so that a count lasts several turns.
    const clock = new HandClock()
    let nowMs = 0
    clock.monotonicMs = () => (nowMs += 10)
    const copy = async () => {
      await commit(history.store, history.backend)
      let isOpen = false
      const opening = openStore(history.backend, { clock }).finally(() => (isOpen = true))
      while (!isOpen) await clock.turn()
      return opening
    }
    const store = (history.store = await copy())
    let meters: readonly PrefixMeter[] = []
    const isCounted = (): boolean => meters.every(({ uncounted, end }) => uncounted === end)
    for (let round = 0; round < 8; round++) {
      if (round === 0 || random.chance(70)) {
        const kept = meters.filter(() => random.chance(50)).map(({ prefix }) => prefix)
        const prefixes: Key[] = [...kept, ...Array.from({ length: 4 }, () => history.text(0, 2))]
        meters = [...store.meterPrefixes(prefixes).values()]
      } else void store.adopt(await copy())
      for (let turns = 0; turns < 20 || !isCounted(); turns++) {
        if (!isCounted()) writesAmidCounts++
        history.write()
        // A large transaction stays open across turns.
        const txn = store.beginWrite()
        history.put(txn, history.text(1, 4))
        await clock.turn()
        txn.end()
      }
      const expected = meters.map(({ prefix }) => {
        const live = history.live.filter(({ key }) => key.startsWith(prefix))
        return [prefix, live.length, live.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)]
      })
      t.strictSame(
        meters.map(({ prefix, keys, bytes }) => [prefix, keys, bytes]),
        expected,
        `SEED=${seed}, round ${round}`,
      )
    }
  }
  if (hasFixedSeeds()) t.ok(writesAmidCounts > 50, `${writesAmidCounts} writes amid counts`)
})
