// The results that commands pass to a printer. Strings may carry bytes that are not UTF-8 (see `decodeLosslessText`),
// so any key is printed unchanged.

import type { Codec } from '../../../../env/index.ts'
import { type etcdserverpb as pb, mvccpb } from '../../../../proto/index.ts'

/** A response with its encoder. */
export interface Reply<Response> {
  readonly response: Response
  readonly codec: Pick<Codec<Response>, 'encode'>
}

export interface HasResponseHeader {
  readonly header: pb.ResponseHeader | undefined
}

export interface EndpointHealthRow {
  readonly endpoint: string
  readonly took: string
  /** Empty for a healthy member. */
  readonly error: string
}

export interface EndpointResponse<Response> {
  readonly endpoint: string
  readonly response: Response
}

/** A response, with the lines that `-w simple` prints for it. */
type Told = Reply<HasResponseHeader> & { readonly lines: readonly string[] }

export interface PrintableResults {
  get: Reply<pb.RangeResponse> & { readonly isValueOnly?: boolean }
  put: Reply<pb.PutResponse>
  del: Reply<pb.DeleteRangeResponse>
  txn: Reply<pb.TxnResponse>
  watch: Reply<pb.WatchResponse>
  grant: Reply<pb.LeaseGrantResponse>
  keepAlive: Reply<pb.LeaseKeepAliveResponse>
  timeToLive: Reply<pb.LeaseTimeToLiveResponse> & { readonly withKeys: boolean }
  leases: Reply<pb.LeaseLeasesResponse>
  members: Reply<pb.MemberListResponse>
  alarms: Reply<pb.AlarmResponse>
  role: Reply<pb.AuthRoleGetResponse> & { readonly name: string }
  roles: Reply<pb.AuthRoleListResponse>
  /** Confirmation of a change. `-w fields` prints its header. */
  change: Told
  /** Like `change`, but not available with `-w protobuf`. */
  revoke: Told
  /** Like `change`, but not available with `-w fields`. */
  notice: Told
  health: readonly EndpointHealthRow[]
  status: readonly EndpointResponse<pb.StatusResponse>[]
  hashes: readonly EndpointResponse<pb.HashKVResponse>[]
}

export interface PrintOptions {
  readonly isHex: boolean
  /** Whether keys and values must not contain control characters. */
  readonly isEscaped: boolean
}

/** Lines without their ends. */
export type Lines = Iterable<string | Uint8Array>

/** Bytes, lines, or pieces with nothing between them. Large results are generated while they are written. */
export type PrinterOutput = Uint8Array | Lines | { readonly pieces: Iterable<string | Uint8Array> }

/** Like `flatMap`, but converts an item only when its results are needed. */
export function* lazyFlatMap<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item) => Iterable<Result>,
): Generator<Result> {
  for (const item of items) yield* convert(item)
}

/** The print functions of one output format. A kind of result is absent if etcdctl cannot print it in that format. */
export type Printer = {
  readonly [Kind in keyof PrintableResults]?: (result: PrintableResults[Kind], options: PrintOptions) => PrinterOutput
}

export const eventsOf = ({ events }: pb.WatchResponse): mvccpb.Event[] =>
  events.map((event) => mvccpb.EventCodec.decode(event))

export const eventTypeText = ({ type }: mvccpb.Event): string => (type === 0 ? 'PUT' : 'DELETE')

/** Returns the name of a value of an enum, or its number. */
export const enumValueName = (names: Readonly<Record<string, number>>, value: number): string =>
  Object.keys(names).find((name) => names[name] === value) ?? String(value)

export const leaseText = (id: bigint): string =>
  id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0')
