// A server with its configuration: opens all parts in order and closes them in reverse. Apart from main.ts this is the
// only directory that knows all others.

import { FIRST_REVISION } from '../core/auth/index.js'
import { type MemberId, hexId } from '../base/index.js'
import type { LocalChannel } from '../api/invoker/index.js'
import { SERVER_VERSION, type ServerConfig, urlTexts } from './config/index.js'
import { type HealthSource, type MonitoringDeps, createMetricsHandler } from '../api/http/index.js'
import { problemsFrom } from '../api/status/index.js'
import type { Audit } from '../telemetry/audit/index.js'
import type { Tracing } from '../telemetry/tracing/index.js'
import { bootstrapMember, findMembers, openDataDir, serveWhileWaiting } from './wiring/bootstrap.js'
import { CertificateExpiry } from './ports/certificate-expiry.js'
import { serveClients } from './wiring/clients.js'
import type { ServerEnvironment } from './environment.js'
import { readRootPassword } from './auth/password-file.js'
import { LoggedEventHistory } from './event-history.js'
import { readLimits } from './wiring/limits.js'
import { openLogin } from './auth/login.js'
import { MemberWiring, type Promotion } from './wiring/member.js'
import { reportBudget } from './wiring/memory.js'
import { memberHealth, startingHealth } from './ports/endpoints.js'
import { openPorts, serveHttp } from './ports/ports.js'
import { Resources } from './resources.js'
import { StartFailed } from './start-failed.js'
import { StartReport } from './start-report.js'
import { StoreMemory } from './memory/store-memory.js'

const DIAL_CHECK_MS = 1_000
/** Time that a restarted member gives the others to start too, before it responds to HTTP without a leader. */
const LEADERLESS_MS = 3_000

export class Server {
  readonly #config: ServerConfig
  readonly #env: ServerEnvironment
  readonly #report: StartReport
  readonly #eventHistory: LoggedEventHistory
  readonly #indexes: StoreMemory
  readonly #resources: Resources
  /** Aborts the start. */
  readonly #stop = new AbortController()
  #opening: Promise<void> | undefined
  #closing: Promise<void> | undefined
  readonly #expiry = new CertificateExpiry()
  #wiring: MemberWiring | undefined
  /** State of a server that serves clients; undefined before. */
  #serving: { readonly channel: LocalChannel; readonly config: ServerConfig; readonly health: HealthSource } | undefined

