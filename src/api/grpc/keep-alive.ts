// One stream of lease renewals. Each waits for a round trip to a quorum, so many run at once. They are answered in
// order, and the first failure ends the stream.

import { type LeaseId, RingQueue } from '../../base/index.js'
import type { Caller, Status, StreamCall, StreamHandler } from '../../env/index.js'
import { LEADER_CALLS_MAX, type MemberApi, type ResultWaiter } from '../../member/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { errors } from './error-catalogue.js'

/** Maximum of renewals that wait to start on one stream; beyond it the stream ends. */
const WAITING_MAX = 65_536
/** Maximum of renewals that a leader runs for one stream. Other members start no more than they can forward. */
const RUNNING_MAX = 4096

class Renewal implements ResultWaiter<number> {
  readonly response = new etcdserverpb.LeaseKeepAliveResponse()
  readonly caller: Caller
  outcome: 'pending' | 'renewed' | Status = 'pending'
  readonly #onDone: () => void

  constructor(id: LeaseId, caller: Caller, onDone: () => void) {
    this.response.id = id
    this.caller = caller
    this.#onDone = onDone
  }

  onResult(ttlSeconds: number): void {
    this.response.ttl = ttlSeconds
    this.outcome = 'renewed'
    this.#onDone()
  }

  onFailed(status: Status): void {
    this.outcome = status
    this.#onDone()
  }
}

export class KeepAliveCall implements StreamHandler<etcdserverpb.LeaseKeepAliveRequest> {
  readonly #member: MemberApi
  readonly #call: StreamCall<etcdserverpb.LeaseKeepAliveResponse>
  readonly #caller: Caller
  readonly #waiting = new RingQueue<Renewal>()
  /** Started and not yet answered. */
  readonly #running = new RingQueue<Renewal>()
  #halfClosed = false
  #pumping = false
  #over = false

  constructor(member: MemberApi, call: StreamCall<etcdserverpb.LeaseKeepAliveResponse>, caller: Caller) {
    this.#member = member
    this.#call = call
    this.#caller = caller
  }

  onMessage({ id }: etcdserverpb.LeaseKeepAliveRequest, caller = this.#caller): void {
    if (this.#over) return
    if (this.#waiting.length >= WAITING_MAX) return this.#finish(errors.tooManyRequests)
    this.#waiting.push(new Renewal(id, caller, this.#pump))
    this.#pump()
  }

  onHalfClose(): void {
    this.#halfClosed = true
    this.#pump()
  }

  onCancel(): void {
    this.#over = true
    this.#waiting.clear()
    this.#running.clear()
  }

  onDrain(): void {
    // Each request causes one small response, and the transport stops reading requests by itself.
  }

  /** A loop: a renewal may complete before its call returns, and recursion would grow with the queue. */
  readonly #pump = (): void => {
    if (this.#pumping) return
    this.#pumping = true
    while (!this.#over && (this.#answerNext() || this.#startNext()));
    this.#pumping = false
    if (!this.#over && this.#halfClosed && this.#running.length === 0) this.#finish(undefined)
  }

  #answerNext(): boolean {
    const outcome = this.#running.peek()?.outcome ?? 'pending'
    if (outcome === 'pending') return false
    if (outcome === 'renewed') this.#call.send(this.#running.shift()!.response)
    else this.#finish(outcome)
    return true
  }

  #startNext(): boolean {
    const member = this.#member
    if (this.#running.length >= (member.leader === member.id ? RUNNING_MAX : LEADER_CALLS_MAX)) return false
    const renewal = this.#waiting.shift()
    if (renewal === undefined) return false
    // Taken before the renewal: a client that reads at this revision sees nothing newer than the renewal.
    renewal.response.header = member.header()
    this.#running.push(renewal)
    member.leases.renew(renewal.response.id, renewal.caller, renewal)
    return true
  }

  #finish(status: Status | undefined): void {
    this.onCancel()
    if (status === undefined) this.#call.end()
    else this.#call.fail(status)
  }
}
