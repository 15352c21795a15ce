// Model of a cluster's history: the events and snapshots that it gives to an archive, and the rows that a restore owes.

import { type Archive, openPointInTime, type RecoveryTarget } from '#src/backup/archive/index.js'
import { bucketOf } from '#src/backup/snapshot/index.js'
import { concatBytes, EMPTY_BYTES, keyOf, NO_LEASE } from '#src/base/index.js'
import { encodeKeyValue, encodeTombstone, etcdserverpb, mvccpb } from '#src/proto/index.js'
import { encodeRevisionKey, type LeafRow, planSnapshotFile } from '#src/storage/index.js'

export class History {
  revision = 1
  readonly #changes: { readonly main: number; readonly event: Uint8Array; readonly row: LeafRow }[] = []
  readonly #live = new Set<string>()

  /** Adds a revision that deletes those of the keys that exist, and creates the others. */
  toggle(names: readonly string[]): void {
    const main = ++this.revision
    for (const [sub, name] of names.entries()) {
      const key = keyOf(Buffer.from(name))
      const isDelete = this.#live.delete(name)
      if (!isDelete) this.#live.add(name)
      const event = new mvccpb.Event()
      event.type = isDelete ? 1 : 0
      event.kv = isDelete
        ? encodeKeyValue(key, 0, main, 0, EMPTY_BYTES, NO_LEASE)
        : encodeKeyValue(key, main, main, 1, Buffer.from(`v${main}`), NO_LEASE)
      const row = { key: encodeRevisionKey(main, sub, isDelete), value: isDelete ? encodeTombstone(key) : event.kv }
      this.#changes.push({ main, event: mvccpb.EventCodec.encode(event), row })
    }
  }

  /** Events of the revisions `[from, to]`. */
  events(from: number, to = from): Uint8Array[] {
    return this.#changes.filter(({ main }) => main >= from && main <= to).map(({ event }) => event)
  }

  async snapshot(revision: number): Promise<Uint8Array> {
    const file = await planSnapshotFile([bucketOf('key', this.#rows(revision)), bucketOf('meta', [])])
    const chunks: Uint8Array[] = []
    for await (const chunk of file.chunks()) chunks.push(Buffer.from(chunk))
    return concatBytes(chunks)
  }

  /**
   * Restores the target and returns its revision.
   * @throws if the restore is refused, or its rows are not those of the history
   */
  async restore(archive: Archive, target: RecoveryTarget): Promise<number> {
    const onCorruption = (error: Error): never => {
      throw error
    }
    const { state, revision, close } = await openPointInTime({ archive, target, bumpRevision: 0, onCorruption })
    const rows: string[] = []
    for await (const slice of state.buckets.find(({ name }) => name === 'key')!.rows()) rows.push(...slice.map(textOf))
    await close()
    const expected = this.#rows(revision).map(textOf)
    if (rows.join() === expected.join()) return revision
    throw new Error(`revision ${revision} is restored wrong: ${rows.length} rows, the model has ${expected.length}`)
  }

  #rows(revision: number): LeafRow[] {
    return this.#changes.filter(({ main }) => main <= revision).map(({ row }) => row)
  }
}

export const watchResponse = (events: Uint8Array[], fragment: boolean): Uint8Array =>
  etcdserverpb.WatchResponseCodec.encode(Object.assign(new etcdserverpb.WatchResponse(), { events, fragment }))

const textOf = ({ key, value }: LeafRow): string => Buffer.concat([key, value]).toString('hex')
