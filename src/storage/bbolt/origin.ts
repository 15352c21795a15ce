// Computes the origin of a restored cluster: the revision and a digest of its database. Members compare origins, so
// that those restored from different snapshots never form one cluster.
//
// The digest covers the live keys, the IDs of the leases, and users and roles. It leaves out history, members and the
// layout of the file, so that snapshots of different members and restores by different tools agree. Members compare
// digests that different releases have computed, so it must never change. It detects mistakes, not forgeries.

import { createHash } from 'node:crypto'
import { crc32, crc32c } from '@node-rs/crc32'
import type { Origin } from '../../base/index.js'
import { KeyValueView } from '../../proto/index.js'
import type { EtcdDatabase } from './etcd-database.js'
import { KeyTable } from './key-table.js'

/**
 * Computes the origin by reading the whole database. Needs about 40 bytes of memory for each key.
 * @throws BboltCorrupt
 */
export async function computeDatabaseOrigin(database: EtcdDatabase, onProgress?: () => void): Promise<Origin> {
  const revision = await database.currentRevision()
  const auth = await database.auth()
  const hash = createHash('sha256').update(`${await sumOfLiveKeys(database, onProgress)} ${auth.enabled}`)
  let isEmpty = revision === 1 && auth.revision <= 1
  for (const bucket of ['lease', 'authUsers', 'authRoles']) {
    hash.update(bucket)
    for await (const rows of database.file.bucket(bucket)?.scan() ?? []) {
      // Hash only a lease's ID: its value holds the remaining TTL, which may differ between snapshots.
      for (const { key, value } of rows) hash.update(bucket === 'lease' ? key : value)
      isEmpty &&= rows.length === 0
    }
  }
  return isEmpty ? 'empty' : `revision-${revision}-${hash.digest('hex').slice(0, 16)}`
}

/** Adds up the checksums of the newest KeyValue of each key. */
async function sumOfLiveKeys(database: EtcdDatabase, onProgress?: () => void): Promise<number> {
  const live = new KeyTable()
  const view = new KeyValueView()
  // To save memory, the table identifies a key by two checksums, 8 bytes in all.
  const name = Buffer.alloc(8)
  for await (const rows of database.revisions()) {
    for (const { keyValue, tombstone } of rows) {
      // Skip the empty row that `snapshot restore --bump-revision` adds.
      if (keyValue.length === 0) continue
      const { keyStart, keyEnd } = view.load(keyValue)
      const key = keyValue.subarray(keyStart, keyEnd)
      name.writeUInt32LE(crc32(key), 0)
      name.writeUInt32LE(crc32c(key), 4)
      if (tombstone) live.delete(name, 0, name.length)
      else live.set(name, 0, name.length, 0, crc32c(keyValue))
    }
    onProgress?.()
  }
  let sum = 0
  live.forEach((_, checksum) => (sum = (sum + checksum) % 2 ** 52))
  return sum
}
