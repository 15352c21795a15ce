// Describes responses in log lines by count and size.

import type { Codec } from '../../env/index.js'
import { encodedSize, etcdserverpb, type KvResponse, pairCount } from '../../proto/index.js'

const { DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse } = etcdserverpb
const KV_RESPONSES = [RangeResponse, PutResponse, DeleteRangeResponse, TxnResponse]

const CODECS: readonly [new () => object, Codec<never>][] = [
  [etcdserverpb.CompactionResponse, etcdserverpb.CompactionResponseCodec as Codec<never>],
  [etcdserverpb.LeaseGrantResponse, etcdserverpb.LeaseGrantResponseCodec as Codec<never>],
  [etcdserverpb.LeaseRevokeResponse, etcdserverpb.LeaseRevokeResponseCodec as Codec<never>],
  [etcdserverpb.LeaseCheckpointResponse, etcdserverpb.LeaseCheckpointResponseCodec as Codec<never>],
  [etcdserverpb.AlarmResponse, etcdserverpb.AlarmResponseCodec as Codec<never>],
]

/**
 * Encoded size of a response of the KV, lease or alarm calls; 0 for any other. It encodes the response but for
 * its lazy pairs, so it is only
 * for slow requests.
 */
export function responseBytes(response: object): number {
  if (KV_RESPONSES.some((type) => response instanceof type)) return encodedSize(response as KvResponse)
  const codec = CODECS.find(([type]) => response instanceof type)?.[1]
  return codec === undefined ? 0 : codec.encode(response as never).length
}

/** Text of a read's response, as etcd logs it. */
export function readResponseText(response: object): string {
  if (response instanceof etcdserverpb.RangeResponse) {
    return `range_response_count:${pairCount(response)} size:${responseBytes(response)}`
  }
  if (!(response instanceof etcdserverpb.TxnResponse)) return ''
  const counts = response.responses.map(
    ({ responseRange }) => `range_response_count:${responseRange === undefined ? 0 : pairCount(responseRange)}`,
  )
  return `responses:<${counts.join(' ')}> size:${responseBytes(response)}`
}
