// Opens the discovery service that the flags configure and joins a new cluster through it.

import { posix } from 'node:path'
import { errorText } from '../../base/index.ts'
import { GrpcLink, type TlsHandshake, parseEndpoint } from '../../client/index.ts'
import { splitHostPort } from '../config/index.ts'
import type { Clock, LogFields, Logger } from '../../env/index.ts'
import {
  type DiscoveryParts,
  type Registration,
  type DiscoveryListing,
  joinCluster,
  registerAndList,
} from './join-cluster.ts'
import { RemoteDiscoveryService } from './service.ts'

type HostCredentials = (host: string) => TlsHandshake

export interface DiscoveryAccess {
  readonly endpoints: readonly string[]
  /** Timeout of logging in. */
  readonly dialTimeoutMs: number
  readonly requestTimeoutMs: number
  readonly keepaliveTimeMs: number
  readonly keepaliveTimeoutMs: number
  /** Endpoints without a scheme use TLS. */
  readonly isSecure: boolean
  /**
   * Returns the TLS credentials for a host.
   * @throws Error when the files cannot be used
   */
  readonly openTls: () => HostCredentials
  /** User to log in as; undefined connects without authentication. */
  readonly user: { readonly name: string; readonly password: string } | undefined
}

/**
 * Returns the members in the form of `--initial-cluster`.
 * @throws Error with etcd's message when this member cannot join
 */
export async function joinThroughService(
  request: Registration,
  access: DiscoveryAccess,
  parts: Pick<DiscoveryParts, 'clock' | 'logger' | 'signal'>,
): Promise<string> {
  try {
    return await join(request, access, parts)
  } catch (error) {
    throw new Error(`failed to join discovery cluster (${errorText(error)})`, {
      cause: error,
    })
  }
}

async function join(
  request: Registration,
  access: DiscoveryAccess,
  { clock, logger: outer, signal }: Pick<DiscoveryParts, 'clock' | 'logger' | 'signal'>,
): Promise<string> {
  const { endpoints, dialTimeoutMs, user } = access
  const service = openService(access, clock)
  // Log in now, so that a failed login ends the start. `joinCluster` would retry it for ever.
  if (user !== undefined) await service.open(dialTimeoutMs)
  const logger = withFields(outer, {
    'discovery-token': request.token,
    'discovery-endpoints': endpoints.join(','),
  })
  try {
    const cluster = await joinCluster(request, { service, clock, logger, signal })
    logger.info('discovery joined cluster successfully', { cluster })
    return cluster
  } catch (error) {
    if (signal?.aborted !== true) logger.error('discovery failed to join cluster', { cluster: '', error })
    throw error
  } finally {
    service.close()
  }
}

/** Discovery service for a member that polls it. */
export interface DiscoveryView {
  /**
   * Registers this member unless it already is, and returns all registered members.
   * @throws Error if the discovery service does not respond or has no valid size
   */
  read(): Promise<DiscoveryListing>
  close(): void
}

/** @throws Error when the TLS files cannot be used */
export function openDiscoveryView(request: Registration, access: DiscoveryAccess, clock: Clock): DiscoveryView {
  const service = openService(access, clock)
  return { read: () => registerAndList(request, service), close: () => service.close() }
}

/**
 * Creates a client of the discovery service, which connects at its first call.
 * @throws Error when the TLS files cannot be used
 */
function openService(access: DiscoveryAccess, clock: Clock): RemoteDiscoveryService {
  const { endpoints, requestTimeoutMs, user, keepaliveTimeMs, keepaliveTimeoutMs } = access
  const credentials = access.openTls()
  return new RemoteDiscoveryService({
    clock,
    endpoints,
    requestTimeoutMs,
    linkTo: (endpoint) => {
      const { target, secure = access.isSecure } = parseEndpoint(endpoint)
      const handshake = secure ? credentials(hostOf(target)) : undefined
      return new GrpcLink({ clock, endpoint, handshake, user, keepaliveTimeMs, keepaliveTimeoutMs })
    },
  })
}

/** Name that the certificate has to contain; for a socket, the name of its file. */
const hostOf = (target: string): string => {
  if (target.startsWith('unix:')) return posix.basename(target)
  const address = splitHostPort(target)
  return address.ok ? address.value.hostname : target
}

const withFields = (logger: Logger, common: LogFields): Logger => {
  const write =
    (level: 'debug' | 'info' | 'warn' | 'error') =>
    (message: string, fields?: LogFields): void =>
      logger[level](message, { ...common, ...fields })
  return {
    debugEnabled: logger.debugEnabled,
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
  }
}
