import t from 'tap'
import { seededRandom } from '#support/base.js'
import type { StoredObject, WitnessStore } from '../../env/index.js'
import { honoursConditions } from './store-check.js'

/** A store that heeds only some conditions, and like MinIO takes any ETag for a missing object. */
function storeThat(heeds: { tag: boolean; absence: boolean }, constantTag?: string): WitnessStore {
  let object: StoredObject | undefined
  return {
    url: 's3://b/p',
    read: async () => object,
    swap: async (_, tag, bytes) => {
      if (object !== undefined && object.tag !== tag && (tag === undefined ? heeds.absence : heeds.tag)) return false
      object = { bytes, tag: constantTag ?? String(bytes), ageMs: 0 }
      return true
    },
  }
}

t.test('a store must heed both kinds of condition, also at a second start', async (t) => {
  const [random, { signal }] = [seededRandom(1), new AbortController()]
  for (const tag of [true, false]) {
    for (const absence of [true, false]) {
      const store = storeThat({ tag, absence })
      for (const start of [1, 2])
        t.equal(await honoursConditions(store, 'probe', random, signal), tag && absence, `${tag} ${absence} ${start}`)
    }
  }
  const unchanging = storeThat({ tag: true, absence: true }, '"1"')
  t.equal(await honoursConditions(unchanging, 'probe', random, signal), false, 'ETags that never change')
})
