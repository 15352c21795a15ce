// Requests to single members, for commands that inspect a whole cluster.

import { errorText } from '../../../base/index.js'
import { type Endpoint, type Endpoints, EtcdError } from '../../../client/index.js'
import { etcdserverpb, messageOf } from '../../../proto/index.js'
import { type CliConnectionOptions, openEndpoints } from './connection.js'
import { sanitizeForTerminal } from './format.js'

const { ClusterService, MaintenanceService, MemberListRequest, StatusRequest } = etcdserverpb

export type MemberResponse<T> =
  | { readonly kind: 'ok'; readonly endpoint: string; readonly value: T }
  | { readonly kind: 'failed'; readonly reason: string; readonly isSilent: boolean }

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
    const isSilent = !(error instanceof EtcdError) || ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code)
    // Strip the address from the reason, since the caller's message already names the member.
    return { kind: 'failed', reason: errorLineOf(error).replace(/^no connection to \S+: /, ''), isSilent }
  } finally {
    endpoints?.close()
  }
}

/** Returns the cause of a failed call, as one line for a terminal. */
export const errorLineOf = (error: unknown): string => sanitizeForTerminal(errorText(error))

export const statusOf = (endpoint: Endpoint, timeoutMs?: number): Promise<etcdserverpb.StatusResponse> =>
  endpoint.unary(MaintenanceService, MaintenanceService.methods.status, new StatusRequest(), { timeoutMs })

export const WRONG_MEMBER_MESSAGE = 'another member answers at its client URL'

/**
 * Tells whether a request failed because the member's addresses do not lead to it from this machine. `reason` has a
 * part for each address. "No answer" at any of them does not count, since the member itself may be frozen.
 */
export const isWrongAddress = (reason: string): boolean =>
  reason === WRONG_MEMBER_MESSAGE ||
  (/ECONNREFUSED|ENETUNREACH|ENOENT|ENOTFOUND|\blookup |closed the connection/.test(reason) &&
    !reason.includes('no answer'))

/** Like `statusOf`, but fails unless the member with this ID responds. */
export const statusOfMember =
  (id: bigint) =>
  async (endpoint: Endpoint): Promise<etcdserverpb.StatusResponse> => {
    const found = await statusOf(endpoint)
    if (found.header?.memberId === id) return found
    throw new Error(WRONG_MEMBER_MESSAGE)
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
