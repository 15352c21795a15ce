// The first state of an initial member whose cluster is restored from a backup:
//
//   store.next     the rows of a snapshot file, as if another member had sent them; `store` is empty
//   log            made in `restore.part`, with one snapshot that includes the initial members; then its segment is
//                  put in place
//
// The next step of the start completes the store, because the log begins with its snapshot. After a crash before the
// last rename there is no log: the member is as empty as before, and its next bootstrap or join discards the store.

import { Membership, RowBuffer } from '../../core/apply/index.ts'
import type { Clock, LogProvider } from '../../env/index.ts'
import {
  type FirstStart,
  buildStore,
  createRestoredLog,
  initialMembers,
  positionAfterBootstrap,
} from '../../member/index.ts'
import { computeClusterId } from '../../proto/index.ts'
import {
  BboltCorrupt,
  EtcdDatabase,
  createWal,
  encodeV2Store,
  isSegment,
  isSnapFile,
  openSnapshot,
  computeDatabaseOrigin,
  withSource,
} from '../../storage/index.ts'
import { type ImportParts, logProgress } from './import-etcd.ts'
import type { EtcdDirectory } from './original.ts'
import { storeRows } from './store-rows.ts'
import type { Origin } from '../../base/index.ts'

const LOG_PART = 'restore.part'

export interface RestoreParts extends ImportParts {
  readonly clock: Clock
  /** Size of a log segment; tests use less than etcd's. */
  readonly segmentBytes?: number
}

/**
 * Makes store and log of a member that has neither. `path` is a snapshot file with its checksum.
 * @throws BboltCorrupt
 */
export async function restoreMember(
  path: string,
  start: FirstStart & { readonly kind: 'new' },
  directory: EtcdDirectory,
  parts: RestoreParts,
): Promise<void> {
  const { fs, learnersMax } = parts
  const members = initialMembers(start.initial, start.token)
  const point = positionAfterBootstrap(members)
  const membership = new Membership(new RowBuffer(), learnersMax)
  for (const member of members) membership.add(member)
  await makeEmpty(directory, parts)
  const origin = await withSource(fs, path, async (source) => {
    const snapshot = await openSnapshot(source)
    if (snapshot.checksum !== 'good')
      throw new BboltCorrupt(path, 'the end', 'the SHA-256 there is not that of the file')
    const database = await EtcdDatabase.open(snapshot.database)
    const restored = await computeDatabaseOrigin(database, parts.onProgress)
    const revision = (await database.lastRevision())?.main ?? 1
    const rows = storeRows(database, membership, point, logProgress(revision, parts))
    const clusterId = computeClusterId(members.map(({ id }) => id))
    const { backend } = await buildStore(parts, 'store.next', rows, { clusterId, ...point })
    await backend.close()
    return restored
  })
  await makeLog(start, origin, directory, parts)
}

/**
 * Replaces all stores by an empty one. With that beside it, the restored store counts as a received snapshot, which
 * becomes valid only once the log exists.
 */
async function makeEmpty({ memberDir }: EtcdDirectory, { fs, directories }: RestoreParts): Promise<void> {
  for (const dir of await directories.list()) await directories.remove(dir)
  await (await directories.open('store')).close()
  await directories.sync('store')
  await fs.syncDirectory(memberDir)
}

async function makeLog(
  start: FirstStart & { readonly kind: 'new' },
  origin: Origin,
  { walDir, snapDir }: EtcdDirectory,
  { fs, clock, logger, segmentBytes }: RestoreParts,
): Promise<void> {
  const part = `${walDir}/${LOG_PART}`
  await fs.removeTree(part)
  for (const name of await fs.list(snapDir)) if (isSnapFile(name)) await fs.remove(`${snapDir}/${name}`)
  await fs.makeDirectory(snapDir)
  await fs.makeDirectory(walDir)
  const provider: LogProvider = {
    exists: async () => false,
    create: (ids) =>
      createWal(fs, part, snapDir, { ...ids, origin }, { clock, logger, ...(segmentBytes && { segmentBytes }) }),
    open: () => Promise.reject(new Error(`${part}: there is no log yet`)),
  }
  await createRestoredLog(provider, start, (members) =>
    encodeV2Store({ members, removed: [], clusterVersion: undefined }),
  )
  await fs.syncDirectory(snapDir)
  const [segment = ''] = (await fs.list(part)).filter(isSegment)
  await fs.rename(`${part}/${segment}`, `${walDir}/${segment}`)
  await fs.syncDirectory(walDir)
  await fs.removeTree(part)
}
