// A server with its configuration: opens all parts in order and closes them in reverse. Apart from main.ts this is the
// only folder that knows all others.

import type { ServerEnvironment } from './environment.js'
import { type ListenUrl, type ServerConfig, urlTexts } from '../config/index.js'
import type { Audit } from '../audit/index.js'
import { type MemberId, hexId } from '../base/index.js'
import { Invoker, LocalChannel } from '../calls/index.js'
import { type Counter, exponentialBuckets } from '../env/index.js'
import {
  FIGURES_EVERY_MS,
  type HealthSource,
  type MonitoringDeps,
  RecentFigures,
  createClientHandler,
  createMetricsHandler,
  createPeerHandler,
  createWaitingHandler,
  notFound,
  route,
} from '../http/index.js'
import {
  DataInconsistent,
  type LoadedState,
  type LoginParts,
  type LongBarrier,
  Member,
  type VersionMark,
} from '../member/index.js'
import { ReceivedDatabase } from '../migration/index.js'
import { errors } from '../proto/index.js'
import { EntriesLost } from '../raft/index.js'
import { HealthState, peerQueryService } from '../rpc/index.js'
import { encodeV2Store, planSnapshotFile } from '../storage/index.js'
import {
  ServicePort,
  type GrpcServerOptions,
  type PeerDialTls,
  type RaftNetwork,
  type RequestListener,
  type TlsSettings,
  createGrpcServer,
  listenSpecs,
} from '../transport/index.js'
import type { Tracing } from '../tracing/index.js'
import { ApplyWatch } from './apply-watch.js'
import {
  createNetwork,
  createPeerGrpc,
  createWaitingGrpc,
  pageFetcher,
  peerListener,
  queriesOf,
  receiverOf,
} from './peer-wiring.js'
import { openAudit } from './audit-wiring.js'
import { type OpenData, bootstrap } from './bootstrap/run.js'
import { withBoundPorts } from './bound-ports.js'
import { connectionsMaxOf } from './connections-max.js'
import { identifyDataDir } from './data-dir.js'
import { withEncryption } from './encryption-wiring.js'
import { membersFromDns } from './bootstrap/found-members.js'
import { openFirstAccounts, readRootPassword } from './first-accounts.js'
import { LateGateway } from './gateway-wiring.js'
import { addServerGauges } from './gauges.js'
import { openLogin } from './login-wiring.js'
import { GRPC_OVERHEAD_BYTES, memberOptions } from './member-options.js'
import { limitIndex, meterClients, meterMember, reportBudget } from './memory-wiring.js'
import { LoggedJournal } from './journal.js'
import { PLACE_PAGE } from './bootstrap/formation/ask.js'
import { FirstState } from './bootstrap/formation/first-state.js'
import { Place, placesFromDns } from './bootstrap/formation/place.js'
import type { Rebuild } from './bootstrap/replace/rebuild.js'
import { accessTo, clientPages, memberHealth, peerPages, startingHealth } from './pages.js'
import { createInvoker } from './invoker-wiring.js'
import { StartReport } from './start-report.js'
import { hasLog, snapshotLoader, storeFolders } from './storage-wiring.js'
import { StoreMemory } from './store-memory.js'
import { openClientTls, openPeerTls } from './tls-wiring.js'
import { openVersionMark } from './version-mark.js'
import { TraceLines } from './trace-lines.js'
import { openTracing } from './tracing-wiring.js'
import { WayBack } from './way-back.js'

const ANSWER_MS = 100
const NO_ARCHIVES = '--quorate-restore-from works in the program etcd, not in a server inside of another program'
const NO_AUTO = '--initial-cluster-state=auto needs a data directory and peer ports'

export class Server {
  /** Includes the members that were found by discovery. */
  #config: ServerConfig
  /** Includes the encryption, once its keys are read. */
  #env: ServerEnvironment
  readonly #report: StartReport
  readonly #journal: LoggedJournal
  readonly #indexes: StoreMemory
  /** Closers of the open parts, oldest first. */
  readonly #closers: (() => Promise<void>)[] = []
  #member: Member | undefined
  #rebuild: Rebuild | undefined
  #health: HealthSource
  #applies: ApplyWatch | undefined
  #traces: TraceLines | undefined
  /** Undefined without tracing. */
  #tracing: Tracing | undefined
  /** Undefined without an audit log. */
  #audit: Audit | undefined
  #closing: Promise<void> | undefined
  #channel: LocalChannel | undefined
  /** Status that the gRPC health service reports. */
  readonly #grpcHealth = new HealthState()
  /** Number of defragmentations in progress. */
  #defragmenting = 0

