// Requests to single members, for commands that inspect a whole cluster.

import { errorText } from '../../../base/index.js'
import { Client, type ClientOptions, callFailure } from '../../../client/index.js'
import { etcdserverpb } from '../../../proto/index.js'
import { plainText } from './format.js'

const { ClusterService, MaintenanceService } = etcdserverpb
/** gRPC's codes DEADLINE_EXCEEDED and UNAVAILABLE. */
const SILENT = [4, 14]

export type MemberResponse<T> =
  | { readonly kind: 'ok'; readonly endpoint: string; readonly value: T }
  | { readonly kind: 'failed'; readonly reason: string; readonly isSilent: boolean }

/** Runs `ask` on each of `endpoints` in order until it succeeds. Never rejects. */
export const askAt = async <T>(
  endpoints: readonly string[],
  options: Omit<ClientOptions, 'endpoint'>,
  ask: (client: Client) => Promise<T>,
): Promise<MemberResponse<T>> => {
  let failed: MemberResponse<T> = { kind: 'failed', reason: 'it has no client URL', isSilent: true }
  for (const endpoint of endpoints) {
    let client: Client | undefined
    try {
      client = await Client.connect({ ...options, endpoint })
      return { kind: 'ok', endpoint, value: await ask(client) }
    } catch (error) {
      const code = callFailure(error)?.code
      failed = { kind: 'failed', reason: reasonOf(error), isSilent: code === undefined || SILENT.includes(code) }
    } finally {
      client?.close()
    }
  }
  return failed
}

/** Returns the cause of a failed call, as one line for a terminal. */
export const reasonOf = (error: unknown): string => {
  const text = callFailure(error)?.details ?? errorText(error)
  // gRPC wraps the system's error in a longer message.
  const [, cause = text] = /Last error: (?:Error: )?(.*?)\. Resolution note/s.exec(text) ?? []
  return plainText(cause)
}

export const statusOf = (client: Client, timeoutMs: number): Promise<etcdserverpb.StatusResponse> =>
  client.unary(MaintenanceService.name, MaintenanceService.methods.status, new etcdserverpb.StatusRequest(), timeoutMs)

/** Lists the members. A `linearizable` list is up to date, but needs a quorum. */
export const membersOf = async (
  client: Client,
  timeoutMs: number,
  linearizable: boolean,
): Promise<readonly etcdserverpb.Member[]> => {
  const request = Object.assign(new etcdserverpb.MemberListRequest(), { linearizable })
  return (await client.unary(ClusterService.name, ClusterService.methods.memberList, request, timeoutMs)).members
}
