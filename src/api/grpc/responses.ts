// Converts results of the member to responses of calls. One small object per call, no closures.

import type { Caller, Status, UnaryCall } from '../../env/index.js'
import type { Headed, MemberApi, ApplyOutcome, ProposalWaiter, ReadWaiter, ResultWaiter } from '../../member/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { errors, unmappedError } from './error-catalogue.js'

/** Fills in member and cluster; a revision that is already in the header stays. */
export function completeResponse<Res extends Headed>(member: MemberApi, response: Res): Res {
  const header = response.header ?? new etcdserverpb.ResponseHeader()
  response.header = member.completeHeader(header, header.revision)
  return response
}

/** Responds to a call with the result of its proposal. */
export class ProposalResponder<Res extends Headed> implements ProposalWaiter {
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
    // The member's response has the type that belongs to the request.
    else this.call.respond(completeResponse(this.#member, outcome.response as unknown as Res))
  }

  onFailed(status: Status): void {
    this.call.fail(status)
  }
}

/** Serves a call only if its caller has the permission. */
export const checked =
  <Req extends object, Res>(member: MemberApi, handle: (request: Req, call: UnaryCall<Res>) => void) =>
  (request: Req, call: UnaryCall<Res>, caller: Caller): void => {
    const refusal = member.check(request, caller)
    if (refusal === undefined) handle(request, call)
    else call.fail(refusal)
  }

/** Passes the result of `work` to `respond`, or fails the call with its error. */
export function whenDone<T>(
  call: Pick<UnaryCall<never>, 'fail'>,
  work: Promise<T>,
  respond: (result: T) => void,
): void {
  work.then(respond, (error: unknown) => call.fail(unmappedError(error)))
}

/** Refuses a call because the store is full, once the alarm is raised: the client must be able to see it. */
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
export abstract class ReadCall<Req, Res extends Headed> implements ReadWaiter, ResultWaiter<Res> {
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

  onReady(): void {
    if (!this.call.canceled) this.read()
  }

  onResult(response: Res): void {
    this.call.respond(completeResponse(this.member, response))
  }

  onFailed(status: Status): void {
    this.call.fail(status)
  }
}
