import t from 'tap'
import { BlockPool, type LentBytes, NO_LEASE, keyOf } from '../base/index.js'
import { seededRandom } from '../base/testing.js'
import * as etcdserverpb from './generated/etcdserverpb.js'
import { encodeKeyValue } from './key-value.js'
import { PairBlocks, RangeAnswer, RangeAnswerCodec, RangeStreamAnswerCodec, pairCount } from './range-answer.js'

const pair = (i: number, valueBytes: number): Uint8Array =>
  encodeKeyValue(keyOf(Buffer.from(`key-${i}`)), i + 1, i + 2, 1, Buffer.alloc(valueBytes, i), NO_LEASE)

function answerOf(pairs: readonly Uint8Array[], expected = pairs.length): RangeAnswer {
  const blocks = new PairBlocks(expected)
  for (const [i, bytes] of pairs.entries()) {
    // Some pairs are a part of a larger buffer, as in a row.
    if (i % 2 === 0) blocks.add(bytes, 0, bytes.length)
    else blocks.add(Buffer.concat([Buffer.alloc(7, 255), bytes, Buffer.alloc(3, 255)]), 7, 7 + bytes.length)
  }
  const answer = new RangeAnswer(blocks)
  answer.header = new etcdserverpb.ResponseHeader()
  answer.header.revision = 77
  answer.more = pairs.length % 2 === 1
  answer.count = pairs.length + 5
  return answer
}

function plainOf(pairs: readonly Uint8Array[]): etcdserverpb.RangeResponse {
  const plain = new etcdserverpb.RangeResponse()
  const { header, more, count } = answerOf(pairs)
  plain.header = header
  plain.more = more
  plain.count = count
  plain.kvs = [...pairs]
  return plain
}

const LISTS: readonly [name: string, sizes: readonly number[]][] = [
  ['none', []],
  ['one', [10]],
  ['an empty value', [0]],
  ['lengths around those of varints', [100, 126, 127, 128, 129, 16_000, 16_383, 16_384, 16_385]],
  ['many small ones', new Array<number>(5000).fill(40)],
  ['much larger ones than before', [...new Array<number>(300).fill(10), 3_000_000, 10, 2_500_000]],
  ['of objects', new Array<number>(400).fill(7500)],
]

t.test('a response in blocks has the same bytes as a plain one', async (t) => {
  for (const [name, sizes] of LISTS) {
    const pairs = sizes.map((valueBytes, i) => pair(i, valueBytes))
    const expected = etcdserverpb.RangeResponseCodec.encode(plainOf(pairs))
    // The expected number of pairs may be wrong.
    for (const guess of [0, 1, pairs.length, 10 * pairs.length]) {
      const answer = answerOf(pairs, guess)
      t.ok(Buffer.from(RangeAnswerCodec.encode(answer)).equals(expected), `${name}, ${guess} expected`)
      t.equal(RangeAnswerCodec.encodedSize(answer), expected.length)
      const pieces = RangeAnswerCodec.pieces(answer)
      if (pieces !== undefined) t.ok(Buffer.concat(pieces).equals(expected), `${name} in pieces`)
      t.equal(pieces !== undefined, answer.pairs.sizeBytes > 16_384, 'only large ones come in pieces')
      t.equal(pairCount(answer), pairs.length)
    }
    t.equal(pairCount(plainOf(pairs)), pairs.length)
    t.equal(RangeAnswerCodec.encodedSize(plainOf(pairs)), expected.length)
    t.ok(Buffer.from(RangeAnswerCodec.encode(plainOf(pairs))).equals(expected))
    t.equal(RangeAnswerCodec.pieces(plainOf(pairs)), undefined)
  }
})

t.test('this also holds inside the messages of RangeStream', async (t) => {
  for (const [name, sizes] of LISTS) {
    const pairs = sizes.map((valueBytes, i) => pair(i, valueBytes))
    const plain = new etcdserverpb.RangeStreamResponse()
    plain.rangeResponse = plainOf(pairs)
    const expected = etcdserverpb.RangeStreamResponseCodec.encode(plain)
    const message = new etcdserverpb.RangeStreamResponse()
    message.rangeResponse = answerOf(pairs)
    t.ok(Buffer.concat(RangeStreamAnswerCodec.pieces(message)!).equals(expected), name)
    t.ok(Buffer.from(RangeStreamAnswerCodec.encode(message)).equals(expected))
    t.equal(RangeStreamAnswerCodec.encodedSize(message), expected.length)
    t.equal(RangeStreamAnswerCodec.encodedSize(plain), expected.length)
    t.ok(Buffer.from(RangeStreamAnswerCodec.encode(plain)).equals(expected))
    t.equal(RangeStreamAnswerCodec.decode(expected).rangeResponse?.kvs.length, pairs.length)
  }
})

t.test('a block is used again only after all of its pieces were sent', async (t) => {
  const pool = new BlockPool()
  const piecesOf = (fill: number): readonly LentBytes[] => {
    const blocks = new PairBlocks(1000, false, pool)
    for (let i = 0; i < 1000; i++) {
      // Pairs with memory of their own are not copied, and cut a block into many pieces.
      const bytes = new Uint8Array(pair(fill, 10_000))
      blocks.add(bytes, 0, bytes.length, i % 7 > 0)
    }
    blocks.take()
    return blocks.take()
  }
  const first = piecesOf(1)
  const expected = Buffer.concat(first)
  const memory = new Set(first.map(({ buffer }) => buffer))
  const sent: Buffer[] = []
  let reused = 0
  for (const [i, piece] of first.entries()) {
    sent.push(Buffer.from(piece))
    piece.release?.()
    piece.release?.()
    if (i % 20 === 0)
      reused += new Set(
        piecesOf(2)
          .map(({ buffer }) => buffer)
          .filter((one) => memory.has(one)),
      ).size
  }
  t.ok(Buffer.concat(sent).equals(expected))
  t.ok(reused >= 6 && reused <= 9, `${reused} blocks were used again, each once`)
})

t.test('returns the key of the last pair', async (t) => {
  const blocks = new PairBlocks(3, true)
  for (const [i, size] of [10, 20_000, 5].entries()) blocks.add(pair(i, size), 0, pair(i, size).length)
  t.equal(Buffer.from(blocks.lastKey()).toString(), 'key-2')
  t.equal(blocks.count, 3)
})

t.test('splitting a response keeps its pairs, in messages of about the given size', async (t) => {
  const next = seededRandom().fraction
  const mixed = Array.from({ length: 500 }, () => Math.floor(next() ** 6 * 40_000))
  for (const [name, sizes] of [...LISTS, ['mixed', mixed] as const]) {
    const pairs = sizes.map((valueBytes, i) => pair(i, valueBytes))
    for (const partBytes of [1, 1000, 100_000, 1e9]) {
      const parts: Buffer[][] = []
      for (const part of answerOf(pairs).pairs.split(partBytes)) {
        const { count, sizeBytes } = part
        const { kvs } = RangeAnswerCodec.decode(RangeAnswerCodec.encode(new RangeAnswer(part)))
        t.equal(kvs.length, count)
        const largest = Math.max(0, ...kvs.map((kv) => kv.length + 6))
        t.ok(sizeBytes < partBytes + largest, `${name}: ${sizeBytes} bytes in a part of ${partBytes}`)
        parts.push(kvs.map((kv) => Buffer.from(kv)))
      }
      t.ok(Buffer.concat(parts.flat()).equals(Buffer.concat(pairs)), `${name} in ${parts.length} parts`)
      t.ok(parts.every((part) => part.length > 0) || pairs.length === 0, 'no part is empty')
    }
  }
})