  constructor(config: ServerConfig, env: ServerEnvironment) {
    this.#config = config
    this.#env = env
    this.#report = new StartReport(config, env.logger, env.clock)
    this.#eventHistory = new LoggedEventHistory(env)
    this.#indexes = new StoreMemory(env.memory, env.logger)
    this.#resources = new Resources(env.logger)
    env.memory.addMetrics(env.metrics)
    this.#expiry.addMetrics(env.metrics)
    env.metrics.gaugeFrom('etcd_disk_defrag_inflight', '', () => (this.#wiring?.isDefragmenting === true ? 1 : 0))
  }

  /**
   * Resolves when clients are served, or when the server was closed before. If a part cannot be opened, or the signal
   * of the environment aborts, the parts before it are closed again.
   */
  async open(): Promise<void> {
    const { signal } = this.#env
    const onAbort = (): void => this.#stop.abort(signal?.reason)
    signal?.throwIfAborted()
    signal?.addEventListener('abort', onAbort)
    try {
      await (this.#opening = this.#open())
    } catch (error) {
      const wasClosed = this.#closing !== undefined
      await this.close()
      if (!wasClosed) throw error
    } finally {
      signal?.removeEventListener('abort', onAbort)
    }
  }

  async #open(): Promise<void> {
    const [given, report, eventHistory] = [this.#config, this.#report, this.#eventHistory]
    const [indexes, resources, { signal }] = [this.#indexes, this.#resources, this.#stop]
    // Everything that the flags can get wrong comes before the first change of the data directory.
    const rootPasswordFile = given.flags['quorate-root-password-file']
    const rootPassword = rootPasswordFile === '' ? undefined : await readRootPassword(this.#env.fs, rootPasswordFile)
    const limits = await readLimits(given, this.#env)
    const onProgress = (): void => this.#noteProgress()
    const { openCatalogue } = this.#env
    const dataDir = await openDataDir(given, { ...this.#env, signal }, { indexes, onProgress, openCatalogue })
    const env = { ...this.#env, signal, fs: dataDir.fs }
    const ports = await openPorts(given, env, report, resources, this.#expiry)
    const monitoring = this.#monitoring()
    serveHttp(ports.metrics, createMetricsHandler(monitoring), given, env)
    const early = { env, dataDir, ports, report, eventHistory, indexes, monitoring, resources }
    const { config, dial } = await findMembers(given, early)
    reportBudget(env)
    const tracing = resources.use(await openTracing(config, env))
    const audit = resources.use(await openAudit(config, env))
    const login = await openLogin(config, env, () => this.#wiring?.member.state.authStore.revision ?? FIRST_REVISION)
    resources.use(login.tokens)
    const context = { ...early, config, dial, tracing, audit, limits }

    const data = await bootstrapMember(context, () => this.#wiring?.member.noteRows())
    const wiring = await MemberWiring.create(context, data, login, this)
    this.#wiring = wiring
    // A member that cannot dial the others may never become ready: `quorate status` needs the cause. In a new
    // cluster, members that merely have not started yet leave the client port unread, as in etcd.
    const lateMs = wiring.member.cluster.firstContact.isBlank ? Infinity : env.clock.monotonicMs() + LEADERLESS_MS
    const dialCheck = env.clock.every(DIAL_CHECK_MS, () => {
      const { hasLeader, links = [] } = wiring.links
      const harmless = env.clock.monotonicMs() < lateMs ? /^$|connection refused$/ : /^$/
      if (hasLeader === true || links.every(({ dialError }) => harmless.test(dialError))) return
      dialCheck.cancel()
      serveWhileWaiting(config, context)
    })
    await wiring.open().finally(() => dialCheck.cancel())
    const channel = await serveClients(context, wiring, rootPassword)
    // The member was removed before it ever served.
    if (channel === undefined) return
    this.#serving = { channel, config, health: memberHealth(wiring.member, () => !this.isClosing) }
    report.ready(ports.client, ports.http)
  }

  /** Ends a start at its next safe point, then the connections of clients, then everything else. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { logger } = this.#env
    const fields = {
      name: this.#config.name,
      ...(this.#env.storage === undefined && { 'data-dir': this.#config.dataDir }),
      'advertise-peer-urls': urlTexts(this.#config.advertisePeerUrls),
      'advertise-client-urls': this.clientUrls,
    }
    logger.info('closing etcd server', fields)
    if (!this.isServing) {
      this.#stop.abort(new Error('the server was closed during its start'))
      await Promise.allSettled([this.#opening])
    }
    await this.#resources.close()
    logger.info('closed etcd server', fields)
  }

  /** Whether the start has succeeded. */
  get isServing(): boolean {
    return this.#serving !== undefined
  }

  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  /** Client access to all services for code in the same process; undefined until `open` resolves. */
  get channel(): LocalChannel | undefined {
    return this.#serving?.channel
  }

  /** Advertised client URLs. Ports that were left to the system are known when `open` resolves. */
  get clientUrls(): readonly string[] {
    return urlTexts((this.#serving?.config ?? this.#config).advertiseClientUrls)
  }

  get memberId(): MemberId | undefined {
    return this.#wiring?.member.id
  }

  get isLeader(): boolean {
    return this.#wiring?.member.isLeader ?? false
  }

  /** See `MemberWiring.promotion`. */
  get promotion(): Promotion | undefined {
    return this.#wiring?.promotion
  }

  /** See `Member.revokeExpiredLeases`. */
  revokeExpiredLeases(): boolean {
    return this.#wiring?.member.revokeExpiredLeases() ?? false
  }

  /** Called often during long work on the data directory, which a stop ends here. */
  #noteProgress(): void {
    this.#stop.signal.throwIfAborted()
    this.#report.progress()
  }

  /** Returns the content of /quorate/journal. */
  #journal(): object {
    const wiring = this.#wiring
    const { name, quotaBytes } = this.#config
    const page = {
      ...this.#eventHistory.page(name, wiring === undefined ? '' : hexId(wiring.member.id)),
      ...wiring?.links,
      ...this.#expiry.page(),
      ...(wiring && { backup: wiring.backups.state }),
      peerUrls: urlTexts(this.#config.advertisePeerUrls),
    }
    const facts = { ...page, sizeBytes: wiring?.member.state.store.allocatedBytes, quotaBytes }
    return { ...page, problems: [...problemsFrom(facts, this.#env.clock.wallMs()), ...(wiring?.problems ?? [])] }
  }

  /** Monitoring is served from the beginning: an import may take longer than a supervisor waits for a response. */
  #monitoring(): MonitoringDeps {
    const { clock, logger, metrics } = this.#env
    const starting = startingHealth(clock, () => this.#report.movedMs)
    const health = (): HealthSource => this.#serving?.health ?? starting
    return {
      metrics,
      logger,
      eventHistory: () => this.#journal(),
      requestTimeoutMs: this.#config.requestTimeoutMs,
      health: {
        alarms: () => health().alarms(),
        leaderKnown: () => health().leaderKnown(),
        isLearner: () => health().isLearner(),
        refusal: () => health().refusal(),
        serializableRead: () => health().serializableRead(),
        linearizableRead: () => health().linearizableRead(),
      },
    }
  }
}

/** Returns undefined without tracing, whose code is then not loaded. */
async function openTracing(config: ServerConfig, env: ServerEnvironment): Promise<Tracing | undefined> {
  const { enabled, address, serviceName, instanceId, samplesPerMillion } = config.tracing
  if (!enabled) return undefined
  const { Tracing } = await import('../telemetry/tracing/index.js')
  const { clock, random, logger } = env
  logger.info('distributed tracing setup enabled')
  const serverVersion = SERVER_VERSION
  return new Tracing({ address, serviceName, instanceId, samplesPerMillion, serverVersion, clock, random, logger })
}

/**
 * Returns undefined without an audit log, whose code is then not loaded.
 * @throws StartFailed
 */
async function openAudit({ audit, name }: ServerConfig, env: ServerEnvironment): Promise<Audit | undefined> {
  if (audit === undefined) return undefined
  const { Audit } = await import('../telemetry/audit/index.js')
  try {
    return await Audit.open(audit, name, env)
  } catch (error) {
    throw new StartFailed('failed to open the audit log', { error })
  }
}
