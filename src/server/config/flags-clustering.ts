// Flags about the other members: bootstrap, discovery, compaction policy.

import { WORKS, noEffect, row } from './flag-row.ts'

const V2_STAGES = ['write-only', 'write-only-skip-check', 'write-only-drop-data', 'gone'] as const

export const clusteringFlags = {
  'initial-advertise-peer-urls': row(
    'urls',
    'http://localhost:2380',
    WORKS,
    'Peer URLs that this member advertises to the others.',
  ),
  'initial-cluster': row(
    'string',
    'default=http://localhost:2380',
    WORKS,
    'Members of a new cluster: name=peer-url,...',
  ),
  'initial-cluster-state': row(
    'choice',
    'new',
    WORKS,
    'Whether the cluster is new or this member joins an existing one; auto detects which, and join is like auto but never bootstraps a cluster (docs/operating/autopilot.md).',
    {
      choices: ['new', 'existing', 'auto', 'join'],
    },
  ),
  'initial-cluster-token': row(
    'string',
    'etcd-cluster',
    WORKS,
    'Token that gives clusters with the same URLs different IDs.',
  ),
  'advertise-client-urls': row('urls', 'http://localhost:2379', WORKS, 'Client URLs that this member advertises.'),
  'discovery-endpoints': row('set', '', WORKS, 'Endpoints of the cluster that serves as the discovery service.', {
    fileKey: 'discovery-config.client.endpoints',
  }),
  'discovery-token': row('string', '', WORKS, 'Token of the new cluster in the discovery service.', {
    fileKey: 'discovery-config.token',
  }),
  'discovery-dial-timeout': row('duration', '2s', WORKS, 'Timeout for connecting to the discovery service.', {
    fileKey: 'discovery-config.client.dial-timeout',
  }),
  'discovery-request-timeout': row('duration', '5s', WORKS, 'Timeout of a request to the discovery service.', {
    fileKey: 'discovery-config.client.request-timeout',
  }),
  'discovery-keepalive-time': row('duration', '2s', WORKS, 'Interval of pings to the discovery service.', {
    fileKey: 'discovery-config.client.keepalive-time',
  }),
  'discovery-keepalive-timeout': row('duration', '6s', WORKS, 'Timeout of a ping to the discovery service.', {
    fileKey: 'discovery-config.client.keepalive-timeout',
  }),
  'discovery-insecure-transport': row('bool', 'true', WORKS, 'Do not use TLS to the discovery service.', {
    fileKey: 'discovery-config.client.secure.insecure-transport',
  }),
  'discovery-insecure-skip-tls-verify': row(
    'bool',
    'false',
    WORKS,
    'Do not verify the certificate of the discovery service.',
    {
      fileKey: 'discovery-config.client.secure.insecure-skip-tls-verify',
    },
  ),
  'discovery-cert': row('string', '', WORKS, 'Client certificate for the discovery service.', {
    fileKey: 'discovery-config.client.secure.cert',
  }),
  'discovery-key': row('string', '', WORKS, 'Key of --discovery-cert.', {
    fileKey: 'discovery-config.client.secure.key',
  }),
  'discovery-cacert': row('string', '', WORKS, 'CA bundle that verifies the discovery service.', {
    fileKey: 'discovery-config.client.secure.cacert',
  }),
  'discovery-user': row('string', '', WORKS, 'User[:password] for the discovery service.', {
    fileKey: 'discovery-config.client.auth.username',
  }),
  'discovery-password': row('string', '', WORKS, 'Password for the discovery service.', {
    fileKey: 'discovery-config.client.auth.password',
  }),
  'discovery-srv': row('string', '', WORKS, 'DNS domain whose SRV records name the members.'),
  'discovery-srv-name': row('string', '', WORKS, 'Suffix of the SRV service name.'),
  'discovery-fallback': row(
    'choice',
    'exit',
    noEffect('a failed discovery always exits'),
    'Action if discovery fails.',
    {
      choices: ['exit', 'proxy'],
    },
  ),
  'strict-reconfig-check': row('bool', 'true', WORKS, 'Refuse membership changes that would lose the quorum.'),
  'pre-vote': row(
    'bool',
    'true',
    WORKS,
    'Ask for votes before starting an election, so that a rejoining member does not disrupt the cluster.',
  ),
  'auto-compaction-retention': row('string', '0', WORKS, 'How much history automatic compaction keeps; 0 disables it.'),
  'auto-compaction-mode': row(
    'string',
    'periodic',
    WORKS,
    'Whether --auto-compaction-retention is a duration (periodic; hours if it has no unit) or a number of revisions (revision).',
  ),
  'v2-deprecation': row(
    'choices',
    'write-only',
    noEffect('the default is enforced'),
    'Phase of the removal of the v2 store; any value means write-only.',
    {
      choices: V2_STAGES,
    },
  ),
  'max-learners': row('int', '1', WORKS, 'Maximum number of learners in the cluster.'),
} as const
