import t from 'tap'
import { dataViewOf, xxHash32 } from './xxhash.js'

const hashOf = (bytes: Uint8Array): number => xxHash32(dataViewOf(bytes), 0, bytes.length) >>> 0

t.test('gives the known hashes', async (t) => {
  const texts = ['', 'a', 'abc', 'Nobody inspects the spammish repetition']
  t.same(
    texts.map((text) => hashOf(Buffer.from(text))),
    [0x02cc5d05, 0x550d7456, 0x32d153ff, 0xe2293b2f],
  )
})

t.test('depends on every bit of its part of a view, and on no other', async (t) => {
  const bytes = Uint8Array.from({ length: 80 }, (_, i) => i * 37)
  const view = dataViewOf(bytes)
  const wrong: string[] = []
  for (let end = 3; end < bytes.length; end++) {
    const before = xxHash32(view, 3, end)
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      const at = bit >> 3
      bytes[at]! ^= 1 << (bit & 7)
      if ((xxHash32(view, 3, end) !== before) !== (at >= 3 && at < end)) wrong.push(`bit ${bit} of ${end} bytes`)
      bytes[at]! ^= 1 << (bit & 7)
    }
  }
  t.same(wrong, [])
})
