// Predicts the steps of the next start, for `quorate verify --plan`. It reads the data directory once, and then
// simulates each step as if it succeeded.

import { NO_INDEX, NO_MEMBER, clusterId, errorCode, errorText } from '../base/index.ts'
import { type LookupHost, type ServerConfig, joinProblem, newClusterProblem } from './config/index.ts'
import { rootPasswordReader } from './auth/password-file.ts'
import { readLimits } from './wiring/limits.ts'
import { type ClientPortTls, type PeerTls, openClientTls, openPeerTls } from './ports/tls.ts'
import { startFailure } from './start-failed.ts'
import type { FirstStart } from '../member/index.ts'
import { NO_ROW_TOTALS, openLevelCopy, salvageLogIdentity } from '../storage/index.ts'
import { SNAP_DISK_WARNING, isSnapOnOtherDisk } from './bootstrap/directory-checks.ts'
import { DiskDataDir, type DiskEnvironment } from './bootstrap/disk-data-dir.ts'
import { totalFileBytes } from './bootstrap/disk-steps.ts'
import { whyNoBootstrap } from './bootstrap/formation/decide.ts'
import { readSeenCluster } from './bootstrap/formation/cluster-record.ts'
import { KnownCluster } from './bootstrap/formation/known-cluster.ts'
import { plannedClusterId, seenClusterError } from './bootstrap/new-member.ts'
import { otherPeerUrls } from './bootstrap/replace/replace.ts'
import {
  FLAG_ORDER,
  type StartSettings,
  type StepResults,
  type StartStep,
  startSettingsOf,
  resultsAfterStep,
  nextStep,
} from './bootstrap/plan.ts'
import type { ReplacementRecord } from './bootstrap/replacement-record.ts'
import { EMPTY_DIRECTORY, type DirectorySurvey } from './bootstrap/survey.ts'

export interface ForecastStep {
  readonly kind: StartStep['kind']
  readonly description: string
  /** Disk space that the step needs; undefined if that is negligible. */
  readonly space: { readonly path: string; readonly neededBytes: number; readonly freeBytes: number } | undefined
  /** Rough duration on two cores and an SSD. Undefined for a step that waits for other members. */
  readonly seconds: number | undefined
}

export interface StartForecast {
  /** A server is running on the directory. `steps` then predicts a start after that server has stopped. */
  readonly isInUse: boolean
  /** The last step is `open` or `refuse`. */
  readonly steps: readonly ForecastStep[]
  readonly warnings: readonly string[]
}

/** Assumed speeds in bytes per second: of building a store, and of reading its index files at a start. */
const BUILD_RATE = 20e6
const LOAD_RATE = 30e6
/**
 * Number of attempts to read a directory that is in use. A running server changes files while they are read, which can
 * look like corruption, so a problem is reported only if every attempt finds one.
 */
const LIVE_SURVEYS = 10

type ForecastEnvironment = DiskEnvironment & { readonly lookup: LookupHost }

/**
 * Predicts what a start with `config` would do. Changes nothing.
 * @throws KeyRefused for wrong keys, and errors of the disk
 */
