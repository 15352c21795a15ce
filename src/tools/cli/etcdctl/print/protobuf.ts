// `-w protobuf`: responses as they are on the wire.

import { etcdserverpb as pb, messageOf } from '../../../../proto/index.ts'
import type { HasResponseHeader, Printer, Reply } from './result.ts'

const message = <Response>({ response, codec }: Reply<Response>): Uint8Array => codec.encode(response)

/** Of the responses about leases, etcdctl prints only the header. */
const header = ({ response }: { response: HasResponseHeader }): Uint8Array =>
  pb.ResponseHeaderCodec.encode(response.header ?? new pb.ResponseHeader())

// Concatenated protobuf messages decode as one. So a large response is encoded one KeyValue at a time, in field order.

function* got({ response: { header, kvs, more, count }, codec }: Reply<pb.RangeResponse>): Generator<Uint8Array> {
  yield codec.encode(messageOf(pb.RangeResponse, { header }))
  for (const kv of kvs) yield codec.encode(messageOf(pb.RangeResponse, { kvs: [kv] }))
  yield codec.encode(messageOf(pb.RangeResponse, { more, count }))
}

function* deleted({ response, codec }: Reply<pb.DeleteRangeResponse>): Generator<Uint8Array> {
  yield codec.encode(messageOf(pb.DeleteRangeResponse, { header: response.header, deleted: response.deleted }))
  for (const kv of response.prevKvs) yield codec.encode(messageOf(pb.DeleteRangeResponse, { prevKvs: [kv] }))
}

export const protobuf: Printer = {
  get: (reply) => ({ pieces: got(reply) }),
  put: message,
  del: (reply) => ({ pieces: deleted(reply) }),
  txn: message,
  members: message,
  alarms: message,
  role: message,
  roles: message,
  change: message,
  notice: message,
  watch: ({ response: { header, events, compactRevision, canceled }, codec }) =>
    codec.encode(messageOf(pb.WatchResponse, { header, events, compactRevision, canceled })),
  grant: header,
  keepAlive: header,
  timeToLive: header,
  leases: header,
}
