// A model of the store at each revision, built from the responses to a single client that writes alone.

import { type PointInTime, stateText } from './state.ts'

export interface ModelKey {
  readonly value: string
  readonly create: number
  readonly mod: number
  readonly version: number
  /** Decimal; '0' for none. */
  readonly lease: string
}

export type Change =
  | { readonly kind: 'put'; readonly key: string; readonly value: string; readonly lease: string }
  | { readonly kind: 'delete'; readonly key: string }

export class Model {
  revision = 1
  keys: ReadonlyMap<string, ModelKey> = new Map()
  /** Granted TTLs in seconds of all leases, also ended ones. */
  readonly ttls = new Map<string, number>()
  readonly #states = new Map<number, ReadonlyMap<string, ModelKey>>([[1, new Map()]])
  /** Times at which each revision was known to exist. */
  readonly #times: { readonly revision: number; readonly timeMs: number }[] = []

  apply(revision: number, changes: readonly Change[]): void {
    if (revision !== this.revision + 1) throw new Error(`revision ${revision} after ${this.revision}`)
    const keys = new Map(this.keys)
    for (const change of changes) {
      const old = keys.get(change.key)
      if (change.kind === 'delete') keys.delete(change.key)
      else {
        const { value, lease } = change
        keys.set(change.key, {
          value,
          lease,
          create: old?.create ?? revision,
          mod: revision,
          version: (old?.version ?? 0) + 1,
        })
      }
    }
    this.revision = revision
    this.keys = keys
    this.#states.set(revision, keys)
    this.#times.push({ revision, timeMs: Date.now() })
  }

  /** Applies the end of a lease: its keys are deleted in one revision. */
  endLease(revision: number, lease: string): void {
    this.apply(
      revision,
      this.attached(lease).map((key) => ({ kind: 'delete', key })),
    )
  }

  attached(lease: string): string[] {
    return [...this.keys].filter(([, key]) => key.lease === lease).map(([name]) => name)
  }

  /** Returns the newest revision known to exist at that time. */
  revisionAt(timeMs: number): number {
    return this.#times.findLast((time) => time.timeMs <= timeMs)?.revision ?? 1
  }

  /** Returns the state in the form of `stateText`. */
  at(revision: number): string {
    const keys = this.#states.get(revision)
    if (keys === undefined) throw new Error(`no revision ${revision}`)
    const leases = new Map([...keys.values()].map(({ lease }) => [lease, this.ttls.get(lease) ?? 0]))
    leases.delete('0')
    return stateText({ keys, leases } satisfies PointInTime)
  }
}
