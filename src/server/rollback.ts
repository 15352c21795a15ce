// Decides whether a member maintains `member/snap/db` for a rollback to etcd, and how often
// (`--quorate-etcd-database`).

import { isLowerVersion } from '../base/index.ts'
import { SERVER_VERSION, type ServerConfig } from './config/index.ts'
import { type Backend, type FileSystem, type PeerNetwork, STORE_DIRECTORIES } from '../env/index.ts'
import type { LoadedState, OpenedMemberLog } from '../member/index.ts'
import { type KeepDecision, KeptDatabase, OLDEST_ETCD } from './import/index.ts'
import type { DiskSpace } from './disk/disk-space.ts'
import type { ServerEnvironment } from './environment.ts'

export interface RollbackParts {
  /** Disk space of the data directory; undefined for an in-memory member. */
  readonly space: Pick<DiskSpace, 'keptFreeBytes' | 'isReplaced'> | undefined
  readonly backend: Backend
  readonly openedLog: Pick<OpenedMemberLog, 'memberId' | 'log' | 'recovered'>
  readonly state: Pick<LoadedState, 'membership'>
  readonly network: Pick<PeerNetwork<never>, 'isEtcd' | 'activeSinceMs'>
}

/**
 * Sets up the upkeep of etcd's database file; call it before the member is created. Returns undefined for an in-memory
 * or encrypted member, whose log etcd could not read.
 * @throws Error if the flag asks for the file nevertheless
 */
export async function openKeptDatabase(
  config: ServerConfig,
  env: ServerEnvironment,
  parts: RollbackParts,
): Promise<KeptDatabase | undefined> {
  const { etcdDatabaseMs, memberDir, snapDir, walDir } = config
  const { fs, directories, metrics } = env
  const isAuto = etcdDatabaseMs === 'auto'
  const { space } = parts
  if (space === undefined || fs.sealer !== undefined) {
    if (isAuto || etcdDatabaseMs === 0) return undefined
    throw new Error('--quorate-etcd-database needs an unencrypted data directory')
  }
  const fixed: KeepDecision = { keep: etcdDatabaseMs !== 0, reason: '--quorate-etcd-database' }
  const database = await KeptDatabase.open(
    {
      fs,
      clock: env.clock,
      logger: env.logger,
      snapDir,
      walDir,
      backend: parts.backend,
      membership: parts.state.membership,
      freeBytes: (path) => directories.freeBytes(path),
      keptFreeBytes: (path) => space.keptFreeBytes('etcdDatabase', path),
      intervalMs: isAuto || etcdDatabaseMs === 0 ? undefined : etcdDatabaseMs,
      wish: async () => (isAuto ? decideOnEtcdDatabase(fs, memberDir, parts) : fixed),
      // Check for the store too: `rsync --delete` of restored data leaves the directories in place, but removes the
      // store.
      isReplaced: async () => (await space.isReplaced()) || !(await hasStore(fs, memberDir)),
    },
    parts.openedLog,
  )
  const help = 'Age of the state in member/snap/db: 0 while it is the current one, +Inf without the file.'
  metrics.gaugeFrom('quorate_etcd_database_age_seconds', help, () => database.ageMs / 1000)
  return database
}

async function hasStore(fs: FileSystem, memberDir: string): Promise<boolean> {
  const names = await fs.list(memberDir)
  return STORE_DIRECTORIES.some((name) => names.includes(name))
}

/**
 * Decides whether to keep etcd's database, because the cluster may still roll back to etcd. Undefined if unknown yet.
 */
export async function decideOnEtcdDatabase(
  fs: Pick<FileSystem, 'list'>,
  memberDir: string,
  { openedLog, state: { membership }, network }: Omit<RollbackParts, 'backend' | 'space'>,
): Promise<KeepDecision | undefined> {
  const open = (reason: string): KeepDecision => ({ keep: true, reason })
  const others = membership.members().filter(({ id }) => id !== openedLog.memberId)
  if (others.some(({ id }) => network.isEtcd(id))) return open('other members run etcd')
  const { clusterVersion: version = '0.0.0' } = membership
  const isAgreed = !isLowerVersion(version, OLDEST_ETCD)
  if (isAgreed && isLowerVersion(version, SERVER_VERSION)) return open(`the cluster is at version ${version}`)
  // Decide against the file only when all peers are connected: one that is not may still run etcd.
  const isKnown = isAgreed && others.every(({ id }) => network.activeSinceMs(id) !== undefined)
  const original = (await fs.list(memberDir)).find((name) => /^etcd(?:\.\d+)?$/.test(name))
  if (original !== undefined) return open(`${memberDir}/${original} was not removed`)
  return isKnown ? { keep: false, reason: 'the cluster has left etcd' } : undefined
}
