// Credentials of gRPC channels. grpc-js has no hook between a socket and its TLS, so this file overrides its internal
// methods. With them certificate files are read again for each connection, since they are renewed, and an IP address is
// not sent as server name, which TLS forbids.

import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { type ChannelCredentials, credentials } from '@grpc/grpc-js'
import { type ClientEndpoint, isIp } from '../../base/index.js'
import { type ServerChecks, serverRefusal, trustingContext } from '../../trust/index.js'

export interface ClientTls {
  /** CA certificates in PEM; see `DefaultCas` for undefined. */
  readonly ca?: Buffer | undefined
  readonly cert?: Buffer | undefined
  readonly key?: Buffer | undefined
  /** Why `cert` or `key` is unusable. It is thrown only for an endpoint with TLS. */
  readonly problem?: string | undefined
  readonly skipVerify?: boolean | undefined
  /** Reads the files again, for a new connection. Undefined if the settings never change. */
  readonly again?: (() => Promise<ClientTls>) | undefined
}

/** The CAs without `ca`: the system's, as in etcd's programs, or those that a Node.js program has set up for itself. */
export type DefaultCas = 'system' | 'runtime'

/** Makes the TLS handshake for HTTP/2 on a connected socket. */
export type TlsHandshake = (socket: Socket) => Promise<Socket>

type ConnectorParts = Parameters<ChannelCredentials['_createSecureConnector']>
type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>

/**
 * Uses TLS if the endpoint demands it, or leaves it open and `tls` is given.
 * @throws Error for bad PEM
 */
export const credentialsOf = (
  { secure }: ClientEndpoint,
  tls: ClientTls | undefined,
  defaults: DefaultCas = 'system',
): ChannelCredentials => {
  if (!(secure ?? tls !== undefined)) return credentials.createInsecure()
  let last = sslOf(tls ?? {}, defaults)
  return connectingBy(last.credentials, async (socket, connector, parts) => {
    if (tls?.again === undefined) return connectTo(socket, withoutIpName(connector), last.checks)
    try {
      last = sslOf(await tls.again(), defaults)
    } catch {
      // Files that are just being replaced may not fit together: the last good ones are used.
    }
    if (socket.destroyed) throw socket.errored ?? new Error('the connection was closed before the TLS handshake')
    return connectTo(socket, withoutIpName(last.credentials._createSecureConnector(...parts)), last.checks)
  })
}

/** Returns credentials whose TLS is the caller's own. */
export const handshakeCredentials = (handshake: TlsHandshake): ChannelCredentials => {
  const own = connectingBy(credentials.createInsecure(), async (socket) => ({
    socket: await handshake(socket),
    secure: true,
  }))
  own._isSecure = () => true
  return own
}

/** Returns credentials like `inner` that connect by `connect`. `target` replaces the channel's as the name for TLS. */
export const connectingBy = (
  inner: ChannelCredentials,
  connect: (socket: Socket, connector: Connector, parts: ConnectorParts) => ReturnType<Connector['connect']>,
  target?: ConnectorParts[0],
): ChannelCredentials => {
  const outer = Object.create(inner) as ChannelCredentials
  outer._equals = (other) => other === outer
  outer._createSecureConnector = (dialed, ...others) => {
    const parts: ConnectorParts = [target ?? dialed, ...others]
    const connector = inner._createSecureConnector(...parts)
    return {
      connect: (socket) => {
        // grpc-js has removed its listener, and `connect` may wait before TLS adds one. The handshake reports the loss.
        socket.on('error', () => undefined)
        return connect(socket, connector, parts)
      },
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    }
  }
  return outer
}

/** Without `checks`, Node.js decides about the server alone. */
function sslOf(
  { ca, cert, key, problem, skipVerify }: ClientTls,
  defaults: DefaultCas,
): { readonly credentials: ChannelCredentials; readonly checks?: ServerChecks } {
  if (problem !== undefined) throw new Error(problem)
  const checks = { ca, rejectUnauthorized: skipVerify !== true }
  // This also reports a key without its certificate, and the reverse.
  if ((ca === undefined && defaults === 'runtime') || (cert === undefined) !== (key === undefined)) {
    return { credentials: credentials.createSsl(ca ?? null, key ?? null, cert ?? null, checks) }
  }
  const context = trustingContext({ ...checks, cert, key, ciphers: process.env.GRPC_SSL_CIPHER_SUITES })
  return { credentials: credentials.createFromSecureContext(context, { rejectUnauthorized: false }), checks }
}

/** Makes the handshake, and leaves the decision about the server to `serverRefusal`. */
async function connectTo(
  socket: Socket,
  connector: Connector,
  checks: ServerChecks | undefined,
): ReturnType<Connector['connect']> {
  const connected = await connector.connect(socket)
  if (checks === undefined) return connected
  const { connectionOptions } = connector as { connectionOptions?: ServerChecks }
  const refusal =
    connectionOptions === undefined
      ? new Error('grpc-js does not tell the name of the server')
      : serverRefusal(connected.socket as TLSSocket, { ...connectionOptions, ...checks })
  if (refusal === undefined) return connected
  connected.socket.destroy()
  throw refusal
}

/** Without a server name the certificate is still compared with the host. */
const withoutIpName = (connector: Connector): Connector => {
  const { connectionOptions } = connector as { connectionOptions?: { servername?: string } }
  // Deno cannot take an empty name.
  if (connectionOptions !== undefined && isIp(connectionOptions.servername ?? '')) delete connectionOptions.servername
  return connector
}
