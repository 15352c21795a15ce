// Flags about TLS, HTTP origins, users and tokens.

import { WORKS, noEffect, worksWithLimit, row } from './flag-row.ts'

const client = (key: string) => ({ fileKey: `client-transport-security.${key}` })
const peer = (key: string) => ({ fileKey: `peer-transport-security.${key}` })

export const securityFlags = {
  'cert-file': row('string', '', WORKS, 'Certificate of the client port.', client('cert-file')),
  'key-file': row('string', '', WORKS, 'Key of --cert-file.', client('key-file')),
  'client-cert-file': row(
    'string',
    '',
    noEffect('the gateway runs inside the server and dials nothing'),
    "Certificate for dialling the member's own client port.",
    client('client-cert-file'),
  ),
  'client-key-file': row(
    'string',
    '',
    noEffect('the gateway runs inside the server and dials nothing'),
    'Key of --client-cert-file.',
    client('client-key-file'),
  ),
  'client-cert-auth': row(
    'bool',
    'false',
    worksWithLimit('if authentication is on'),
    'Require certificates from clients; the common name is the user.',
    client('client-cert-auth'),
  ),
  'client-crl-file': row(
    'string',
    '',
    WORKS,
    'Revocation list (DER or PEM) for client certificates.',
    client('crl-file'),
  ),
  'client-cert-allowed-hostname': row(
    'list',
    '',
    WORKS,
    'Host names of which a client certificate must contain one.',
    client('allowed-hostname'),
  ),
  'trusted-ca-file': row(
    'string',
    '',
    WORKS,
    'CA bundle that verifies client certificates; if it is set, certificates are required.',
    client('trusted-ca-file'),
  ),
  'auto-tls': row(
    'bool',
    'false',
    WORKS,
    'Generate a self-signed certificate for the client port.',
    client('auto-tls'),
  ),
  'peer-cert-file': row(
    'string',
    '',
    WORKS,
    'Certificate of the peer port, and for dialling peers.',
    peer('cert-file'),
  ),
  'peer-key-file': row('string', '', WORKS, 'Key of --peer-cert-file.', peer('key-file')),
  'peer-client-cert-auth': row('bool', 'false', WORKS, 'Require certificates from peers.', peer('client-cert-auth')),
  'peer-trusted-ca-file': row(
    'string',
    '',
    WORKS,
    'CA bundle that verifies peer certificates.',
    peer('trusted-ca-file'),
  ),
  'peer-cert-allowed-cn': row(
    'list',
    '',
    WORKS,
    'Common names of which a peer certificate must have one.',
    peer('allowed-cn'),
  ),
  'peer-cert-allowed-hostname': row(
    'list',
    '',
    WORKS,
    'Host names of which a peer certificate must contain one.',
    peer('allowed-hostname'),
  ),
  'peer-auto-tls': row(
    'bool',
    'false',
    WORKS,
    'Generate a self-signed certificate for the peer port.',
    peer('auto-tls'),
  ),
  'peer-client-cert-file': row(
    'string',
    '',
    WORKS,
    'Certificate for dialling peers, if it differs from --peer-cert-file.',
    peer('client-cert-file'),
  ),
  'peer-client-key-file': row('string', '', WORKS, 'Key of --peer-client-cert-file.', peer('client-key-file')),
  'peer-crl-file': row('string', '', WORKS, 'Revocation list (DER or PEM) for peer certificates.', peer('crl-file')),
  'peer-skip-client-san-verification': row(
    'bool',
    'false',
    WORKS,
    'Do not compare the names in a peer certificate with its address.',
    peer('skip-client-san-verification'),
  ),
  'self-signed-cert-validity': row('uint', '1', WORKS, 'Validity of self-signed certificates, in years.'),
  'cipher-suites': row('list', '', WORKS, 'TLS 1.2 cipher suites by their Go names; all secure ones when empty.'),
  'tls-min-version': row('string', 'TLS1.2', WORKS, 'Lowest TLS version: TLS1.2 or TLS1.3.'),
  'tls-max-version': row('string', '', WORKS, 'Highest TLS version: TLS1.2 or TLS1.3; the newest when empty.'),
  cors: row('origins', '', WORKS, 'Origins of other web pages that may call this member; * allows all.'),
  'host-whitelist': row('set', '*', WORKS, 'Host names that plain HTTP requests may use; * allows all.'),
} as const

export const authFlags = {
  'auth-token': row(
    'string',
    'simple',
    WORKS,
    'Kind of tokens: simple, or jwt with its options (jwt,sign-method=...,pub-key=...).',
  ),
  'bcrypt-cost': row('uint', '10', WORKS, 'Cost of hashing passwords, 4 to 31.'),
  'auth-token-ttl': row('uint', '300', WORKS, 'Lifetime of a simple token after its last use, in seconds.'),
} as const
