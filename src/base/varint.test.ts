import t from 'tap'
import { putVarint, readVarint, varintSize } from './varint.ts'

t.test('a number takes the bytes that it needs, and no others are touched', async (t) => {
  const edges = Array.from({ length: 7 }, (_, i) => 2 ** (7 * (i + 1)))
  const values = [0, 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER, ...edges.flatMap((n) => [n - 1, n])]
  for (const value of values) {
    const bytes = new Uint8Array(12).fill(0xee)
    const end = putVarint(bytes, 2, value)
    t.equal(end - 2, varintSize(value), `size of ${value}`)
    const written = [...bytes.subarray(2, end)]
    t.ok(
      written.every((byte, i) => byte >= 128 === i < written.length - 1),
      `only the last byte of ${value} ends it`,
    )
    t.equal(Number(written.reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 127), 0n)), value)
    t.same([bytes[1], bytes[end]], [0xee, 0xee])
    t.strictSame(readVarint(bytes, 2, end, end - 2), { value, bytes: end - 2 })
    t.equal(readVarint(bytes, 2, end - 1, 8), 'short')
    t.equal(readVarint(bytes, 2, end, end - 3), undefined)
  }
})
