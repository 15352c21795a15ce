// Model of a cluster's history: the events and snapshots that it gives to an archive, and the rows that a restore owes.

import { type Archive, openPointInTime, type RecoveryTarget } from '#src/backup/archive/index.ts'
import { bucketOf } from '#src/backup/snapshot/index.ts'
import { concatBytes, EMPTY_BYTES, keyOf, type LeaseId, NO_LEASE } from '#src/base/index.ts'
import type { DatabaseBucket } from '#src/env/index.ts'
import { encodeKeyValue, encodeTombstone, etcdserverpb, mvccpb } from '#src/proto/index.ts'
import { encodeRevisionKey, type LeafRow, planSnapshotFile } from '#src/storage/index.ts'

interface Change {
  readonly main: number
  readonly name: string
  readonly isDelete: boolean
  readonly lease: LeaseId
  readonly event: Uint8Array
  readonly row: LeafRow
}

export class History {
  revision = 1
  readonly #changes: Change[] = []
  readonly #live = new Map<string, { readonly created: number; readonly version: number }>()

  /** Adds a revision that deletes those of the keys that exist, and creates the others. */
  toggle(names: readonly string[]): void {
    this.revision++
    for (const [sub, name] of names.entries()) this.#add(sub, name, this.#live.delete(name), NO_LEASE)
  }

  /** Adds a revision that writes the keys. */
  put(names: readonly string[], lease: LeaseId): void {
    this.revision++
    for (const [sub, name] of names.entries()) this.#add(sub, name, false, lease)
  }

  #add(sub: number, name: string, isDelete: boolean, lease: LeaseId): void {
    const [main, key] = [this.revision, keyOf(Buffer.from(name))]
    const { created = main, version = 0 } = this.#live.get(name) ?? {}
    if (!isDelete) this.#live.set(name, { created, version: version + 1 })
    const event = new mvccpb.Event()
    event.type = isDelete ? 1 : 0
    event.kv = isDelete
      ? encodeKeyValue(key, 0, main, 0, EMPTY_BYTES, NO_LEASE)
      : encodeKeyValue(key, created, main, version + 1, Buffer.from(`v${main}`), lease)
    const row = { key: encodeRevisionKey(main, sub, isDelete), value: isDelete ? encodeTombstone(key) : event.kv }
    this.#changes.push({ main, name, isDelete, lease, event: mvccpb.EventCodec.encode(event), row })
  }

  /** All changes up to a revision. */
  changes(revision: number): Change[] {
    return this.#changes.filter(({ main }) => main <= revision)
  }

  /** The last change of each key that exists at a revision. */
  live(revision: number): Change[] {
    const last = new Map(this.changes(revision).map((change) => [change.name, change]))
    return [...last.values()].filter(({ isDelete }) => !isDelete)
  }

  /** Events of the revisions `[from, to]`. */
  events(from: number, to = from): Uint8Array[] {
    return this.#changes.filter(({ main }) => main >= from && main <= to).map(({ event }) => event)
  }

  async snapshot(
    revision: number,
    rows = this.#rows(revision),
    auth: readonly DatabaseBucket[] = [],
  ): Promise<Uint8Array> {
    const file = await planSnapshotFile([...auth, bucketOf('key', rows), bucketOf('meta', [])])
    const chunks: Uint8Array[] = []
    for await (const chunk of file.chunks()) chunks.push(Buffer.from(chunk))
    return concatBytes(chunks)
  }

  /**
   * Restores the target and returns its revision.
   * @throws if the restore is refused, or its rows are not those of the history
   */
  async restore(archive: Archive, target: RecoveryTarget, timeline?: string): Promise<number> {
    const onCorruption = (error: Error): never => {
      throw error
    }
    const { state, revision, close } = await openPointInTime({
      archive,
      target,
      timeline,
      bumpRevision: 0,
      onCorruption,
    })
    const rows: string[] = []
    for await (const slice of state.buckets.find(({ name }) => name === 'key')!.rows()) rows.push(...slice.map(textOf))
    await close()
    const expected = this.#rows(revision).map(textOf)
    if (rows.join() === expected.join()) return revision
    throw new Error(`revision ${revision} is restored wrong: ${rows.length} rows, the model has ${expected.length}`)
  }

  #rows(revision: number): LeafRow[] {
    return this.changes(revision).map(({ row }) => row)
  }
}

export const watchResponse = (events: Uint8Array[], fragment: boolean): Uint8Array =>
  etcdserverpb.WatchResponseCodec.encode(Object.assign(new etcdserverpb.WatchResponse(), { events, fragment }))

export const textOf = ({ key, value }: LeafRow): string => Buffer.concat([key, value]).toString('hex')
