// Requests to single members, for commands that inspect a whole cluster.

import { errorText, WORDINGS } from '../../../base/index.js'
import { type Endpoint, type Endpoints, EtcdError } from '../../../client/index.js'
import { etcdserverpb, messageOf } from '../../../proto/index.js'
import { type CliConnectionOptions, openEndpoints } from './connection.js'
import { sanitizeForTerminal } from './format.js'
import type { DialFailure } from './tls-mistakes.js'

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
  /** Set if the server may expect TLS. */
  readonly suspectsTls: boolean
}

const NO_CONNECTION = new RegExp(`^${WORDINGS.noConnection} \\S+: `)
/** The words of the system, and those of Go for a failed lookup, for an address at which no server is. */
const NO_SERVER = /ECONNREFUSED|ENETUNREACH|ENOENT|ENOTFOUND|\blookup /

/** Runs `ask` at one of `urls`, with as many attempts as there are URLs. Never rejects. */
export const callMemberAt = async <T>(
  urls: readonly string[],
  connection: CliConnectionOptions,
  timeoutMs: number,
  ask: (endpoint: Endpoint) => Promise<T>,
): Promise<MemberResponse<T>> => {
  let endpoints: Endpoints | undefined
  let failures = 0
  const dialFailures = new Map<string, DialFailure>()
  const onDialFailure = (failure: DialFailure): void => void dialFailures.set(failure.text, failure)
  try {
    endpoints = openEndpoints(urls, { ...connection, onDialFailure }, timeoutMs)
    return await endpoints.follow(async (at) => ({ kind: 'ok', endpoint: at.url, value: await ask(at) }), {
      retries: () => ++failures < urls.length,
    })
  } catch (error) {
    return failureOf(error, [...dialFailures.values()])
  } finally {
    endpoints?.close()
  }
}

/** The text of `error` has a part for each address. Only the `dialFailures` that it reports count. */
function failureOf(error: unknown, dialFailures: readonly DialFailure[]): MemberFailure {
  // Strip the address from the reason, since the caller's message already names the member.
  const text = errorText(error).replace(NO_CONNECTION, '')
  const has = (cause: DialFailure['cause']): boolean =>
    dialFailures.some((each) => each.cause === cause && text.includes(each.text))
  const isOtherMember = error instanceof OtherMemberAnswers
  const suspectsTls = has('closed without TLS')
  const leadsNowhere = NO_SERVER.test(text) || suspectsTls || has('closed') || text.includes(WORDINGS.proxyClosed)
  return {
    kind: 'failed',
    reason: errorLineOf(error).replace(NO_CONNECTION, ''),
    isSilent: !(error instanceof EtcdError) || ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code),
    isOtherMember,
    // An address without an answer may be the right one, of a member that is frozen.
    isWrongAddress: isOtherMember || (leadsNowhere && !text.includes(WORDINGS.noAnswer)),
    blamesCertificate:
      /\bx509: /.test(text) || dialFailures.some((each) => each.cause === 'certificate' && text.startsWith(each.text)),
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
