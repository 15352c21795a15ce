// Opens the storage of a member at its start: the store, the log, and the state in them.

import type { ServerEnvironment } from '../environment.js'
import { SERVER_VERSION, type ServerConfig } from '../../config/index.js'
import type { Journal } from '../../env/index.js'
import {
  type LoadedState,
  type OpenStore,
  type Started,
  SwitchedBackend,
  appliedIndexOf,
  catchUpStore,
  forceNewCluster,
  withoutUnfinished,
  logStartMax,
  openNewest,
} from '../../member/index.js'
import { importEtcd } from '../../migration/index.js'
import { type PeerDialTls, askPeer } from '../../transport/index.js'
import { prepareDataDir } from '../data-dir.js'
import type { FetchPage } from './existing-cluster.js'
import { planStart } from './new-member.js'
import { networkOptions } from '../peer-wiring.js'
import { UNREAD } from './formation/beginning.js'
import type { FirstState } from './formation/first-state.js'
import { BeginningLost, type Place } from './formation/place.js'
import { setOldDataAside } from './replace/old-data.js'
import { Rebuild } from './replace/rebuild.js'
import { forgetDoubts } from './replace/record.js'
import type { StartReport } from '../start-report.js'
import {
  checkRecovered,
  hasLog,
  logReaches,
  mustHaveLog,
  openLog,
  openState,
  storeFolders,
  withWayOut,
} from '../storage-wiring.js'
import type { StoreMemory } from '../store-memory.js'

export interface BootstrapParts {
  readonly report: StartReport
  readonly dial: PeerDialTls
  readonly journal: Journal
  /**
   * Closers of the server, oldest first. Opened parts add themselves; the log belongs to the member once the start has
   * succeeded.
   */
  readonly closers: (() => Promise<void>)[]
  readonly onRows: () => void
  readonly indexes: StoreMemory
  readonly fetch: FetchPage
  /** Undefined unless the member finds its place by itself. */
  readonly place: Place | undefined
  /** Undefined: a new cluster begins empty. */
  readonly firstState: FirstState | undefined
}

export interface OpenData {
  readonly store: OpenStore
  readonly backend: SwitchedBackend
  readonly state: LoadedState
  readonly started: Started
}

export interface Bootstrapped extends OpenData {
  /** Undefined without data on a disk, or without peer ports. */
  readonly rebuild: Rebuild | undefined
}

/** Attributes every failure to this stage and passes it on. */
export async function bootstrap(
  config: ServerConfig,
  env: ServerEnvironment,
  parts: BootstrapParts,
): Promise<Bootstrapped> {
  const { dial, closers, fetch, firstState, journal, place } = parts
  const canRebuild = env.storage === undefined && env.peers === undefined && !config.forceNewCluster
  const rebuild = canRebuild
    ? new Rebuild(config, env, {
        fetch,
        journal,
        ask: (as, to, method, request, timeoutMs) =>
          askPeer(networkOptions(config, env, as, dial), to, method, request, timeoutMs),
      })
    : undefined
  try {
    // A forced new cluster continues with the existing data.
    if (config.forceNewCluster && env.storage === undefined) await forgetDoubts(env.fs, config.memberDir)
    await rebuild?.resume()
    if (place !== undefined) await rebuild?.leaveIfRemoved()
    for (;;) {
      const before = closers.length
      try {
        if (rebuild?.firstStart === undefined) {
          if (place !== undefined) await findPlace(place, config, env, rebuild)
          if (firstState !== undefined) await restoreFirst(firstState, config, env, parts)
        }
        return { ...(await openData(config, env, parts, rebuild)), rebuild }
      } catch (error) {
        for (const close of closers.splice(before).reverse()) await close()
        if (error instanceof BeginningLost) {
          env.logger.warn('removing a log without content', { error })
          await setOldDataAside(config, env)
          continue
        }
        if ((await rebuild?.after(error)) !== true) throw error
      }
    }
  } catch (cause) {
    const error = await withWayOut(cause, config, env)
    env.logger.error('bootstrap failed', { error })
    throw error
  }
}

/** Resolves when a member without data can begin a cluster, or belongs to one. */
async function findPlace(
  place: Place,
  config: ServerConfig,
  env: ServerEnvironment,
  rebuild: Rebuild | undefined,
): Promise<void> {
  if (await hasLog(config, env)) return place.recall()
  await prepareDataDir(config, env)
  // A store that is left without its log belongs to a member that others may count on.
  const folders = storeFolders(config, env)
  const opened = await openNewest({ ...env, folders }, async () => false)
  await mustHaveLog(config, env, opened).finally(() => opened.backend.close())
  await place.find(async (existing) => {
    if (rebuild === undefined) throw new Error('--force-new-cluster needs the data of a member')
    await rebuild.join(existing)
    return rebuild.firstStart !== undefined
  })
}

/** Gives a founder the state of the archive. Does nothing for a member with data, or one that joins others. */
async function restoreFirst(
  firstState: FirstState,
  config: ServerConfig,
  env: ServerEnvironment,
  { fetch, place }: BootstrapParts,
): Promise<void> {
  if (!(await hasLog(config, env))) {
    await prepareDataDir(config, env)
    const start = place === undefined ? await planStart(config, false, { ...env, fetch }) : place.start
    // Nobody else founds a cluster of one member.
    if (place === undefined) while ((await firstState.look()) === UNREAD) await firstState.read('begin a cluster')
    if (start?.kind === 'new') await firstState.restore(start)
  }
  await firstState.forget()
}

async function openData(
  config: ServerConfig,
  env: ServerEnvironment,
  { report, closers, onRows, indexes, fetch, place }: BootstrapParts,
  rebuild: Rebuild | undefined,
): Promise<OpenData> {
  const folders = storeFolders(config, env, () => report.progress())
  if (env.storage === undefined) {
    await prepareDataDir(config, env)
    await importEtcd(config, {
      ...env,
      folders,
      indexes,
      learnersMax: config.maxLearners,
      serverVersion: SERVER_VERSION,
      onProgress: () => report.progress(),
    })
  }
  const opened = await openNewest({ ...env, folders }, (from) => logReaches(config, env, from))
  const backend = new SwitchedBackend(opened.backend)
  closers.push(() => backend.close())
  await mustHaveLog(config, env, opened)
  report.step('bootstrapping cluster')
  const start =
    rebuild?.firstStart ?? place?.start ?? (await planStart(config, await hasLog(config, env), { ...env, fetch }))
  report.step('bootstrapping storage')
  await env.encryption?.convertLog(appliedIndexOf(backend))
  const started = await openLog(config, env, start, await logStartMax(folders, opened))
  // The log needs this closer until it belongs to a member.
  const log = closers.push(() => started.log.close())
  report.step('bootstrapping raft')
  const store = await catchUpStore({ ...env, folders }, opened, started.recovered.snapshot)
  backend.switchTo(store.backend)
  const state = await openState(config, env, store.backend, indexes, onRows)
  closers.push(() => state.store.close())
  checkRecovered(started, state)
  const whole = withoutUnfinished(started, state.applied.index)
  const isForced = config.forceNewCluster && !started.isNew
  const asked = isForced ? await forceNewCluster(whole, state, env.logger) : whole
  await place?.settle(asked)
  if (env.encryption !== undefined) closers.push(await env.encryption.follow())
  closers.splice(log - 1, 1)
  report.step('bootstrap successfully')
  return { store, backend, state, started: asked }
}
