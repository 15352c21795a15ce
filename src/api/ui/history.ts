// Loads the member's record of the last hour, which fills the charts for the time when the page was closed or hidden.

import { fetchText } from './gateway.ts'
import { latencyBetween } from './latency.ts'

export interface HistoryPoint {
  readonly atMs: number
  readonly requestsPerSecond: number
  /** 99th percentiles of request and WAL sync latency; undefined without observations. */
  readonly requestSeconds: number | undefined
  readonly syncSeconds: number | undefined
}

/** Format of `ui/history.json`, which `src/telemetry/metrics/chart-history.ts` writes. */
interface History {
  readonly bounds: Counts
  readonly points: readonly (Counts & { readonly atMs: number })[]
}

interface Counts {
  readonly requests: readonly number[]
  readonly logSync: readonly number[]
}

export async function fetchHistory(): Promise<readonly HistoryPoint[]> {
  return historyPoints(JSON.parse(await fetchText('ui/history.json')) as History)
}

export function historyPoints({ bounds, points }: History): readonly HistoryPoint[] {
  return points.slice(1).map((later, i) => {
    const earlier = points[i] ?? later
    const between = (name: keyof Counts) => {
      const histogram = (counts: readonly number[]) => ({ bounds: [...bounds[name], Infinity], counts })
      return latencyBetween(histogram(earlier[name]), histogram(later[name]))
    }
    const requests = between('requests')
    return {
      atMs: later.atMs,
      requestsPerSecond: (requests.count * 1000) / (later.atMs - earlier.atMs),
      requestSeconds: requests.p99?.seconds,
      syncSeconds: between('logSync').p99?.seconds,
    }
  })
}
