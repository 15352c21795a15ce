// A member in this process, which can be stopped or killed and started again with its data.

import { type MemberId, requireNodeVersion } from '../../base/index.ts'
import type { LocalChannel } from '../../api/invoker/index.ts'
import { type ServerConfig, parseListenUrl, urlTexts } from '../config/index.ts'
import { type BusyPoll, type Clock, type LogFields, type Logger, pause } from '../../env/index.ts'
import {
  goArch,
  goOs,
  lookupHost,
  nodeFileSystem,
  nodeDirectories,
  openFileLimit,
  processMemory,
  processorCounts,
  stayAwake,
  systemClock,
  systemRandom,
  systemResolver,
  unsyncedFileSystem,
} from '../../host/index.ts'
import { MetricsRegistry } from '../../telemetry/metrics/index.ts'
import {
  MemoryBudget,
  NEEDS_DATA_DIR,
  type ProcessPeers,
  type Server,
  type ServerEnvironment,
  ServerRunner,
  type StateStorage,
  isDataLost,
} from '../index.ts'
import type { EtcdOptions } from './api.ts'
import { loggerTo } from './log.ts'
import { WatchStreams } from './watch-streams.ts'

const OPEN_FILES_DEFAULT = 1024
/** Default share of the process's memory for its members. The rest belongs to the embedding program. */
const SERVERS_SHARE = 0.5
/** The event loop belongs to the embedding program, so the server must not busy-poll it. */
const NO_BUSY_POLL: BusyPoll = { begin: () => undefined, end: () => undefined }
const READY_POLL_MS = 20
/**
 * Time that a joining member waits for its promotion while other voters are down. The program may start those only
 * after this start has resolved, so an unlimited wait would hang.
 */
const ABSENT_VOTERS_MS_MAX = 5_000

export interface EmbeddedParts {
  readonly clock: Clock
  readonly logger: EtcdOptions['logger']
  /** In-memory storage. Without it the member uses files in the data directory. */
  readonly storage: StateStorage | undefined
  readonly peers: ProcessPeers | undefined
  /** Number of members that are started together and share the memory. */
  readonly members: number
  /** Called when the member stops by itself: it was removed, has met a fatal error, or could not be reopened. */
  readonly onEnd?: (reason: unknown) => void
}

export class EmbeddedMember {
  readonly #parts: EmbeddedParts
  readonly #runner: ServerRunner
  readonly #logger: Logger
  #started: Promise<void> | undefined
  readonly #watches = new WatchStreams()

