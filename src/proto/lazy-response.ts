// Responses of the KV service whose pairs are not in memory. A source of pairs is attached to the message in place of
// `kvs`, `prevKvs` or `prevKv`, at any depth of a transaction. The generated codecs do not see it: `lazyCodec` does.

import { EMPTY_BYTES, putVarint, varintSize } from '../base/index.js'
import {
  closeSource,
  type Codec,
  joinParts,
  type MessageParts,
  type MessageSource,
  type Produced,
  sizeOfParts,
} from '../env/index.js'
import * as pb from './generated/etcdserverpb.js'

/** Whole pairs of one field, each with its tag and length. */
export interface PairSource extends MessageSource {
  readonly count: number
  /** Key of the last pair, for a range in key order that has more. */
  readonly lastKey?: Uint8Array | undefined
  /**
   * Instead of `blocks`, yields the pairs as sources in memory, each of one pair or of up to `bytesMax`. This source
   * must still be closed. Absent from such batches.
   */
  batches?(bytesMax: number): Produced<PairSource>
}

export type PairResponse = pb.RangeResponse | pb.DeleteRangeResponse | pb.PutResponse
export type KvResponse = PairResponse | pb.TxnResponse | pb.RangeStreamResponse

const PAIRS = Symbol('lazy pairs')
interface Holder {
  [PAIRS]?: PairSource
}

/** Tags of fields with a length. */
const FIELD_1 = 0x0a
const FIELD_2 = 0x12
const FIELD_3 = 0x1a
const FIELD_4 = 0x22

/** Returns the tag of the field that has the pairs. */
export const pairTagOf = (response: PairResponse): number =>
  response instanceof pb.DeleteRangeResponse ? FIELD_3 : FIELD_2

/** From now on `response` must be sent, or closed by `closeResponse`. */
export function attachPairs(response: PairResponse, pairs: PairSource): void {
  ;(response as Holder)[PAIRS] = pairs
}

export const lazyPairsOf = (response: PairResponse): PairSource | undefined => (response as Holder)[PAIRS]

export const pairCount = (response: pb.RangeResponse): number => lazyPairsOf(response)?.count ?? response.kvs.length

/** Releases the lazy pairs of a response that is not sent. Takes any response. */
export function closeResponse(response: object | undefined): void {
  if (response instanceof pb.TxnResponse) for (const op of response.responses) closeResponse(responseOf(op))
  else closeSource((response as Holder | undefined)?.[PAIRS])
}

/** Adds `source` to a generated codec. */
export const lazyCodec = <T extends KvResponse>(codec: Codec<T>): Codec<T> => ({
  decode: (bytes, start, end) => codec.decode(bytes, start, end),
  encode: (message) => codec.encode(message),
  source: (message) => (isLazy(message) ? joinParts(partsOf(message)) : undefined),
})

function isLazy(response: KvResponse | undefined): boolean {
  if (response instanceof pb.TxnResponse) return response.responses.some(isLazyOp)
  if (response instanceof pb.RangeStreamResponse) return isLazy(response.rangeResponse)
  return response !== undefined && lazyPairsOf(response) !== undefined
}

const isLazyOp = (op: pb.ResponseOp): boolean => isLazy(responseOf(op))

const responseOf = (op: pb.ResponseOp): PairResponse | pb.TxnResponse | undefined =>
  op.responseRange ?? op.responsePut ?? op.responseDeleteRange ?? op.responseTxn

/** Returns the size of the encoded response, without touching its lazy pairs. */
export const encodedSize = (response: KvResponse): number => sizeOfParts(partsOf(response))

/** Encodes all of a response but its lazy pairs. */
function partsOf(response: KvResponse): MessageParts {
  if (response instanceof pb.RangeStreamResponse)
    return response.rangeResponse === undefined ? [] : field(FIELD_1, partsOf(response.rangeResponse))
  if (response instanceof pb.TxnResponse) {
    const { header, succeeded, responses } = response
    const head = pb.TxnResponseCodec.encode(Object.assign(new pb.TxnResponse(), { header, succeeded }))
    const parts: MessageParts[number][] = [head]
    for (const op of responses) for (const part of field(FIELD_3, opParts(op))) parts.push(part)
    return parts
  }
  const pairs = lazyPairsOf(response) ?? EMPTY_BYTES
  if (response instanceof pb.PutResponse) return [pb.PutResponseCodec.encode(response), pairs]
  if (response instanceof pb.DeleteRangeResponse) return [pb.DeleteRangeResponseCodec.encode(response), pairs]
  const { header, kvs, more, count } = response
  const encode = (fields: Partial<pb.RangeResponse>): Uint8Array =>
    pb.RangeResponseCodec.encode(Object.assign(new pb.RangeResponse(), fields))
  return [encode({ header, kvs }), pairs, encode({ more, count })]
}

function opParts(op: pb.ResponseOp): MessageParts {
  if (op.responseRange !== undefined) return field(FIELD_1, partsOf(op.responseRange))
  if (op.responsePut !== undefined) return field(FIELD_2, partsOf(op.responsePut))
  if (op.responseDeleteRange !== undefined) return field(FIELD_3, partsOf(op.responseDeleteRange))
  return op.responseTxn === undefined ? [] : field(FIELD_4, partsOf(op.responseTxn))
}

function field(tag: number, parts: MessageParts): MessageParts {
  const sizeBytes = sizeOfParts(parts)
  const head = Buffer.allocUnsafe(1 + varintSize(sizeBytes))
  head[0] = tag
  putVarint(head, 1, sizeBytes)
  return [head, ...parts]
}
