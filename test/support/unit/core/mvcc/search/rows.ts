// The rows that a backend must have, as a plain map.

import { copyBytes, EMPTY_BYTES, keyOf } from '#src/base/index.ts'
import { ChunkView, deadRowKey, isDeadRowKey } from '#src/core/mvcc/log/chunk.ts'
import type { BackendRow, BackendView, Bucket } from '#src/env/index.ts'
import { check } from './check.ts'

export type Row = BackendRow & { readonly value: Uint8Array }

const same = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0
const idOf = (bucket: Bucket, key: Uint8Array): string => bucket + keyOf(key)

export const revisionId = (main: number, sub: number): number => main * 10_000 + sub

export class Rows {
  #revisions: Set<number> | undefined
  #rows = new Map<string, Row>()

  /** Returns the rows after a batch. */
  with(batch: readonly BackendRow[]): Rows {
    const next = new Rows()
    next.#rows = new Map(this.#rows)
    for (const { bucket, key, value } of batch) {
      if (value === undefined) next.#rows.delete(idOf(bucket, key))
      else next.#rows.set(idOf(bucket, key), { bucket, key: copyBytes(key), value: copyBytes(value) })
    }
    return next
  }

  /** Reports whether the puts of a batch are here, byte for byte. */
  has(batch: readonly BackendRow[]): boolean {
    return batch.every(
      ({ bucket, key, value }) => value === undefined || same(value, this.#rows.get(idOf(bucket, key))!.value),
    )
  }

  get all(): Row[] {
    return [...this.#rows.keys()].sort().map((id) => this.#rows.get(id)!)
  }

  of(bucket: Bucket): Row[] {
    return this.all.filter((row) => row.bucket === bucket)
  }

  get keyRowSizes(): number[] {
    return this.of('key').map(({ key, value }) => key.length + value.length)
  }

  /** The stored revisions that are not marked as removed, by `revisionId`. */
  get revisions(): ReadonlySet<number> {
    if (this.#revisions !== undefined) return this.#revisions
    const revisions = (this.#revisions = new Set<number>())
    for (const { key, value } of this.of('key')) {
      if (isDeadRowKey(key)) continue
      const view = new ChunkView(value)
      const dead = this.#rows.get(idOf('key', deadRowKey(view.main(0), view.sub(0))))?.value
      for (let i = 0; i < view.count; i++)
        if (((dead?.[i >> 3] ?? 0) & (1 << (i & 7))) === 0) revisions.add(revisionId(view.main(i), view.sub(i)))
    }
    return revisions
  }

  /** Checks that `view` has these rows and no others, and closes it. */
  async checkView(view: BackendView, sliceBytes: number, pause: () => Promise<void>): Promise<void> {
    for (const bucket of ['meta', 'key'] as const) {
      const left = this.of(bucket)
      for await (const slice of view.scan(bucket, EMPTY_BYTES, undefined, sliceBytes)) {
        await pause()
        for (const { key, value } of slice) {
          const row = left.shift()
          check(row !== undefined && same(row.key, key), `a snapshot has the rows of ${bucket}, in order`)
          check(same(row.value, value), `value of a row of ${bucket} in a snapshot`)
        }
      }
      check(left.length === 0, `a snapshot lacks ${left.length} rows of ${bucket}`)
    }
    await view.close()
  }
}
