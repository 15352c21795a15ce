// Credentials of gRPC channels. grpc-js has no hook between a socket and its TLS, so this file overrides its internal
// methods. With them certificate files are read again for each connection, since they are renewed, and an IP address is
// not sent as server name, which TLS forbids.

import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { type ChannelCredentials, credentials } from '@grpc/grpc-js'
import { type ClientEndpoint, isIp } from '../../base/index.js'
import { type ServerChecks, serverRefusal, trustingOptions } from '../../trust/index.js'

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
  let { ca, skipVerify } = tls ?? {}
  return connectingBy(last, async (socket, connector, parts) => {
    if (tls?.again === undefined) return connectTo(socket, withoutIpName(connector), { ca, skipVerify })
    try {
      const now = await tls.again()
      last = sslOf(now)
      ;({ ca, skipVerify } = now)
    } catch {
      // Files that are just being replaced may not fit together: the last good ones are used.
    }
    if (socket.destroyed) throw socket.errored ?? new Error('the connection was closed before the TLS handshake')
    return connectTo(socket, withoutIpName(last._createSecureConnector(...parts)), { ca, skipVerify })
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

/** Makes the handshake, and leaves the decision about the server to `serverRefusal`. */
async function connectTo(socket: Socket, connector: Connector, tls: ClientTls): ReturnType<Connector['connect']> {
  const { connectionOptions } = connector as { connectionOptions?: ServerChecks }
  if (connectionOptions === undefined || tls.ca === undefined) return connector.connect(socket)
  const checks = { ...connectionOptions, ca: tls.ca, rejectUnauthorized: tls.skipVerify !== true }
  const trusting = Object.assign(Object.create(connector) as Connector, { connectionOptions: trustingOptions(checks) })
  const connected = await trusting.connect(socket)
  const refusal = serverRefusal(connected.socket as TLSSocket, checks)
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
