import t from 'tap'
import { seededRandom } from '../base/testing.js'
import { NO_LEASE } from '../base/index.js'
import { OPEN_END } from './key-index.js'
import { type RangeOutcome, RangeQuery } from './range.js'
import { key, MemoryBackend, openStore, value } from './testing.js'
import { Model } from './testing-model.js'

t.test('a read with a sub limit sees the state in the middle of a past transaction', async (t) => {
  const random = seededRandom(1)
  const store = await openStore(new MemoryBackend())
  const model = new Model()
  const anyKey = () => key(`k${random.below(6)}`)
  const cases: [RangeQuery, RangeOutcome][] = []
  for (let main = 2; main < 60; main++) {
    const txn = store.beginWrite()
    model.revision = main
    for (let sub = 0; sub < 5; sub++) {
      const query = new RangeQuery(anyKey(), random.below(3) === 0 ? undefined : OPEN_END)
      Object.assign(query, { revision: main, limit: random.below(3), countOnly: random.below(4) === 0, subLimit: sub })
      cases.push([query, model.range(query, main, 59)])
      const name = anyKey()
      if (random.below(2) === 0 && txn.deleteKey(name)) {
        model.delete(main, sub, name)
      } else {
        txn.put(name, value(`${main}.${sub}`), NO_LEASE)
        model.put(main, sub, name, value(`${main}.${sub}`), NO_LEASE)
      }
    }
    txn.end()
  }
  const plain = (outcome: RangeOutcome) =>
    outcome.kind === 'ok' && { ...outcome, kvs: outcome.kvs.map((kv) => Buffer.from(kv).toString('hex')) }
  for (const [query, expected] of cases)
    t.strictSame(plain(await new Promise((done) => store.range(query, done))), plain(expected))
  await store.close()
})
