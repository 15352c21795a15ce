import t from 'tap'
import { HeaderBlockCache } from './block-cache.ts'

t.test('a cached header block outlives its read', async (t) => {
  const cache = new HeaderBlockCache<string>()
  const read = Buffer.from('one')
  cache.add(0, read, 0, 3, 'first')
  read.write('two')
  t.same([cache.get(0, read, 0, 3), cache.get(0, Buffer.from('one'), 0, 3)], [undefined, 'first'])
})
