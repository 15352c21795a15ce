import t from 'tap'
import { areTexts, isHexId, parseFields } from './json-fields.ts'

t.test('only the whole JSON of an object has fields', async (t) => {
  const json = '{"id":"a1","urls":["x"]}'
  t.strictSame(parseFields(json), { id: 'a1', urls: ['x'] })
  const cut = Array.from(json, (_, length) => json.slice(0, length))
  for (const text of ['null', '7', '"text"', `${json}x`, ...cut]) t.strictSame(parseFields(text), {}, text)
})

t.test('checks IDs and lists of texts', async (t) => {
  t.strictSame(['0', 'f'.repeat(16), '', 'f'.repeat(17), 'F', '1\n', 1].filter(isHexId), ['0', 'f'.repeat(16)])
  t.strictSame([[], ['a'], ['a', 1], 'a', null].filter(areTexts), [[], ['a']])
})
