// Recent rates and latencies, computed from the metrics of one member.

import { type Latency, latencyBetween } from './latency.ts'
import type { Buckets, MetricsText } from './metrics-text.ts'

/** Rates and latencies are computed over this period, which ends at the newest reading. */
const WINDOW_MS = 10_000

export interface MetricsReading {
  readonly atMs: number
  readonly metrics: MetricsText
}

export interface RequestKindStats extends Latency {
  readonly kind: string
  readonly perSecond: number
}

export interface RatesAndLatencies {
  readonly kinds: readonly RequestKindStats[]
  /** Sum of all kinds. */
  readonly requests: RequestKindStats
  readonly logSync: Latency
  /** Committed log entries. */
  readonly commitsPerSecond: number
  /** Share of failed calls among those that ended; 0..1. */
  readonly failedShare: number
  readonly leaderChanges: number
}

/** Kinds of client requests in `etcd_server_request_duration_seconds`, in display order. */
const KINDS = ['Range', 'Put', 'DeleteRange', 'Txn', 'ReadonlyTxn', 'LeaseGrant', 'LeaseRevoke', 'Compaction']
const DURATIONS = 'etcd_server_request_duration_seconds'
/** Codes that indicate a failure of the server and not of the request, as in etcd's alert rules. */
const SERVER_FAILURES = ['Unknown', 'ResourceExhausted', 'Internal', 'Unavailable', 'DataLoss', 'DeadlineExceeded']

/** A sliding window of /metrics readings that covers the last `WINDOW_MS`. */
export class MetricsWindow {
  #readings: MetricsReading[] = []

  get newest(): MetricsReading | undefined {
    return this.#readings.at(-1)
  }

  /** Adds a reading, and returns the window's figures; undefined until there are two readings of the same process. */
  add(reading: MetricsReading): RatesAndLatencies | undefined {
    if (startOf(this.newest) !== startOf(reading)) this.#readings = []
    this.#readings.push(reading)
    while ((this.#readings[1]?.atMs ?? Infinity) <= reading.atMs - WINDOW_MS) this.#readings.shift()
    const [first] = this.#readings
    return first === undefined || first === reading ? undefined : figuresBetween(first, reading)
  }
}

const startOf = (reading: MetricsReading | undefined): number | undefined =>
  reading?.metrics.total('process_start_time_seconds')

export function figuresBetween(earlier: MetricsReading, later: MetricsReading): RatesAndLatencies {
  const seconds = (later.atMs - earlier.atMs) / 1000
  const grown = (name: string, labels?: Record<string, string>): number =>
    later.metrics.total(name, labels) - earlier.metrics.total(name, labels)
  const latency = (read: (metrics: MetricsText) => Buckets): Latency =>
    latencyBetween(read(earlier.metrics), read(later.metrics))
  const ofKind = (kind: string): RequestKindStats => {
    const answered = latency((metrics) => metrics.histogram(DURATIONS, { type: kind }))
    return { kind, ...answered, perSecond: answered.count / seconds }
  }
  const all = latency((metrics) => merged(KINDS.map((kind) => metrics.histogram(DURATIONS, { type: kind }))))
  const handled = grown('grpc_server_handled_total')
  const failed = SERVER_FAILURES.reduce((sum, code) => sum + grown('grpc_server_handled_total', { grpc_code: code }), 0)
  return {
    kinds: KINDS.filter((kind) => later.metrics.total(`${DURATIONS}_count`, { type: kind }) > 0).map(ofKind),
    requests: { kind: '', ...all, perSecond: all.count / seconds },
    logSync: latency((metrics) => metrics.histogram('etcd_disk_wal_fsync_duration_seconds')),
    commitsPerSecond: grown('etcd_server_proposals_committed_total') / seconds,
    failedShare: handled === 0 ? 0 : failed / handled,
    leaderChanges: grown('etcd_server_leader_changes_seen_total'),
  }
}

/** Merges histograms with the same bounds; empty ones are ignored. */
const merged = (histograms: readonly Buckets[]): Buckets => {
  const filled = histograms.filter(({ bounds }) => bounds.length > 0)
  const bounds = filled[0]?.bounds ?? []
  return { bounds, counts: bounds.map((_bound, i) => filled.reduce((sum, { counts }) => sum + (counts[i] ?? 0), 0)) }
}