  constructor(config: ServerConfig, env: ServerEnvironment) {
    this.#config = config
    this.#env = env
    this.#report = new StartReport(config, env.logger, env.clock)
    this.#journal = new LoggedJournal(env)
    this.#indexes = new StoreMemory(env.memory, env.logger)
    env.memory.addMetrics(env.metrics)
    this.#health = startingHealth(env.clock, () => this.#report.movedMs)
    env.metrics.gaugeFrom('etcd_disk_defrag_inflight', '', () => (this.#defragmenting > 0 ? 1 : 0))
  }

  /** Resolves when clients are served. If a part cannot be opened, those before it are closed again. */
  async open(): Promise<void> {
    try {
      await this.#open()
    } catch (error) {
      await this.close()
      throw error
    }
  }

  /** Ends the connections of clients, then everything else. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#closeAll()
    return this.#closing
  }

  /** Client access to all services for code in the same process. Undefined until `open` resolves. */
  get channel(): LocalChannel | undefined {
    return this.#channel
  }

  /** Advertised client URLs. Ports that were left to the system are known when `open` resolves. */
  get clientUrls(): readonly string[] {
    return urlTexts(this.#config.advertiseClientUrls)
  }

  get memberId(): MemberId | undefined {
    return this.#member?.id
  }

  get isLeader(): boolean {
    return this.#member?.isLeader ?? false
  }

  async #open(): Promise<void> {
    const given = this.#config
    const { clock, fs, logger, storage } = this.#env
    const rootPassword = given.rootPasswordFile === '' ? undefined : await readRootPassword(fs, given.rootPasswordFile)
    if (storage === undefined) await identifyDataDir(given, this.#env)
    const report = this.#report
    this.#env = await withEncryption(given, this.#env, () => report.progress())
    report.configuring('peer')
    const peerTls = await openPeerTls(given, this.#env)
    const peerPort = await this.#bind('peer', given.listenPeerUrls, peerTls.listen)
    report.configuring('client')
    const clientTls = await openClientTls(given, this.#env)
    const clientPort = await this.#bind('client', given.listenClientUrls, clientTls.listen)
    const httpPort = await this.#bind('client', given.listenClientHttpUrls, clientTls.listen)
    const metricsPort = await this.#bind('metrics', given.listenMetricsUrls, clientTls.metrics)
    const monitoring = this.#monitoring()
    // Before there is a member: an import may take longer than whoever watches over the process waits for an answer.
    this.#serveHttp(metricsPort, createMetricsHandler(monitoring))
    const isRestart = await hasLog(given, this.#env)
    const journal = this.#journal
    const isAuto = given.initialClusterState === 'auto'
    if (isAuto && (storage ?? this.#env.peers) !== undefined) throw new Error(NO_AUTO)
    if (given.restoreFrom !== '' && (this.#env.archives === undefined || storage !== undefined))
      throw new Error(NO_ARCHIVES)
    // HTTP shares the port with gRPC unless it has ports of its own.
    const separate = given.listenClientHttpUrls.length > 0
    if (isAuto) {
      report.waiting()
      // The wait for others has no limit, and health checks may use any port. Clients of gRPC wait.
      const http = createWaitingHandler(monitoring, accessTo(given, logger))
      clientPort.serve({ grpc: 'later', http: separate ? undefined : http })
      this.#serveHttp(httpPort, http)
    }
    const bound = withBoundPorts(given, clientPort)
    const { config, peerNames } = isAuto
      ? await placesFromDns(bound, isRestart, this.#env, journal)
      : await membersFromDns(bound, isRestart, this.#env)
    this.#config = config
    const dial: PeerDialTls = { ...peerTls.dial, ...peerNames }
    report.starting(config, this.#env.machine, isRestart)
    reportBudget(this.#env)

    const tracing = await openTracing(config, this.#env)
    this.#tracing = tracing
    this.#closers.push(async () => tracing?.close())
    this.#audit = await openAudit(config, this.#env)
    this.#closers.push(async () => this.#audit?.close())
    // Open this before anything is written, so that a start with wrong keys can be repeated.
    const login = await openLogin(config, this.#env, () => state.accounts.revision)
    this.#closers.push(async () => login.tokens.close())
    const onRows = (): void => this.#member?.noteRows()
    const fetch = pageFetcher(config, this.#env, dial)
    const onProgress = (): void => report.progress()
    const onWaiting = (): void => report.waiting()
    const firstState =
      config.restoreFrom === '' ? undefined : new FirstState(config, this.#env, { journal, onProgress })
    const place = isAuto ? new Place(config, this.#env, { fetch, journal, firstState, onWaiting }) : undefined
    const placePages = place === undefined ? undefined : new Map([[PLACE_PAGE, place.page]])
    // The other members ask for this one while it looks for its place.
    if (placePages !== undefined) {
      const http = route(placePages, notFound)
      peerPort.serve({ grpc: createWaitingGrpc(config, this.#env, http), http })
    }
    const parts = {
      report,
      dial,
      journal,
      closers: this.#closers,
      onRows,
      indexes: this.#indexes,
      fetch,
      firstState,
      place,
    }
    const data = await bootstrap(config, this.#env, parts)
    const { state, started } = data
    this.#rebuild = data.rebuild
    const network = createNetwork(config, this.#env, data, dial, tracing)
    const versionMark =
      this.#env.storage === undefined ? await openVersionMark(this.#env.fs, config.memberDir) : undefined
    const member = this.#createMember(data, network, login, versionMark)
    this.#member = member
    report.bootstrapped(started, member)
    meterMember(this.#env.memory, member, network)
    // Consensus has its own list, and drops entries as they are applied. This one would keep them all.
    Object.assign(started.recovered, { entries: [] })
    const wayBack = new WayBack(config, this.#env, { ...data, network, member })
    this.#closers.push(() => wayBack.leave())
    const peerPagesHandler = peerListener(network, createPeerHandler(peerPages(member, logger, placePages)))
    this.#env.peers?.answer(member.id, peerQueryService(member))
    const services = [...network.services, queriesOf(member)]
    peerPort.serve({ grpc: createPeerGrpc(config, this.#env, services, peerPagesHandler), http: peerPagesHandler })
    report.serving(member.id, peerPort)
    this.#closers.push(async () => report.stopping())
    // The member goes first: should it have been elected meanwhile, it hands over while it can.
    this.#closers.push(() => network.close())
    this.#closers.push(() => member.close())
    this.#closers.push(() => wayBack.prepare())
    network.open(receiverOf(member))
    void place?.follow(member, this.#env.onFatal)
    await this.#openMember(member)
    // The member was removed before it ever served.
    if (member.isClosing) return

    this.#health = memberHealth(member)
    addServerGauges(this.#env.metrics, config, member)
    const invoker = this.#createInvoker(member)
    if (rootPassword !== undefined) {
      const parts = { member, clock, accounts: state.accounts, channel: this.#channel!, journal: this.#journal }
      await openFirstAccounts(parts, rootPassword)
      if (member.isClosing) return
    }
    const gateway = this.#createGateway(invoker, state)
    const pages = createClientHandler(
      clientPages(config, member, monitoring, logger, gateway?.respond, this.#recentFigures()),
    )
    // Close clients first, so that their calls can still complete.
    this.#closers.push(async () => {
      gateway?.close()
      await Promise.all([clientPort, httpPort].map((port) => port.close(config.requestTimeoutMs)))
    })
    // The leadership goes before them: what the others' clients wait for must not wait for these.
    this.#closers.push(() => member.handOver())
    const http = separate ? undefined : pages
    const grpc = createGrpcServer({ ...this.#grpcOptions(invoker), http })
    meterClients(this.#env.memory, grpc, gateway)
    clientPort.serve({ grpc, http })
    this.#serveHttp(httpPort, pages)
    report.ready(clientPort, httpPort)
  }

  /** Records figures from the start on, for the charts of the status page. */
  #recentFigures(): RecentFigures {
    const { clock, metrics } = this.#env
    const figures = new RecentFigures(metrics)
    if (this.#config.enableUi) {
      const timer = clock.every(FIGURES_EVERY_MS, () => figures.take(clock.wallMs()))
      this.#closers.push(async () => timer.cancel())
    }
    return figures
  }

  async #openMember(member: Member): Promise<void> {
    try {
      await member.open()
    } catch (error) {
      if (error instanceof DataInconsistent && error.isAlone) await this.#rebuild?.afterDifference(member)
      throw error
    }
    void this.#rebuild?.finish(member).catch((error: unknown) => {
      this.#env.logger.error('failed to finish rebuilding this member', { error })
    })
  }

  /** Called when the other members report that the data of this member differs from theirs. */
  async #endToRebuild(): Promise<boolean> {
    if ((await this.#rebuild?.afterDifference(this.#member!)) !== true) return false
    const { clock, onFatal } = this.#env
    const end = (): void =>
      onFatal(new Error('the data of this member differs from that of all others; the next start rebuilds it'))
    // Answer the reporting member before closing. A leader transfers its leadership as it closes.
    clock.after(ANSWER_MS, () => void this.close().finally(end))
    return true
  }

  /** Ends the process with success, as etcd does, unless the member has never served: its next start joins anew. */
  #endAsRemoved(): void {
    const { onFatal, onRemoved } = this.#env
    if (this.#config.initialClusterState !== 'auto' || this.#channel !== undefined) return onRemoved()
    const error = new Error('this member was removed from its cluster before it served; the next start joins it anew')
    void this.close().finally(() => onFatal(error))
  }

  /** Ends the process. If acknowledged log entries were lost, prepares a rebuild first. */
  #end(error: Error): void {
    const { logger, onFatal } = this.#env
    if (!(error instanceof EntriesLost) || this.#rebuild === undefined) return onFatal(error)
    logger.warn('the log of this member misses entries that it had acknowledged', { error })
    void this.#rebuild
      .afterLoss()
      .catch((failure: unknown) => logger.error('failed to prepare the rebuilding of this member', { error: failure }))
      .finally(() => onFatal(error))
  }

  /** Lets clients connect; their calls wait until the member serves. */
  async #bind(
    endpoint: 'client' | 'peer' | 'metrics',
    urls: readonly ListenUrl[],
    tls: TlsSettings | undefined,
  ): Promise<ServicePort> {
    const { clock, logger, openFilesMax } = this.#env
    const port = new ServicePort({
      specs: listenSpecs(urls.map((url) => url.text)),
      tls,
      clock,
      logger,
      endpoint,
      connectionsMax: connectionsMaxOf(openFilesMax),
      reusePort: this.#config.socketReusePort,
    })
    try {
      await port.open()
    } catch (error) {
      if (endpoint === 'peer') logger.error('creating peer listener failed', { error })
      throw error
    }
    // GOAWAY and endless streams end at once; calls in progress get as long as a request may take.
    this.#closers.push(() => port.close(this.#config.requestTimeoutMs))
    return port
  }

  /** With the feature gate, health checks fail during a defragmentation, so that load balancers avoid the member. */
  async #defragment(run: () => Promise<void>): Promise<void> {
    const { clock, metrics } = this.#env
    const drains = this.#config.gates.some((gate) => gate.name === 'StopGRPCServiceOnDefrag' && gate.enabled)
    const startedMs = clock.monotonicMs()
    this.#defragmenting++
    if (drains) this.#grpcHealth.set(false)
    try {
      await run()
    } finally {
      this.#defragmenting--
      if (this.#defragmenting === 0) this.#grpcHealth.set(true)
      metrics
        .histogram('etcd_disk_backend_defrag_duration_seconds', '', exponentialBuckets(0.1, 2, 13))
        .observe((clock.monotonicMs() - startedMs) / 1000)
    }
  }

  #monitoring(): MonitoringDeps {
    const health = (): HealthSource => this.#health
    return {
      metrics: this.#env.metrics,
      logger: this.#env.logger,
      journal: () => this.#journal.page(this.#config.name, this.#member === undefined ? '' : hexId(this.#member.id)),
      requestTimeoutMs: this.#config.requestTimeoutMs,
      health: {
        alarms: () => health().alarms(),
        leaderKnown: () => health().leaderKnown(),
        isLearner: () => health().isLearner(),
        serializableRead: () => health().serializableRead(),
        linearizableRead: () => health().linearizableRead(),
      },
    }
  }

  #createMember(
    { store, backend, state, started }: OpenData,
    network: RaftNetwork,
    login: LoginParts,
    versionMark: VersionMark | undefined,
  ): Member {
    const config = this.#config
    const applyObserver = new ApplyWatch({
      clock: this.#env.clock,
      logger: this.#env.logger,
      metrics: this.#env.metrics,
      warningMs: this.#config.warningApplyMs,
      onSlow: () => this.#slowApplies().inc(),
    })
    this.#applies = applyObserver
    const parts = {
      ...this.#env,
      ...state,
      backend,
      snapshots: {
        folders: storeFolders(config, this.#env),
        store,
        switched: backend,
        indexes: this.#indexes,
        load: snapshotLoader(config, this.#env, this.#indexes, () => this.#member?.noteRows()),
        // Members without a disk have no members of etcd beside them.
        ...(this.#env.storage === undefined && {
          receiveDatabase: () => ReceivedDatabase.begin(this.#env.fs, config.snapDir, config.maxLearners),
        }),
      },
      started,
      journal: this.#journal,
      applyObserver,
      admit: limitIndex(this.#env, this.#indexes, state.store, this.#closers),
      onFatal: (error: Error) => this.#end(error),
      onRemoved: () => this.#endAsRemoved(),
      onLongBarrier: (barrier: LongBarrier) => this.#traces?.writeBarrier(barrier),
      network,
      login,
      versionMark,
      onDiffers: () => this.#endToRebuild(),
      aroundDefragment: (run: () => Promise<void>) => this.#defragment(run),
      membershipData: (membership: LoadedState['membership']) =>
        encodeV2Store({
          members: membership.members(),
          removed: membership.removedIds(),
          clusterVersion: membership.clusterVersion,
        }),
      planDatabaseFile: planSnapshotFile,
    }
    const followed = this.#tracing?.follow(parts, (request) => network.sendTraced(request)) ?? parts
    return new Member(this.#audit?.follow(followed) ?? followed, memberOptions(this.#config, this.#env.memory.shares))
  }

  #slowApplies(): Counter {
    return this.#env.metrics.counter('etcd_server_slow_apply_total', '')
  }

  /** Over TLS the pages are also available by HTTP/2, which browsers and curl choose by default. */
  #serveHttp(port: ServicePort, http: RequestListener): void {
    const secure = port.listeners.some(({ spec }) => spec.secure)
    const nobody = new Invoker({ services: [], clock: this.#env.clock })
    port.serve({ http, grpc: secure ? createGrpcServer({ ...this.#grpcOptions(nobody), http }) : undefined })
  }

  #createGateway(invoker: Invoker, { accounts }: LoadedState): LateGateway | undefined {
    const { clock, logger } = this.#env
    const { enableGrpcGateway, maxRequestBytes, tls } = this.#config
    if (!enableGrpcGateway) return undefined
    const namesCount = (): boolean => tls.client.clientCertAuth && accounts.enabled
    const receiveBytesMax = maxRequestBytes + GRPC_OVERHEAD_BYTES
    const partialRequestBytes = this.#env.memory.partialRequestBytes
    return new LateGateway({ invoker, clock, logger, receiveBytesMax, partialRequestBytes, namesCount })
  }

  #createInvoker(member: Member): Invoker {
    this.#traces = new TraceLines({
      ...this.#env,
      applyBeganMs: (response) => this.#applies?.beganMsOf(response) ?? 0,
      readBeganMs: () => member.readBeganMs,
    })
    const invoker = createInvoker(this.#config, this.#env, {
      member,
      health: this.#grpcHealth,
      traces: this.#traces,
      tracing: this.#tracing,
      audit: this.#audit,
      closers: this.#closers,
      onSlowRead: () => this.#slowApplies().inc(),
    })
    this.#channel = new LocalChannel(invoker, this.#env.clock)
    return invoker
  }

  #grpcOptions(invoker: Invoker): GrpcServerOptions {
    const config = this.#config
    const { clock, memory } = this.#env
    return {
      invoker,
      clock,
      receiveBytesMax: config.maxRequestBytes + GRPC_OVERHEAD_BYTES,
      partialRequestBytes: memory.partialRequestBytes,
      sendQueueBytes: memory.shares.send_queues,
      concurrentStreamsMax: config.maxConcurrentStreams,
      keepaliveTimeMs: config.grpcKeepaliveIntervalMs,
      keepaliveTimeoutMs: config.grpcKeepaliveTimeoutMs,
      keepaliveMinTimeMs: config.grpcKeepaliveMinTimeMs,
      stoppedStatus: errors.stopped,
    }
  }

  async #closeAll(): Promise<void> {
    const { logger } = this.#env
    const fields = {
      name: this.#config.name,
      'data-dir': this.#config.dataDir,
      'advertise-peer-urls': urlTexts(this.#config.advertisePeerUrls),
      'advertise-client-urls': urlTexts(this.#config.advertiseClientUrls),
    }
    logger.info('closing etcd server', fields)
    for (let close = this.#closers.pop(); close !== undefined; close = this.#closers.pop()) {
      await close().catch((error: unknown) => logger.error('failed to close a part of the server', { error }))
    }
    logger.info('closed etcd server', fields)
  }
}
