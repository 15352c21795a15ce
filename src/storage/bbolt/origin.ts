// Computes the origin of a restored cluster: the revision and a digest of its database. Members compare origins, so
// that those restored from different snapshots never form one cluster.
//
// The digest covers the live keys, the IDs of the leases, and users and roles. It leaves out history, members and the
// layout of the file, so that snapshots of different members and restores by different tools agree. Members compare
// digests that different releases have computed, so it must never change. It detects mistakes, not forgeries.

import { createHash } from 'node:crypto'
import { crc32, crc32c } from '@node-rs/crc32'
import type { Origin } from '../../base/index.ts'
import { KeyValueView } from '../../proto/index.ts'
import type { EtcdDatabase } from './etcd-database.ts'
import { KeyTable } from './key-table.ts'

/**
 * Computes the origin by reading the whole database. Needs about 40 bytes of memory for each key.
 * @throws BboltCorrupt
 */
export async function computeDatabaseOrigin(database: EtcdDatabase, onProgress?: () => void): Promise<Origin> {
  const live = new LiveKeySum()
  for await (const rows of database.revisions()) {
    for (const { keyValue, tombstone } of rows) live.add(keyValue, tombstone)
    onProgress?.()
  }
  return originWith(database, live)
}

/**
 * Like `computeDatabaseOrigin`, for a caller that has added all revisions of the database to `live`.
 * @throws BboltCorrupt
 */
export async function originWith(database: EtcdDatabase, live: LiveKeySum): Promise<Origin> {
  const revision = await database.currentRevision()
  const auth = await database.auth()
  const hash = createHash('sha256').update(`${live.sum()} ${auth.enabled}`)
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
export class LiveKeySum {
  readonly #live = new KeyTable()
  readonly #view = new KeyValueView()
  /** To save memory, the table identifies a key by two checksums, 8 bytes in all. */
  readonly #checksums = new Uint32Array(2)
  readonly #name = new Uint8Array(this.#checksums.buffer)

  /** Takes the rows in ascending order. */
  add(keyValue: Uint8Array, tombstone: boolean): void {
    // Skip the empty row that `snapshot restore --bump-revision` adds.
    if (keyValue.length === 0) return
    const { keyStart, keyEnd } = this.#view.load(keyValue)
    const key = keyValue.subarray(keyStart, keyEnd)
    this.#checksums[0] = crc32(key)
    this.#checksums[1] = crc32c(key)
    if (tombstone) this.#live.delete(this.#name, 0, this.#name.length)
    else this.#live.set(this.#name, 0, this.#name.length, 0, crc32c(keyValue))
  }

  sum(): number {
    let sum = 0
    this.#live.forEach((_, checksum) => (sum = (sum + checksum) % 2 ** 52))
    return sum
  }
}
