// Reads a member's /quorate/journal: its automatic actions, what it waits for, the state of its links, and its build.
// Also reads the other pages that need no login: /health and /metrics.

import { type ProblemsAndBackup, parseProblemsAndBackup, parseWitness } from '../../../api/status/index.js'
import type { Build } from '../../../base/index.js'
import type { ClientTls } from '../../../client/index.js'
import type { CertificatesBody, EventHistoryBody, LinksBody } from '../../../server/index.js'
import { getFromMember } from '../../../net/index.js'
import { sanitizeForTerminal } from './format.js'

export type HistoryStep = EventHistoryBody['steps'][number]
export type HistoryWait = EventHistoryBody['waits'][number]
export type ReportedLink = NonNullable<LinksBody['links']>[number]
export type ReportedMember = NonNullable<LinksBody['members']>[number]
/** Response of /quorate/journal. Older releases omit `build`, `members`, `hasLeader` and `peerUrls`. */
export type JournalResponse = EventHistoryBody &
  LinksBody &
  CertificatesBody &
  ProblemsAndBackup & { readonly build?: Build; readonly peerUrls?: readonly string[] }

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
  const { health, reason } = recordOf(jsonOf(response?.body ?? ''))
  return { isHealthy: health === 'true', reason: stringIn(reason) }
}

/** Returns the version of etcd that a server reports without a login; empty if it gives none. Never rejects. */
export async function versionAt(endpoint: string, tls: ClientTls | undefined, timeoutMs: number): Promise<string> {
  const response = await getAt(endpoint, '/version', tls, timeoutMs)
  return stringIn(recordOf(jsonOf(response?.body ?? ''))['etcdserver'])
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

/** Keeps only well-formed fields, since the response may come from another release. */
export const parseJournalResponse = (value: unknown): JournalResponse => {
  const { name, id, steps, waits, links, heldVersion, members, hasLeader, build } = recordOf(value)
  const { version, commit } = recordOf(build)
  const { certificates, unreadableCrls, leaderPriority, originMismatches, peerUrls } = recordOf(value)
  return {
    name: stringIn(name),
    id: stringIn(id),
    steps: listOf(steps).map(({ time, step, fields, isAlias }) => ({
      time: stringIn(time),
      step: stringIn(step),
      fields: Object.fromEntries(
        Object.entries(recordOf(fields)).map(([key, text]) => [stringIn(key), stringIn(text)]),
      ),
      ...(isAlias === true && { isAlias }),
    })),
    waits: listOf(waits).map(({ since, task, why, isAlias }) => ({
      since: stringIn(since),
      task: stringIn(task),
      why: stringIn(why),
      ...(isAlias === true && { isAlias }),
    })),
    ...(Array.isArray(links) && { links: listOf(links).map(linkOf) }),
    ...(Array.isArray(originMismatches) && { originMismatches: stringsIn(originMismatches) }),
    ...(stringIn(heldVersion) !== '' && { heldVersion: stringIn(heldVersion) }),
    ...(Array.isArray(certificates) && {
      certificates: listOf(certificates).map(({ file, subject, serial, notAfter }) => ({
        file: stringIn(file),
        subject: stringIn(subject),
        serial: stringIn(serial),
        notAfter: stringIn(notAfter),
      })),
    }),
    ...(Array.isArray(unreadableCrls) && {
      unreadableCrls: listOf(unreadableCrls).map(({ file, error }) => ({
        file: stringIn(file),
        error: stringIn(error),
      })),
    }),
    ...parseProblemsAndBackup(value, sanitizeForTerminal),
    ...parseWitness(value, sanitizeForTerminal),
    ...(Array.isArray(peerUrls) && { peerUrls: stringsIn(peerUrls) }),
    ...(Array.isArray(members) && { members: listOf(members).map(memberOf) }),
    ...(typeof hasLeader === 'boolean' && { hasLeader }),
    ...(typeof leaderPriority === 'number' && { leaderPriority }),
    ...(stringIn(version) !== '' && { build: { version: stringIn(version), commit: stringIn(commit) } }),
  }
}

/**
 * Returns the members that a /quorate/journal response names. For older releases they are derived from its peer
 * connections (`links`), which do not tell learners from voters.
 */
export const membersInJournal = ({ id, name, links, members }: JournalResponse): readonly ReportedMember[] => {
  const linked = links === undefined ? [] : [{ id, name, urls: [] }, ...links]
  const all = members ?? linked.map(({ id, name, urls }) => memberOf({ id, name, peerUrls: urls }))
  return all.filter(({ id }) => /^[0-9a-f]{1,16}$/.test(id))
}

const memberOf = ({
  id,
  name,
  peerUrls,
  clientUrls,
  isLearner,
}: Readonly<Record<string, unknown>>): ReportedMember => ({
  id: stringIn(id),
  name: stringIn(name),
  peerUrls: stringsIn(peerUrls),
  clientUrls: stringsIn(clientUrls),
  isLearner: isLearner === true,
})

const linkOf = (link: Readonly<Record<string, unknown>>): ReportedLink => {
  const { id, name, urls, isEtcd, works, dialError, tunnelError, detour, dialsUs } = link
  return {
    id: stringIn(id),
    name: stringIn(name),
    urls: stringsIn(urls),
    isEtcd: isEtcd === true,
    works: works === true,
    dialsUs: dialsUs === true,
    dialError: stringIn(dialError),
    tunnelError: stringIn(tunnelError),
    detour: stringIn(detour),
  }
}

const recordOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>) : {}
const listOf = (value: unknown): Readonly<Record<string, unknown>>[] =>
  Array.isArray(value) ? value.map(recordOf) : []
const stringsIn = (value: unknown): string[] => (Array.isArray(value) ? value.map(stringIn) : [])
const stringIn = (value: unknown): string => (typeof value === 'string' ? sanitizeForTerminal(value) : '')
