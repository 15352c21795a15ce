// Returns whether the loopback interface has an IPv6 address.
import { networkInterfaces } from 'node:os'

const found = Object.entries(networkInterfaces()).find(([, addresses]) =>
  addresses?.some(({ address }) => address === '::1'),
)

/** Name of the interface, for zones of addresses. */
export const loopback = found?.[0] ?? ''

/** Reason for skipping tests of IPv6; false when they can run. */
export const missingIpv6: string | false = found === undefined ? 'loopback has no IPv6 address' : false
