// Finds the endpoints of a cluster by the SRV records for its clients.

import { isIP } from 'node:net'
import { errorText } from '../../../base/index.ts'
import { joinHostPort, quote } from '../../../server/config/index.ts'
import type { Logger, Resolver, ServiceRecord } from '../../../env/index.ts'
import { socketLookup } from '../../../net/index.ts'
import { connectTrusted, readCaBundle } from '../../../trust/index.ts'
import type { FlagValues } from '../common/flags.ts'

export interface DiscoveryOptions {
  readonly domain: string
  /** Suffix of the service names; empty for none. */
  readonly serviceName: string
  /** Accepts all endpoints, even those without TLS, and skips the check of their certificates. */
  readonly insecure: boolean
  /** Path of a CA bundle; empty for the system's CAs. */
  readonly caFile: string
}

const SERVICES = [
  { service: 'etcd-client-ssl', scheme: 'https' },
  { service: 'etcd-client', scheme: 'http' },
] as const
const DIAL_TIMEOUT_MS = 5_000

interface Found extends ServiceRecord {
  readonly url: string
}

/** Reads the flags for SRV discovery. `caFlag` is the name of the flag with the CA bundle. */
export const discoveryOf = (flags: FlagValues, caFlag: string): DiscoveryOptions => ({
  domain: flags.text('discovery-srv'),
  serviceName: flags.text('discovery-srv-name'),
  insecure: flags.isOn('insecure-discovery'),
  caFile: flags.text(caFlag),
})

/**
 * Returns the usable endpoints, possibly none.
 * @throws Error with etcd's message when there are no records
 */
export const discoverEndpoints = async (
  options: DiscoveryOptions,
  { resolver, logger }: { readonly resolver: Resolver; readonly logger: Pick<Logger, 'info' | 'warn'> },
): Promise<Found[]> => {
  const { domain, serviceName, insecure } = options
  const found: Found[] = []
  const failures: string[] = []
  for (const { service, scheme } of SERVICES) {
    const name = serviceName === '' ? service : `${service}-${serviceName}`
    try {
      for (const record of await resolver.services(`_${name}._tcp.${domain}`)) {
        found.push({ ...record, url: `${scheme}://${joinHostPort(record.host, String(record.port))}` })
      }
    } catch (error) {
      failures.push(errorText(error))
    }
  }
  if (failures.length === SERVICES.length) throw new Error(`dns lookup errors: ${failures.join(' and ')}`)
  const fields = (some: readonly Found[]) => ({ 'srv-server': domain, endpoints: some.map(({ url }) => url) })
  logger.info('discovered cluster from SRV', fields(found))
  if (insecure) return found

  logger.info('validating discovered SRV endpoints', fields(found))
  const { valid, error } = await validate(found, options, logger)
  if (error === undefined) logger.info('using validated discovered SRV endpoints', fields(valid))
  else logger.warn('failed to validate discovered endpoints', { ...fields(valid), error })
  return valid
}

const validate = async (
  found: readonly Found[],
  { domain, caFile }: DiscoveryOptions,
  logger: Pick<Logger, 'warn'>,
): Promise<{ valid: Found[]; error: string | undefined }> => {
  let ca: Buffer | undefined
  try {
    ca = caFile === '' ? undefined : readCaBundle(caFile, (text) => logger.warn(text))
  } catch (error) {
    return { valid: [], error: errorText(error) }
  }
  const problems = await Promise.all(
    found.map(async (record) => {
      const { url } = record
      if (!url.startsWith('https:')) return `${quote(url)} is insecure`
      const problem = await dialProblem(record, domain, ca)
      return problem === undefined ? undefined : `${quote(url)} failed to dial (${problem})`
    }),
  )
  const reasons = problems.filter((problem) => problem !== undefined)
  return {
    valid: found.filter((_, i) => problems[i] === undefined),
    error: reasons.length === 0 ? undefined : reasons.join(','),
  }
}

/**
 * Tries a TLS handshake, and returns its error if any. The certificate must name the discovery domain, not the host,
 * because a forged SRV record could name any host.
 */
const dialProblem = (
  { host, port }: ServiceRecord,
  domain: string,
  ca: Buffer | undefined,
): Promise<string | undefined> =>
  new Promise((resolve) => {
    const servername = isIP(domain) === 0 ? domain : ''
    const socket = connectTrusted({ host, port, servername, lookup: socketLookup(0), ...(ca !== undefined && { ca }) })
    const end = (problem?: string): void => {
      socket.destroy()
      resolve(problem)
    }
    socket.setTimeout(DIAL_TIMEOUT_MS, () => end('i/o timeout'))
    socket.once('secureConnect', () => end())
    socket.on('error', (error) => end(errorText(error)))
  })
