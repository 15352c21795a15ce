// Converts a database of etcd to the rows of a store. Most buckets are the same; revisions are packed
// (docs/internals/design/0006), the membership is passed in, and `meta` has the position where the log continues.

import { type AppliedPoint, type Membership, confStateOf } from '../../core/apply/index.js'
import type { BackendSlice, BackendView, Bucket } from '../../env/index.js'
import { RevisionRows } from '../../core/mvcc/index.js'
import { encodeDowngradeJson } from '../../proto/index.js'
import {
  type EtcdDatabase,
  encodeMemberRow,
  encodeMetaRows,
  encodeRemovedRow,
  encodeRevisionKey,
} from '../../storage/index.js'

export class StoreRows implements Pick<BackendView, 'scan'> {
  readonly #database: EtcdDatabase
  readonly #membership: Membership
  readonly #applied: AppliedPoint
  readonly #onRevision: (main: number) => void

  /** `onRevision` is called now and then with the progress of reading. */
  constructor(
    database: EtcdDatabase,
    membership: Membership,
    applied: AppliedPoint,
    onRevision: (main: number) => void,
  ) {
    this.#database = database
    this.#membership = membership
    this.#applied = applied
    this.#onRevision = onRevision
  }

  /**
   * Yields all rows of a bucket, one page of the database at a time.
   * @throws BboltCorrupt
   */
  async *scan(bucket: Bucket): AsyncGenerator<BackendSlice> {
    switch (bucket) {
      case 'key':
        yield* this.#revisions()
        return
      case 'meta':
        yield await this.#meta()
        return
      case 'members':
        yield inKeyOrder(this.#membership.members().map(encodeMemberRow))
        return
      case 'members_removed':
        yield inKeyOrder(this.#membership.removedIds().map(encodeRemovedRow))
        return
      case 'cluster': {
        const { clusterVersion, downgradeTarget } = this.#membership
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
        yield* this.#database.file.bucket(bucket)?.scan() ?? []
    }
  }

  async *#revisions(): AsyncGenerator<BackendSlice> {
    const packed = new RevisionRows()
    let rows: BackendSlice[number][] = []
    const sink = {
      put: (_: Bucket, key: Uint8Array, value: Uint8Array): void => void rows.push({ key, value }),
      delete: (): void => undefined,
    }
    for await (const slice of this.#database.revisions()) {
      for (const { main, sub, tombstone, keyValue } of slice) {
        packed.add(sink, { key: encodeRevisionKey(main, sub, tombstone), value: keyValue })
      }
      if (slice.length > 0) this.#onRevision(slice[0]!.main)
      if (rows.length > 0) yield rows
      rows = []
    }
    packed.finish(sink)
    if (rows.length > 0) yield rows
  }

  async #meta(): Promise<BackendSlice> {
    const { scheduledCompactRevision, finishedCompactRevision } = await this.#database.meta()
    return encodeMetaRows({
      consistentIndex: this.#applied.index,
      term: this.#applied.term,
      confState: confStateOf(this.#membership),
      scheduledCompactRevision,
      finishedCompactRevision,
      // Written when the members have agreed on a version.
      storageVersion: undefined,
    })
  }
}

const inKeyOrder = (rows: BackendSlice): BackendSlice => [...rows].sort((a, b) => Buffer.compare(a.key, b.key))
