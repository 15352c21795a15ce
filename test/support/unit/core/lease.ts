// Rows in memory, counted metrics and reproducible random numbers, for the tests of this directory.

import type { Key, LeaseId } from '#src/base/index.ts'
import type { Bucket, Metrics, RowSink } from '#src/env/index.ts'
import type { Lessor } from '#src/core/lease/lessor.ts'

/** Runs steps without a pause. */
export function resultOf<T>(steps: Generator<undefined, T, undefined>): T {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** Revokes a lease as the state machine does, and returns its keys in ascending order; undefined for an unknown one. */
export function revoke(lessor: Lessor, id: LeaseId, rows: RowSink): Key[] | undefined {
  if (!lessor.has(id)) return undefined
  const keys = resultOf(lessor.keySteps(id)).sort()
  for (const key of keys) lessor.detach(key)
  lessor.revoke(id, rows)
  return keys
}

export class MemoryRows implements RowSink {
  /** Rows by key in hex, which sorts like the bytes. */
  readonly rows = new Map<string, { key: Uint8Array; value: Uint8Array }>()

  put(bucket: Bucket, key: Uint8Array, value: Uint8Array): void {
    this.rows.set(this.#name(bucket, key), { key, value })
  }

  delete(bucket: Bucket, key: Uint8Array): void {
    if (!this.rows.delete(this.#name(bucket, key))) throw new Error('deleted a row that is not there')
  }

  sorted(): { key: Uint8Array; value: Uint8Array }[] {
    return [...this.rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row)
  }

  #name(bucket: Bucket, key: Uint8Array): string {
    if (bucket !== 'lease') throw new Error(`a lease row in bucket ${bucket}`)
    return Buffer.from(key).toString('hex')
  }
}

export interface CountedMetrics extends Metrics {
  /** Counter values by the last part of their names, such as `granted`. */
  readonly counts: Map<string, number>
  readonly observed: number[]
}

export const countedMetrics = (): CountedMetrics => {
  const counts = new Map<string, number>()
  const observed: number[] = []
  return {
    counts,
    observed,
    counter: (name) => ({
      inc: (by = 1) => {
        const short = name.replace(/^.*_(\w+)_total$/, '$1')
        counts.set(short, (counts.get(short) ?? 0) + by)
      },
    }),
    gauge: () => ({ set: () => undefined }),
    gaugeFrom: () => undefined,
    histogram: () => ({ observe: (value) => observed.push(value) }),
  }
}
