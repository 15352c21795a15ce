// Looks up names as Go's own resolver does: in the hosts file, and with the name servers of resolv.conf. No lookup holds
// a thread, so each name waits only for itself.
//
// Rejected: `dns.lookup` for all names. It runs `getaddrinfo` on two threads at most, and cannot be cancelled: two names
// that get no response hold up all others. It remains for the sources that only the C library knows.

import { Resolver } from 'node:dns/promises'
import { statSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { errorCode, sameIp } from '../base/index.js'
import type { ServiceRecord } from '../env/index.js'
import { isLameReferral } from './lame-referral.js'
import { NO_SUCH_HOST, lookupError, lookupWithLibc } from './libc-lookup.js'
import { readText } from './machine.js'
import { candidatesOf, hostsKey, parseDnsSettings, parseHostSources, parseHosts } from './resolver-files.js'

export interface NameResolverOptions {
  /** Directory of `hosts`, `resolv.conf` and `nsswitch.conf`. */
  readonly directory?: string
  /** `address:port`, in place of the servers of resolv.conf. */
  readonly servers?: readonly string[]
  readonly hostName?: string
  readonly lookupWithLibc?: (name: string) => Promise<string[]>
}

/** Result of asking for one name: its records, or Go's text for their absence. */
interface Answer<T> {
  readonly records: readonly T[]
  readonly reason: string
  readonly server: string
  /** The response had neither records nor an error. */
  readonly isEmpty?: boolean
}

/** `isOwn`: the candidate is the name itself. */
type SearchAnswer<T> = Answer<T> & { readonly isOwn: boolean }

interface Query<T> {
  /** Number of the records' type. */
  readonly type: number
  readonly send: (resolver: Resolver, name: string) => Promise<T[]>
}

const TIMEOUT = 'i/o timeout'
const REASONS: Readonly<Record<string, string>> = {
  ENOTFOUND: NO_SUCH_HOST,
  ENODATA: NO_SUCH_HOST,
  EBADNAME: NO_SUCH_HOST,
  ETIMEOUT: TIMEOUT,
  ECONNREFUSED: 'connection refused',
}

const IPV4: Query<string> = { type: 1, send: (resolver, name) => resolver.resolve4(name) }
const IPV6: Query<string> = { type: 28, send: (resolver, name) => resolver.resolve6(name) }
const SERVICES = { type: 33, send: (resolver: Resolver, name: string) => resolver.resolveSrv(name) }

export class NameResolver {
  readonly #options: NameResolverOptions
  readonly #hosts
  readonly #settings
  readonly #sources

  constructor(options: NameResolverOptions = {}) {
    const { directory = '/etc' } = options
    this.#options = options
    this.#hosts = parsedFile(join(directory, 'hosts'), parseHosts)
    this.#settings = parsedFile(join(directory, 'resolv.conf'), (text) =>
      parseDnsSettings(text, options.hostName ?? hostname()),
    )
    this.#sources = parsedFile(join(directory, 'nsswitch.conf'), parseHostSources)
  }

  /**
   * Returns at least one address, IPv4 first.
   * @throws Error with Go's text; its `code` is ENOTFOUND if the name does not exist.
   */
  async addresses(name: string): Promise<string[]> {
    if (isIP(name) !== 0) return [name]
    const sources = this.#sources()
    const hasOthers = sources.some((source) => source !== 'files' && source !== 'dns')
    const asksDns = sources.includes('dns') || hasOthers
    const isDnsFirst = sources.slice(0, Math.max(0, sources.indexOf('files'))).includes('dns')
    const listed = sources.includes('files') ? (this.#hosts().addresses.get(hostsKey(name)) ?? []) : []
    if (listed.length > 0 && !isDnsFirst) return [...listed]
    const { lookupWithLibc: libc = lookupWithLibc } = this.#options
    if (this.#needsLibc(name)) return libc(name)
    if (!asksDns || name === '') throw lookupError(name, NO_SUCH_HOST)

    const answers = await this.#search(name, this.#settings().asksIpv6 ? [IPV4, IPV6] : [IPV4])
    const found = [answers.at(-1)!.records, listed].find(({ length }) => length > 0)
    if (found !== undefined) return [...found]
    // After a timeout the C library would wait for the same servers, on one of its two threads.
    if (hasOthers && answers.every(({ reason }) => reason !== TIMEOUT)) return libc(name)
    const { reason, server } = failureIn(answers)
    throw lookupError(name, reason, reason === NO_SUCH_HOST ? undefined : server)
  }

  /** @throws Error with Go's text when there is no record. */
  async services(name: string): Promise<ServiceRecord[]> {
    const answers = await this.#search(name, [SERVICES])
    const { records } = answers.at(-1)!
    if (records.length === 0) {
      const { reason, server } = failureIn(answers)
      throw lookupError(name, reason, server)
    }
    return records
      .map(({ name: host, port, priority, weight }) => ({ host: host.replace(/\.$/, ''), port, priority, weight }))
      .sort((a, b) => a.priority - b.priority)
  }

  /** Returns every name that the hosts file gives to `address`. */
  listedNames(address: string): string[] {
    return this.#hosts().lines.flatMap(([listed, ...names]) => (sameIp(listed!, address) ? names : []))
  }

  /** Other systems have no such files, multicast DNS has no server, and Node.js cannot ask one with a zone. */
  #needsLibc(name: string): boolean {
    if (process.platform !== 'linux' && this.#options.directory === undefined) return true
    const isMulticast = /\.local\.?$/i.test(name) && this.#sources().some((source) => source.startsWith('mdns'))
    return isMulticast || this.#settings().servers.some((server) => server.includes('%'))
  }

  /** Returns the answers for the candidates of `name`, up to the first with records. A failure does not end the search. */
  async #search<T>(name: string, queries: readonly Query<T>[]): Promise<SearchAnswer<T>[]> {
    const answers: SearchAnswer<T>[] = []
    for (const candidate of candidatesOf(name, this.#settings())) {
      const ask = (isWary: boolean) => Promise.all(queries.map((query) => this.#ask(candidate, query, isWary)))
      let parts = await ask(false)
      // Most hosts lack one kind of address, which is no reason for more queries.
      if (parts.some(({ isEmpty }) => isEmpty) && parts.every(({ records }) => records.length === 0))
        parts = await ask(true)
      const records = parts.flatMap(({ records }) => records)
      // A name is absent only if it has no record of any kind.
      const worst = parts.find(({ reason }) => reason !== NO_SUCH_HOST) ?? parts[0]!
      answers.push({ ...worst, records, isOwn: candidate === name })
      if (records.length > 0) break
    }
    return answers
  }

  /**
   * Asks one server after the other, until one knows the records or that there are none. Unless `isWary`, an empty
   * response counts as the latter. Never rejects.
   */
  async #ask<T>(name: string, query: Query<T>, isWary: boolean): Promise<Answer<T>> {
    const settings = this.#settings()
    const servers =
      this.#options.servers ?? (settings.servers.length > 0 ? settings.servers : new Resolver().getServers())
    let answer: Answer<T> = { records: [], reason: 'no name server', server: '' }
    for (const server of Array.from({ length: settings.attempts }, () => servers).flat()) {
      try {
        // A resolver that is used again shortens its timeout to the speed of earlier responses.
        const resolver = new Resolver({ timeout: settings.timeoutMs, tries: 1 })
        resolver.setServers([server])
        return { records: await query.send(resolver, name), reason: NO_SUCH_HOST, server }
      } catch (error) {
        const code = errorCode(error) ?? ''
        const isEmpty = code === 'ENODATA'
        const isLame = isEmpty && isWary && (await isLameReferral(server, name, query.type, settings.timeoutMs))
        const reason = isLame ? 'lame referral' : (REASONS[code] ?? 'server misbehaving')
        answer = { records: [], reason, server, isEmpty }
        if (reason === NO_SUCH_HOST) break
      }
    }
    return answer
  }
}

/** Marked as pure, so that a bundle which does not use it leaves it out. */
export const systemResolver = /* @__PURE__ */ new NameResolver()

/** Returns the first address of a host. Rejects with the messages of Go's resolver. */
export const lookupHost = async (name: string): Promise<string> => (await systemResolver.addresses(name))[0]!

/**
 * Returns the answer that explains a failed search: that for the name itself, as in Go. Differs: if a server has failed
 * for an earlier candidate, the name may exist, and a bootstrap must not take its member for absent.
 */
const failureIn = (answers: readonly SearchAnswer<unknown>[]): Answer<unknown> =>
  answers.find(({ isOwn, reason }) => isOwn || (reason !== NO_SUCH_HOST && reason !== TIMEOUT))!

const MISSING = 'missing'

/** Returns a reader that parses the file again when it has changed. A file that cannot be read counts as empty. */
function parsedFile<T>(path: string, parse: (text: string) => T): () => T {
  let last: { readonly version: string; readonly value: T } | undefined
  return () => {
    const version = versionOf(path)
    if (last?.version === version) return last.value
    const text = readText(path)
    const value = parse(text)
    // A failed read is not remembered: its cause, such as a lack of descriptors, may pass without a change of the file.
    if (text !== '' || version === MISSING) last = { version, value }
    return value
  }
}

function versionOf(path: string): string {
  try {
    const { ino, size, ctimeMs } = statSync(path)
    return `${ino} ${size} ${ctimeMs}`
  } catch {
    return MISSING
  }
}
