// IP networks in rules. An IPv4 address counts as its IPv4-mapped IPv6 address, so both forms match each other.

import { type ParseResult, parseFailure, ipBytes, parseSuccess } from '../../base/index.js'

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
