// Verifies a data directory, ours or etcd's, and reports its contents and problems.

import { crc32c } from '@node-rs/crc32'
import { hexId, errorText } from '../../base/index.ts'
import type { Backend, Clock, FileSystem, Logger, StoreDirectory } from '../../env/index.ts'
import { Keyring, type SecretKey, sealedFileSystem } from '../../storage/encryption/index.ts'
import { noMetrics, silentLogger } from '../../env/index.ts'
import { type LoadOptions, loadState } from '../../member/index.ts'
import { hintOf } from '../../core/mvcc/index.ts'
import {
  EtcdDatabase,
  databaseIn,
  isSegment,
  levelDirectories,
  listSnapFiles,
  memberDirIn,
  openDiskStore,
  readSnapFile,
  readWal,
  snapDirIn,
  storeMismatch,
  walDirIn,
  withSource,
} from '../../storage/index.ts'

export interface VerifyOptions {
  readonly fs: FileSystem
  readonly clock: Clock
  readonly logger: Logger
  readonly dataDir: string
  readonly walDir: string | undefined
  readonly keys?: readonly SecretKey[]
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
  /** Returns an error if the store in this directory does not belong to the log. */
  readonly mismatchWith: (store: string) => Promise<Error | undefined>
}

/**
 * Verifies each part of a data directory. The server must be stopped: a locked part is reported as a problem. The key
 * index is built in memory, as in a server. No file changes, except that LevelDB cleans up when it opens a store, and
 * that a missing or corrupt index file is rebuilt.
 * @throws KeyRefused: without its key, a directory must not count as a corrupt one
 */
export const verifyDataDir = async (options: VerifyOptions): Promise<readonly VerifyFinding[]> => {
  const keyring = await Keyring.read(options.fs, memberDirIn(options.dataDir), options.keys ?? [])
  if (keyring === undefined) return verifyParts(options)
  const facts = { keys: keyring.keyIds.join(' '), converted: keyring.isConverted ? 'yes' : 'not yet' }
  const findings = await verifyParts({ ...options, fs: sealedFileSystem(options.fs, keyring) })
  return [...findings, { part: 'encryption', facts, problem: undefined }]
}

const verifyParts = async (options: VerifyOptions): Promise<readonly VerifyFinding[]> => {
  const { fs, dataDir } = options
  const memberDir = memberDirIn(dataDir)
  const walDir = options.walDir ?? walDirIn(memberDir)
  const findings: VerifyFinding[] = []
  let log: LogRange | undefined
  findings.push(
    await runVerifyCheck('log', async () => {
      const read = await readLog(options, walDir, snapDirIn(memberDir))
      log = read.range
      return read.facts
    }),
  )
  for (const { name } of await listSnapFiles(fs, snapDirIn(memberDir))) {
    const path = `${snapDirIn(memberDir)}/${name}`
    findings.push(
      await runVerifyCheck(`snap/${name}`, async () => {
        const { index, term } = await readSnapFile(fs, path)
        return { index, term }
      }),
    )
  }
  const directories = levelDirectories(fs, memberDir, (path) => openStore(options, path))
  const stores = await directories.list()
  const states: VerifyFinding[] = []
  for (const directory of stores) states.push(await runVerifyCheck(directory, () => readStore(options, directory, log)))
  const path = databaseIn(snapDirIn(memberDir))
  if (await fs.exists(path)) states.push(await runVerifyCheck('snap/db', () => readDatabase(fs, path, log)))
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
  { fs }: VerifyOptions,
  walDir: string,
  snapDir: string,
): Promise<{ readonly range: LogRange; readonly facts: VerifyFinding['facts'] }> => {
  const segments = (await fs.list(walDir)).filter(isSegment)
  if (segments.length === 0) throw new Error(`${walDir}: no log`)
  const lock = await fs.lock(`${walDir}/${segments.at(-1)!}`)
  try {
    // Leave a broken snapshot file in place; it has its own finding.
    const reading: FileSystem = { ...fs, rename: async () => undefined }
    const { snapshot, entries, hardState, ...identity } = await readWal(reading, walDir, snapDir, {
      logger: silentLogger,
    })
    const first = snapshot?.index ?? 0
    const last = entries.at(-1)?.index ?? first
    const facts = {
      segments: segments.length,
      snapshot: first,
      last,
      commit: hardState.commit,
      term: hardState.term,
      lastTerm: entries.at(-1)?.term ?? snapshot?.term ?? 0,
      cluster: hexId(identity.clusterId),
    }
    return { range: { first, last, mismatchWith: (store) => storeMismatch(fs, store, walDir, identity) }, facts }
  } finally {
    await lock.release()
  }
}

/** Throws if the state is ahead of the log, which means that one of them was replaced without the other. */
const checkApplied = (applied: number, log: LogRange | undefined): void => {
  if (log !== undefined && applied > log.last)
    throw new Error(`holds everything up to index ${applied}, but the log ends at ${log.last}`)
}

const openStore = ({ fs, clock, logger }: VerifyOptions, path: string): Promise<Backend> =>
  openDiskStore(path, { fs, clock, logger, hintOf, keepsFormat: true })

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
  options: VerifyOptions,
  directory: StoreDirectory,
  log: LogRange | undefined,
): Promise<VerifyFinding['facts']> => {
  const { clock, dataDir } = options
  const path = `${memberDirIn(dataDir)}/${directory}`
  const mismatch = await log?.mismatchWith(path)
  if (mismatch !== undefined) throw mismatch
  const backend = await openStore(options, path)
  try {
    let failure: Error | undefined
    const loading = offlineLoadOptions(clock, 1, (error) => (failure = error))
    const { store, applied, membership } = await loadState(backend, loading)
    try {
      const outcome = await store.hashKv(0)
      if (failure !== undefined) throw failure
      if (outcome.kind !== 'ok') throw new Error(`no hash: ${outcome.kind}`)
      checkApplied(applied.index, log)
      const { hash, compactRevision } = outcome
      const facts = { index: applied.index, revision: store.revision, compactRevision, keys: store.indexedKeys }
      return { ...facts, members: membership.size, hashKv: hash }
    } finally {
      await store.close()
    }
  } finally {
    await backend.close()
  }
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
