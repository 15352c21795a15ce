// Credentials of gRPC channels. grpc-js has no hook between a socket and its TLS, so this file overrides its internal
// methods. With them certificate files are read again for each connection, since they are renewed, and an IP address is
// not sent as server name, which TLS forbids.

import type { Socket } from 'node:net'
import { type ChannelCredentials, credentials } from '@grpc/grpc-js'
import { type ClientEndpoint, isIp } from '../../base/index.js'

export interface ClientTls {
  /** CA certificates in PEM; undefined uses those of Node.js. */
  readonly ca?: Buffer | undefined
  readonly cert?: Buffer | undefined
  readonly key?: Buffer | undefined
  readonly skipVerify?: boolean | undefined
  /** Reads the files again, for a new connection. Undefined if the settings never change. */
  readonly again?: (() => Promise<ClientTls>) | undefined
}

/** Makes the TLS handshake for HTTP/2 on a connected socket. */
export type TlsHandshake = (socket: Socket) => Promise<Socket>

type ConnectorParts = Parameters<ChannelCredentials['_createSecureConnector']>
type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>

/**
 * Uses TLS if the endpoint demands it, or leaves it open and `tls` is given.
 * @throws Error for bad PEM
 */
export const credentialsOf = ({ secure }: ClientEndpoint, tls: ClientTls | undefined): ChannelCredentials => {
  if (!(secure ?? tls !== undefined)) return credentials.createInsecure()
  let last = sslOf(tls ?? {})
  return connectingBy(last, async (socket, connector, parts) => {
    if (tls?.again === undefined) return withoutIpName(connector).connect(socket)
    try {
      last = sslOf(await tls.again())
    } catch {
      // Files that are just being replaced may not fit together: the last good ones are used.
    }
    if (socket.destroyed) throw socket.errored ?? new Error('the connection was closed before the TLS handshake')
    return withoutIpName(last._createSecureConnector(...parts)).connect(socket)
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

const sslOf = ({ ca, cert, key, skipVerify }: ClientTls): ChannelCredentials =>
  credentials.createSsl(ca ?? null, key ?? null, cert ?? null, { rejectUnauthorized: skipVerify !== true })

/** Without a server name the certificate is still compared with the host. */
const withoutIpName = (connector: Connector): Connector => {
  const { connectionOptions } = connector as { connectionOptions?: { servername?: string } }
  // Deno cannot take an empty name.
  if (connectionOptions !== undefined && isIp(connectionOptions.servername ?? '')) delete connectionOptions.servername
  return connector
}
