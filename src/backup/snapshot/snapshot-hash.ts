// HashKV of a snapshot or of etcd's database, as etcdutl's `hashkv` computes it. Keys stay in memory, values do not.

import { crc32c } from '@node-rs/crc32'
import { KeyValueView } from '../../proto/index.ts'
import { BitSet, type ByteSource, EtcdDatabase, KeyTable, encodeRevisionKey } from '../../storage/index.ts'
import { withSnapshotDiagnosis } from './snapshot-status.ts'

export interface KvHash {
  readonly hash: number
  readonly hashRevision: number
  /** -1 if there never was a compaction. */
  readonly compactRevision: number
}

export const unavailableRevisionError = (kind: 'compacted' | 'future'): Error =>
  new Error(`mvcc: required revision ${kind === 'future' ? 'is a future revision' : 'has been compacted'}`)

/**
 * Hashes the history up to `revision`, or all of it for 0. A row up to the compact revision counts only if it is its
 * key's current row at `revision`. If no key exists then, all rows count (etcd's server/storage/mvcc/hash.go).
 * @throws BboltCorrupt, WrongChecksum for a file that is cut off, and `unavailableRevisionError`
 */
export const snapshotHash = (source: ByteSource, revision: number): Promise<KvHash> =>
  withSnapshotDiagnosis(source, async () => {
    const database = await EtcdDatabase.open(source)
    const { finishedCompactRevision = -1, scheduledCompactRevision = -1 } = await database.meta()
    const compactRevision = Math.max(finishedCompactRevision, scheduledCompactRevision)
    const newest = await database.currentRevision()
    if (revision > 0 && revision < compactRevision) throw unavailableRevisionError('compacted')
    if (revision > newest) throw unavailableRevisionError('future')
    const hashRevision = revision === 0 ? newest : revision
    const kept = compactRevision < 0 ? undefined : await newestRows(database, hashRevision)
    let hash = crc32c('key')
    let pos = 0
    for await (const rows of rowsUpTo(database, hashRevision)) {
      for (const { main, sub, tombstone, keyValue } of rows) {
        const isDropped = main <= compactRevision && kept?.has(pos) === false
        pos++
        if (isDropped || (main === compactRevision && tombstone)) continue
        hash = crc32c(keyValue, crc32c(encodeRevisionKey(main, sub, tombstone), hash))
      }
    }
    return { hash, hashRevision, compactRevision }
  })

/** Returns the positions of the rows that hold the keys at `revision`; undefined if no key exists then. */
async function newestRows(database: EtcdDatabase, revision: number): Promise<BitSet | undefined> {
  const live = new KeyTable()
  const view = new KeyValueView()
  let count = 0
  for await (const rows of rowsUpTo(database, revision)) {
    for (const { tombstone, keyValue } of rows) {
      const { bytes, keyStart, keyEnd } = view.load(keyValue)
      if (tombstone) live.delete(bytes, keyStart, keyEnd)
      else live.set(bytes, keyStart, keyEnd, count, 0)
      count++
    }
  }
  if (live.size === 0) return undefined
  const positions = new BitSet(count)
  live.forEach((pos) => positions.add(pos))
  return positions
}

async function* rowsUpTo(database: EtcdDatabase, revision: number): ReturnType<EtcdDatabase['revisions']> {
  for await (const rows of database.revisions()) {
    const wanted = rows.filter(({ main }) => main <= revision)
    yield wanted
    if (wanted.length < rows.length) return
  }
}
