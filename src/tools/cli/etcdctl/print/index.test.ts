import t from 'tap'
import { etcdserverpb as pb, messageOf, mvccpb } from '../../../../proto/index.ts'
import { chunksOf, printerOf } from './index.ts'
import type { PrinterOutput } from './result.ts'

const { methods } = pb.KVService
const OPTIONS = { isHex: false, isEscaped: false }
const VALUE_BYTES = 100_000
const pair = mvccpb.KeyValueCodec.encode(
  messageOf(mvccpb.KeyValue, { key: Buffer.from('k'), value: Buffer.alloc(VALUE_BYTES, 'x') }),
)

t.test('pairs are converted while they are written, in every format', async (t) => {
  // 100 GB, which fit neither a string nor a buffer.
  const kvs = new Array<Uint8Array>(1_000_000).fill(pair)
  const range = messageOf(pb.RangeResponse, { kvs })
  const deleted = messageOf(pb.DeleteRangeResponse, { prevKvs: kvs })
  const txn = messageOf(pb.TxnResponse, { responses: [messageOf(pb.ResponseOp, { responseRange: range })] })
  const isStreamed = (printed: PrinterOutput): boolean => {
    const [first, second] = chunksOf(printed)
    return [first, second].every((chunk) => chunk !== undefined && chunk.length < 3 * VALUE_BYTES)
  }
  for (const format of ['simple', 'json', 'fields', 'protobuf']) {
    t.ok(isStreamed(printerOf(format, 'get')({ response: range, codec: methods.range.response }, OPTIONS)), format)
    t.ok(isStreamed(printerOf(format, 'del')({ response: deleted, codec: methods.deleteRange.response }, OPTIONS)))
    if (format !== 'protobuf')
      t.ok(isStreamed(printerOf(format, 'txn')({ response: txn, codec: methods.txn.response }, OPTIONS)))
  }
})

t.test('the chunks of protobuf are the encoding of the whole response', async (t) => {
  const header = messageOf(pb.ResponseHeader, { revision: 7 })
  const response = messageOf(pb.RangeResponse, { header, kvs: [pair, pair], more: true, count: 3 })
  const codec = methods.range.response
  const chunks = [...chunksOf(printerOf('protobuf', 'get')({ response, codec }, OPTIONS))]
  t.ok(Buffer.concat(chunks).equals(codec.encode(response)))
})

t.test('a short result is one write', async (t) => {
  t.strictSame([...chunksOf(['a', Buffer.from('b'), ''])].map(String), ['a\nb\n\n'])
})
