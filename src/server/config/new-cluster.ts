// Checks of --initial-cluster that etcd makes before a member without a log starts a new cluster.

import { errorText } from '../../base/index.ts'
import { quoteList, quote } from './go-text.ts'
import type { ServerConfig } from './server-config.ts'
import { type ListenUrl, canonicalHost, isIp, isUnix, joinHostPort, urlTexts } from './urls.ts'

/** Returns an IP address of the host. Rejects if it cannot be resolved. */
export type LookupHost = (hostname: string) => Promise<string>

/**
 * Returns etcd's error if this member cannot start as a member of a new cluster. Only for members without a log: a
 * restart ignores these flags. `lookup` is called only if the URLs differ as text.
 */
export const newClusterProblem = async (
  config: Pick<ServerConfig, 'name' | 'initialCluster' | 'advertisePeerUrls'>,
  lookup: LookupHost,
): Promise<string | undefined> => {
  const { name, initialCluster: cluster, advertisePeerUrls: advertised } = config
  const own = cluster.get(name)
  if (own === undefined) return noOwnName(name)
  const unequal = await urlInequality(advertised, own, lookup)
  if (unequal !== undefined) return mismatch(name, advertised, own, unequal)
  return duplicateUrl(cluster)
}

/** Like `newClusterProblem`, for joining an existing cluster. The URLs are compared later, with its member list. */
export const joinProblem = ({ name, initialCluster, discovery }: ServerConfig): string | undefined => {
  if (!initialCluster.has(name)) return noOwnName(name)
  const duplicate = duplicateUrl(initialCluster)
  if (duplicate !== undefined) return duplicate
  return discovery.token === '' ? undefined : 'discovery URL should not be set when joining existing initial cluster'
}

const noOwnName = (name: string): string =>
  `couldn't find local name ${quote(name)} in the initial cluster configuration`

export const duplicateUrl = (cluster: ReadonlyMap<string, readonly ListenUrl[]>): string | undefined => {
  const seen = new Set<string>()
  for (const url of [...cluster.values()].flat()) {
    if (seen.has(url.text)) return `initial cluster ${clusterText(cluster)} has duplicate url`
    seen.add(url.text)
  }
  return undefined
}

/** Returns the difference between the two lists of URLs, or undefined if they are equivalent. */
export const urlInequality = async (
  advertised: readonly ListenUrl[],
  listed: readonly ListenUrl[],
  lookup: LookupHost,
): Promise<string | undefined> => {
  const [a, b] = [urlTexts(advertised), urlTexts(listed)]
  if (a.length !== b.length) return `len(${quoteList(a)}) != len(${quoteList(b)})`
  if (sameTexts(advertised.map(canonical), listed.map(canonical))) return undefined
  try {
    const resolvedA = await Promise.all(advertised.map((url) => resolved(url, lookup)))
    const resolvedB = await Promise.all(listed.map((url) => resolved(url, lookup)))
    if (sameTexts(resolvedA, resolvedB)) return undefined
    const [firstA, firstB] = [resolvedA.sort(), resolvedB.sort()]
    const i = firstA.findIndex((text, at) => text !== firstB[at])
    return `resolved urls: ${quote(firstA[i] ?? '')} != ${quote(firstB[i] ?? '')}`
  } catch (error) {
    return errorText(error)
  }
}

const mismatch = (
  name: string,
  advertised: readonly ListenUrl[],
  listed: readonly ListenUrl[],
  why: string,
): string => {
  const [ours, theirs] = [urlTexts(advertised), urlTexts(listed)]
  const notAdvertised = theirs.filter((text) => !ours.includes(text)).map((text) => `${name}=${text}`)
  if (notAdvertised.length > 0) {
    return `--initial-cluster has ${notAdvertised.join(',')} but missing from --initial-advertise-peer-urls=${ours.join(',')} (${why})`
  }
  const map = clusterText(new Map([[name, advertised]]))
  const notListed = ours.filter((text) => !theirs.includes(text))
  if (notListed.length > 0) {
    return `--initial-advertise-peer-urls has ${notListed.join(',')} but missing from --initial-cluster=${map}`
  }
  return `failed to resolve ${ours.join(',')} to match --initial-cluster=${map} (${why})`
}

const canonical = (url: ListenUrl): string => `${url.scheme}://${canonicalHost(url.hostname)}:${url.port}${url.path}`

/** Replaces a URL's host name by its address. Skips `localhost`, which differs for every member, and Unix sockets. */
const resolved = async (url: ListenUrl, lookup: LookupHost): Promise<string> => {
  if (isUnix(url) || url.hostname === 'localhost' || isIp(url.hostname)) return url.text
  return `${url.scheme}://${joinHostPort(await lookup(url.hostname), url.port)}`
}

const sameTexts = (a: readonly string[], b: readonly string[]): boolean => [...a].sort().join() === [...b].sort().join()

/** The cluster in the form of `--initial-cluster`, sorted. */
export const clusterText = (cluster: ReadonlyMap<string, readonly ListenUrl[]>): string =>
  [...cluster]
    .flatMap(([name, urls]) => urls.map((url) => `${name}=${url.text}`))
    .sort()
    .join(',')
