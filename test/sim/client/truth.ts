// History of the store as the members apply it, and the violations that a run has found. Programs compare their view
// with it.

import type { StoredChange } from '#src/core/mvcc/change.ts'
import { mvccpb } from '#src/proto/index.ts'

export interface Written {
  readonly type: 'put' | 'delete'
  /** One character for each byte. */
  readonly key: string
  readonly value: string
  readonly createRevision: number
  readonly modRevision: number
}

export const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

export class Truth {
  readonly pairs = new Map<string, Written>()
  /** One history for each cluster; that of a restored cluster begins like the one before. */
  readonly histories: Written[][] = []
  readonly violations = new Set<string>()
  /** Counts events, so that a test can check that the runs reach the rare cases. */
  readonly counts = new Map<string, number>()
  /** Called before a change takes effect in `pairs`. */
  readonly listeners: ((change: Written) => void)[] = []
  revision = 0

  get history(): Written[] {
    return this.histories.at(-1)!
  }

  /** Changes with each restore. */
  get epoch(): number {
    return this.histories.length
  }

  violate(message: string): void {
    this.violations.add(message)
  }

  count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }

  below(prefix: string): Written[] {
    return [...this.pairs.values()].filter(({ key }) => key.startsWith(prefix))
  }

  /** Starts the history of a cluster whose first state is that of `revision`. */
  begin(revision: number): void {
    const kept = this.histories.at(-1)?.filter(({ modRevision }) => modRevision <= revision) ?? []
    this.histories.push([])
    this.revision = revision
    this.pairs.clear()
    for (const change of kept) this.#add(change)
  }

  /** Takes each revision from the first member that applies it. */
  onTxn(revision: number, changes: readonly StoredChange[] | undefined): void {
    if (revision <= this.revision) return
    this.revision = revision
    for (const { kind: type, kv } of changes!) {
      const { key, value, createRevision } = mvccpb.KeyValueCodec.decode(kv, 0, kv.length)
      const change = { type, key: latin1(key), value: latin1(value), createRevision, modRevision: revision }
      for (const listener of this.listeners) listener(change)
      this.#add(change)
    }
  }

  #add(change: Written): void {
    this.history.push(change)
    if (change.type === 'put') this.pairs.set(change.key, change)
    else this.pairs.delete(change.key)
  }
}
