// Opens the data on the disk: the store, after other processes have released it, and the log.

import { formatMs } from '../base/index.js'
import type { ServerEnvironment } from './environment.js'
import type { Index } from '../base/index.js'
import type { ServerConfig } from '../config/index.js'
import {
  type Backend,
  type BackendFolders,
  type LabelledMetrics,
  type LogProvider,
  STORE_FOLDERS,
  StoreDamaged,
  exponentialBuckets,
  noMetrics,
} from '../env/index.js'
import {
  type FirstStart,
  type LoadOptions,
  type LoadedState,
  type OpenStore,
  type ReceivedStore,
  SnapshotLost,
  type Started,
  appliedIndexOf,
  loadState,
  startLog,
} from '../member/index.js'
import { type CompactionObserver, outlineOf } from '../mvcc/index.js'
import {
  BackendLocked,
  WalCorrupt,
  type WalOptions,
  createWal,
  hasWal,
  levelFolders,
  openDiskStore,
  openWal,
  readWal,
} from '../storage/index.js'
import type { StoreMemory } from './store-memory.js'

const LOCK_RETRY_MS = 100
const LOCK_REPORT_MS = 10_000

/** Opening a store waits while another process has it open, as etcd does for its database file. */
export const storeFolders = (config: ServerConfig, env: ServerEnvironment, onProgress?: () => void): BackendFolders =>
  env.storage?.stores ?? levelFolders(env.fs, config.memberDir, (path) => openBackend(path, config, env, onProgress))

export const hasLog = ({ walDir }: ServerConfig, { fs, storage }: ServerEnvironment): Promise<boolean> =>
  storage === undefined ? hasWal(fs, walDir) : storage.log.exists()

async function openBackend(
  path: string,
  config: ServerConfig,
  env: ServerEnvironment,
  onProgress: (() => void) | undefined,
): Promise<Backend> {
  const { fs, clock, logger } = env
  const startedMs = clock.monotonicMs()
  let reported = false
  for (;;) {
    try {
      const backend = await openDiskStore(path, {
        fs,
        clock,
        logger,
        outlineOf,
        onProgress,
        onDamage: env.onFatal,
        memoryBytes: env.memory.shares.leveldb,
        meter: (heldBytes) => env.memory.meter('leveldb', heldBytes),
        syncWrites: !config.unsafeNoFsync,
        onRepair: ({ path, reason }) => logger.warn('repaired backend db', { path, reason }),
      })
      logger.info('opened backend db', { path, took: formatMs(clock.monotonicMs() - startedMs) })
      return backend
    } catch (error) {
      if (!(error instanceof BackendLocked)) throw error
      // The waiting process itself has the store open and would have to close it.
      if (error.isHere && clock.monotonicMs() - startedMs >= LOCK_REPORT_MS) throw error
    }
    env.signal?.throwIfAborted()
    if (!reported && clock.monotonicMs() - startedMs >= LOCK_REPORT_MS) {
      reported = true
      logger.info('db file is flocked by another process, or taking too long', { path })
    }
    await new Promise<void>((resolve) => clock.after(LOCK_RETRY_MS, resolve))
    await env.encryption?.reread()
  }
}

export async function openState(
  config: ServerConfig,
  env: ServerEnvironment,
  backend: Backend,
  indexes: StoreMemory,
  onRows: () => void,
): Promise<LoadedState> {
  const restored = await indexes.load(backend)
  const state = await loadState(backend, { ...loadOptions(config, env, onRows), metrics: env.metrics }, restored)
  indexes.use(restored, state.lessor)
  return state
}

/** Loads the state of a received snapshot, with the same row counter as the state that it replaces. */
export const snapshotLoader =
  (config: ServerConfig, env: ServerEnvironment, indexes: StoreMemory, onRows: () => void) =>
  async ({ backend, restored }: ReceivedStore): Promise<LoadedState> => {
    const state = await loadState(backend, loadOptions(config, env, onRows), restored)
    indexes.use(restored)
    return state
  }

function loadOptions(config: ServerConfig, env: ServerEnvironment, onRows: () => void): LoadOptions {
  return {
    clock: env.clock,
    logger: env.logger,
    metrics: noMetrics,
    learnersMax: config.maxLearners,
    leaseMinTtlSeconds: config.minLeaseTtlSeconds,
    leaseCheckpoints: config.gates.some((gate) => gate.name === 'LeaseCheckpoint' && gate.enabled),
    expiredRetryMs: config.requestTimeoutMs,
    compactionBatchLimit: config.compactionBatchLimit,
    compactionSleepMs: config.compactionSleepMs,
    compactions: compactionMetrics(env.metrics, () => env.clock.wallMs()),
    onRows,
    onFatal: env.onFatal,
  }
}

