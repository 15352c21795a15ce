import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { bytesOf, toKeyRange, utf8Text } from './data.ts'

t.test('a prefix covers exactly the keys that start with it', async (t) => {
  const { below } = seededRandom()
  const bytes = (): Uint8Array => Uint8Array.from({ length: below(4) }, () => [0, 1, 97, 254, 255][below(5)]!)
  const isEnd = (end: Uint8Array): boolean => end.length === 1 && end[0] === 0
  const wrong: string[] = []
  for (let round = 0; round < 20_000; round++) {
    const [prefix, key] = [bytes(), bytes()]
    // Keys cannot be empty.
    if (key.length === 0) continue
    const { key: from, rangeEnd } = toKeyRange(prefix)
    const isIn = Buffer.compare(key, from) >= 0 && (isEnd(rangeEnd) || Buffer.compare(key, rangeEnd) < 0)
    const begins = Buffer.from(key).subarray(0, prefix.length).equals(prefix)
    if (isIn !== begins) wrong.push(`[${String(prefix)}] and [${String(key)}]`)
  }
  t.same(wrong, [])
})

t.test('ranges have one or two ends', async (t) => {
  const text = (keys: Parameters<typeof toKeyRange>[0]) => Object.values(toKeyRange(keys)).map(utf8Text)
  t.same(text({ from: 'a', to: 'c' }), ['a', 'c'])
  t.same(text({ from: 'a' }), ['a', '\0'])
  t.same(text({ from: '' }), ['\0', '\0'])
})

t.test('copies bytes and refuses values of other types', async (t) => {
  const mine = Uint8Array.of(1)
  const taken = bytesOf(mine)
  mine[0] = 2
  t.same(taken, Uint8Array.of(1))
  t.throws(() => bytesOf(1 as unknown as string), TypeError)
})

t.test('a range with another name for its end is refused, unless it has `to` too', async (t) => {
  for (const name of ['end', 'rangeEnd', 'range_end']) {
    t.throws(() => toKeyRange({ from: 'a', [name]: 'b' }), /a range is \{ from, to \}/)
    t.equal(utf8Text(toKeyRange({ from: 'a', to: 'c', [name]: 'b' }).rangeEnd), 'c')
  }
})
