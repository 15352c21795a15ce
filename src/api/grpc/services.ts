// Creates the gRPC services of the client port. Each is a list of method handlers, independent of the transport.

import type { LocalChannel } from '../invoker/index.js'
import type { Clock, Service } from '../../env/index.js'
import { authService } from './auth.js'
import { type ClusterServiceOptions, clusterService } from './cluster.js'
import { electionService } from './election.js'
import { type HealthState, healthService } from './health.js'
import { LockKeysInUse } from './keys-in-use.js'
import { type KvOptions, kvService } from './kv.js'
import { leaseService } from './lease.js'
import { lockService } from './lock.js'
import { type MaintenanceOptions, maintenanceService } from './maintenance.js'
import { watchService } from './watch.js'
import { LockKeyRemover } from './lock-key-remover.js'

export interface ServicesOptions extends KvOptions, ClusterServiceOptions, MaintenanceOptions {
  readonly health: HealthState
}

export const createServices = (options: ServicesOptions): readonly Service[] => [
  kvService(options),
  watchService(options.member),
  leaseService(options.member, options.clock),
  clusterService(options),
  maintenanceService(options.member, options),
  authService(options.member),
  healthService(options.health),
]

export interface CoordinationOptions extends Pick<ServicesOptions, 'member'> {
  readonly clock: Clock
  /** Calls the services of `createServices`. */
  readonly channel: LocalChannel
}

/** Creates the services that are built on other services: Lock and Election. */
export function coordinationServices({ member, clock, channel }: CoordinationOptions): readonly Service[] {
  const keysInUse = new LockKeysInUse(new LockKeyRemover(channel, clock))
  const options = { member, channel, clock, keysInUse }
  return [lockService(options), electionService(options)]
}
