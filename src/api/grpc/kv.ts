// etcdserverpb.KV: reads, writes, transactions and compaction.
//
// This file stands between the transport and the member. A request arrives decoded, from gRPC, the JSON gateway or the
// process itself, and `Invoker` has identified its caller. The handlers validate it (validate.ts) and choose its path
// through the member. They keep no state, and leave permission checks to the member.
//
//   Put, DeleteRange, Compact,   member.propose -> Raft log -> commit -> apply -> ProposalResponder
//   Txn that may write
//
//   Range, read-only Txn
//     linearizable               member.readBarrier -> read index applied -----+
//     serializable, of a         member.tryCatchUp -> the same, or a timeout --+--> read the local store
//       revision not here yet                                                  |
//     serializable otherwise     no wait --------------------------------------+
//
// `whenReadable` in responses.ts chooses among the three kinds of read. The middle one prevents this failure:
//
//   1. A client reads at member A, and sees revision 42.
//   2. It sends a serializable Range at revision 42 to member B, as Go's STM does. B has applied only 41.
//   3. B would refuse 42 as a future revision. Instead it waits briefly, applies 42, and responds.
//
// This is the hot path, so results come back through a small waiter object per call instead of a promise. A large
// response is not built in memory: with `lazyCodec`, its values are read as fast as the client takes them.

import { type Caller, type Service, type Status, type UnaryCall, streamMethod, unaryMethod } from '../../env/index.ts'
import type { MemberApi, ApplyOutcome, ProposalWaiter } from '../../member/index.ts'
import { etcdserverpb, isReadOnly, isSerializable, lazyCodec } from '../../proto/index.ts'
import { ProposalResponder, ReadCall, failForSpace } from './responses.ts'
import { RangeStream, type RangeStreamOptions } from './range-stream.ts'
import { type TxnLimits, TxnScreen } from './txn-screen.ts'
import { checkDeleteRange, checkPut, checkRange, checkTxn } from './validate.ts'

export interface KvOptions extends RangeStreamOptions, TxnLimits {}

const { InternalRaftRequest, KVService } = etcdserverpb
const { methods } = KVService

export function kvService(options: KvOptions): Service {
  const { member } = options
  const screen = new TxnScreen(options, member)
  return {
    name: KVService.name,
    methods: [
      unaryMethod({
        ...methods.range,
        response: lazyCodec(methods.range.response),
        handle: (request, call, caller) => range(member, request, call, caller),
      }),
      streamMethod({
        ...methods.rangeStream,
        response: lazyCodec(methods.rangeStream.response),
        open: (call, caller) => new RangeStream(options, call, caller),
      }),
      unaryMethod({
        ...methods.put,
        response: lazyCodec(methods.put.response),
        isMostlySmall: true,
        handle: (request, call, caller) => put(member, request, call, caller),
      }),
      unaryMethod({
        ...methods.deleteRange,
        response: lazyCodec(methods.deleteRange.response),
        handle: (request, call, caller) => deleteRange(member, request, call, caller),
      }),
      unaryMethod({
        ...methods.txn,
        request: screen.codec,
        response: lazyCodec(methods.txn.response),
        handle: (request, call, caller) => txn(options, screen, request, call, caller),
      }),
      unaryMethod({ ...methods.compact, handle: (request, call, caller) => compact(member, request, call, caller) }),
    ],
  }
}

function range(
  member: MemberApi,
  request: etcdserverpb.RangeRequest,
  call: UnaryCall<etcdserverpb.RangeResponse>,
  caller: Caller,
): void {
  const refusal = checkRange(request)
  if (refusal !== undefined) return call.fail(refusal)
  new RangeCall(member, request, call, caller).start(request.serializable, request.revision)
}

class RangeCall extends ReadCall<etcdserverpb.RangeRequest, etcdserverpb.RangeResponse> {
  protected override read(): void {
    this.member.range(this.request, this.caller, this)
  }
}

function put(
  member: MemberApi,
  request: etcdserverpb.PutRequest,
  call: UnaryCall<etcdserverpb.PutResponse>,
  caller: Caller,
): void {
  const proposal = new InternalRaftRequest()
  proposal.put = request
  // The quota is checked before validation, as in etcd: a full store refuses even invalid requests with "no space".
  if (!member.hasRoomFor(proposal)) return failForSpace(member, call)
  const refusal = checkPut(request)
  if (refusal !== undefined) return call.fail(refusal)
  member.propose(proposal, caller, new ProposalResponder(member, call))
}

/** Unlike `put`, does not check the quota: deleting keys is how an operator frees space. */
function deleteRange(
  member: MemberApi,
  request: etcdserverpb.DeleteRangeRequest,
  call: UnaryCall<etcdserverpb.DeleteRangeResponse>,
  caller: Caller,
): void {
  const refusal = checkDeleteRange(request)
  if (refusal !== undefined) return call.fail(refusal)
  const proposal = new InternalRaftRequest()
  proposal.deleteRange = request
  member.propose(proposal, caller, new ProposalResponder(member, call))
}

/** Proposes the transaction, unless both branches hold only ranges: then it is served like a Range, without the log. */
function txn(
  { member, txnOpsMax }: KvOptions,
  screen: TxnScreen,
  request: etcdserverpb.TxnRequest,
  call: UnaryCall<etcdserverpb.TxnResponse>,
  caller: Caller,
): void {
  const proposal = new InternalRaftRequest()
  proposal.txn = request
  const refused = screen.refusedAs(request)
  if (!member.hasRoomFor(proposal, refused?.costBytes)) return failForSpace(member, call)
  const refusal = refused === undefined ? checkTxn(request, txnOpsMax) : screen.errorFor(refused, caller)
  if (refusal !== undefined) return call.fail(refusal)
  if (!isReadOnly(request)) return member.propose(proposal, caller, new ProposalResponder(member, call))
  new ReadTxnCall(member, request, call, caller).start(isSerializable(request), highestRevisionOf(request))
}

/** Returns the highest revision that a range of a read-only transaction names, in either branch. */
const highestRevisionOf = ({ success, failure }: etcdserverpb.TxnRequest): number =>
  failure.reduce(higherRevision, success.reduce(higherRevision, 0))

const higherRevision = (revision: number, op: etcdserverpb.RequestOp): number =>
  Math.max(revision, op.requestRange!.revision)

class ReadTxnCall extends ReadCall<etcdserverpb.TxnRequest, etcdserverpb.TxnResponse> {
  protected override read(): void {
    this.member.executeReadTxn(this.request, this.caller, this)
  }
}

function compact(
  member: MemberApi,
  request: etcdserverpb.CompactionRequest,
  call: UnaryCall<etcdserverpb.CompactionResponse>,
  caller: Caller,
): void {
  const proposal = new InternalRaftRequest()
  proposal.compaction = request
  const responder = new ProposalResponder(member, call)
  member.propose(proposal, caller, request.physical ? new AfterSweep(responder) : responder)
}

/**
 * Delays the response to a `physical` compaction until the old revisions have been removed from the store. An "already
 * compacted" error waits too, because the earlier compaction may still be removing them.
 */
class AfterSweep implements ProposalWaiter {
  readonly #responder: ProposalWaiter

  constructor(responder: ProposalWaiter) {
    this.#responder = responder
  }

  get canceled(): boolean {
    return this.#responder.canceled === true
  }

  onApplied(outcome: ApplyOutcome): void {
    if (outcome.swept === undefined) this.#responder.onApplied(outcome)
    else void outcome.swept.then(() => this.#responder.onApplied(outcome))
  }

  onFailed(status: Status): void {
    this.#responder.onFailed(status)
  }
}
