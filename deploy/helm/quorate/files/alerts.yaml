# Alerts with the names, thresholds and severities of etcd's mixin (contrib/mixin/alerts), then quorate's own.
# The chart replaces $MEMBERS and $BACKUP by labels of this cluster, and leaves etcdBackup* out if it runs no archiver.
# `npm run generate` makes the rule files of deploy/monitoring/ from this one.
- alert: etcdMembersDown
  expr: |
    count by (namespace, job) (up{$MEMBERS} == 0)
      or
    count by (namespace, job) (sum by (namespace, job, To) (rate(etcd_network_peer_sent_failures_total{$MEMBERS}[2m])) > 0.01)
  for: 20m
  labels: { severity: warning }
  annotations: { summary: '{{ $value }} members of {{ $labels.job }} do not answer.' }
- alert: etcdInsufficientMembers
  expr: |
    2 * sum by (namespace, job) (up{$MEMBERS}) <= count by (namespace, job) (up{$MEMBERS})
      unless on (namespace, job) quorate_witness_alone{$MEMBERS} == 1
  for: 3m
  labels: { severity: critical }
  annotations:
    summary: '{{ $labels.job }} has lost its quorum and takes no writes.'
    runbook: docs/operating/lost-majority.md#a-lost-majority
- alert: etcdNoLeader
  expr: etcd_server_has_leader{$MEMBERS} == 0
  for: 1m
  labels: { severity: critical }
  annotations: { summary: '{{ $labels.instance }} knows no leader.' }
- alert: etcdHighNumberOfLeaderChanges
  expr: max by (namespace, job) (increase(etcd_server_leader_changes_seen_total{$MEMBERS}[15m])) >= 4
  for: 5m
  labels: { severity: warning }
  annotations:
    { summary: '{{ $labels.job }} had {{ $value }} elections in 15 minutes: slow disks, slow links or too little CPU.' }
- alert: etcdHighNumberOfFailedGRPCRequests
  expr: |
    100 * sum by (namespace, job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{$MEMBERS, grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
      / sum by (namespace, job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{$MEMBERS}[5m])) > 1
  for: 10m
  labels: { severity: warning }
  annotations: { summary: '{{ $value }} % of {{ $labels.grpc_method }} fail on {{ $labels.instance }}.' }
- alert: etcdHighNumberOfFailedGRPCRequests
  expr: |
    100 * sum by (namespace, job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{$MEMBERS, grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
      / sum by (namespace, job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{$MEMBERS}[5m])) > 5
  for: 5m
  labels: { severity: critical }
  annotations: { summary: '{{ $value }} % of {{ $labels.grpc_method }} fail on {{ $labels.instance }}.' }
- alert: etcdGRPCRequestsSlow
  expr: |
    histogram_quantile(0.99, sum by (namespace, job, instance, grpc_service, grpc_method, le) (
      rate(grpc_server_handling_seconds_bucket{$MEMBERS, grpc_type="unary", grpc_method!="Defragment"}[5m]))) > 0.15
  for: 10m
  labels: { severity: critical }
  annotations: { summary: '{{ $labels.grpc_method }} takes {{ $value }} s on {{ $labels.instance }}.' }
- alert: etcdMemberCommunicationSlow
  expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{$MEMBERS}[5m])) > 0.15
  for: 10m
  labels: { severity: warning }
  annotations: { summary: 'The way from {{ $labels.instance }} to member {{ $labels.To }} takes {{ $value }} s.' }
- alert: etcdHighNumberOfFailedProposals
  expr: rate(etcd_server_proposals_failed_total{$MEMBERS}[15m]) > 5
  for: 15m
  labels: { severity: warning }
  annotations: { summary: '{{ $value }} writes a second fail on {{ $labels.instance }}.' }
- alert: etcdHighFsyncDurations
  expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{$MEMBERS}[5m])) > 0.5
  for: 10m
  labels: { severity: warning }
  annotations: { summary: 'A sync of the log takes {{ $value }} s on {{ $labels.instance }}.' }
- alert: etcdHighFsyncDurations
  expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{$MEMBERS}[5m])) > 1
  for: 10m
  labels: { severity: critical }
  annotations: { summary: 'A sync of the log takes {{ $value }} s on {{ $labels.instance }}.' }
- alert: etcdDiskStalled
  expr: quorate_disk_oldest_write_seconds{$MEMBERS} > 10
  labels: { severity: critical }
  annotations:
    summary: 'A write to the disk of {{ $labels.instance }} has been unfinished for {{ $value }} s.'
    runbook: docs/operating/failover.md#a-slow-disk
- alert: etcdHighCommitDurations
  expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{$MEMBERS}[5m])) > 0.25
  for: 10m
  labels: { severity: warning }
  annotations: { summary: 'A commit to the store takes {{ $value }} s on {{ $labels.instance }}.' }
# A member without a quota reports a negative one, which every size exceeds.
- alert: etcdDatabaseQuotaLowSpace
  expr: |
    last_over_time(etcd_mvcc_db_total_size_in_bytes{$MEMBERS}[5m])
      > 0.95 * (last_over_time(etcd_server_quota_backend_bytes{$MEMBERS}[5m]) > 0)
  for: 10m
  labels: { severity: critical }
  annotations: { summary: 'The store of {{ $labels.instance }} is nearly full: writes are refused beyond the quota.' }
