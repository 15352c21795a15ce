// IP addresses, networks and `host:port`, by the rules of Go's package net. Errors about `host:port` have Go's texts.
// Node.js differs: `net.isIP` accepts a zone, and in a `net.BlockList`, ::/0 contains IPv4 addresses.

import { type ParseResult, parseFailure, parseSuccess } from './parsed.ts'

/** Go's net.SplitHostPort. */
export const splitHostPort = (host: string): ParseResult<{ readonly hostname: string; readonly port: string }> => {
  const colon = host.lastIndexOf(':')
  const problem = (why: string) => parseFailure(`address ${host}: ${why}`)
  if (colon < 0) return problem('missing port in address')
  let hostname = host.slice(0, colon)
  if (host.startsWith('[')) {
    const close = host.indexOf(']')
    if (close < 0) return problem("missing ']' in address")
    if (close + 1 === host.length) return problem('missing port in address')
    if (close + 1 !== colon) {
      return problem(host[close + 1] === ':' ? 'too many colons in address' : 'missing port in address')
    }
    hostname = host.slice(1, close)
  } else if (hostname.includes(':')) return problem('too many colons in address')
  if (hostname.includes('[')) return problem("unexpected '[' in address")
  if (hostname.includes(']')) return problem("unexpected ']' in address")
  return parseSuccess({ hostname, port: host.slice(colon + 1) })
}

/** Go's net.JoinHostPort: adds brackets to IPv6 addresses. */
export const joinHostPort = (hostname: string, port: string | number): string =>
  hostname.includes(':') ? `[${hostname}]:${port}` : `${hostname}:${port}`

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/

/** Tells whether the text is an IPv4 or IPv6 literal without a zone. */
export const isIp = (host: string): boolean =>
  IPV4.test(host) || (/^[\da-f:.]*:[\da-f:.]*$/i.test(host) && URL.canParse(`http://[${host}]/`))

/** Returns the canonical form of an IPv6 address, in brackets, so that `::1` equals `0:0::1`. Other hosts stay. */
export const canonicalHost = (host: string): string =>
  host.includes(':') && isIp(host) ? new URL(`http://[${host}]/`).hostname : host

/** Returns the 4 or 16 bytes of an IP address; undefined unless `isIp`. */
export function ipBytes(text: string): Uint8Array | undefined {
  if (!isIp(text)) return undefined
  if (!text.includes(':')) return Uint8Array.from(text.split('.'), Number)
  const [head = [], tail = []] = canonicalHost(text)
    .split('::')
    .map((part) => (part.match(/[\da-f]+/g) ?? []).map((group) => parseInt(group, 16)))
  const groups = [...head, ...new Array<number>(8 - head.length - tail.length).fill(0), ...tail]
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 0xff]))
}

export function sameIp(a: string, b: string): boolean {
  const [left, right] = [ipBytes(a), ipBytes(b)]
  return left !== undefined && left.join() === right?.join()
}

/** In a network, an IPv4 address counts as its IPv4-mapped IPv6 address, so both forms match each other. */
const MAPPED = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]
const MAPPED_BITS = 8 * MAPPED.length
const ADDRESS_BITS = 128

export interface IpNetwork {
  /** An address of the network, in 16 bytes. */
  readonly bytes: readonly number[]
  /** Prefix length of the network, counted in the 128 bits of `bytes`. */
  readonly bits: number
}

/** Reads an address, or a network such as 10.0.0.0/8. */
export function parseNetwork(text: string): ParseResult<IpNetwork> {
  const [, host = '', length] = /^(.*?)(?:\/(\d+))?$/s.exec(text)!
  const bytes = addressBytes(host.replace(/^\[(.*)\]$/, '$1'))
  if (bytes === undefined)
    return parseFailure('is neither an IP address nor a network such as 10.0.0.0/8; host names and ports do not match')
  if (length === undefined) return parseSuccess({ bytes, bits: ADDRESS_BITS })
  const skipped = host.includes(':') ? 0 : MAPPED_BITS
  const bits = skipped + Number(length)
  return bits > ADDRESS_BITS
    ? parseFailure(`has more than ${ADDRESS_BITS - skipped} bits`)
    : parseSuccess({ bytes, bits })
}

/** Tells whether `address` is in the network. An IPv6 network such as ::/0 does not match IPv4 addresses. */
export function networkContains({ bytes, bits }: IpNetwork, address: string): boolean {
  const other = addressBytes(address)
  if (other === undefined || (bits < MAPPED_BITS && MAPPED.every((byte, i) => other[i] === byte))) return false
  return bytes.every((byte, i) => (byte ^ other[i]!) >> Math.min(8, Math.max(0, 8 * (i + 1) - bits)) === 0)
}

/** Parses an IP address to 16 bytes. Ignores an IPv6 zone such as `%eth0`. */
function addressBytes(text: string): number[] | undefined {
  const bytes = ipBytes(text.replace(/%[\w.-]+$/, ''))
  return bytes && [...(bytes.length === 4 ? MAPPED : []), ...bytes]
}
