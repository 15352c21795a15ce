// Requests to single members, for commands that inspect a whole cluster.

import { errorText } from '../../../base/index.ts'
import {
  type ConnectFailure,
  type Endpoint,
  type Endpoints,
  EtcdError,
  connectFailuresOf,
} from '../../../client/index.ts'
import { etcdserverpb, messageOf } from '../../../proto/index.ts'
import { type CliConnectionOptions, openEndpoints } from './connection.ts'
import { sanitizeForTerminal } from './format.ts'

const { ClusterService, MaintenanceService, MemberListRequest, StatusRequest } = etcdserverpb

export type MemberResponse<T> = { readonly kind: 'ok'; readonly endpoint: string; readonly value: T } | MemberFailure

export interface MemberFailure {
  readonly kind: 'failed'
  readonly reason: string
  readonly isSilent: boolean
  /** Set if a member with another ID has answered. */
  readonly isOtherMember: boolean
  /** Set if the member's addresses do not lead to it from this machine. */
  readonly isWrongAddress: boolean
  /** Set if a certificate is at fault, which proves that the server is up. */
  readonly blamesCertificate: boolean
  readonly hasExpiredCertificate: boolean
  /** Set if the server may expect TLS. */
  readonly suspectsTls: boolean
}

/** The system's codes for an address at which no server is. */
const NO_SERVER = /ECONNREFUSED|ENETUNREACH|ENOENT|ENOTFOUND/

/** Runs `ask` at one of `urls`, with as many attempts as there are URLs. Never rejects. */
export const callMemberAt = async <T>(
  urls: readonly string[],
  connection: CliConnectionOptions,
  timeoutMs: number,
  ask: (endpoint: Endpoint) => Promise<T>,
): Promise<MemberResponse<T>> => {
  let endpoints: Endpoints | undefined
  let failures = 0
  try {
    endpoints = openEndpoints(urls, connection, timeoutMs)
    return await endpoints.follow(async (at) => ({ kind: 'ok', endpoint: at.url, value: await ask(at) }), {
      retries: () => ++failures < urls.length,
    })
  } catch (error) {
    return failureOf(error)
  } finally {
    endpoints?.close()
  }
}

function failureOf(error: unknown): MemberFailure {
  const failures = connectFailuresOf(error)
  // Leave out the first address, since the caller's message already names the member.
  const text =
    failures.map((each, i) => (i === 0 ? each.text : `${each.endpoint}: ${each.text}`)).join('; ') || errorText(error)
  const has = (cause: ConnectFailure['cause']): boolean => failures.some((each) => each.cause === cause)
  const isOtherMember = error instanceof OtherMemberAnswers
  const suspectsTls = has('closed without TLS')
  const leadsNowhere = NO_SERVER.test(text) || has('lookup') || suspectsTls || has('closed')
  return {
    kind: 'failed',
    reason: sanitizeForTerminal(text),
    isSilent: !(error instanceof EtcdError) || ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code),
    isOtherMember,
    // An address without an answer may be the right one, of a member that is frozen.
    isWrongAddress: isOtherMember || (leadsNowhere && !has('no answer')),
    blamesCertificate: has('untrusted') || failures[0]?.cause === 'certificate' || failures[0]?.cause === 'expired',
    hasExpiredCertificate: has('expired'),
    suspectsTls,
  }
}

/** Returns the cause of a failed call, as one line for a terminal. */
export const errorLineOf = (error: unknown): string => sanitizeForTerminal(errorText(error))

export const statusOf = (endpoint: Endpoint, timeoutMs?: number): Promise<etcdserverpb.StatusResponse> =>
  endpoint.unary(MaintenanceService, MaintenanceService.methods.status, new StatusRequest(), { timeoutMs })

export const WRONG_MEMBER_MESSAGE = 'another member answers at its client URL'

class OtherMemberAnswers extends Error {
  override readonly name = 'OtherMemberAnswers'
}

/** Like `statusOf`, but fails unless the member with this ID responds. */
export const statusOfMember =
  (id: bigint) =>
  async (endpoint: Endpoint): Promise<etcdserverpb.StatusResponse> => {
    const found = await statusOf(endpoint)
    if (found.header?.memberId === id) return found
    throw new OtherMemberAnswers(WRONG_MEMBER_MESSAGE)
  }

/** Lists the members. A `linearizable` list is up to date, but needs a quorum. */
export const membersOf = async (
  endpoint: Endpoint,
  linearizable: boolean,
  timeoutMs?: number,
): Promise<readonly etcdserverpb.Member[]> => {
  const request = messageOf(MemberListRequest, { linearizable })
  return (await endpoint.unary(ClusterService, ClusterService.methods.memberList, request, { timeoutMs })).members
}
