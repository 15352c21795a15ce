// Describes responses in log lines by count and size.

import { type KvResponse, encodedSize, etcdserverpb, pairCount, requestKindOf } from '../../proto/index.ts'

const { DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse } = etcdserverpb
const KV_RESPONSES = [RangeResponse, PutResponse, DeleteRangeResponse, TxnResponse]

/**
 * Returns the encoded size of a KV response, or of another one if the kind of `request` has `codecs`; otherwise 0. This
 * encodes everything but lazily read pairs, so use it only for slow requests.
 */
export function responseBytes(response: object, request: object = {}): number {
  if (KV_RESPONSES.some((type) => response instanceof type)) return encodedSize(response as KvResponse)
  return requestKindOf(request).codecs?.response.encode(response as never).length ?? 0
}

export const requestBytes = (request: object): number =>
  requestKindOf(request).codecs?.request.encode(request).length ?? 0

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
