// Data of the last hour for the charts on the status page. The page computes rates and quantiles from these counts,
// like from /metrics.

import type { MetricsRegistry } from './metrics-registry.ts'

export const CHART_SAMPLE_INTERVAL_MS = 10_000
const KEPT = 360

/** The histogram behind each chart. */
const HISTOGRAMS = {
  requests: 'etcd_server_request_duration_seconds',
  logSync: 'etcd_disk_wal_fsync_duration_seconds',
} as const

type Name = keyof typeof HISTOGRAMS
type Counts = Readonly<Record<Name, readonly number[]>>

export class ChartHistory {
  readonly #metrics: MetricsRegistry
  readonly #points: (Counts & { readonly atMs: number })[] = []

  constructor(metrics: MetricsRegistry) {
    this.#metrics = metrics
  }

  /** Records the current counts; `atMs` is Unix time. */
  take(atMs: number): void {
    if (this.#points.length === KEPT) this.#points.shift()
    this.#points.push({ atMs, ...this.#read(({ counts }) => counts) })
  }

  /**
   * `bounds` are upper bounds in seconds; `counts` are cumulative, with one more value for observations beyond the last
   * bound.
   */
  toJSON(): { readonly bounds: Counts; readonly points: readonly (Counts & { readonly atMs: number })[] } {
    return { bounds: this.#read(({ bounds }) => bounds), points: this.#points }
  }

  #read(pick: (histogram: ReturnType<MetricsRegistry['histogramTotals']>) => readonly number[]): Counts {
    const of = (name: Name): readonly number[] => pick(this.#metrics.histogramTotals(HISTOGRAMS[name]))
    return { requests: of('requests'), logSync: of('logSync') }
  }
}