export async function forecastStart(config: ServerConfig, env: ForecastEnvironment): Promise<StartForecast> {
  const dataDir = await DiskDataDir.open(config, env, { onProgress: () => undefined, openCatalogue: openLevelCopy })
  const settings = startSettingsOf(config, true, env.clock.wallMs())
  const found = await steadySurvey(dataDir, settings)
  const seen = await readSeenCluster(dataDir.fs, config.memberDir, config.initialClusterToken)
  const noBootstrap = whyNoBootstrap({ remembers: seen?.clusterId, onlyJoins: config.initialClusterState === 'join' })
  const steps: ForecastStep[] = []
  const isInUse = found.inUse !== undefined
  const warnings = (await isSnapOnOtherDisk(config, env))
    ? [`${SNAP_DISK_WARNING.message}; ${SNAP_DISK_WARNING.remedy}`]
    : []
  const refused = (description: string): StartForecast => ({
    isInUse,
    warnings,
    steps: [...steps, { kind: 'refuse', description, space: undefined, seconds: 0 }],
  })
  const wrongFile = await fileProblem(config, env, warnings)
  if (wrongFile !== undefined) return refused(wrongFile)
  const isAlone = async (): Promise<boolean> =>
    otherPeerUrls((await salvageLogIdentity(dataDir.fs, config.walDir, config.snapDir)).peerUrls, config).length === 0
  const results: StepResults = isTroubled(settings, found) && (await isAlone()) ? { replacement: 'refused' } : {}
  for (const { step, survey } of simulateStartSteps(settings, { ...found, inUse: undefined }, results)) {
    const problem = await clusterProblem(step, config, { ...env, fs: dataDir.fs })
    if (problem !== undefined) return refused(problem)
    const needs = await dataDir.needs(step, { ...survey, inUse: found.inUse })
    const { store } = survey
    const opens = step.kind === 'open' && store.kind === 'found'
    const loadBytes = opens ? await totalFileBytes(env.fs, `${config.memberDir}/${store.directory}`, /\.idx$/) : 0
    const seconds = (needs?.workBytes ?? 0) / BUILD_RATE + loadBytes / LOAD_RATE
    steps.push({
      kind: step.kind,
      description:
        step.kind === 'find cluster' && noBootstrap !== undefined
          ? `join the running cluster, or wait: ${noBootstrap}`
          : describe(step, survey, config),
      space: needs && { path: needs.path, neededBytes: needs.spaceBytes, freeBytes: needs.freeBytes },
      seconds: ASKS_OTHERS.includes(step.kind) ? undefined : Math.max(1, Math.round(seconds)),
    })
  }
  return { isInUse, steps, warnings }
}

const isTroubled = (settings: StartSettings, survey: DirectorySurvey): boolean =>
  survey.database.kind === 'corrupt' ||
  [...simulateStartSteps(settings, { ...survey, inUse: undefined })].some(({ step }) =>
    ['refuse', 'begin replacement'].includes(step.kind),
  )

async function steadySurvey(dataDir: DiskDataDir, settings: StartSettings): Promise<DirectorySurvey> {
  for (let left = LIVE_SURVEYS; ; left--) {
    try {
      const survey = await dataDir.survey()
      if (left === 1 || survey.inUse === undefined || !isTroubled(settings, survey)) return survey
    } catch (error) {
      if (left === 1 || errorCode(error) !== 'ENOENT') throw error
    }
  }
}

/** Returns why a start would refuse a file that the flags name. Adds to `warnings` those that it would let pass. */
async function fileProblem(
  config: ServerConfig,
  env: ForecastEnvironment,
  warnings: string[],
): Promise<string | undefined> {
  const checkList = async (port: string, { listen }: PeerTls | ClientPortTls): Promise<unknown> =>
    listen?.revoked
      ?.serials()
      .catch((error: unknown) =>
        warnings.push(
          `the ${port} port would refuse every TLS connection for its revocation list: ${errorText(error)}`,
        ),
      )
  const { client, peer } = config.tls
  try {
    await rootPasswordReader(config, env.fs)?.()
    await readLimits(config, env)
    // Skip the check with auto-TLS, because it would write certificates.
    if (!peer.autoTls) await checkList('peer', await openPeerTls(config, env))
    if (!client.autoTls) await checkList('client', await openClientTls(config, env))
    return undefined
  } catch (error) {
    const { message, fields } = startFailure(error)
    return fields['error'] === undefined ? message : errorText(fields['error'])
  }
}

/**
 * Returns why a first start would refuse --initial-cluster. Skipped with discovery, where the list is not known yet.
 */
