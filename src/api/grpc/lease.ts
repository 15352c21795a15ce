// etcdserverpb.Lease.

import { type Key, type LeaseId, NO_LEASE, RingQueue, bytesOfKey } from '../../base/index.js'
import {
  type Caller,
  type CancelCause,
  type Clock,
  type Service,
  type Status,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
  streamMethod,
  unaryMethod,
} from '../../env/index.js'
import type { MemberApi, ResultWaiter } from '../../member/index.js'
import { etcdserverpb, messageOf } from '../../proto/index.js'
import { ProposalResponder, failForSpace } from './responses.js'
import { errors } from './error-catalogue.js'
import { type ListField, LongLists } from './long-lists.js'

const { InternalRaftRequest, LeaseKeepAliveResponse, LeaseService, LeaseStatus } = etcdserverpb
const { LeaseLeasesResponse, LeaseTimeToLiveResponse } = etcdserverpb
const { methods } = LeaseService

const KEYS: ListField<etcdserverpb.LeaseTimeToLiveResponse, Key> = {
  codec: methods.leaseTimeToLive.response,
  create: () => new LeaseTimeToLiveResponse(),
  set: (response, keys) => (response.keys = keys.map(bytesOfKey)),
  bytesOf: ({ length }) => length,
}

const LEASES: ListField<etcdserverpb.LeaseLeasesResponse, LeaseId> = {
  codec: methods.leaseLeases.response,
  create: () => new LeaseLeasesResponse(),
  set: (response, ids) => (response.leases = ids.map((id) => messageOf(LeaseStatus, { id }))),
  bytesOf: () => 8,
}

export function leaseService(member: MemberApi, clock: Clock): Service {
  const keyLists = new LongLists(KEYS, clock)
  const leaseLists = new LongLists(LEASES, clock)
  return {
    name: LeaseService.name,
    methods: [
      unaryMethod({ ...methods.leaseGrant, handle: (request, call, caller) => grant(member, request, call, caller) }),
      unaryMethod({ ...methods.leaseRevoke, handle: (request, call, caller) => revoke(member, request, call, caller) }),
      streamMethod({
        ...methods.leaseKeepAlive,
        endless: true,
        open: (call, caller) => new KeepAliveCall(member, call, caller),
      }),
      unaryMethod({
        ...methods.leaseTimeToLive,
        response: keyLists.codec,
        handle: (request, call, caller) => timeToLive(member, keyLists, request, call, caller),
      }),
      unaryMethod({
        ...methods.leaseLeases,
        response: leaseLists.codec,
        handle: (_request, call, caller) => leases(member, leaseLists, call, caller),
      }),
    ],
  }
}

function grant(
  member: MemberApi,
  request: etcdserverpb.LeaseGrantRequest,
  call: UnaryCall<etcdserverpb.LeaseGrantResponse>,
  caller: Caller,
): void {
  const proposal = new InternalRaftRequest()
  proposal.leaseGrant = request
  if (!member.hasRoomFor(proposal)) return failForSpace(member, call)
  if (request.id === NO_LEASE) request.id = member.leases.newId()
  member.propose(proposal, caller, new ProposalResponder(member, call))
}

function revoke(
  member: MemberApi,
  request: etcdserverpb.LeaseRevokeRequest,
  call: UnaryCall<etcdserverpb.LeaseRevokeResponse>,
  caller: Caller,
): void {
  const proposal = new InternalRaftRequest()
  proposal.leaseRevoke = request
  member.propose(proposal, caller, new ProposalResponder(member, call))
}

function timeToLive(
  member: MemberApi,
  lists: LongLists<etcdserverpb.LeaseTimeToLiveResponse, Key>,
  request: etcdserverpb.LeaseTimeToLiveRequest,
  call: UnaryCall<etcdserverpb.LeaseTimeToLiveResponse>,
  caller: Caller,
): void {
  member.leases.timeToLive(request.id, request.keys, caller, {
    onResult: ({ ttl, grantedTtl, keys }) => {
      const response = messageOf(LeaseTimeToLiveResponse, { header: member.header(), id: request.id, ttl, grantedTtl })
      lists.respond(call, response, keys)
    },
    onFailed: (status) => call.fail(status),
  })
}

function leases(
  member: MemberApi,
  lists: LongLists<etcdserverpb.LeaseLeasesResponse, LeaseId>,
  call: UnaryCall<etcdserverpb.LeaseLeasesResponse>,
  caller: Caller,
): void {
  const response = messageOf(LeaseLeasesResponse, { header: member.header() })
  member.leases.list(caller, {
    onResult: (ids) => lists.respond(call, response, ids),
    onFailed: (status) => call.fail(status),
  })
}

/** Maximum of renewals that wait on one stream; beyond it the stream ends. */
const WAITING_MAX = 65_536

interface Renewal {
  readonly id: LeaseId
  readonly caller: Caller
}

/** One stream of renewals, answered one by one in order; the first failure ends the stream. */
class KeepAliveCall implements StreamHandler<etcdserverpb.LeaseKeepAliveRequest>, ResultWaiter<number> {
  readonly #member: MemberApi
  readonly #call: StreamCall<etcdserverpb.LeaseKeepAliveResponse>
  readonly #caller: Caller
  readonly #waiting = new RingQueue<Renewal>()
  /** Response to the renewal in progress. */
  #renewing: etcdserverpb.LeaseKeepAliveResponse | undefined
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
    if (this.#waiting.length >= WAITING_MAX) {
      this.onFailed(errors.tooManyRequests)
      return
    }
    this.#waiting.push({ id, caller })
    this.#renewNext()
  }

  onHalfClose(): void {
    this.#halfClosed = true
    this.#renewNext()
  }

  onCancel(_cause: CancelCause): void {
    this.#over = true
    this.#waiting.clear()
  }

  onDrain(): void {
    // Each request causes one small response, and the transport stops reading requests by itself.
  }

  onResult(ttlSeconds: number): void {
    const response = this.#renewing
    this.#renewing = undefined
    if (this.#over || response === undefined) return
    response.ttl = ttlSeconds
    this.#call.send(response)
    this.#renewNext()
  }

  onFailed(status: Status): void {
    if (this.#over) return
    this.#over = true
    this.#waiting.clear()
    this.#call.fail(status)
  }

  /**
   * Starts waiting renewals in a loop: a renewal may complete before the call returns, and recursion would grow with
   * the queue.
   */
  #renewNext(): void {
    if (this.#pumping) return
    this.#pumping = true
    while (!this.#over && this.#renewing === undefined) {
      const renewal = this.#waiting.shift()
      if (renewal === undefined) {
        if (this.#halfClosed) this.#end()
        break
      }
      this.#renew(renewal)
    }
    this.#pumping = false
  }

  #renew({ id, caller }: Renewal): void {
    const response = new LeaseKeepAliveResponse()
    // Created before the renewal: a client that reads at this revision sees nothing newer than the renewal.
    response.header = this.#member.header()
    response.id = id
    this.#renewing = response
    this.#member.leases.renew(id, caller, this)
  }

  #end(): void {
    this.#over = true
    this.#call.end()
  }
}
