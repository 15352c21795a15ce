// Looks up names with the C library, as the rest of a Node.js program does.

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { joinHostPort } from '../base/index.ts'

export const NO_SUCH_HOST = 'no such host'

/** A host name could not be resolved. */
export class LookupFailed extends Error {}

/** Returns an error with Go's text, and with the code of `dns.lookup`. `server` may lack its port. */
export function lookupError(name: string, reason: string, server?: string): Error {
  const on = server === undefined ? '' : ` on ${isIP(server) === 0 ? server : joinHostPort(server, 53)}`
  const code = reason === NO_SUCH_HOST ? 'ENOTFOUND' : 'EAI_AGAIN'
  return Object.assign(new LookupFailed(`lookup ${name}${on}: ${reason}`), { code })
}

/** Resolves a host name with `getaddrinfo`. Returns at least one address, or rejects. */
export async function lookupWithLibc(name: string): Promise<string[]> {
  const found = await lookup(name, { all: true }).catch(({ code, message }: NodeJS.ErrnoException) => {
    throw lookupError(name, code === 'ENOTFOUND' ? NO_SUCH_HOST : message)
  })
  if (found.length === 0) throw lookupError(name, NO_SUCH_HOST)
  return found.map(({ address }) => address)
}