async function clusterProblem(
  { kind }: StartStep,
  config: ServerConfig,
  env: ForecastEnvironment,
): Promise<string | undefined> {
  if (config.discovery.srvDomain !== '' || config.discovery.endpoints.length > 0) return undefined
  if (kind === 'join') return joinProblem(config)
  if (kind !== 'bootstrap') return undefined
  const known = new KnownCluster(config, env, () => Promise.reject(new Error('a forecast asks no member')))
  // Tolerate a host name that does not resolve yet: it may by the time of the real start.
  const lookup: LookupHost = (host) => env.lookup(host).catch(() => host)
  return (await newClusterProblem(config, lookup)) ?? (await seenClusterError(config, plannedClusterId(config), known))
}

const ASKS_OTHERS: readonly StartStep['kind'][] = [
  'check quorum',
  'check membership',
  'begin replacement',
  'replace',
  'bootstrap',
  'join',
  'find cluster',
]

/**
 * Simulates a start. Yields each step with the predicted state of the directory before it, up to `open` or `refuse`.
 */
export function* simulateStartSteps(
  settings: StartSettings,
  first: DirectorySurvey,
  firstResults: StepResults = {},
): Generator<{ readonly step: StartStep; readonly survey: DirectorySurvey }> {
  for (let [survey, results] = [first, firstResults]; ;) {
    const step = nextStep(settings, survey, results)
    yield { step, survey }
    if (step.kind === 'open' || step.kind === 'refuse') return
    survey = { ...survey, ...effectOf(step, survey, settings) }
    results = { ...results, ...resultsAfterStep(step), ...RESPONSES[step.kind] }
  }
}

// Placeholders for results that really come from other members. The plan does not depend on their IDs.
const NEW_CLUSTER: FirstStart = { kind: 'new', initial: [], ownName: '', token: '' }
const RUNNING_CLUSTER: FirstStart = { kind: 'join', memberId: NO_MEMBER, clusterId: clusterId(0n), remotes: [] }
const REPLACED: ReplacementRecord = {
  stage: 'replaced',
  reason: 'damaged',
  beganMs: 0,
  clusterId: clusterId(0n),
  oldId: NO_MEMBER,
  newId: NO_MEMBER,
  peerUrls: [],
  isVoter: true,
  others: [],
}

/** Responses that the forecast assumes of other members. */
const RESPONSES: Partial<Record<StartStep['kind'], StepResults>> = {
  bootstrap: { start: NEW_CLUSTER },
  'find cluster': { start: NEW_CLUSTER },
  join: { start: RUNNING_CLUSTER },
}

/** Returns what a successful step changes on the disk, as far as the plan depends on it. */
function effectOf(step: StartStep, survey: DirectorySurvey, settings: StartSettings): Partial<DirectorySurvey> {
  const { store, database, record, wal, orders } = survey
  const isSealed = settings.hasKeys
  const converted = store.kind === 'found' ? { ...store, needsUpgrade: false, isSealed } : store
  const index = 'index' in database ? database.index : NO_INDEX
  const built = {
    kind: 'found',
    directory: 'store',
    index,
    needsUpgrade: false,
    isSealed,
    rowTotals: NO_ROW_TOTALS,
  } as const
  switch (step.kind) {
    case 'clean up':
      return { hasLeftovers: false }
    case 'record order':
      return { orders: [...orders, step.name] }
    case 'forget order':
      return { orders: orders.filter((name) => name !== FLAG_ORDER) }
    case 'cut tail':
      return { wal: wal?.kind === 'read' ? { ...wal, tail: undefined } : wal }
    case 'create keyring':
      return { keyring: 'unused' }
    case 'remove keyring':
      return { keyring: 'missing' }
    case 'cancel replacement':
      return { record: undefined }
    case 'set database aside':
      return { database: { kind: 'missing' } }
    case 'move log': {
      // The database counted as `unrelated` only because its log was in another directory.
      const isState = database.kind === 'unrelated'
      const logs = { log: 'present', wal: survey.otherWal, otherWal: undefined } as const
      return { ...logs, database: isState ? { kind: 'newer', index, isInLog: true } : database }
    }
    case 'import':
    case 'finish import': {
      const next = { store: built, database: { kind: 'missing' }, isImportUnfinished: false } as const
      // The imported store reaches at least the beginning of the log. Reset `first`, so that the plan sees no gap.
      const continued = wal?.kind === 'read' ? { ...wal, first: NO_INDEX } : wal
      return { ...next, wal: continued }
    }
    case 'upgrade':
    case 'encrypt':
      return { store: converted }
    case 'begin replacement':
    case 'replace':
      return { record: REPLACED }
    case 'set data aside': {
      const stage = step.record?.reason === 'empty' ? 'done' : 'joining'
      const next = step.record === undefined ? record : ({ ...step.record, stage } as const)
      return { ...EMPTY_DIRECTORY, keyring: survey.keyring, record: next, orders }
    }
    case 'check quorum':
    case 'check membership':
    case 'bootstrap':
    case 'find cluster':
    case 'join':
    case 'restore':
    case 'open':
    case 'refuse':
      return {}
  }
}

