// Verifies a data directory, ours or etcd's, and reports its contents and problems.

import { crc32c } from '@node-rs/crc32'
import { hexId, errorText } from '../../base/index.ts'
import { type Clock, type FileSystem, type StoreDirectory, noMetrics, silentLogger } from '../../env/index.ts'
import { type LoadOptions, loadState } from '../../member/index.ts'
import { EtcdDatabase, isSegment, listSnapFiles, readSnapFile, readWal, withSource } from '../../storage/index.ts'
import { type LogIdentity, type MemberFiles, type StoppedOptions, openStopped } from './stopped-member.ts'

export interface VerifyOptions extends Pick<StoppedOptions, 'fs' | 'clock' | 'logger' | 'walDir' | 'keys'> {
  readonly dataDir: string
}

/** Result for one part of a data directory or an archive: its contents or its problem. */
export interface VerifyFinding {
  readonly part: string
  readonly facts: Readonly<Record<string, number | string>>
  readonly problem: string | undefined
}

/** Results for the parts of one data directory, such as its log and its store. */
export interface VerifiedDir {
  readonly dataDir: string
  readonly findings: readonly VerifyFinding[]
}

/**
 * Returns the directories whose logs are most up to date, as raft compares them: by the term of the last entry, then by
 * its index. Directories with problems do not take part.
 * @throws Error when the logs are of different clusters.
 */
export const dirsWithNewestLog = (dirs: readonly VerifiedDir[]): readonly string[] => {
  const logs = dirs
    .filter(({ findings }) => findings.every(({ problem }) => problem === undefined))
    .map(({ dataDir, findings }) => ({ dataDir, log: findings.find(({ part }) => part === 'log')!.facts }))
  if (new Set(logs.map(({ log }) => log['cluster'])).size > 1)
    throw new Error('these are members of different clusters')
  const compare = (a: VerifyFinding['facts'], b: VerifyFinding['facts']): number =>
    Number(a['lastTerm']) - Number(b['lastTerm']) || Number(a['last']) - Number(b['last'])
  return logs.filter(({ log }) => logs.every((other) => compare(log, other.log) >= 0)).map(({ dataDir }) => dataDir)
}

interface LogRange {
  readonly first: number
  readonly last: number
  readonly identity: LogIdentity
}

/**
 * Verifies each part of a data directory. The server must be stopped: a locked part is reported as a problem. The key
 * index is built in memory, as in a server. No file changes, except that LevelDB cleans up when it opens a store, and
 * that a missing or corrupt index file is rebuilt.
 * @throws KeyRefused: without its key, a directory must not count as a corrupt one
 */
export const verifyDataDir = async (options: VerifyOptions): Promise<readonly VerifyFinding[]> => {
  await using member = await openStopped(options.dataDir, { ...options, access: 'verify' })
  const findings = await verifyParts(member)
  const { keyring } = member
  if (keyring === undefined) return findings
  const facts = { keys: keyring.keyIds.join(' '), converted: keyring.isConverted ? 'yes' : 'not yet' }
  return [...findings, { part: 'encryption', facts, problem: undefined }]
}

const verifyParts = async (member: MemberFiles): Promise<readonly VerifyFinding[]> => {
  const { fs, memberDir, snapDir, databasePath } = member
  const findings: VerifyFinding[] = []
  let log: LogRange | undefined
  findings.push(
    await runVerifyCheck('log', async () => {
      const read = await readLog(member)
      log = read.range
      return read.facts
    }),
  )
  for (const { name } of await listSnapFiles(fs, snapDir)) {
    const path = `${snapDir}/${name}`
    findings.push(
      await runVerifyCheck(`snap/${name}`, async () => {
        const { index, term } = await readSnapFile(fs, path)
        return { index, term }
      }),
    )
  }
  const states: VerifyFinding[] = []
  for (const directory of await member.listStores())
    states.push(await runVerifyCheck(directory, () => readStore(member, directory, log)))
  if (await fs.exists(databasePath))
    states.push(await runVerifyCheck('snap/db', () => readDatabase(fs, databasePath, log)))
  if (states.length === 0) {
    findings.push({ part: 'store', facts: {}, problem: `${memberDir}: neither a store nor a database` })
  }
  return [...findings, ...withReach(states, log)]
}

/**
 * Reports a problem if the stores and etcd's database all end before the log begins. One that reaches the log is
 * enough: after a switch between etcd and quorate, the state of the other program is expected to be old.
 */
