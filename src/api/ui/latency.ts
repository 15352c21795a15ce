// Latencies between two readings of a histogram.

import type { Buckets } from './metrics-text.ts'

export interface Latency {
  /** Number of observations between the readings. */
  readonly count: number
  /** Percentiles; undefined without observations. */
  readonly p50: Quantile | undefined
  readonly p99: Quantile | undefined
}

export interface Quantile {
  readonly seconds: number
  /**
   * Where the true value lies relative to `seconds`. The first and the last bucket give only a bound, not an estimate.
   */
  readonly side: 'below' | 'within' | 'above'
}

export function latencyBetween(earlier: Buckets, later: Buckets): Latency {
  const before = new Map(earlier.bounds.map((bound, i) => [bound, earlier.counts[i] ?? 0]))
  const counts = later.bounds.map((bound, i) => (later.counts[i] ?? 0) - (before.get(bound) ?? 0))
  const between = { bounds: later.bounds, counts }
  return { count: counts.at(-1) ?? 0, p50: quantile(between, 0.5), p99: quantile(between, 0.99) }
}

/** Interpolates linearly within a bucket, like Prometheus' `histogram_quantile`. */
function quantile({ bounds, counts }: Buckets, share: number): Quantile | undefined {
  const count = counts.at(-1) ?? 0
  if (count <= 0) return undefined
  const rank = share * count
  const i = counts.findIndex((upTo) => upTo >= rank)
  const [high = Infinity, low = 0] = [bounds[i], bounds[i - 1]]
  if (i === 0) return { seconds: high, side: 'below' }
  if (high === Infinity) return { seconds: low, side: 'above' }
  const below = counts[i - 1] ?? 0
  const seconds = low + ((high - low) * (rank - below)) / ((counts[i] ?? 0) - below)
  // Floating-point rounding may put the result above the bucket's upper bound.
  return { seconds: Math.min(seconds, high), side: 'within' }
}
