// `-w protobuf`: responses as they are on the wire.

import { etcdserverpb as pb, messageOf } from '../../../../proto/index.js'
import type { Headed, Printer, Reply } from './result.js'

const message = <Response>({ response, codec }: Reply<Response>): Uint8Array => codec.encode(response)

/** Of the responses about leases, etcdctl prints only the header. */
const header = ({ response }: { response: Headed }): Uint8Array =>
  pb.ResponseHeaderCodec.encode(response.header ?? new pb.ResponseHeader())

export const protobuf: Printer = {
  get: message,
  put: message,
  del: message,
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
