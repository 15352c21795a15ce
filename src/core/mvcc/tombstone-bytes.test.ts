import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { RandomHistory } from '#support/core/mvcc/histories.ts'
import { commit, openStore } from '#support/core/mvcc.ts'
import { FIRST_KEY, OPEN_END } from './keys/key-index.ts'
import { runStepsToEnd } from './slices.ts'

t.test('the size of all tombstones equals a naive sum, also after a restart', async (t) => {
  for (const seed of seedsToRun(3)) {
    const history = await RandomHistory.open(seededRandom(seed))
    const naive = (): number => history.live.reduce((sum, { key }) => sum + key.length + 25, 0)
    await commit(history.store, history.backend)
    let peak = 0
    for (let i = 0; i < 1500; i++) {
      history.write()
      if (i % 100 === 0) peak = Math.max(peak, naive())
    }
    t.ok(history.store.tombstoneBytes >= peak, 'deletions count once they are written')
    await commit(history.store, history.backend)
    for (const store of [history.store, await openStore(history.backend)]) {
      let walked = 0
      runStepsToEnd(store.tombstoneSteps(FIRST_KEY, OPEN_END, (bytes) => (walked += bytes)))
      t.same([store.tombstoneBytes, walked], [naive(), naive()], `SEED=${seed}`)
    }
  }
})
