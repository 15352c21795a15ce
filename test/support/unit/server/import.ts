// Builds a data directory like etcd's.

import type { ClusterId, MemberId } from '#src/base/index.ts'
import { index, term } from '#src/base/index.ts'
import { BUCKETS, type Bucket, type FileSystem, type LogEntry, silentLogger } from '#src/env/index.ts'
import {
  type BucketRows,
  type LeafRow,
  createWal,
  encodeMetaRows,
  planDatabase,
  writeDatabase,
} from '#src/storage/index.ts'
import type { EtcdDirectory } from '#src/server/import/original.ts'

export type Rows = Partial<Record<Bucket, readonly LeafRow[]>>

export const IDS = { memberId: 1n as MemberId, clusterId: 2n as ClusterId }
export const WAL_OPTIONS = { clock: { monotonicMs: () => 0 }, logger: silentLogger, segmentBytes: 8192 }

export const directoriesIn = (memberDir: string): EtcdDirectory => ({
  memberDir,
  snapDir: `${memberDir}/snap`,
  walDir: `${memberDir}/wal`,
})

/** Returns the bucket `meta` of a database that contains all entries up to `applied`. */
export const metaRows = (applied: number, storageVersion?: string): LeafRow[] =>
  encodeMetaRows({
    consistentIndex: applied === 0 ? undefined : index(applied),
    term: applied === 0 ? undefined : term(1),
    confState: undefined,
    scheduledCompactRevision: undefined,
    finishedCompactRevision: undefined,
    storageVersion,
  })

export async function databaseOf(rows: Rows): Promise<Buffer> {
  const buckets: BucketRows[] = BUCKETS.map((name) => ({
    name,
    rows: async function* () {
      yield rows[name] ?? []
    },
  }))
  const chunks: Uint8Array[] = []
  for await (const chunk of writeDatabase(await planDatabase(buckets), buckets)) chunks.push(chunk)
  return Buffer.concat(chunks)
}

export async function writeDirectory(
  fs: FileSystem,
  { snapDir, walDir }: EtcdDirectory,
  database: Uint8Array,
  /** All entries but the last are committed; undefined creates no log. */
  entries: readonly LogEntry[] | undefined,
): Promise<void> {
  await fs.makeDirectory(snapDir)
  if (entries !== undefined) {
    const wal = await createWal(fs, walDir, snapDir, IDS, WAL_OPTIONS)
    const commit = index(Math.max(0, entries.length - 1))
    await wal.append({ term: term(1), vote: IDS.memberId, commit }, entries)
    await wal.close()
  }
  const file = await fs.open(`${snapDir}/db`, 'create')
  await file.write(database, 0)
  await file.syncData()
  await file.close()
  await fs.syncDirectory(snapDir)
}
