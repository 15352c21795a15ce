// Turns the member's results into gRPC responses. To stay cheap, a call allocates one small object and no closures.

import type { Caller, Status, UnaryCall } from '../../env/index.ts'
import type {
  ResponseWithHeader,
  MemberApi,
  ApplyOutcome,
  ProposalWaiter,
  ReadWaiter,
  ResultWaiter,
} from '../../member/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { errors, unmappedError } from './error-catalogue.ts'

/** Fills in the header's cluster ID, member ID and Raft term. The revision is left as it is. */
export function completeResponse<Res extends ResponseWithHeader>(member: MemberApi, response: Res): Res {
  const header = response.header ?? new etcdserverpb.ResponseHeader()
  response.header = member.completeHeader(header, header.revision)
  return response
}

/** Responds to a call with the result of its proposal. */
export class ProposalResponder<Res extends ResponseWithHeader> implements ProposalWaiter {
  readonly #member: MemberApi
  readonly call: UnaryCall<Res>

  constructor(member: MemberApi, call: UnaryCall<Res>) {
    this.#member = member
    this.call = call
  }

  get canceled(): boolean {
    return (this.call.requester ?? this.call).canceled
  }

  get peer(): string {
    return this.call.peer
  }

  onApplied(outcome: ApplyOutcome): void {
    if (outcome.status !== undefined) this.call.fail(outcome.status)
    // The cast is safe: applying a request yields the matching response type.
    else this.call.respond(completeResponse(this.#member, outcome.response as unknown as Res))
  }

  onFailed(status: Status): void {
    this.call.fail(status)
  }
}

/** Serves a call only if its caller has the permission. */
export const withPermissionCheck =
  <Req extends object, Res>(member: MemberApi, handle: (request: Req, call: UnaryCall<Res>) => void) =>
  (request: Req, call: UnaryCall<Res>, caller: Caller): void => {
    const refusal = member.check(request, caller)
    if (refusal === undefined) handle(request, call)
    else call.fail(refusal)
  }

/** Passes the result of `work` to `respond`, or fails the call with its error. */
export function respondWhenDone<T>(
  call: Pick<UnaryCall<never>, 'fail'>,
  work: Promise<T>,
  respond: (result: T) => void,
): void {
  work.then(respond, (error: unknown) => call.fail(unmappedError(error)))
}

/**
 * Raises the NOSPACE alarm, and only then fails the call, so that a client that gets the error also finds the alarm.
 */
export function failForSpace(member: MemberApi, call: Pick<UnaryCall<never>, 'fail'>): void {
  member.raiseNoSpace(() => call.fail(errors.noSpace))
}

/** Calls back when a read may use the local state. `revision` is the highest one that the read names, or 0. */
export function whenReadable(member: MemberApi, serializable: boolean, revision: number, waiter: ReadWaiter): void {
  if (!serializable) member.readBarrier(waiter)
  else if (revision > member.revision) member.tryCatchUp(waiter)
  else waiter.onReady()
}

/** A call that reads local state, at once or when it has caught up with the read barrier. */
export abstract class ReadCall<Req, Res extends ResponseWithHeader> implements ReadWaiter, ResultWaiter<Res> {
  protected readonly member: MemberApi
  protected readonly request: Req
  protected readonly caller: Caller
  readonly call: UnaryCall<Res>

  constructor(member: MemberApi, request: Req, call: UnaryCall<Res>, caller: Caller) {
    this.member = member
    this.request = request
    this.caller = caller
    this.call = call
  }

  /** Reads local state and passes the result to `this`. */
  protected abstract read(): void

  start(serializable: boolean, revision = 0): void {
    whenReadable(this.member, serializable, revision, this)
  }

  get canceled(): boolean {
    return this.call.canceled
  }

  onReady(): void {
    if (!this.canceled) this.read()
  }

  onResult(response: Res): void {
    this.call.respond(completeResponse(this.member, response))
  }

  onFailed(status: Status): void {
    this.call.fail(status)
  }
}
