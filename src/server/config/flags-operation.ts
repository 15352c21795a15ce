// Flags for the operation of the server: metrics, logs, tracing and checks; also the unsafe and the ignored ones.

import { WORKS, noEffect, worksWithLimit, row } from './flag-row.ts'

const DEFAULT_ROTATION = '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'

export const monitoringFlags = {
  'enable-pprof': row(
    'bool',
    'false',
    worksWithLimit('no effect on an embedded member'),
    'Serve CPU and heap profiles under /debug/pprof/.',
  ),
  metrics: row(
    'string',
    'basic',
    WORKS,
    'Level of detail of the metrics: basic, or extensive with histograms of gRPC latency.',
  ),
  'enable-ui': row('bool', 'false', WORKS, 'Serve a status page for browsers under /ui; etcd has none.'),
  'listen-metrics-urls': row('urls', '', WORKS, 'Additional URLs to serve /metrics, /health, /livez and /readyz on.'),
} as const

export const loggingFlags = {
  logger: row('string', 'zap', WORKS, "Kind of log lines; only 'zap' (structured) exists."),
  'log-outputs': row(
    'set',
    'default',
    WORKS,
    'Where log lines go: default (stderr), stderr, stdout, files or file URLs.',
  ),
  'log-level': row('string', 'info', WORKS, 'Minimum log level: debug, info, warn, error, panic or fatal.'),
  'log-format': row('string', 'json', WORKS, 'Format of log lines: json or console.'),
  'enable-log-rotation': row('bool', 'false', WORKS, 'Rotate the log file; needs a single file in --log-outputs.'),
  'log-rotation-config-json': row(
    'string',
    DEFAULT_ROTATION,
    WORKS,
    'How to rotate: maxsize in MB, maxage in days, maxbackups as a count, localtime in file names, compress by gzip.',
  ),
} as const

export const tracingFlags = {
  'enable-distributed-tracing': row('bool', 'false', WORKS, 'Send traces to an OpenTelemetry collector.'),
  'distributed-tracing-address': row('string', 'localhost:4317', WORKS, 'Address of the collector.'),
  'distributed-tracing-service-name': row('string', 'etcd', WORKS, 'Name of the service in traces.'),
  'distributed-tracing-instance-id': row('string', '', WORKS, 'Name of this member in traces.'),
  'distributed-tracing-sampling-rate': row('int', '0', WORKS, 'Number of traces to sample per million.'),
} as const

export const featureFlags = {
  'feature-gates': row(
    'gates',
    '',
    worksWithLimit('see [feature gates](#feature-gates)'),
    'Features to enable or disable: Name=true,Name=false.',
  ),
  'corrupt-check-time': row(
    'duration',
    '0s',
    WORKS,
    'Interval at which the leader compares data with followers; 0 disables it.',
  ),
  'compact-hash-check-time': row(
    'duration',
    '1m',
    WORKS,
    'Interval at which the leader compares hashes of compactions.',
  ),
  'compaction-batch-limit': row(
    'int',
    '0',
    WORKS,
    'Revisions handled in one slice of a compaction, in whole chunks of the store; 0 means 1000.',
  ),
  'compaction-sleep-interval': row('duration', '0s', WORKS, 'Pause between two slices of a compaction; 0 means 10ms.'),
  'watch-progress-notify-interval': row(
    'duration',
    '0s',
    WORKS,
    'Interval of progress notifications to idle watchers; 0 means 10m.',
  ),
  'downgrade-check-time': row(
    'duration',
    '5s',
    WORKS,
    'Interval at which the leader checks whether a downgrade is complete; 0 disables it.',
  ),
  'warning-apply-duration': row(
    'duration',
    '100ms',
    WORKS,
    'Log a warning if applying a request takes longer than this.',
  ),
  'warning-unary-request-duration': row(
    'duration',
    '300ms',
    WORKS,
    'Log a warning if a unary request takes longer than this.',
  ),
} as const

export const unsafeFlags = {
  'force-new-cluster': row(
    'bool',
    'false',
    WORKS,
    'Create a new cluster of only this member from its data. Acts once, and never splits a quorum.',
  ),
  'unsafe-no-fsync': row('bool', 'false', WORKS, 'Do not sync files: a crash of the machine loses acknowledged data.'),
} as const

export const commandFlags = {
  'config-file': row(
    'string',
    '',
    WORKS,
    'Configuration file (YAML); with it, other flags and the environment are ignored.',
    {
      fileKey: null,
    },
  ),
  version: row('bool', 'false', WORKS, 'Print the version and exit.', { fileKey: null }),
} as const

const ignored = () =>
  row('ignored', '', noEffect('ignored by etcd too'), 'Accepted for old scripts; does nothing.', { fileKey: null })

export const ignoredFlags = {
  'cluster-active-size': ignored(),
  'cluster-remove-delay': ignored(),
  'cluster-sync-interval': ignored(),
  config: ignored(),
  force: ignored(),
  'max-result-buffer': ignored(),
  'max-retry-attempts': ignored(),
  'peer-heartbeat-interval': ignored(),
  'peer-election-timeout': ignored(),
  'retry-interval': ignored(),
  snapshot: ignored(),
  v: ignored(),
  vv: ignored(),
  'test.coverprofile': ignored(),
  'test.outputdir': ignored(),
} as const
