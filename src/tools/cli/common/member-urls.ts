// Finds the client URLs at which this command reaches another member.
//
// Members in containers often advertise ports on their host's loopback address, which are unreachable from inside a
// container. Their peer URLs name the containers, so client URLs can be guessed from those. A guessed URL is used, and
// gets a password, only after the server there has reported the member's ID.

import { hexId } from '../../../base/index.ts'
import type { ClientTls } from '../../../client/index.ts'
import { type JournalResponse, eventHistoryAt } from './journal-page.ts'

const LOCAL = /^(?:localhost|127\.[\d.]+|\[::1?\]|0\.0\.0\.0)$/

interface MemberWithUrls {
  readonly id: bigint
  readonly peerUrls: readonly string[]
  readonly clientUrls: readonly string[]
}

/** Tells whether any of these /quorate/journal responses reports a working peer connection to the member. */
export const isReachedByPeers = (
  pages: readonly (JournalResponse | undefined)[],
  { id }: Pick<MemberWithUrls, 'id'>,
): boolean => pages.some((page) => page?.links?.some((link) => link.id === hexId(id) && link.works))

/**
 * Returns the member's advertised client URLs, or a guessed URL if only that works. `known` are endpoints of other
 * members, whose ports are tried too.
 */
export async function clientUrlsOf(
  member: MemberWithUrls,
  known: readonly string[],
  tls: ClientTls | undefined,
  timeoutMs: number,
): Promise<readonly string[]> {
  const derived = derivedUrls(member, known)
  if (derived.length === 0) return member.clientUrls
  const confirm = async (url: string): Promise<string[]> => {
    if ((await eventHistoryAt(url, tls, timeoutMs))?.id === hexId(member.id)) return [url]
    throw new Error('not the member')
  }
  return Promise.any(member.clientUrls.map(confirm))
    .catch(() => Promise.any(derived.map(confirm)))
    .catch(() => member.clientUrls)
}

/**
 * Guesses client URLs from the hosts of the peer URLs. Containers either all listen on the same port, or each on the
 * port that it publishes, so both the `known` ports and the advertised ones are tried.
 */
function derivedUrls({ peerUrls, clientUrls }: MemberWithUrls, known: readonly string[]): string[] {
  const advertised = parsed(clientUrls)
  if (!advertised.every(({ hostname }) => LOCAL.test(hostname))) return []
  const hosts = parsed(peerUrls).flatMap(({ hostname }) => (LOCAL.test(hostname) ? [] : [hostname]))
  const ports = [...known, ...clientUrls].flatMap((url) => /:(\d+)\/?$/.exec(url)?.[1] ?? [])
  const addresses = hosts.flatMap((host) => ports.map((port) => `${host}:${port}`))
  return [...new Set(advertised.flatMap(({ protocol }) => addresses.map((address) => `${protocol}//${address}`)))]
}

const parsed = (urls: readonly string[]): URL[] =>
  urls.filter((url) => /^https?:/.test(url) && URL.canParse(url)).map((url) => new URL(url))
