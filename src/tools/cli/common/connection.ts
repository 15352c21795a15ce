// Connects commands to a server by etcdctl's flags.

import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { errorText } from '../../../base/index.js'
import { Endpoints, type EndpointsOptions, GrpcLink, type GrpcLinkOptions } from '../../../client/index.js'
import { stayAwake, systemClock } from '../../../host/index.js'
import { type Flag, type FlagValues, boolFlag, durationFlag, textFlag } from './flags.js'
import { badArguments } from './run.js'
import { type Warn, readCas, readPair } from './tls-files.js'
import { explainDial } from './tls-mistakes.js'

/** Settings for reaching members, without their endpoints. */
export interface Connection
  extends
    Pick<
      GrpcLinkOptions,
      'clock' | 'tls' | 'user' | 'keepaliveTimeMs' | 'keepaliveTimeoutMs' | 'sendBytesMax' | 'receiveBytesMax'
    >,
    Pick<EndpointsOptions, 'dialTimeoutMs' | 'redials' | 'headers'> {}

/** All connection flags except the endpoints and the keepalive interval. */
export const CONNECTION_FLAGS: readonly Flag[] = [
  textFlag('cacert', '', 'verify the certificate of the server using this CA bundle'),
  textFlag('cert', '', 'identify the client using this TLS certificate file'),
  textFlag('key', '', 'identify the client using this TLS key file'),
  textFlag('user', '', 'username[:password] for authentication (prompt if password is not supplied)'),
  textFlag('password', '', 'password for authentication (if this option is used, --user should not include one)'),
  boolFlag('insecure-skip-tls-verify', 'skip server certificate verification'),
  { name: 'insecure-transport', kind: 'bool', value: 'true', help: 'connect without TLS unless a TLS flag is given' },
  durationFlag('dial-timeout', '2s', 'timeout for connecting'),
  durationFlag('keepalive-timeout', '6s', 'timeout of a keepalive ping'),
]

/** Flags of commands that make short calls to any members. */
export const CLUSTER_FLAGS: readonly Flag[] = [
  textFlag('endpoints', '', 'comma-separated gRPC endpoints of any members'),
  ...CONNECTION_FLAGS,
  durationFlag('command-timeout', '5s', 'timeout of each request'),
  durationFlag('keepalive-time', '2s', 'interval of keepalive pings'),
]

/**
 * Reads the files, and prompts for a missing password. The command itself handles the flag `keepalive-time`.
 * @throws CommandFailed
 */
export const connectionOf = async (flags: FlagValues): Promise<Connection> => ({
  clock: systemClock,
  tls: tlsOf(flags),
  user: await userOf(flags.text('user'), flags.text('password')),
  dialTimeoutMs: flags.durationMs('dial-timeout'),
  keepaliveTimeMs: flags.durationMs('keepalive-time'),
  keepaliveTimeoutMs: flags.durationMs('keepalive-timeout'),
})

/**
 * Returns the endpoints `urls`, which are dialed at the first call. `timeoutMs` is the default of unary calls.
 * @throws Error without a URL, and for TLS files that cannot be used
 */
export const reach = (urls: readonly string[], connection: Connection, timeoutMs: number): Endpoints =>
  new Endpoints(urls, {
    ...connection,
    stayAwake,
    timeoutMs,
    dialTimeoutMs: connection.dialTimeoutMs || timeoutMs,
    linkTo: (endpoint) =>
      new GrpcLink({
        ...connection,
        endpoint,
        defaultCas: 'system',
        explain: (reason) => explainDial(reason, endpoint, connection.tls),
      }),
  })

/** Reads `--command-timeout`, where 0 means none. */
export const timeoutOf = (flags: FlagValues): number => flags.durationMs('command-timeout') || Infinity

/**
 * Reads the current files, since certificates are renewed.
 * @throws CommandFailed
 */
export const tlsOf = (flags: FlagValues, warn?: Warn): Connection['tls'] => {
  const [caFile, certFile, keyFile] = [flags.text('cacert'), flags.text('cert'), flags.text('key')]
  const skipVerify = flags.isOn('insecure-skip-tls-verify')
  if (caFile + certFile + keyFile === '' && !skipVerify && flags.isOn('insecure-transport')) return undefined
  if ((certFile === '') !== (keyFile === '')) throw badArguments('KeyFile and CertFile must both be present')
  try {
    const ca = caFile === '' ? undefined : readCas(caFile, warn)
    return { ca, ...(certFile !== '' && readPair(certFile, keyFile, warn)), skipVerify }
  } catch (error) {
    throw badArguments(errorText(error))
  }
}

const userOf = async (user: string, password: string): Promise<Connection['user']> => {
  if (user === '') return undefined
  if (password !== '') return { name: user, password }
  const colon = user.indexOf(':')
  if (colon < 0) return { name: user, password: await readPassword() }
  return { name: user.slice(0, colon), password: user.slice(colon + 1) }
}

/** Reads a line from standard input without echo. */
const readPassword = async (): Promise<string> => {
  process.stderr.write('Password: ')
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() })
  const lines = createInterface({ input: process.stdin, output: silent, terminal: process.stdin.isTTY })
  try {
    for await (const line of lines) return line
    return ''
  } finally {
    lines.close()
    process.stderr.write('\n')
  }
}
