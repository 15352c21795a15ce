// Planted bugs in the order of durable writes and in recovery. A crash of a single member exposes each of them.

import type { Index } from '#src/base/index.ts'
import type { BackendRow } from '#src/env/index.ts'
import type { OpenData } from '#src/server/bootstrap/open-data.ts'
import { MemberWiring } from '#src/server/wiring/member.ts'
import { DiskStore } from '#src/storage/values/disk-store.ts'
import { Wal } from '#src/storage/wal/wal.ts'
import { patch } from './patch.ts'

/** Time between the halves of a split batch, long enough for a crash at a random moment to meet it. */
const GAP_MS = 1000

const isIndexRow = ({ bucket, key }: BackendRow): boolean =>
  bucket === 'meta' && ['consistent_index', 'term'].includes(Buffer.from(key).toString())

/** Splits each batch of the store in two, and writes the rows that `isFirst` selects first. */
const splitBatches = (isFirst: (row: BackendRow) => boolean): (() => void) =>
  patch(DiskStore, 'open', (open) => async (catalogue, directory, options) => {
    const store = await open(catalogue, directory, options)
    const write = store.write.bind(store)
    store.write = async (rows) => {
      if (!rows.some(({ bucket }) => bucket === 'key')) return write(rows)
      await write(rows.filter(isFirst))
      await new Promise<void>((resolve) => options.clock.after(GAP_MS, resolve))
      await write(rows.filter((row) => !isFirst(row)))
    }
    return store
  })

/** Replaces the applied index from which a member replays its log. */
const replayAfter = (indexOf: (data: OpenData) => number): (() => void) =>
  patch(MemberWiring, 'create', (create) => (context, data, ...rest) => {
    const applied = { ...data.state.applied, index: indexOf(data) as Index }
    return create(context, { ...data, state: { ...data.state, applied } }, ...rest)
  })

export const STORAGE_BUGS = {
  'acknowledges before the entries are durable': () =>
    patch(
      Wal.prototype,
      'append',
      (append) =>
        async function (this: Wal, hardState, entries) {
          append.call(this, hardState, entries).catch(() => undefined)
        },
    ),
  'writes the applied index before the effects': () => splitBatches(isIndexRow),
  'writes the applied index after the effects': () => splitBatches((row) => !isIndexRow(row)),
  'trusts the commit index in the log after a restart': () =>
    replayAfter(({ state, openedLog }) => Math.min(state.applied.index, openedLog.recovered.hardState.commit)),
  'starts one entry too far after a restart': () =>
    replayAfter(({ state: { applied }, openedLog }) => {
      const last = openedLog.recovered.entries.at(-1)?.index ?? applied.index
      return !openedLog.isNew && applied.index < last ? applied.index + 1 : applied.index
    }),
}