- alert: etcdExcessiveDatabaseGrowth
  expr: |
    predict_linear(etcd_mvcc_db_total_size_in_bytes{$MEMBERS}[4h], 14400)
      > (etcd_server_quota_backend_bytes{$MEMBERS} > 0)
  for: 10m
  labels: { severity: warning }
  annotations: { summary: 'The store of {{ $labels.instance }} will reach its quota within four hours.' }
- alert: etcdDatabaseHighFragmentationRatio
  expr: |
    2 * last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{$MEMBERS}[5m]) < last_over_time(etcd_mvcc_db_total_size_in_bytes{$MEMBERS}[5m])
      and etcd_mvcc_db_total_size_in_use_in_bytes{$MEMBERS} > 100 * 1024 * 1024
  for: 10m
  labels: { severity: warning }
  annotations: { summary: 'More than half of the store of {{ $labels.instance }} is unused: run etcdctl defrag.' }
# Every rule above needs a series. Pods that are gone or pending have none, not even `up`.
- alert: etcdMembersAbsent
  expr: absent(up{$MEMBERS})
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: 'Prometheus finds no member of {{ or $labels.job "etcd" }}.'
    runbook: docs/operating/monitoring.md#scraping
- alert: etcdPairUnprotected
  expr: min by (namespace, job) (quorate_witness_protected{$MEMBERS}) == 0
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: 'The next failure of a member would stop {{ $labels.job }}: quorate status names the cause.'
    runbook: docs/operating/witness.md#monitor-the-pair
- alert: etcdRootPasswordMismatch
  expr: quorate_root_password_mismatch{$MEMBERS} == 1
  for: 10m
  labels: { severity: critical }
  annotations:
    summary: 'The secret of {{ $labels.job }} does not hold the password of root: backups and scaling down fail.'
    runbook: docs/operating/kubernetes.md#secrets
- alert: etcdWritesRefused
  expr: quorate_admission_refusing{$MEMBERS} == 1
  for: 1m
  labels: { severity: critical }
  annotations:
    summary: 'A member of {{ $labels.job }} refuses writes ({{ $labels.reason }}): quorate status names the remedy.'
    runbook: docs/operating/cluster.md#status
- alert: etcdKeyIndexNearlyFull
  expr: quorate_memory_key_index_ratio{$MEMBERS} > 0.8
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: 'The key index of {{ $labels.instance }} is {{ $value | humanizePercentage }} full, and will refuse new keys.'
    runbook: docs/operating/memory.md#when-the-index-is-full
# The trend counts after an hour: the first minutes of a member, in which it copies the data, predict nothing.
- alert: etcdDiskLowSpace
  expr: |
    quorate_disk_room_bytes{$MEMBERS} < 256 * 1024 * 1024
      or
    quorate_disk_room_bytes{$MEMBERS}
      and predict_linear(quorate_disk_room_bytes{$MEMBERS}[4h], 14400) < 0
      and quorate_disk_room_bytes{$MEMBERS} offset 1h
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left until it refuses writes.'
    runbook: docs/operating/space.md#out-of-space
- alert: etcdFilesMissing
  expr: quorate_disk_missing_files{$MEMBERS} > 0
  for: 1m
  labels: { severity: critical }
  annotations:
    summary: 'Data files of {{ $labels.instance }} have been removed: it may be unable to restart.'
    runbook: docs/operating/space.md#missing-files
- alert: etcdLimitReached
  expr: quorate_limit_reached{$MEMBERS} == 1
  for: 2m
  labels: { severity: warning }
  annotations:
    summary: 'The limit "{{ $labels.rule }}" on {{ $labels.resource }} is reached at {{ $labels.instance }}.'
    runbook: docs/operating/diagnose.md#set-limits
- alert: etcdCertificateExpiring
  expr: quorate_certificate_expiry_timestamp_seconds{$MEMBERS} - time() < 14 * 86400
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: '{{ $labels.subject }} in {{ $labels.file }} of {{ $labels.instance }} has less than 14 days left.'
    runbook: docs/operating/security.md#replace-certificates
- alert: etcdBackupDown
  expr: max by (namespace, job) (up{$BACKUP}) == 0 or absent(up{$BACKUP})
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: 'No archiver of {{ or $labels.job "etcd" }} runs: changes are not backed up.'
    runbook: docs/operating/backup.md#monitor-the-archiver
- alert: etcdBackupFailing
  expr: quorate_backup_failing{$BACKUP} == 1
  for: 10m
  labels: { severity: critical }
  annotations:
    summary: "The backup does not work ({{ $labels.reason }}): the archiver's log and its /readyz name the cause."
    runbook: docs/operating/backup.md#monitor-the-archiver
- alert: etcdBackupBehind
  expr: quorate_backup_lag_seconds{$BACKUP} > 60
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: 'Changes of the last {{ $value }} s are not in the backup.'
    runbook: docs/operating/backup.md#monitor-the-archiver
- alert: etcdBackupGap
  expr: increase(quorate_backup_gaps_total{$BACKUP}[1h]) > 0
  labels: { severity: warning }
  annotations:
    summary: 'The backup missed changes: some moments cannot be restored.'
    runbook: docs/reference/archive.md#spans
- alert: etcdBackupOld
  expr: time() - quorate_backup_full_snapshot_timestamp_seconds{$BACKUP} > 172800
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: 'The newest full snapshot of the backup is older than two days.'
    runbook: docs/operating/backup.md#monitor-the-archiver
