import t from 'tap'
import { KeyIndex } from '../keys/key-index.js'
import { Survivors } from './survivors.js'
import { key } from '#support/core/mvcc.js'

t.test('searches the history of a key once, however many revisions it has', async (t) => {
  const index = new KeyIndex()
  for (let main = 1; main <= 20_000; main++) index.put(key('hot'), main, 0)
  const { chains } = index.records
  const newestAt = chains.newestAt.bind(chains)
  let searches = 0
  chains.newestAt = (...args) => {
    searches++
    return newestAt(...args)
  }
  const survivors = new Survivors(5000)
  const kept = []
  for (let main = 1; main <= 5000; main++) if (survivors.has(index.get(key('hot'))!, main, 0)) kept.push(main)
  t.same(kept, [5000])
  t.equal(searches, 1)
})
