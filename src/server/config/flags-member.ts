// Flags of the member itself: storage, timing, listeners, limits.

import { WORKS, noEffect, row } from './flag-row.ts'

const NO_BBOLT = 'the store is not a bbolt database'

export const memberFlags = {
  name: row('string', 'default', WORKS, 'Name of this member, its key in --initial-cluster.'),
  'data-dir': row(
    'string',
    '',
    WORKS,
    "Directory of the member's data; <name>.etcd in the working directory when not set.",
  ),
  'wal-dir': row('string', '', WORKS, 'Directory of the write-ahead log, if not <data-dir>/member/wal.'),
  'snapshot-count': row(
    'uint64',
    '10000',
    WORKS,
    'Applied entries after which a snapshot of the raft state is written.',
  ),
  'snapshot-catchup-entries': row(
    'uint64',
    '5000',
    WORKS,
    'If given, the lag in entries beyond which a member gets a snapshot. Otherwise it gets the log while that is smaller than the store.',
  ),
  'heartbeat-interval': row(
    'uint',
    '100',
    WORKS,
    "Interval of the leader's heartbeats, and length of a raft tick, in milliseconds.",
  ),
  'election-timeout': row(
    'uint',
    '1000',
    WORKS,
    'Time without a heartbeat after which a follower starts an election, in milliseconds.',
  ),
  'initial-election-tick-advance': row(
    'bool',
    'true',
    WORKS,
    'Shorten the wait for the first election after a start; a single member never waits.',
  ),
  'listen-peer-urls': row('urls', 'http://localhost:2380', WORKS, 'URLs to listen on for other members.'),
  'listen-client-urls': row(
    'urls',
    'http://localhost:2379',
    WORKS,
    'URLs to listen on for clients: gRPC, and HTTP unless --listen-client-http-urls is set.',
  ),
  'listen-client-http-urls': row(
    'urls',
    '',
    WORKS,
    'URLs to listen on for HTTP only; --listen-client-urls then serve only gRPC.',
  ),
  'max-snapshots': row('uint', '5', WORKS, 'Snapshot files to keep; 0 keeps all.'),
  'max-wals': row('uint', '5', WORKS, 'Write-ahead log files to keep; 0 keeps all.'),
  'quota-backend-bytes': row(
    'int64',
    '0',
    WORKS,
    'Size of the store in bytes beyond which writes are refused; 0 means 2 GiB, a negative number no limit.',
  ),
  'backend-bbolt-freelist-type': row(
    'string',
    'map',
    noEffect(NO_BBOLT),
    'Kind of free list of the bbolt database (map or array).',
  ),
  'backend-batch-interval': row(
    'duration',
    '0s',
    WORKS,
    'Longest time between two commits of the store; 0 means 2s (etcd: 100ms).',
  ),
  'backend-batch-limit': row(
    'int',
    '0',
    WORKS,
    'Number of operations that triggers a commit of the store; 0 means 10000.',
  ),
  'max-txn-ops': row('uint', '128', WORKS, 'Maximum number of operations in a transaction.'),
  'max-request-bytes': row('uint', '1572864', WORKS, 'Maximum size of a client request, in bytes.'),
  'max-concurrent-streams': row(
    'uint32',
    '4294967295',
    WORKS,
    'Maximum number of concurrent streams on a client connection.',
  ),
  'enable-grpc-gateway': row('bool', 'true', WORKS, 'Serve the JSON form of the API under /v3/.'),
  'grpc-keepalive-min-time': row('duration', '5s', WORKS, 'Shortest allowed interval between two pings of a client.'),
  'grpc-keepalive-interval': row('duration', '2h', WORKS, 'Idle time after which the server pings a client.'),
  'grpc-keepalive-timeout': row('duration', '20s', WORKS, 'Timeout of a ping, after which the connection is closed.'),
  'socket-reuse-port': row('bool', 'false', WORKS, 'Set SO_REUSEPORT on listeners.', {
    fileKey: 'socket-options.reuse-port',
  }),
  'socket-reuse-address': row(
    'bool',
    'false',
    noEffect('SO_REUSEADDR is always set'),
    'Set SO_REUSEADDR on listeners.',
    {
      fileKey: 'socket-options.reuse-address',
    },
  ),
  'raft-read-timeout': row('duration', '5s', WORKS, 'Timeout of one read from a peer connection.', {
    fileKey: null,
  }),
  'raft-write-timeout': row('duration', '5s', WORKS, 'Timeout of one write to a peer connection.', {
    fileKey: null,
  }),
  'memory-mlock': row(
    'bool',
    'false',
    noEffect('quorate does not lock memory'),
    'Keep the pages of the database in memory.',
  ),
  'bootstrap-defrag-threshold-megabytes': row(
    'uint',
    '0',
    noEffect('the store needs no defragmentation'),
    'Defragment at start if at least this many megabytes would be freed; 0 disables it.',
  ),
} as const
