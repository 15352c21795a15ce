// Reads a member's /quorate/journal: its automatic actions, what it waits for, the state of its links, and its build.
// Also reads the other pages that need no login: /health and /metrics.

import { type ProblemsAndBackup, parseJournal } from '../../../api/status/index.ts'
import { type Build, isHexId, parseFields } from '../../../base/index.ts'
import type { ClientTls } from '../../../client/index.ts'
import type { CertificatesBody, EventHistoryBody, LinksBody } from '../../../server/index.ts'
import { getFromMember } from '../../../net/index.ts'
import { sanitizeForTerminal } from './format.ts'

export type HistoryStep = EventHistoryBody['steps'][number]
export type HistoryWait = EventHistoryBody['waits'][number]
export type ReportedLink = NonNullable<LinksBody['links']>[number]
export type ReportedMember = NonNullable<LinksBody['members']>[number]
/** Response of /quorate/journal. A member that is still starting omits `members` and `hasLeader`. */
export type JournalResponse = EventHistoryBody &
  LinksBody &
  CertificatesBody &
  ProblemsAndBackup & {
    readonly build?: Build
    readonly peerUrls?: readonly string[]
    readonly autoCompaction?: string
  }

/** Fetches the event history. Returns undefined for etcd members, which have none, and for sockets. Never rejects. */
export const eventHistoryAt = async (
  endpoint: string,
  tls: ClientTls | undefined,
  timeoutMs: number,
): Promise<JournalResponse | undefined> => {
  const response = await getAt(endpoint, '/quorate/journal', tls, timeoutMs)
  const value = response?.status === 200 ? jsonOf(response.body) : undefined
  return value === undefined ? undefined : parseJournalResponse(value)
}

/** Reports whether the member has a leader and serves reads. Needs no user, ignores alarms, and never rejects. */
export async function healthAt(
  endpoint: string,
  tls: ClientTls | undefined,
  timeoutMs: number,
): Promise<{ readonly isHealthy: boolean; readonly reason: string }> {
  const response = await getAt(endpoint, '/health?exclude=NOSPACE&exclude=CORRUPT', tls, timeoutMs)
  const { health, reason } = parseFields(response?.body ?? '')
  return { isHealthy: health === 'true', reason: stringIn(reason) }
}

/** Returns the version of etcd that a server reports without a login; empty if it gives none. Never rejects. */
export async function versionAt(endpoint: string, tls: ClientTls | undefined, timeoutMs: number): Promise<string> {
  const response = await getAt(endpoint, '/version', tls, timeoutMs)
  return stringIn(parseFields(response?.body ?? '')['etcdserver'])
}

/** Returns the match index of each member, if the leader with this ID reports them at one of `urls`. Never rejects. */
export async function fetchMatchIndexes(
  urls: readonly string[],
  id: bigint,
  tls: ClientTls | undefined,
  timeoutMs: number,
): Promise<Map<bigint, number>> {
  const responses = await Promise.all(urls.map((url) => getAt(url, '/metrics', tls, timeoutMs)))
  const text =
    responses.find((response) => response?.body.includes(`etcd_server_id{server_id="${id.toString(16)}"} 1`))?.body ??
    ''
  const samples = [...text.matchAll(/^quorate_raft_match_index\{To="([0-9a-f]+)"\} (\S+)$/gm)]
  const matched = samples.map(([, to, index]) => [BigInt(`0x${to}`), Number(index)] as const)
  // A former leader reports only zeros.
  return new Map(matched.some(([, index]) => index > 0) ? matched : [])
}

const getAt = async (
  endpoint: string,
  path: string,
  tls: ClientTls | undefined,
  timeoutMs: number,
): Promise<{ readonly status: number; readonly body: string } | undefined> => {
  const base = /^https?:\/\//.test(endpoint) ? endpoint : `${tls === undefined ? 'http' : 'https'}://${endpoint}`
  if (/^unixs?:/i.test(endpoint) || !URL.canParse(base)) return undefined
  const { ca, cert, key, skipVerify } = tls ?? {}
  const options = { ca, cert, key, rejectUnauthorized: skipVerify !== true }
  return getFromMember(base, path, timeoutMs, options).catch(() => undefined)
}

const jsonOf = (text: string): unknown => {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** The codes of waits and links may be those of a later release, which then equal none of ours. */
export const parseJournalResponse = (value: unknown) => parseJournal(value, sanitizeForTerminal) as JournalResponse

/** Returns the members that a /quorate/journal response names. */
export const membersInJournal = ({ members = [] }: JournalResponse): readonly ReportedMember[] =>
  members.filter(({ id }) => isHexId(id))

const stringIn = (value: unknown): string => (typeof value === 'string' ? sanitizeForTerminal(value) : '')
