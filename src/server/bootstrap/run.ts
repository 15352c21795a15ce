// Prepares a member's data and opens it. A loop inspects the data directory (survey.ts), chooses one step (plan.ts) and
// runs it, until the data is open or the start is refused (docs/internals/membership.md).
//
// A failed step frees the disk space that it took. A stop signal ends waits at once, and long steps when they next
// yield.

import { untilAborted } from '../../base/index.ts'
import { type ServerConfig, humanBytes } from '../config/index.ts'
import { StoreFileCorrupt, isDiskFull } from '../../env/index.ts'
import { SnapshotLost } from '../../member/index.ts'
import { CorruptStore } from '../../core/mvcc/index.ts'
import { WalCorrupt } from '../../storage/index.ts'
import type { ServerEnvironment } from '../environment.ts'
import type { Resources } from '../resources.ts'
import { AlreadyBootstrapped, NEEDS_DATA_DIR, StartFailed } from '../start-failed.ts'
import type { DataDir } from './data-dir.ts'
import { type PeerHttpGet, originToJoin } from './existing-cluster.ts'
import { ARCHIVE_UNREAD } from './formation/decide.ts'
import type { InitialRestore } from './formation/initial-restore.ts'
import { BootstrapLost, type ClusterFormation } from './formation/formation.ts'
import { planJoin, planNewCluster, planRestart } from './new-member.ts'
import { checkPeersOfImport, checkPeersOfJoin } from './older-etcd.ts'
import { type OpenData, type OpenParts, openData, withRemedies } from './open-data.ts'
import {
  FORCE_AGAIN,
  type StepResults,
  type StartStep,
  startSettingsOf,
  resultsAfterStep,
  nextStep,
  writesEncryptedData,
} from './plan.ts'
import { setOldDataAside } from './replace/old-data.ts'
import type { SelfReplacement } from './replace/self-replacement.ts'
import { runningQuorum } from './running-quorum.ts'
import type { DirectorySurvey } from './survey.ts'
import { eraseTicket } from './witness.ts'
import { MEMBER_LIST_TIMEOUT_MS } from './replace/replace.ts'

export interface BootstrapParts extends OpenParts {
  readonly httpGet: PeerHttpGet
  /** Like `httpGet`, but a member with data of another history counts as absent. */
  readonly sameHistoryGet: PeerHttpGet
  readonly rebuild: SelfReplacement
  /** Bootstraps or finds the cluster. Set only with --initial-cluster-state=auto or join. */
  readonly formation: ClusterFormation | undefined
  /** Archive of `--quorate-restore-from`, if the flag is given. */
  readonly initialRestore: InitialRestore | undefined
}

type StepEnvironment = Pick<
  ServerEnvironment,
  'clock' | 'directories' | 'fs' | 'logger' | 'lookup' | 'metrics' | 'onFatal' | 'peers' | 'random' | 'signal'
>

/** Result of a step: the opened data, or new facts for the plan. `isUnchanged` saves reading the directory again. */
type Outcome = { readonly data: OpenData } | { readonly results: StepResults; readonly isUnchanged?: boolean }

/**
 * Runs start-up steps until the store and the log are open, and adds both to `resources`. A failure leaves nothing
 * open.
 */
