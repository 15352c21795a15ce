// Formats the remote address of a connection.

import type { Socket } from 'node:net'
import { joinHostPort } from '../base/index.ts'

const MAPPED_IPV4 = '::ffff:'

/** Returns `address:port` as Go prints it; `@` for unix sockets, which have no name on the client's side. */
export function remoteAddressText({
  remoteAddress,
  remotePort,
}: Partial<Pick<Socket, 'remoteAddress' | 'remotePort'>>): string {
  if (remoteAddress === undefined) return '@'
  const address = remoteAddress.startsWith(MAPPED_IPV4) ? remoteAddress.slice(MAPPED_IPV4.length) : remoteAddress
  return joinHostPort(address, remotePort ?? 0)
}