  /** @throws NodeTooOld */
  constructor(config: ServerConfig, parts: EmbeddedParts) {
    requireNodeVersion()
    this.#parts = parts
    this.#logger = loggerTo(parts.logger, config)
    this.#runner = new ServerRunner(config, {
      environment: (next) => this.#environment(next),
      onReopen: (opened) => this.#onReopen(opened),
    })
  }

  get name(): string {
    return this.#runner.config.name
  }

  get electionMs(): number {
    return this.#runner.config.electionMs
  }

  /** Client URLs, which stay the same while the member is stopped. */
  get clientUrls(): readonly string[] {
    return urlTexts(this.#runner.config.advertiseClientUrls)
  }

  get isRunning(): boolean {
    return this.#runner.server !== undefined
  }

  get id(): MemberId | undefined {
    return this.#runner.server?.memberId
  }

  get isLeader(): boolean {
    return this.#runner.server?.isLeader ?? false
  }

  /** Channel for in-process calls; undefined while the member is stopped. */
  get channel(): LocalChannel | undefined {
    return this.#runner.server?.channel
  }

  /** Starts revoking expired leases, and tells whether the caller should wait (`Member.revokeExpiredLeases`). */
  revokeExpiredLeases(): boolean {
    return this.#runner.server?.revokeExpiredLeases() ?? false
  }

  dropWatches(): void {
    this.#watches.cut()
  }

  /** Resolves when clients are served. Idempotent. */
  start(signal?: AbortSignal): Promise<void> {
    this.#started ??= this.#open(this.#runner.open(signal), signal)
    return this.#started
  }

  /**
   * Resolves when the started member accepts calls; a joining learner must be promoted first. Keeps the process alive.
   * @throws the reason of `signal`, which must abort when the member ends
   */
  async untilReady(signal: AbortSignal): Promise<void> {
    for (let hadVotersMs = systemClock.monotonicMs(); ;) {
      signal.throwIfAborted()
      const { server } = this.#runner
      // The server may be closed at this moment: it reopens to install a snapshot, or is ending. Keep waiting then.
      const state = server?.isServing === true && !server.isClosing ? server.promotion : 'closed'
      if (state === undefined) return
      if (state !== 'lacks voters') hadVotersMs = systemClock.monotonicMs()
      else if (systemClock.monotonicMs() - hadVotersMs > ABSENT_VOTERS_MS_MAX)
        return this.#logger.warn('this member refuses calls until it is promoted; start the other members', {
          event: 'calls-refused',
        })
      await pause(systemClock, READY_POLL_MS, signal).finally(stayAwake())
    }
  }

  async #open(opened: Promise<void>, signal?: AbortSignal): Promise<void> {
    const runner = this.#runner
    try {
      await opened
    } catch (error) {
      if (runner.server === undefined) this.#started = undefined
      throw signal?.aborted === true ? error : this.#explained(error)
    }
    if (runner.server?.isServing === true) runner.config = withBoundPorts(runner.config, runner.server)
  }

  #explained(error: unknown): unknown {
    if (this.#parts.storage === undefined || !isDataLost(error)) return withCauses(error)
    return new Error(`${error.message}; ${NEEDS_DATA_DIR}`, { cause: error })
  }

  #onReopen(opened: Promise<void>): void {
    this.#watches.cut()
    this.#started = this.#open(opened)
    this.#started.catch((error: unknown) => {
      this.#logger.error('failed to reopen the member', { error })
      this.#parts.onEnd?.(error)
    })
  }

  #end(reason: unknown): void {
    void this.stop()
    this.#parts.onEnd?.(reason)
  }

  #environment(config: ServerConfig): Omit<ServerEnvironment, 'onReopen'> {
    const { clock, storage, peers } = this.#parts
    const logger = this.#logger
    const files = nodeFileSystem()
    return {
      clock,
      random: systemRandom,
      busyPoll: NO_BUSY_POLL,
      fs: config.flags['unsafe-no-fsync'] ? unsyncedFileSystem(files) : files,
      directories: nodeDirectories,
      lookup: lookupHost,
      resolver: systemResolver,
      machine: { nodeVersion: process.version, os: goOs(), arch: goArch(), processors: processorCounts() },
      memory: new MemoryBudget(config, processMemory(SERVERS_SHARE / this.#parts.members)),
      logger,
      metrics: new MetricsRegistry(),
      openFilesMax: openFileLimit() ?? OPEN_FILES_DEFAULT,
      onFatal: (cause) => {
        const error = this.#explained(cause)
        logger.error('fatal error; shutting down', { error })
        this.#end(error)
      },
      onRemoved: () => this.#end(new Error('this member was removed from its cluster')),
      outerGate: (gate) => this.#watches.inFrontOf(gate),
      ...(storage && { storage }),
      ...(peers && { peers }),
    }
  }

  /** Stops the member and ends its pending calls, as the program `etcd` does. Idempotent. */
  async stop(): Promise<void> {
    this.#started = undefined
    // Keep the process alive until the stop is complete. The server's timers do not, so Node.js could exit midway.
    const release = stayAwake()
    // The server ends the watches of network clients, but not in-process ones.
    this.#watches.cut()
    await this.#runner.close()
    release()
  }
}

/** Appends the error's causes to its message, because they name the file or address. */
const withCauses = (error: unknown): unknown => {
  if (!(error instanceof Error)) return error
  const { fields } = error as { readonly fields?: LogFields }
  let { message } = error
  for (const reason of [fields?.['error'], error.cause]) {
    const text = reason instanceof Error ? reason.message : reason
    if (typeof text === 'string' && !message.includes(text)) message += `: ${text}`
  }
  if (message === error.message) return error
  const detailed = new Error(message, { cause: error })
  detailed.name = error.name
  return detailed
}

/** Records the ports that the system chose, so that the next start uses them again. */
const withBoundPorts = (config: ServerConfig, { clientUrls }: Server): ServerConfig => {
  if (urlTexts(config.listenClientUrls).join() !== urlTexts(config.advertiseClientUrls).join()) return config
  const urls = clientUrls.map(parseListenUrl).flatMap((url) => (url.ok ? [url.value] : []))
  return { ...config, listenClientUrls: urls, advertiseClientUrls: urls }
}