export async function bootstrap(
  config: ServerConfig,
  env: StepEnvironment,
  parts: BootstrapParts,
  resources: Resources,
): Promise<OpenData> {
  const { dataDir } = parts
  // Memory is empty at a first start, and could not record that the flag was used.
  const flags = { ...config, forceNewCluster: config.forceNewCluster && dataDir.isOnDisk }
  const settings = startSettingsOf(flags, dataDir.isOnDisk && env.peers === undefined, env.clock.wallMs())
  let results: StepResults = {}
  let survey: DirectorySurvey | undefined
  let hasCreatedKeyring = false
  let remedy: string | undefined
  try {
    resources.use(dataDir.space)
    await dataDir.prepare()
    for (;;) {
      env.signal?.throwIfAborted()
      const found: DirectorySurvey = (survey ??= await dataDir.survey())
      const step = nextStep(settings, found, results)
      env.logger.debug('next step of the start', { step: step.kind })
      if (step.kind === 'refuse') {
        if (step.isRepeat === true) parts.rebuild.reportRepeat(found.record!)
        remedy = step.remedy
        throw step.error
      }
      hasCreatedKeyring ||= step.kind === 'create keyring'
      const outcome = await withSpace(step, found, dataDir, async () => {
        // This comes before the guard, which would keep etcd from starting here again.
        if (step.kind === 'import' && results.corruption === undefined)
          await untilAborted(env.signal, checkPeersOfImport(found, config, dataDir.fs, parts.httpGet))
        if (writesEncryptedData(settings, step)) await dataDir.guard()
        return run(step, found, config, env, parts, resources)
      }).catch((error: unknown) => learnFrom(error, step, env))
      if ('data' in outcome) return outcome.data
      results = { ...results, ...outcome.results }
      if (outcome.isUnchanged !== true) survey = undefined
    }
  } catch (cause) {
    if (hasCreatedKeyring) await removeUnusedKeyring(dataDir, env)
    if (env.signal?.aborted === true) throw cause
    if (cause instanceof AlreadyBootstrapped) remedy = dataDir.isOnDisk ? cause.remedy : NEEDS_DATA_DIR
    const error = await withRemedies(cause, config, env)
    env.logger.error('bootstrap failed', { error, ...(remedy && { remedy }) })
    if (error instanceof StartFailed || !isDiskFull(error)) throw error
    await dataDir.space?.measure()
    throw new StartFailed('not enough disk space', { error, ...dataDir.space?.shortage() })
  }
}

async function run(
  step: Exclude<StartStep, { kind: 'refuse' }>,
  survey: DirectorySurvey,
  config: ServerConfig,
  env: StepEnvironment,
  parts: BootstrapParts,
  resources: Resources,
): Promise<Outcome> {
  const { dataDir, httpGet, initialRestore, formation, rebuild } = parts
  const { clock, logger, lookup, signal } = env
  const results = resultsAfterStep(step)
  switch (step.kind) {
    case 'check quorum': {
      const running = await untilAborted(signal, runningQuorum(config, dataDir.fs, parts.sameHistoryGet))
      if (running === 'may be a copy') return { results: { hasQuorum: running }, isUnchanged: true }
      if (running.length > 0) logger.info('the cluster has a quorum', { running: running.map(({ name }) => name) })
      return { results: { hasQuorum: running.length > 0 }, isUnchanged: true }
    }
    case 'check membership': {
      const removed = await rebuild.checkRemoved(survey.wal)
      return {
        results: removed instanceof Error ? { loss: removed } : results,
        isUnchanged: removed !== true,
      }
    }
    case 'begin replacement':
      return { results: { ...results, replacement: await rebuild.begin(step.corruption) } }
    case 'replace': {
      const outcome = await rebuild.resume(step.record, survey.wal)
      return { results: outcome instanceof Error ? { loss: outcome } : { ...results, replacement: outcome } }
    }
    case 'set data aside':
      await (step.record === undefined ? setOldDataAside(config, env) : rebuild.setAside(step.record))
      await env.fs.makeDirectory(config.snapDir)
      return { results }
    case 'bootstrap':
    case 'join': {
      const plan = step.kind === 'bootstrap' ? planNewCluster : planJoin
      const start = await untilAborted(signal, plan(config, { clock, logger, lookup, httpGet, signal }, parts.known))
      if (start.kind === 'join') await untilAborted(signal, checkPeersOfJoin(start, httpGet))
      // With the state `new`, only a cluster of one member can be restored. It has no `ClusterFormation` that would
      // read the archive, so read it here.
      while (start.kind === 'new' && (await initialRestore?.describe()) === ARCHIVE_UNREAD) {
        await untilAborted(signal, initialRestore!.read('bootstrap a cluster'))
      }
      return { results: { ...results, start }, isUnchanged: true }
    }
    case 'find cluster':
      await untilAborted(
        signal,
        formation!.find((existing) => rebuild.join(existing)),
      )
      return { results: { ...results, start: formation!.start } }
    case 'restore':
      await initialRestore!.restore(step.start)
      return { results }
    case 'open':
      return { data: await resources.attempt((own) => open(step, survey, config, env, parts, own)) }
    default:
      await dataDir.change(step, survey)
      return { results }
  }
}

