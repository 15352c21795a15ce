// Finds the client URLs at which this command reaches another member.
//
// Members in containers often advertise ports of their host's loopback, which lead nowhere inside a container. Their
// peer URLs name the containers. A URL that is derived from those is used, and gets a password, only after the member
// has given its ID there.

import { hexId } from '../../../base/index.js'
import type { ClientTls } from '../../../client/index.js'
import { type MemberPage, eventHistoryAt } from './journal-page.js'

const LOCAL = /^(?:localhost|127\.[\d.]+|\[::1?\]|0\.0\.0\.0)$/

interface Listed {
  readonly id: bigint
  readonly peerUrls: readonly string[]
  readonly clientUrls: readonly string[]
}

/** Reports whether one of the members with these pages exchanges messages with the member. */
export const isLinkedIn = (pages: readonly (MemberPage | undefined)[], { id }: Pick<Listed, 'id'>): boolean =>
  pages.some((page) => page?.links?.some((link) => link.id === hexId(id) && link.works))

/** Returns the advertised URLs unless a derived one is needed and works. `known` are endpoints of other members. */
export async function clientUrlsOf(
  member: Listed,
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

/** Containers listen either all on one port, or each on the one that it publishes. */
function derivedUrls({ peerUrls, clientUrls }: Listed, known: readonly string[]): string[] {
  const advertised = parsed(clientUrls)
  if (!advertised.every(({ hostname }) => LOCAL.test(hostname))) return []
  const hosts = parsed(peerUrls).flatMap(({ hostname }) => (LOCAL.test(hostname) ? [] : [hostname]))
  const ports = [...known, ...clientUrls].flatMap((url) => /:(\d+)\/?$/.exec(url)?.[1] ?? [])
  const addresses = hosts.flatMap((host) => ports.map((port) => `${host}:${port}`))
  return [...new Set(advertised.flatMap(({ protocol }) => addresses.map((address) => `${protocol}//${address}`)))]
}

const parsed = (urls: readonly string[]): URL[] =>
  urls.filter((url) => /^https?:/.test(url) && URL.canParse(url)).map((url) => new URL(url))