const withReach = (states: readonly VerifyFinding[], log: LogRange | undefined): readonly VerifyFinding[] => {
  const isBehind = ({ facts }: VerifyFinding): boolean => log !== undefined && Number(facts['index']) < log.first
  if (states.some((state) => state.problem === undefined && !isBehind(state))) return states
  return states.map((state) => {
    if (state.problem !== undefined) return state
    const problem = `holds everything up to index ${state.facts['index']}, but the log starts at ${log!.first}`
    return { part: state.part, facts: {}, problem }
  })
}

export const runVerifyCheck = async (
  part: string,
  read: () => Promise<VerifyFinding['facts']>,
): Promise<VerifyFinding> => {
  try {
    return { part, facts: await read(), problem: undefined }
  } catch (error) {
    return { part, facts: {}, problem: errorText(error) }
  }
}

const readLog = async (
  member: MemberFiles,
): Promise<{ readonly range: LogRange; readonly facts: VerifyFinding['facts'] }> => {
  const { fs, walDir, snapDir } = member
  await using lock = await member.lockLog()
  if (lock === undefined) throw new Error(`${walDir}: no log`)
  // Leave a broken snapshot file in place; it has its own finding.
  const reading: FileSystem = { ...fs, rename: async () => undefined }
  const { snapshot, entries, hardState, ...identity } = await readWal(reading, walDir, snapDir, {
    logger: silentLogger,
  })
  const first = snapshot?.index ?? 0
  const last = entries.at(-1)?.index ?? first
  const facts = {
    segments: (await fs.list(walDir)).filter(isSegment).length,
    snapshot: first,
    last,
    commit: hardState.commit,
    term: hardState.term,
    lastTerm: entries.at(-1)?.term ?? snapshot?.term ?? 0,
    cluster: hexId(identity.clusterId),
  }
  return { range: { first, last, identity }, facts }
}

/** Throws if the state is ahead of the log, which means that one of them was replaced without the other. */
const checkApplied = (applied: number, log: LogRange | undefined): void => {
  if (log !== undefined && applied > log.last)
    throw new Error(`holds everything up to index ${applied}, but the log ends at ${log.last}`)
}

/** Options for loading a state in an offline tool: no log lines, no metrics, and no commits of background work. */
export const offlineLoadOptions = (
  clock: Clock,
  learnersMax: number,
  onFatal: LoadOptions['onFatal'],
): LoadOptions => ({
  clock,
  logger: silentLogger,
  metrics: noMetrics,
  learnersMax,
  leaseMinTtlSeconds: 0,
  leaseCheckpoints: false,
  expiredRetryMs: 0,
  compactionBatchLimit: 1000,
  compactionSleepMs: 0,
  onRows: () => undefined,
  onFatal,
})

const readStore = async (
  member: MemberFiles,
  directory: StoreDirectory,
  log: LogRange | undefined,
): Promise<VerifyFinding['facts']> => {
  await member.checkOrigin(directory, log?.identity)
  await using opened = new AsyncDisposableStack()
  const backend = await member.openStore(directory)
  opened.defer(() => backend.close())
  let failure: Error | undefined
  const loading = offlineLoadOptions(member.clock, 1, (error) => (failure = error))
  const { store, applied, membership } = await loadState(backend, loading)
  opened.defer(() => store.close())
  const outcome = await store.hashKv(0)
  if (failure !== undefined) throw failure
  if (outcome.kind !== 'ok') throw new Error(`no hash: ${outcome.kind}`)
  checkApplied(applied.index, log)
  const { hash, compactRevision } = outcome
  const facts = { index: applied.index, revision: store.revision, compactRevision, keys: store.indexedKeys }
  return { ...facts, members: membership.size, hashKv: hash }
}

const readDatabase = (fs: FileSystem, path: string, log: LogRange | undefined): Promise<VerifyFinding['facts']> =>
  withSource(fs, path, async (source) => {
    const database = await EtcdDatabase.open(source)
    let hash = 0
    await database.file.check((data) => (hash = crc32c(data, hash)))
    let rows = 0
    let revision = 0
    for await (const slice of database.revisions()) {
      rows += slice.length
      revision = slice.at(-1)?.main ?? revision
    }
    for await (const _ of database.leases());
    await Promise.all([database.alarms(), database.removedMembers(), database.cluster(), database.auth()])
    const members = await database.members()
    const { consistentIndex = 0 } = await database.meta()
    // etcd writes an entry to its log before its database, so an intact database is never ahead of the log.
    checkApplied(consistentIndex, log)
    return { index: consistentIndex, revision, rows, members: members.length, hash }
  })