async function open(
  { start: first, orders }: StartStep & { kind: 'open' },
  survey: DirectorySurvey,
  config: ServerConfig,
  env: StepEnvironment,
  parts: BootstrapParts,
  resources: Resources,
): Promise<OpenData> {
  const { dataDir, initialRestore, formation, report } = parts
  await initialRestore?.forget()
  // Without the witness, Raft would store a change of voters and keep the ticket.
  if (survey.hasTicket && parts.witnessStore === undefined) await eraseTicket(dataDir.fs, config.snapDir)
  if (first === undefined) await formation?.recall()
  const start = first ?? formation?.start ?? planRestart(config, env.logger)
  const isNewJoin = start.kind === 'join' && survey.log !== 'present'
  // A crash before these records repeats the force, which changes nothing: no member can have joined yet.
  const onForced = async (): Promise<void> => {
    // Cancel the replacement, or the next start would set the data of the forced cluster aside. This comes after
    // opening the data, so that the replacement continues if that fails.
    if (survey.record?.stage === 'replaced') await dataDir.change({ kind: 'cancel replacement' }, survey)
    for (const name of orders) await dataDir.change({ kind: 'record order', name }, survey)
  }
  if (orders.length === 0 && (config.forceNewCluster || config.flags['quorate-force-once'] !== ''))
    env.logger.warn('the order to force a new cluster was carried out or ignored before', {
      'to-force-again': FORCE_AGAIN,
    })
  const data = await openData(
    start,
    isNewJoin ? await untilAborted(env.signal, originToJoin(start, MEMBER_LIST_TIMEOUT_MS, parts.httpGet)) : 'empty',
    orders.length > 0 ? onForced : undefined,
    config,
    env,
    parts,
    resources,
  )
  await formation?.settle(data.openedLog)
  await dataDir.watchKeys(resources)
  await dataDir.closeToOthers()
  report.step('bootstrap successfully')
  return data
}

/**
 * Returns what the plan learns from a failed step: a lost bootstrap, or corrupt data.
 * @throws any other error
 */
function learnFrom(error: unknown, { kind }: StartStep, { logger }: StepEnvironment): Outcome {
  if (error instanceof BootstrapLost) {
    logger.warn('removing a log without content', { error })
    return { results: { isBootstrapLost: true } }
  }
  // Only these errors count as corruption, which no restart fixes. Others, such as a wrong `--wal-dir`, need an
  // operator.
  const isCorrupt = [StoreFileCorrupt, SnapshotLost, WalCorrupt, CorruptStore].some((type) => error instanceof type)
  const readsData = ['import', 'finish import', 'upgrade', 'encrypt', 'open'].includes(kind)
  if (!isCorrupt || !readsData) throw error
  return { results: { corruption: error as Error, ...(kind === 'import' && { isImported: true }) } }
}

/**
 * Runs a step if the disk has space for it.
 * @throws StartFailed with the path and the bytes
 */
async function withSpace<T>(
  step: StartStep,
  survey: DirectorySurvey,
  dataDir: DataDir,
  work: () => Promise<T>,
): Promise<T> {
  const needs = await dataDir.needs(step, survey)
  if (needs === undefined) return work()
  const { path, spaceBytes, freeBytes } = needs
  const failure = (what: string, cause?: unknown): StartFailed =>
    new StartFailed('not enough disk space', {
      error: new Error(`the step "${step.kind}" needs about ${humanBytes(spaceBytes)} in ${path}, ${what}`, { cause }),
      path,
      'needed-bytes': spaceBytes,
      'free-bytes': freeBytes,
    })
  if (freeBytes < spaceBytes) throw failure(`which has ${humanBytes(freeBytes)} free`)
  try {
    return await work()
  } catch (error) {
    throw isDiskFull(error) ? failure('whose disk filled up meanwhile', error) : error
  }
}

/**
 * Removes a keyring that has encrypted nothing, after the first start with keys has failed. It would keep etcd and
 * earlier releases from using the directory.
 */
async function removeUnusedKeyring(dataDir: DataDir, { logger }: StepEnvironment): Promise<void> {
  try {
    const survey = await dataDir.survey()
    if (survey.keyring === 'unused') await dataDir.change({ kind: 'remove keyring' }, survey)
  } catch (error) {
    logger.warn('failed to remove the unused keyring; the next start without keys does that', { error })
  }
}
