// Connects the start of a member with the server around it: its data directory, DNS, and the other members.

import { type Origin, untilAborted } from '../../base/index.js'
import type { ServerConfig } from '../config/index.js'
import { KeyRefused } from '../../env/index.js'
import { type HttpHandler, createWaitingHandler, notFound, route } from '../../api/http/index.js'
import { queryPeer } from '../../net/index.js'
import type { ServerEnvironment } from '../environment.js'
import { httpAccessOptions } from '../ports/endpoints.js'
import { createWaitingServers, networkOptions, peerHttpGetter } from './peers.js'
import { serveHttp, withBoundPorts } from '../ports/ports.js'
import type { StartContext } from '../start-context.js'
import { type DataDir, memoryDataDir } from '../bootstrap/data-dir.js'
import { identifyDataDir } from '../bootstrap/directory-checks.js'
import { DiskDataDir, type DiskOptions } from '../bootstrap/disk-data-dir.js'
import { PROBE_PATH } from '../bootstrap/formation/probe.js'
import { InitialRestore } from '../bootstrap/formation/initial-restore.js'
import { KnownCluster } from '../bootstrap/formation/known-cluster.js'
import { ClusterFormation, awaitSrvRecords } from '../bootstrap/formation/formation.js'
import { membersFromDns } from '../bootstrap/found-members.js'
import type { OpenData } from '../bootstrap/open-data.js'
import { findsClusterAutomatically } from '../bootstrap/plan.js'
import { SelfReplacement } from '../bootstrap/replace/self-replacement.js'
import { bootstrap } from '../bootstrap/run.js'
import { rejectOtherOrigins } from '../bootstrap/existing-cluster.js'

export interface BootstrapResult extends OpenData {
  /** Drives self-healing. Undefined for a member in memory or without a peer port, and with --force-new-cluster. */
  readonly rebuild: SelfReplacement | undefined
  /** Bootstraps or finds the cluster. Set only with --initial-cluster-state=auto or join. */
  readonly formation: ClusterFormation | undefined
  /** Restores a new cluster from a backup. Undefined without --quorate-restore-from. */
  readonly firstState: InitialRestore | undefined
  readonly known: KnownCluster
  /** Endpoints of the peer port by which other members find the cluster. */
  readonly pages: ReadonlyMap<string, HttpHandler>
}

/**
 * Returns the member's storage, on disk or in memory, after checking that it suits the flags. Writes nothing.
 * @throws StartFailed, KeyRefused, and Error for flags that the environment does not support
 */
export async function openDataDir(
  config: ServerConfig,
  env: ServerEnvironment,
  options: DiskOptions,
): Promise<DataDir> {
  const { archives, fs, peers, storage } = env
  if (findsClusterAutomatically(config) && (storage ?? peers) !== undefined) {
    const needs = peers === undefined ? 'a data directory: set the option dataDir' : 'a data directory and peer ports'
    throw new Error(`--initial-cluster-state=${config.initialClusterState} needs ${needs}`)
  }
  if (config.restoreFrom !== '' && (archives === undefined || storage !== undefined)) {
    throw new Error('--quorate-restore-from works in the program etcd, not in a server inside of another program')
  }
  if (storage !== undefined) {
    if (config.encryptionKeys !== '') throw new KeyRefused('--quorate-encryption-keys needs a data directory')
    if (config.flags['quorate-force-once'] !== '') throw new Error('--quorate-force-once needs a data directory')
    return memoryDataDir(fs, storage)
  }
  await identifyDataDir(config, env)
  return DiskDataDir.open(config, env, options)
}

/** Completes the configuration with the bound ports and with the members that SRV records name. */
export async function findMembers(
  given: ServerConfig,
  context: Omit<StartContext, 'config' | 'dial' | 'tracing' | 'audit' | 'limits' | 'witnessStore'>,
): Promise<Pick<StartContext, 'config' | 'dial'>> {
  const { env, dataDir, ports, report, eventHistory } = context
  const hasLog = await dataDir.hasLog()
  const bound = withBoundPorts(given, ports.client)
  if (findsClusterAutomatically(given)) {
    // The member may wait for its peers without limit, so answer health checks on the client port too. gRPC calls stay
    // unanswered, so that clients wait or use other endpoints. `Unavailable` would fail their writes, which they do not
    // retry.
    report.waiting()
    serveWhileWaiting(given, context)
  }
  const finding = findsClusterAutomatically(given)
    ? awaitSrvRecords(bound, hasLog, env, eventHistory)
    : membersFromDns(bound, hasLog, env)
  const { config, peerNames } = await untilAborted(env.signal, finding)
  report.starting(config, env.machine, hasLog)
  return { config, dial: { ...ports.dial, ...peerNames } }
}

/** Serves monitoring on the client port, which otherwise stays unread until the member is ready. */
export function serveWhileWaiting(
  config: ServerConfig,
  { env, ports, monitoring }: Pick<StartContext, 'env' | 'ports' | 'monitoring'>,
): void {
  const { hold, respond: http } = ports.pages
  const held = findsClusterAutomatically(config) ? 'calls' : 'all'
  ports.pages.use(createWaitingHandler(monitoring, httpAccessOptions(config, env.logger), hold, held))
  ports.client.serve({ grpc: 'later', http: ports.http.listeners.length > 0 ? undefined : http })
  serveHttp(ports.http, http, config, env)
}

/** Prepares the member's data and opens it. `onRows` is called when there are changes to write to the store. */
export async function bootstrapMember(context: StartContext, onRows: () => void): Promise<BootstrapResult> {
  const { config, env, dataDir, ports, dial, report, eventHistory, indexes, witnessStore, resources } = context
  const fetch = peerHttpGetter(config, env, dial)
  const onProgress = (): void => report.progress()
  const firstState =
    config.restoreFrom === ''
      ? undefined
      : new InitialRestore(config, env, { eventHistory, stores: dataDir.stores, onProgress })
  const onWaiting = (): void => report.waiting()
  const known = resources.use(new KnownCluster(config, env, fetch, dataDir.isOnDisk))
  const formationParts = { fetch, eventHistory, known, firstState, onWaiting }
  const formation = findsClusterAutomatically(config) ? new ClusterFormation(config, env, formationParts) : undefined
  const pages = new Map([known.page])
  if (formation !== undefined) {
    // The other members probe this one while it looks for its cluster.
    const http = route(pages.set(PROBE_PATH, formation.page), notFound)
    ports.peer.serve(createWaitingServers(env, http))
  }
  // Ignore peers whose cluster began from another state (origin): they must not make this member give up its data. An
  // empty member has nothing to lose, so it accepts any origin.
  const origin = (): Origin => (dataDir.wasBlank ? 'unknown' : dataDir.origin)
  const rebuild = new SelfReplacement(config, env, {
    fetch: rejectOtherOrigins(fetch, origin),
    eventHistory,
    ask: (as, to, method, request, timeoutMs) =>
      queryPeer({ ...networkOptions(config, env, as, dial), origin: origin() }, to, method, request, timeoutMs),
  })
  const parts = { dataDir, report, indexes, onRows, fetch, rebuild, known, formation, firstState, witnessStore }
  const data = await bootstrap(config, env, parts, resources)
  await dataDir.space?.hold([config.memberDir, config.snapDir, config.walDir])
  await known.adopt(data.started)
  const canRebuild = dataDir.isOnDisk && env.peers === undefined && !config.forceNewCluster
  return { ...data, formation, firstState, known, pages, rebuild: canRebuild ? rebuild : undefined }
}
