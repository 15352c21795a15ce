// Computes the usage by prefix of a snapshot file, as a member would report it after restoring that file. Keys are held
// in memory, values are not.

import { type Key, prefixEnd } from '../../base/index.ts'
import { IndexReader, KeyIndex, type UsageReport, runStepsToEnd } from '../../core/mvcc/index.ts'
import { KeyValueView, etcdserverpb, leaseBytesOf, messageOf, type quoratepb } from '../../proto/index.ts'
import { type ByteSource, EtcdDatabase } from '../../storage/index.ts'
import { checkedSnapshot, withSnapshotDiagnosis } from './snapshot-status.ts'

/**
 * Computes the usage of the keys under `prefix` in a snapshot file.
 * @throws WrongChecksum if the checksum does not match, or the file is not a whole snapshot
 * @throws BboltCorrupt if the database in the file is corrupt
 */
export const snapshotUsage = (source: ByteSource, prefix: Key, report: UsageReport): Promise<quoratepb.UsageResponse> =>
  withSnapshotDiagnosis(source, async () => {
    const database = await EtcdDatabase.open((await checkedSnapshot(source)).database)
    const index = new KeyIndex()
    const view = new KeyValueView()
    let revision = 1
    for await (const rows of database.revisions()) {
      for (const { main, sub, tombstone, keyValue } of rows) {
        revision = main
        const key = view.load(keyValue).key()
        // A row without a key comes from a restore with `--bump-revision`, and holds no data.
        if (key === '' || !key.startsWith(prefix)) continue
        const known = index.get(key)
        if (!tombstone) index.put(key, main, sub).setSizes(keyValue.length, leaseBytesOf(view.lease))
        else if (known === undefined) index.add(key, index.records.addTombstone(key, main, sub))
        else if (known.live) index.tombstone(known, main, sub)
      }
    }
    runStepsToEnd(new IndexReader(index, revision).usageSteps([{ lo: prefix, hi: prefixEnd(prefix) }], report))
    return Object.assign(report.end(), { header: messageOf(etcdserverpb.ResponseHeader, { revision }) })
  })
