// Finds the members of a new cluster by SRV records, like etcd's client/pkg/srv/srv.go.

import { errorText } from '../../base/index.ts'
import { type ListenUrl, canonicalHost, isIp, joinHostPort, urlTexts } from '../config/index.ts'
import type { Logger, Resolver } from '../../env/index.ts'

export interface SrvQuery {
  readonly domain: string
  /** Suffix of the service names; empty for none. */
  readonly serviceName: string
  /** Name of this member; SRV records do not contain names. */
  readonly ownName: string
  readonly advertised: readonly ListenUrl[]
}

const SERVICES = [
  { service: 'etcd-server-ssl', scheme: 'https' },
  { service: 'etcd-server', scheme: 'http' },
] as const

/**
 * Returns the cluster in the form of `--initial-cluster`: this member under its name, the others numbered.
 * @throws Error with the reasons of both services when neither has a member
 */
export async function clusterFromSrv(query: SrvQuery, resolver: Resolver, logger: Logger): Promise<string> {
  const nodes: string[] = []
  const failures: string[] = []
  for (const { service, scheme } of SERVICES) {
    const name = query.serviceName === '' ? service : `${service}-${query.serviceName}`
    let error: unknown
    try {
      nodes.push(...(await nodesOf(name, scheme, query, resolver)))
    } catch (cause) {
      error = cause
      failures.push(errorText(cause))
    }
    logger.info(`get cluster for ${service} SRV`, {
      'service-scheme': scheme,
      'service-name': name,
      'server-name': query.ownName,
      'discovery-srv': query.domain,
      'advertise-peer-urls': urlTexts(query.advertised),
      'found-cluster': [...nodes],
      ...(error !== undefined && { error }),
    })
  }
  const error = failures.join('\n')
  if (failures.length > 0) logger.warn('failed to resolve during SRV discovery', { error })
  if (nodes.length === 0) throw new Error(error)
  for (const node of nodes) logger.info('got bootstrap from DNS for etcd-server', { node })
  return nodes.join(',')
}

/** Returns `name=url` for each record of a service. Some records may fail as long as one resolves. */
async function nodesOf(service: string, scheme: string, query: SrvQuery, resolver: Resolver): Promise<string[]> {
  const own = new Map<string, ListenUrl>()
  for (const url of query.advertised) {
    for (const address of await socketAddresses(url.hostname, url.port, resolver)) own.set(address, url)
  }
  try {
    const nodes: string[] = []
    let failure: string | undefined
    let unnamed = 0
    for (const { host, port } of await resolver.services(`_${service}._tcp.${query.domain}`)) {
      const address = joinHostPort(host, String(port))
      let match: ListenUrl | undefined
      try {
        const addresses = await socketAddresses(host, String(port), resolver)
        match = addresses.map((text) => own.get(text)).find((url) => url !== undefined)
      } catch (error) {
        failure = errorText(error)
        continue
      }
      // Other members get numbers as names. So does this one, if its --name is empty.
      const name = match === undefined || query.ownName === '' ? String(unnamed++) : query.ownName
      if (match === undefined || match.scheme === scheme) nodes.push(`${name}=${scheme}://${address}`)
      else failure = mismatch(`${scheme}://${address}`, service, match)
    }
    if (nodes.length === 0 && failure !== undefined) throw new Error(failure)
    return nodes
  } catch (cause) {
    throw new Error(`error querying DNS SRV records for _${service} ${errorText(cause)}`, { cause })
  }
}

const mismatch = (found: string, service: string, own: ListenUrl): string =>
  `bootstrap at ${found} from DNS for ${service} has scheme mismatch with expected peer ${own.text}`

/** Returns `address:port` for each address of the host. */
async function socketAddresses(hostname: string, port: string, resolver: Resolver): Promise<string[]> {
  const addresses = isIp(hostname) ? [hostname] : await resolver.addresses(hostname)
  return addresses.map((address) => `${canonicalHost(address)} ${port}`)
}