function describe(step: StartStep, { store, database, log, wal }: DirectorySurvey, config: ServerConfig): string {
  const { memberDir, snapDir, walDir } = config
  switch (step.kind) {
    case 'clean up':
      return 'remove temporary files that an interrupted process has left'
    case 'record order':
      return `ignore the order to force a new cluster, and record it as used: ${step.ignoredBecause}`
    case 'forget order':
      return 'record that --force-new-cluster is off, so that it can act again'
    case 'check quorum':
      return 'ask the other members whether they are a quorum; if so, ignore the order to force a new cluster'
    case 'cut tail':
      return `cut a torn write off the log in ${walDir}, and keep a copy as *.broken`
    case 'create keyring':
      return `create ${memberDir}/keyring; once data is encrypted, every start needs the keys`
    case 'remove keyring':
      return `remove ${memberDir}/keyring, which has encrypted nothing`
    case 'cancel replacement':
      return 'drop the planned replacement of this member, and go on with its data'
    case 'set database aside':
      return `move the ${database.kind === 'corrupt' ? 'corrupt' : 'unused'} database ${snapDir}/db to ${memberDir}`
    case 'move log':
      return `move the log from ${memberDir}/wal to ${walDir}`
    case 'import':
      if (store.kind === 'found') return `replace the store by ${snapDir}/db, on which etcd has run since`
      return `build the store from ${snapDir}/db, and keep etcd's files in ${memberDir}/etcd`
    case 'finish import':
      return 'finish an interrupted import'
    case 'upgrade':
      return 'rewrite the store in the current format, which earlier releases cannot open'
    case 'encrypt':
      return 'replace store, log and kept files by encrypted copies, which etcd cannot open'
    case 'check membership':
      return 'ask the other members whether this one was removed; if so, join anew, or refuse if they may lack its data'
    case 'begin replacement':
      return `ask the other members to replace this one, whose data is corrupt (${step.corruption.message})`
    case 'replace':
      return 'go on asking the other members to replace this one'
    case 'set data aside':
      return 'rename the old data to *.damaged, or remove it if space is short'
    case 'bootstrap':
      return 'bootstrap a new cluster with the members of --initial-cluster, or of discovery'
    case 'join':
      return 'join the running cluster to which this member was added'
    case 'find cluster':
      return 'join the running cluster, or bootstrap one if all its initial members are empty; in doubt, wait'
    case 'restore':
      return `if the cluster is new, give it the newest state of ${config.restoreFrom}`
    case 'open': {
      if (log !== 'present') return 'create the log, and serve'
      if (step.start?.kind === 'join' && wal?.kind === 'read' && wal.stage !== 'member')
        return 'go on joining, and serve'
      const from = store.kind === 'found' ? `after entry ${store.index}` : 'from its beginning'
      const repair = store.kind === 'corrupt' ? `set the corrupt store aside (${store.error.message}), ` : ''
      const forced = step.orders.length > 0 ? ', remove all other members' : ''
      return `${repair}replay the log ${from}${forced}, and serve`
    }
    case 'refuse':
      return step.remedy === undefined ? step.error.message : `${step.error.message}; ${step.remedy}`
  }
}
