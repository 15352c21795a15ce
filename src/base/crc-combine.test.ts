import { crc32c } from '@node-rs/crc32'
import t from 'tap'
import { combineCrc } from './crc-combine.ts'
import { seededRandom } from '#support/base.ts'

t.test('equals the CRC of the joined bytes, for each byte of the length', async (t) => {
  const random = seededRandom()
  const bytes = Buffer.alloc(2 ** 24 + 300, random.bytes(1001))
  for (const length of [0, 1, 255, 256, 257, 65_535, 65_536, random.below(2 ** 20), bytes.length]) {
    const second = bytes.subarray(0, length)
    for (const first of [0, 2 ** 32 - 1, crc32c(random.bytes(9))])
      t.equal(combineCrc(first, crc32c(second), length), crc32c(second, first), `${length} bytes after ${first}`)
  }
})
