import { lookup } from 'node:dns/promises'
import type { Resolver } from '../env/index.js'

export const systemResolver: Resolver = {
  addresses: lookupAddresses,
  // Imported here, since few members are found through SRV records.
  services: async (name) => (await import('./service-lookup.js')).lookupServices(name),
}

/** Returns the first address of a host. Rejects with the messages of Go's resolver. */
export const lookupHost = async (hostname: string): Promise<string> => (await lookupAddresses(hostname))[0]!

export async function lookupAddresses(hostname: string): Promise<string[]> {
  const found = await lookup(hostname, { all: true }).catch((error: unknown) => {
    const { code, message } = error as NodeJS.ErrnoException
    throw new Error(`lookup ${hostname}: ${code === 'ENOTFOUND' ? NOBODY : message}`, { cause: error })
  })
  if (found.length === 0) throw new Error(`lookup ${hostname}: ${NOBODY}`)
  return found.map(({ address }) => address)
}

const NOBODY = 'no such host'
