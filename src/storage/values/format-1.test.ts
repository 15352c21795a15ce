import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { MalformedFile } from '../leveldb/byte-reader.ts'
import { decodeMetaRows } from './format-1.ts'

t.test('any bytes decode to rows that account for all of them, or are refused', async (t) => {
  const random = seededRandom()
  let decoded = 0
  for (let i = 0; i < 3000; i++) {
    const bytes = Uint8Array.from({ length: random.below(24) }, () => (random.below(6) === 0 ? random.below(4) : 0))
    try {
      const size = decodeMetaRows(bytes).reduce((sum, { key, value }) => sum + 6 + key.length + value.length, 0)
      if (size !== bytes.length) t.fail(bytes.join())
      decoded++
    } catch (error) {
      if (!(error instanceof MalformedFile)) throw error
    }
  }
  t.ok(decoded > 100 && decoded < 2900, `${decoded} decoded`)
})
