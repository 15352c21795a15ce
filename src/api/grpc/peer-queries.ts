// quoratepeer.Query: queries from other members of the cluster. Never served to clients, since it checks no permissions.

import { bytesOfKey } from '../../base/index.ts'
import { type ServerCall, type Service, type Status, type UnaryCall, unaryMethod } from '../../env/index.ts'
import { type MemberApi, type MembersOutcome, type PeerCredentials, queryStatus } from '../../member/index.ts'
import { errors, messageOf, quoratepeer } from '../../proto/index.ts'
import type { BackupListener } from './backup-listener.ts'
import { respondWhenDone } from './responses.ts'

const { LeaseRenewResponse, LeaseTimeToLiveResponse, QueryService, RebuildResponse, ReplaceMemberResponse } =
  quoratepeer
const { methods } = QueryService

type CredentialsOf = (
  call: ServerCall,
  request: quoratepeer.JoinMemberRequest | quoratepeer.ReplaceMemberRequest,
) => PeerCredentials

/** Creates the service. A follower refuses queries that are meant for the leader, so none is forwarded twice. */
export function peerQueryService(
  member: MemberApi,
  backups: Pick<BackupListener, 'exchange'>,
  credentialsOf: CredentialsOf,
): Service {
  return {
    name: QueryService.name,
    methods: [
      unaryMethod({
        ...methods.leaseRenew,
        handle: ({ id }, call) => {
          const respond = (status: Status | undefined, ttl: number): void =>
            call.respond(messageOf(LeaseRenewResponse, { status: queryStatus(status), ttl }))
          member.leases.renewHere(id, {
            onResult: (ttl) => respond(undefined, ttl),
            onFailed: (status) => respond(status, 0),
          })
        },
      }),
      unaryMethod({ ...methods.leaseTimeToLive, handle: (request, call) => timeToLive(member, request, call) }),
      unaryMethod({
        ...methods.leaseBatch,
        handle: (request, call) =>
          member.leases.batchHere(request, {
            onResult: (response) => call.respond(response),
            onFailed: (status) =>
              call.respond(messageOf(quoratepeer.LeaseBatchResponse, { status: queryStatus(status) })),
          }),
      }),
      unaryMethod({
        ...methods.version,
        handle: (_request, call) => {
          const response = new quoratepeer.VersionResponse()
          response.status = queryStatus(undefined)
          response.server = member.cluster.reportedVersion
          response.supported = member.status().version
          response.cluster = member.clusterVersion ?? ''
          call.respond(response)
        },
      }),
      unaryMethod({
        ...methods.promoteMember,
        handle: ({ id }, call) =>
          respondWithMembers(call, member.cluster.promoteHere(id), new quoratepeer.PromoteMemberResponse()),
      }),
      unaryMethod({ ...methods.hashKv, handle: (request, call) => hashKv(member, request, call) }),
      unaryMethod({
        ...methods.replaceMember,
        handle: (request, call) => replaceMember(member, request, call, credentialsOf(call, request)),
      }),
      unaryMethod({
        ...methods.joinMember,
        handle: (request, call) =>
          respondWithMembers(
            call,
            member.cluster.joinHere(request, credentialsOf(call, request)),
            new quoratepeer.JoinMemberResponse(),
          ),
      }),
      unaryMethod({
        ...methods.rebuild,
        handle: (_request, call) =>
          respondWhenDone(call, member.cluster.rebuildHere(), (refusal) =>
            call.respond(messageOf(RebuildResponse, { status: queryStatus(refusal) })),
          ),
      }),
      unaryMethod({ ...methods.backups, handle: (news, call) => call.respond(backups.exchange(news)) }),
    ],
  }
}

function timeToLive(
  member: MemberApi,
  { id, keys: withKeys }: quoratepeer.LeaseTimeToLiveRequest,
  call: UnaryCall<quoratepeer.LeaseTimeToLiveResponse>,
): void {
  const respond = (status: Status | undefined, fields?: Partial<quoratepeer.LeaseTimeToLiveResponse>): void =>
    call.respond(messageOf(LeaseTimeToLiveResponse, { status: queryStatus(status), ...fields }))
  member.leases.timeToLiveHere(id, withKeys, {
    onResult: ({ ttl, grantedTtl, keys }) => respond(undefined, { ttl, grantedTtl, keys: keys.map(bytesOfKey) }),
    onFailed: (status) => respond(status),
  })
}

/** Waits for the membership change, then fills in `response` and sends it. Takes ownership of `response`. */
function respondWithMembers<Res extends quoratepeer.PromoteMemberResponse | quoratepeer.JoinMemberResponse>(
  call: UnaryCall<Res>,
  change: Promise<MembersOutcome>,
  response: Res,
): void {
  respondWhenDone(call, change, (outcome) => {
    response.status = queryStatus(outcome.kind === 'ok' ? undefined : outcome.status, errors.memberNotFound)
    if (outcome.kind === 'ok') response.members = outcome.members
    call.respond(response)
  })
}

function hashKv(
  member: MemberApi,
  { revision }: quoratepeer.HashKVRequest,
  call: UnaryCall<quoratepeer.HashKVResponse>,
): void {
  respondWhenDone(call, member.hashKv(revision), (outcome) => {
    const response = new quoratepeer.HashKVResponse()
    response.status = queryStatus(outcome.kind === 'ok' ? undefined : outcome.status)
    if (outcome.kind === 'ok') {
      response.hash = outcome.wholeHash ?? outcome.hash
      response.compactRevision = outcome.compactRevision
      response.hashRevision = outcome.hashRevision
      response.revision = outcome.revision
    }
    call.respond(response)
  })
}

function replaceMember(
  member: MemberApi,
  { oldId, newId, peerUrls }: quoratepeer.ReplaceMemberRequest,
  call: UnaryCall<quoratepeer.ReplaceMemberResponse>,
  credentials: PeerCredentials,
): void {
  respondWhenDone(call, member.cluster.replaceHere({ oldId, newId, peerUrls }, credentials), (refusal) =>
    call.respond(messageOf(ReplaceMemberResponse, { status: queryStatus(refusal, errors.memberNotFound) })),
  )
}
