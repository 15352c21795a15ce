// Converts a member's URL to the address to dial.

import { hostPortOf, joinHostPort, urlParts } from './url-parts.js'

export interface MemberAddress {
  readonly secure: boolean
  /**
   * Name that the peer's certificate must contain: the host, or the socket file's name without a suffix that looks like
   * a port.
   */
  readonly name: string
  /** Address in the form of `node:net` and `node:http`. */
  readonly place: { readonly host: string; readonly port: number } | { readonly socketPath: string }
}

/** @throws Error when `url` is not a valid URL of a member. */
export function memberAddress(url: string): MemberAddress {
  const parts = urlParts(url)
  const { secure = false, isUnix = false, authority = '', path = '' } = parts ?? {}
  if (isUnix) {
    const socketPath = authority + path
    return {
      secure,
      name: socketPath.slice(socketPath.lastIndexOf('/') + 1).replace(/:\d*$/, ''),
      place: { socketPath },
    }
  }
  const place = hostPortOf(authority)
  if (parts === undefined || place === undefined) throw new Error(`no address of a member: ${url}`)
  // Certificates contain no zones.
  return { secure, name: place.host.replace(/%.*$/, ''), place }
}

/** Returns the `:authority` of gRPC calls. */
export const authorityOf = ({ name, place }: MemberAddress): string =>
  'socketPath' in place ? 'localhost' : joinHostPort({ host: name, port: place.port })
