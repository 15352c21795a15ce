// The last step of a start: opens the store and the log, and loads the member's state from them.

import { dirname } from 'node:path'
import { type ServerConfig, isGateOn } from '../config/index.js'
import {
  type Backend,
  type LabelledMetrics,
  STORE_DIRECTORIES,
  StoreFileCorrupt,
  exponentialBuckets,
  noMetrics,
} from '../../env/index.js'
import {
  type FirstStart,
  type LoadOptions,
  type LoadedState,
  type OpenStore,
  SnapshotLost,
  type Started,
  SwitchedBackend,
  catchUpStore,
  forceNewCluster,
  loadState,
  logStartMax,
  openNewest,
  receivedPointOf,
  startLog,
  withoutUnfinished,
} from '../../member/index.js'
import type { CompactionObserver, Restore } from '../../core/mvcc/index.js'
import type { ServerEnvironment } from '../environment.js'
import type { Resources } from '../resources.js'
import type { StartReport } from '../start-report.js'
import type { StoreMemory } from '../memory/store-memory.js'
import type { DataDir } from './data-dir.js'
import { REPLACE_BY_HAND } from './plan.js'
import { type Origin, invariant } from '../../base/index.js'

export interface OpenData {
  readonly store: OpenStore
  readonly backend: SwitchedBackend
  readonly state: LoadedState
  readonly started: Started
}

export interface OpenParts {
  readonly dataDir: DataDir
  readonly report: Pick<StartReport, 'step'>
  readonly indexes: StoreMemory
  /** Called when the state has rows for the store. */
  readonly onRows: () => void
}

type LoadEnvironment = Pick<ServerEnvironment, 'clock' | 'logger' | 'metrics' | 'onFatal'>

/** `start` creates the log with `origin`, or completes one without content. `resources` gets all that was opened. */
export async function openData(
  start: FirstStart,
  origin: Origin,
  config: ServerConfig,
  env: LoadEnvironment,
  { dataDir, report, indexes, onRows }: OpenParts,
  resources: Resources,
): Promise<OpenData> {
  const stores = { directories: dataDir.stores, logger: env.logger }
  const opened = await openNewest(stores, (from) => dataDir.logReaches(from))
  const backend = resources.use(new SwitchedBackend(opened.backend))
  report.step('bootstrapping cluster')
  report.step('bootstrapping storage')
  const started = await startLog(dataDir.log(await logStartMax(dataDir.stores, opened), origin), start)
  // The member closes the log when it stops. This is for a start that fails before there is one.
  resources.use(started.log)
  report.step('bootstrapping raft')
  const store = await catchUpStore(stores, opened, started.recovered.snapshot)
  backend.switchTo(store.backend)
  invariant(
    receivedPointOf(store.backend) === undefined,
    'the log does not begin with the snapshot in %',
    store.directory,
  )
  const restored = await indexes.load(store.backend)
  const state = await loadState(store.backend, { ...loadOptions(config, env, onRows), metrics: env.metrics }, restored)
  indexes.use(restored, state.lessor)
  resources.use(state.store)
  checkRecovered(started, state)
  // Marks the store before any entry is applied to it.
  await dataDir.stores.sync(store.directory)
  // The store may be ahead of the commit index on disk, so raise that index. A Raft snapshot at the store's index lets
  // older entries be removed, but a start accepts the snapshot only if its index is committed.
  const { hardState } = started.recovered
  if (state.applied.index > hardState.commit)
    await started.log.append({ ...hardState, commit: state.applied.index }, [])
  const whole = withoutUnfinished(started, state.applied.index)
  const isForced = config.forceNewCluster && !started.isNew
  return { store, backend, state, started: isForced ? await forceNewCluster(whole, state, env.logger) : whole }
}

/**
 * Returns a function that loads the state of a received snapshot. It calls the same `onRows` as the state before it.
 */
export const snapshotLoader =
  (config: ServerConfig, env: LoadEnvironment, indexes: StoreMemory, onRows: () => void) =>
  async (backend: Backend, restored: Restore): Promise<LoadedState> => {
    const state = await loadState(backend, loadOptions(config, env, onRows), restored)
    indexes.use(restored)
    return state
  }

function loadOptions(config: ServerConfig, env: LoadEnvironment, onRows: () => void): LoadOptions {
  return {
    clock: env.clock,
    logger: env.logger,
    metrics: noMetrics,
    learnersMax: config.flags['max-learners'],
    leaseMinTtlSeconds: config.minLeaseTtlSeconds,
    leaseCheckpoints: isGateOn(config.gates, 'LeaseCheckpoint'),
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

/**
 * Checks that the log and the store belong together, as neither may be replaced alone.
 * @throws Error with both positions
 */
function checkRecovered({ recovered }: Started, { applied }: LoadedState): void {
  const first = recovered.snapshot?.index ?? 0
  const last = recovered.entries.at(-1)?.index ?? first
  const has = `the store holds everything up to index ${applied.index}`
  if (applied.index < first) throw new Error(`${has}, but the log starts after index ${first}`)
  if (applied.index > last) throw new Error(`${has}, but the log ends at index ${last}`)
}

/** Adds the kept files and the remedies to the error of a lost state. Returns other errors unchanged. */
export async function withRemedies(
  error: unknown,
  { memberDir }: Pick<ServerConfig, 'memberDir'>,
  { fs }: Pick<ServerEnvironment, 'fs'>,
): Promise<unknown> {
  if (!(error instanceof StoreFileCorrupt || error instanceof SnapshotLost)) return error
  const directories = ['', ...STORE_DIRECTORIES.map((directory) => `/${directory}`)].map(
    (directory) => memberDir + directory,
  )
  const names = await Promise.all(
    directories.map(async (directory) => (await fs.list(directory)).map((name) => `${directory}/${name}`)),
  )
  const broken = names.flat().filter((name) => name.endsWith('.broken'))
  const kept = broken.length === 0 ? '' : `; corrupt parts were set aside as ${broken.join(', ')}`
  return new Error(
    `${error.message}${kept}; the log does not reach back far enough to repair the store: ${REPLACE_BY_HAND}; ` +
      `then \`quorate snapshot save FILE --data-dir ${dirname(memberDir)} --salvage\` saves what is readable`,
    { cause: error },
  )
}