function compactionMetrics(metrics: LabelledMetrics, wallMs: () => number): CompactionObserver {
  const name = 'etcd_debugging_mvcc_db_compaction'
  const slices = metrics.histogram(`${name}_pause_duration_milliseconds`, '', exponentialBuckets(1, 2, 13))
  const totals = metrics.histogram(`${name}_total_duration_milliseconds`, '', exponentialBuckets(100, 2, 14))
  const last = metrics.gauge(`${name}_last`, '')
  return {
    onSlice: (tookMs) => slices.observe(tookMs),
    onFinished: (tookMs) => {
      totals.observe(tookMs)
      last.set(Math.floor(wallMs() / 1000))
    },
  }
}

/** Whether the log is complete from the index to its end. */
export async function logReaches(config: ServerConfig, env: ServerEnvironment, from: Index): Promise<boolean> {
  const { walDir, snapDir } = config
  if (!(await hasLog(config, env))) return false
  // A log in memory is always complete.
  if (env.storage !== undefined) return true
  try {
    const { snapshot } = await readWal(env.fs, walDir, snapDir, env, from)
    return (snapshot?.index ?? 0) <= from
  } catch (error) {
    // The start reports the error when it opens the log.
    if (error instanceof WalCorrupt) return false
    throw error
  }
}

/** `startMax`: see `openWal`. */
export function openLog(
  config: ServerConfig,
  env: ServerEnvironment,
  start: FirstStart,
  startMax: Index | undefined,
): Promise<Started> {
  const { walDir, snapDir } = config
  const { fs } = env
  const options = walOptions(env)
  const provider: LogProvider = {
    exists: () => hasWal(fs, walDir),
    create: async (ids) => {
      await fs.makeDirectory(snapDir)
      return createWal(fs, walDir, snapDir, ids, options)
    },
    open: async () => {
      const { wal, recovered } = await openWal(fs, walDir, snapDir, options, startMax)
      return { log: wal, recovered }
    },
  }
  return startLog(env.storage?.log ?? provider, start)
}

function walOptions({ clock, logger, metrics }: ServerEnvironment): WalOptions {
  const syncSeconds = metrics.histogram(
    'etcd_disk_wal_fsync_duration_seconds',
    'Time to sync the log.',
    exponentialBuckets(0.001, 2, 14),
  )
  let writtenBytes = 0
  metrics.gaugeFrom('etcd_disk_wal_write_bytes_total', 'Bytes written to the log.', () => writtenBytes)
  return {
    clock,
    logger,
    onSync: (durationMs, bytes) => {
      syncSeconds.observe(durationMs / 1000)
      writtenBytes += bytes
    },
  }
}

/** Refuses a store without a log, with which the member would start from scratch next to its state. @throws Error */
export async function mustHaveLog(config: ServerConfig, env: ServerEnvironment, { backend }: OpenStore): Promise<void> {
  const applied = appliedIndexOf(backend)
  if (applied === 0 || (await hasLog(config, env))) return
  const { walDir, memberDir } = config
  const usual = `${memberDir}/wal`
  const advice = (await hasWal(env.fs, usual))
    ? `there is one in ${usual}: start without --wal-dir, or move its files to ${walDir} first`
    : SAME_WAL_DIR
  throw new Error(
    `the store in ${memberDir} holds everything up to index ${applied}, but there is no log in ${walDir}; ${advice}`,
  )
}

const SAME_WAL_DIR = 'a member needs the --wal-dir that it was started with before'

/**
 * Checks that the log and the store belong together, as neither may be replaced alone.
 * @throws Error with both positions
 */
export function checkRecovered({ recovered }: Started, { applied }: LoadedState): void {
  const first = recovered.snapshot?.index ?? 0
  const last = recovered.entries.at(-1)?.index ?? first
  const has = `the store holds everything up to index ${applied.index}`
  if (applied.index < first) throw new Error(`${has}, but the log starts after index ${first}`)
  if (applied.index > last) throw new Error(`${has}, but the log ends at index ${last}; ${SAME_WAL_DIR}`)
}

/**
 * Adds to the error of a lost state what data was kept and what the operator can do. Returns other errors unchanged.
 */
export async function withWayOut(
  error: unknown,
  { memberDir }: Pick<ServerConfig, 'memberDir'>,
  { fs }: Pick<ServerEnvironment, 'fs'>,
): Promise<unknown> {
  if (!(error instanceof StoreDamaged || error instanceof SnapshotLost)) return error
  const folders = ['', ...STORE_FOLDERS.map((folder) => `/${folder}`)].map((folder) => memberDir + folder)
  const names = await Promise.all(
    folders.map(async (folder) => (await fs.list(folder)).map((name) => `${folder}/${name}`)),
  )
  const broken = names.flat().filter((name) => name.endsWith('.broken'))
  const kept = broken.length === 0 ? '' : `; damaged parts were set aside as ${broken.join(', ')}`
  return new Error(
    `${error.message}${kept}; the log does not reach back far enough to repair the store: put back a copy of the data directory, ` +
      'or remove the member from its cluster and add it again with an empty one',
    { cause: error },
  )
}
