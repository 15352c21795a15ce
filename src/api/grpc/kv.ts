// etcdserverpb.KV: reads, writes, transactions and compaction.

import { type Caller, type Service, type Status, type UnaryCall, streamMethod, unaryMethod } from '../../env/index.js'
import type { MemberApi, ApplyOutcome, ProposalWaiter } from '../../member/index.js'
import { etcdserverpb, isReadOnly, isSerializable, lazyCodec } from '../../proto/index.js'
import { ProposalResponder, ReadCall, failForSpace } from './responses.js'
import { RangeStream, type RangeStreamOptions } from './range-stream.js'
import { checkDeleteRange, checkPut, checkRange, checkTxn } from './validate.js'

export interface KvOptions extends RangeStreamOptions {
  /** Value of `--max-txn-ops`. */
  readonly txnOpsMax: number
}

const { InternalRaftRequest, KVService } = etcdserverpb
const { methods } = KVService

export function kvService(options: KvOptions): Service {
  const { member } = options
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
        response: lazyCodec(methods.txn.response),
        handle: (request, call, caller) => txn(options, request, call, caller),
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
  // Checked before validation: a full store refuses even invalid requests with "no space".
  if (!member.hasRoomFor(proposal)) return failForSpace(member, call)
  const refusal = checkPut(request)
  if (refusal !== undefined) return call.fail(refusal)
  member.propose(proposal, caller, new ProposalResponder(member, call))
}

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

function txn(
  { member, txnOpsMax }: KvOptions,
  request: etcdserverpb.TxnRequest,
  call: UnaryCall<etcdserverpb.TxnResponse>,
  caller: Caller,
): void {
  const proposal = new InternalRaftRequest()
  proposal.txn = request
  if (!member.hasRoomFor(proposal)) return failForSpace(member, call)
  const refusal = checkTxn(request, txnOpsMax)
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

/** Responds when old revisions are removed, even with a refusal: another removal may be running then. */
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
