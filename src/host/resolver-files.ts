// Parsers of the files that configure name lookups, with Go's rules (net/hosts.go, dnsconfig_unix.go and conf.go).

import { isIP } from 'node:net'

export interface Hosts {
  /** Addresses by `hostsKey`, IPv4 first. */
  readonly addresses: ReadonlyMap<string, readonly string[]>
  /** Each line's address and names. */
  readonly lines: readonly (readonly string[])[]
}

/** Parses `/etc/hosts`. */
export function parseHosts(text: string): Hosts {
  const lines = linesOf(text).filter(([address = '']) => isIP(address) !== 0)
  const addresses = new Map<string, string[]>()
  for (const [address, ...names] of lines.toSorted((a, b) => isIP(a[0]!) - isIP(b[0]!))) {
    for (const key of names.map(hostsKey)) addresses.set(key, [...new Set(addresses.get(key)).add(address!)])
  }
  return { addresses, lines }
}

/** Returns the form in which names are compared with the hosts file: `a.b` equals `A.b.`, but `a` is not `a.`. */
export const hostsKey = (name: string): string =>
  (name.includes('.') && !name.endsWith('.') ? `${name}.` : name).toLowerCase()

export interface DnsSettings {
  /** Addresses of the name servers; may be empty. */
  readonly servers: readonly string[]
  /** Domains that are appended to short names. */
  readonly domains: readonly string[]
  /** A name with at least this many dots is first tried unchanged. */
  readonly dots: number
  /** Time for one server to respond. */
  readonly timeoutMs: number
  /** Rounds over all servers. */
  readonly attempts: number
  readonly asksIpv6: boolean
}

const SERVERS_MAX = 3

/** Parses `/etc/resolv.conf`; the last search list wins. If it is empty, the domain of `hostName` is searched. */
export function parseDnsSettings(text: string, hostName = ''): DnsSettings {
  const servers: string[] = []
  const options: string[] = []
  let domains: string[] = []
  for (const [word, ...values] of linesOf(text)) {
    if (word === 'nameserver' && isIP(values[0] ?? '') !== 0) servers.push(values[0]!)
    else if (word === 'search') domains = values.filter((domain) => domain !== '.')
    else if (word === 'domain' && values.length > 0) domains = values.slice(0, 1)
    else if (word === 'options') options.push(...values)
  }
  if (domains.length === 0 && hostName.includes('.')) domains = [hostName.slice(hostName.indexOf('.') + 1)]
  const numberOf = (name: string, usual: number, min: number, max: number): number => {
    const option = options.findLast((option) => new RegExp(`^${name}:\\d+$`).test(option))
    return option === undefined ? usual : Math.max(min, Math.min(max, Number(option.slice(name.length + 1))))
  }
  return {
    servers: servers.slice(0, SERVERS_MAX),
    domains: domains.map((domain) => domain.replace(/\.$/, '')).filter((domain) => domain !== ''),
    dots: numberOf('ndots', 1, 0, 15),
    timeoutMs: 1000 * numberOf('timeout', 5, 1, 30),
    attempts: numberOf('attempts', 2, 1, 5),
    asksIpv6: !options.includes('no-aaaa'),
  }
}

/** Returns the names to ask for, in order. A name with a final dot is complete. */
export function dnsSearchNames(name: string, { domains, dots }: DnsSettings): string[] {
  if (name.endsWith('.')) return [name]
  const searched = domains.map((domain) => `${name}.${domain}`)
  return name.split('.').length > dots ? [name, ...searched] : [...searched, name]
}

/** Returns the sources of host names in `/etc/nsswitch.conf`, in order, without their criteria. */
export function parseHostSources(text: string): string[] {
  const line = /^[ \t]*hosts[ \t]*:([^#\n]*)/m.exec(text)?.[1] ?? ''
  return line.replace(/\[[^\]]*\]?/g, ' ').match(/\S+/g) ?? ['files', 'dns']
}

const linesOf = (text: string): string[][] => text.split('\n').map((line) => line.split('#')[0]!.match(/\S+/g) ?? [])
