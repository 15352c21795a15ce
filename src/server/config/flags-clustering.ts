// Flags about the other members: bootstrap, discovery, compaction policy.

import { WORKS, inert, row } from './flag-row.js'

export const V2_STAGES = ['not-yet', 'write-only', 'write-only-skip-check', 'write-only-drop-data', 'gone'] as const

export const clusteringFlags = {
  'initial-advertise-peer-urls': row(
    'urls',
    'http://localhost:2380',
    WORKS,
    'Peer URLs of this member to tell the others.',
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
    'Whether the cluster is new or this member joins an existing one; auto finds out, and join is auto without bootstrap (docs/operating/autopilot.md).',
    {
      choices: ['new', 'existing', 'auto', 'join'],
    },
  ),
  'initial-cluster-token': row(
    'string',
    'etcd-cluster',
    WORKS,
    'Text that makes the ids of clusters with equal URLs differ.',
  ),
  'advertise-client-urls': row('urls', 'http://localhost:2379', WORKS, 'Client URLs of this member to tell clients.'),
  'discovery-endpoints': row('set', '', WORKS, 'Endpoints of the cluster that serves as registry.', {
    fileKey: 'discovery-config.client.endpoints',
  }),
  'discovery-token': row('string', '', WORKS, 'Token of the new cluster in the registry.', {
    fileKey: 'discovery-config.token',
  }),
  'discovery-dial-timeout': row('duration', '2s', WORKS, 'Limit for connecting to the registry.', {
    fileKey: 'discovery-config.client.dial-timeout',
  }),
  'discovery-request-timeout': row('duration', '5s', WORKS, 'Limit of a request to the registry.', {
    fileKey: 'discovery-config.client.request-timeout',
  }),
  'discovery-keepalive-time': row('duration', '2s', WORKS, 'Interval of pings to the registry.', {
    fileKey: 'discovery-config.client.keepalive-time',
  }),
  'discovery-keepalive-timeout': row('duration', '6s', WORKS, 'Wait for the answer to such a ping.', {
    fileKey: 'discovery-config.client.keepalive-timeout',
  }),
  'discovery-insecure-transport': row('bool', 'true', WORKS, 'Do not use TLS to the registry.', {
    fileKey: 'discovery-config.client.secure.insecure-transport',
  }),
  'discovery-insecure-skip-tls-verify': row('bool', 'false', WORKS, "Accept any certificate of the registry's.", {
    fileKey: 'discovery-config.client.secure.insecure-skip-tls-verify',
  }),
  'discovery-cert': row('string', '', WORKS, 'Client certificate for the registry.', {
    fileKey: 'discovery-config.client.secure.cert',
  }),
  'discovery-key': row('string', '', WORKS, 'Key of that certificate.', {
    fileKey: 'discovery-config.client.secure.key',
  }),
  'discovery-cacert': row('string', '', WORKS, 'Authorities that the registry is verified with.', {
    fileKey: 'discovery-config.client.secure.cacert',
  }),
  'discovery-user': row('string', '', WORKS, 'User[:password] for the registry.', {
    fileKey: 'discovery-config.client.auth.username',
  }),
  'discovery-password': row('string', '', WORKS, 'Password for the registry.', {
    fileKey: 'discovery-config.client.auth.password',
  }),
  'discovery-srv': row('string', '', WORKS, 'DNS domain whose SRV records name the members.'),
  'discovery-srv-name': row('string', '', WORKS, 'Suffix of the SRV service name.'),
  'discovery-fallback': row(
    'choice',
    'exit',
    inert('a failed discovery always exits'),
    'Set the action if discovery fails.',
    {
      choices: ['exit', 'proxy'],
    },
  ),
  'strict-reconfig-check': row('bool', 'true', WORKS, 'Refuse member changes that would lose the quorum.'),
  'pre-vote': row(
    'bool',
    'true',
    WORKS,
    'Ask for votes before starting an election, so that a returning member disturbs nobody.',
  ),
  'auto-compaction-retention': row('string', '0', WORKS, 'How much history automatic compaction keeps; 0 is off.'),
  'auto-compaction-mode': row(
    'string',
    'periodic',
    WORKS,
    'Whether that is a time (periodic, hours without unit) or a number of revisions (revision).',
  ),
  'v2-deprecation': row(
    'choices',
    'write-only',
    inert('the default is enforced'),
    'Phase of the removal of the v2 store; any value means write-only.',
    {
      choices: V2_STAGES,
    },
  ),
  'max-learners': row('int', '1', WORKS, 'Most learners in the cluster.'),
} as const
