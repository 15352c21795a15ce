import type { LabelledMetrics } from '../../../env/index.ts'
import { ArchiverHealth } from './health.ts'

export type ArchiverMetrics = Readonly<ReturnType<typeof archiverMetrics>>

/** Metrics served at `--metrics-listen`. */
export const archiverMetrics = (metrics: LabelledMetrics) => ({
  health: new ArchiverHealth(metrics),
  revision: metrics.gauge('quorate_backup_revision', 'The newest revision that is in the archive.'),
  events: metrics.counter('quorate_backup_events_total', 'Changes of keys that were received.'),
  bytes: metrics.counter('quorate_backup_log_bytes_total', 'Bytes that were written to logs.'),
  gaps: metrics.counter(
    'quorate_backup_gaps_total',
    'Times that events were missing, which a new full snapshot closes.',
  ),
  writeErrors: metrics.counter('quorate_backup_write_errors_total', 'Writes that failed and were tried again.'),
  fullTime: metrics.gauge(
    'quorate_backup_full_snapshot_timestamp_seconds',
    'When the newest full snapshot was taken, since 1970.',
  ),
  fullErrors: metrics.counter('quorate_backup_full_snapshot_errors_total', 'Full snapshots that failed.'),
})
