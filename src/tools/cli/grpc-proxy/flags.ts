// The flags of `etcd grpc-proxy start`, and checks of their values.

import { parseEndpoint } from '../../../client/index.js'
import { CIPHER_SUITES, quote, splitHostPort } from '../../../server/config/index.js'
import type { Flag, FlagValues } from '../common/flags.js'

const ROWS: readonly (readonly [name: string, kind: Flag['kind'], value: string, help: string])[] = [
  ['listen-addr', 'string', '127.0.0.1:23790', 'address to listen on'],
  ['metrics-addr', 'string', '', 'URL of another listener for metrics and health'],
  ['endpoints', 'string', '127.0.0.1:2379', 'comma-separated endpoints of the cluster'],
  ['endpoints-auto-sync-interval', 'duration', '0', "interval at which the members' URLs replace the endpoints"],
  ['discovery-srv', 'string', '', 'DNS domain whose SRV records name the endpoints'],
  ['discovery-srv-name', 'string', '', 'suffix of the SRV service name'],
  ['insecure-discovery', 'bool', 'false', 'accept SRV records of plain endpoints'],
  ['dial-keepalive-time', 'duration', '0', 'interval of pings to members, at least 10s; 0 sends none'],
  ['dial-keepalive-timeout', 'duration', '20s', 'timeout of a ping to a member'],
  ['permit-without-stream', 'bool', 'false', 'ping members also while no call is open'],
  [
    'advertise-client-url',
    'string',
    '127.0.0.1:23790',
    'address of this proxy in member lists; empty lists the cluster',
  ],
  ['resolver-prefix', 'string', '', 'prefix under which proxies register and find each other'],
  ['resolver-ttl', 'int', '0', 'seconds that a registration outlives its proxy'],
  ['namespace', 'string', '', 'prefix of all keys, which clients do not see'],
  ['data-dir', 'string', 'default.proxy', 'directory for the certificate of --auto-tls'],
  ['max-send-bytes', 'int', '1572864', 'largest message to a member'],
  ['max-recv-bytes', 'int', '2147483647', 'largest message from a member'],
  ['max-concurrent-streams', 'uint', '4294967295', 'open calls on one connection of a client'],
  ['grpc-keepalive-min-time', 'duration', '5s', 'shortest interval at which clients may ping'],
  ['grpc-keepalive-interval', 'duration', '2h0m0s', 'idle time after which a client is pinged; 0 for never'],
  ['grpc-keepalive-timeout', 'duration', '20s', 'timeout of a ping to a client'],
  ['cert', 'string', '', 'certificate presented to members, without a common name'],
  ['key', 'string', '', 'key of --cert'],
  ['cacert', 'string', '', 'CA bundle that verifies members'],
  ['insecure-skip-tls-verify', 'bool', 'false', 'accept any certificate of a member'],
  ['cert-file', 'string', '', 'certificate presented to clients'],
  ['key-file', 'string', '', 'key of --cert-file'],
  ['trusted-ca-file', 'string', '', 'require client certificates signed by these CAs'],
  ['client-crl-file', 'string', '', 'list of revoked client certificates'],
  ['auto-tls', 'bool', 'false', 'present a self-signed certificate to clients'],
  ['self-signed-cert-validity', 'uint', '1', 'years for which that certificate is valid'],
  ['listen-cipher-suites', 'string', '', 'comma-separated TLS 1.2 cipher suites for clients'],
  ['tls-min-version', 'string', 'TLS1.2', 'lowest version for clients: TLS1.2 or TLS1.3'],
  ['tls-max-version', 'string', '', 'highest version for clients: TLS1.2 or TLS1.3'],
  ['experimental-serializable-ordering', 'bool', 'false', 'never answer a read with an older revision than before'],
  ['experimental-leasing-prefix', 'string', '', 'prefix of the claims that allow linearizable reads from memory'],
  ['experimental-enable-grpc-logging', 'bool', 'false', 'log every request and response, with values'],
  ['debug', 'bool', 'false', 'log at level debug'],
  ['enable-pprof', 'bool', 'false', 'no effect: Node.js has its own profiler'],
]

export const FLAGS: readonly Flag[] = ROWS.map(([name, kind, value, help]) => ({ name, kind, value, help }))

/** Returns a duration within the range of timers. */
export const timerMsOf = (flags: FlagValues, name: string): number =>
  Math.min(Math.max(0, Math.ceil(flags.durationMs(name))), 2 ** 31 - 1)

/** Parses `host:port`; without a host it stands for all addresses. */
export function hostAndPort(text: string): { readonly host: string; readonly port: number } | undefined {
  const parts = splitHostPort(text)
  if (!parts.ok || !/^\d+$/.test(parts.value.port) || Number(parts.value.port) > 65_535) return undefined
  return { host: parts.value.hostname || '::', port: Number(parts.value.port) }
}

/** Returns the reason for refusing the flags, with etcd's text where it has one. */
export const flagProblem = (flags: FlagValues): string | undefined =>
  resolverProblem(flags) ?? tlsProblem(flags) ?? addressProblem(flags)

function resolverProblem(flags: FlagValues): string | undefined {
  const ttl = flags.count('resolver-ttl')
  if (flags.text('resolver-prefix') === '') return ttl > 0 ? 'invalid resolver-prefix ""' : undefined
  if (ttl < 1) return `invalid resolver-ttl ${ttl}`
  return flags.text('advertise-client-url') === '' ? 'invalid advertise-client-url ""' : undefined
}

function tlsProblem(flags: FlagValues): string | undefined {
  if (flags.isOn('auto-tls') && flags.count('self-signed-cert-validity') === 0) {
    return 'selfSignedCertValidity is invalid,it should be greater than 0'
  }
  for (const name of ['tls-min-version', 'tls-max-version']) {
    if (['', 'TLS1.2', 'TLS1.3'].includes(flags.text(name))) continue
    return `${name} is invalid: unexpected TLS version ${quote(flags.text(name))} (must be one of: TLS1.2, TLS1.3)`
  }
  const [min, max] = [flags.text('tls-min-version'), flags.text('tls-max-version')]
  if (max !== '' && min > max) return `min version (${min}) is greater than max version (${max})`
  const suites = flags.list('listen-cipher-suites')
  if (min === 'TLS1.3' && suites.length > 0) return 'cipher suites cannot be configured when only TLS1.3 is enabled'
  const unknown = suites.find((suite) => !CIPHER_SUITES.has(suite))
  return unknown === undefined ? undefined : `unexpected TLS cipher suite ${quote(unknown)}`
}

function addressProblem(flags: FlagValues): string | undefined {
  const listenAddr = flags.text('listen-addr')
  if (hostAndPort(listenAddr) === undefined) return `invalid listen-addr ${quote(listenAddr)}: expected host:port`
  for (const endpoint of flags.list('endpoints')) {
    const { target, fileName } = parseEndpoint(endpoint)
    if (target === listenAddr) return `endpoint ${quote(endpoint)} is the proxy itself`
    const isValid = fileName !== undefined || /^[\w.-]+$/.test(target) || hostAndPort(target) !== undefined
    if (!isValid) return `error parsing endpoint ${quote(endpoint)}`
  }
  return undefined
}
