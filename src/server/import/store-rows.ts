// Converts a database of etcd to the rows of a store. Most buckets are the same; revisions are packed
// (docs/internals/storage.md), the membership is passed in, and `meta` has the position where the log continues.

import { type AppliedPoint, type Membership, confStateOf } from '../../core/apply/index.ts'
import type { BackendSlice, BackendView, Bucket } from '../../env/index.ts'
import { RevisionRowPacker } from '../../core/mvcc/index.ts'
import { encodeDowngradeJson } from '../../proto/index.ts'
import {
  type EtcdDatabase,
  encodeMemberRow,
  encodeMetaRows,
  encodeRemovedRow,
  encodeRevisionKey,
} from '../../storage/index.ts'

/**
 * `scan` yields all rows of a bucket, one page of the database at a time, or throws BboltCorrupt. `onRevision` is
 * called now and then with the progress of reading.
 */
export const storeRows = (
  database: EtcdDatabase,
  membership: Membership,
  applied: AppliedPoint,
  onRevision?: (main: number) => void,
): Pick<BackendView, 'scan'> => ({
  async *scan(bucket: Bucket): AsyncGenerator<BackendSlice> {
    switch (bucket) {
      case 'key':
        yield* revisionRows(database, onRevision)
        return
      case 'meta':
        yield await metaRows(database, membership, applied)
        return
      case 'members':
        yield inKeyOrder(membership.members().map(encodeMemberRow))
        return
      case 'members_removed':
        yield inKeyOrder(membership.removedIds().map(encodeRemovedRow))
        return
      case 'cluster': {
        const { clusterVersion, downgradeTarget } = membership
        const rows = []
        if (clusterVersion !== undefined) {
          rows.push({ key: Buffer.from('clusterVersion'), value: Buffer.from(clusterVersion) })
        }
        if (downgradeTarget !== undefined) {
          rows.push({ key: Buffer.from('downgrade'), value: Buffer.from(encodeDowngradeJson(downgradeTarget)) })
        }
        if (rows.length > 0) yield rows
        return
      }
      default:
        yield* database.file.bucket(bucket)?.scan() ?? []
    }
  },
})

async function* revisionRows(
  database: EtcdDatabase,
  onRevision?: (main: number) => void,
): AsyncGenerator<BackendSlice> {
  const packed = new RevisionRowPacker()
  let rows: BackendSlice[number][] = []
  const sink = {
    put: (_: Bucket, key: Uint8Array, value: Uint8Array): void => void rows.push({ key, value }),
    delete: (): void => undefined,
  }
  for await (const slice of database.revisions()) {
    for (const { main, sub, tombstone, keyValue } of slice) {
      packed.add(sink, { key: encodeRevisionKey(main, sub, tombstone), value: keyValue })
    }
    if (slice.length > 0) onRevision?.(slice[0]!.main)
    if (rows.length > 0) yield rows
    rows = []
  }
  packed.finish(sink)
  if (rows.length > 0) yield rows
}

async function metaRows(database: EtcdDatabase, membership: Membership, applied: AppliedPoint): Promise<BackendSlice> {
  const { scheduledCompactRevision, finishedCompactRevision } = await database.meta()
  return encodeMetaRows({
    consistentIndex: applied.index,
    term: applied.term,
    confState: confStateOf(membership),
    scheduledCompactRevision,
    finishedCompactRevision,
    // The storage version is written later, when the members have agreed on a cluster version.
    storageVersion: undefined,
  })
}

const inKeyOrder = (rows: BackendSlice): BackendSlice => [...rows].sort((a, b) => Buffer.compare(a.key, b.key))
