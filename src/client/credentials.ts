// TLS of gRPC channels, beyond grpc-js: certificate files are read again for each connection, since they are renewed, and
// an IP address is not sent as server name, which TLS forbids.

import { type ChannelCredentials, credentials } from '@grpc/grpc-js'
import type { ClientTls, Endpoint } from './endpoint.js'
import { addressOf } from './proxy.js'

type ConnectorParts = Parameters<ChannelCredentials['_createSecureConnector']>
type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>

/** TLS where the endpoint asks for it, or leaves it open and there is something to use it with. @throws for bad PEM */
export const credentialsOf = ({ secure }: Endpoint, tls: ClientTls | undefined): ChannelCredentials => {
  if (!(secure ?? tls !== undefined)) return credentials.createInsecure()
  const { again } = tls ?? {}
  let last = sslOf(tls ?? {})
  return connectingBy(last, (...parts) => {
    const connector = connectorOf(last, parts)
    if (again === undefined) return connector
    const connect: Connector['connect'] = async (socket) => {
      try {
        last = sslOf(await again())
      } catch {
        // Files that are just being replaced may not fit together: the last good ones count.
      }
      return connectorOf(last, parts).connect(socket)
    }
    return { ...fixed(connector), connect }
  })
}

const sslOf = ({ ca, cert, key, skipVerify }: ClientTls): ChannelCredentials =>
  credentials.createSsl(ca ?? null, key ?? null, cert ?? null, { rejectUnauthorized: skipVerify !== true })

/** As `inner`, with other connectors. */
export const connectingBy = (
  inner: ChannelCredentials,
  connectorFor: (...parts: ConnectorParts) => Connector,
): ChannelCredentials => {
  const outer = Object.create(inner) as ChannelCredentials
  outer._equals = (other) => other === outer
  outer._createSecureConnector = connectorFor
  return outer
}

/** All of a connector but `connect`. */
export const fixed = (connector: Connector): Omit<Connector, 'connect'> => ({
  waitForReady: () => connector.waitForReady(),
  getCallCredentials: () => connector.getCallCredentials(),
  destroy: () => connector.destroy(),
})

/** Without a name the certificate is still compared with the host. */
const connectorOf = (secure: ChannelCredentials, parts: ConnectorParts): Connector => {
  const connector = secure._createSecureConnector(...parts)
  const { connectionOptions } = connector as { connectionOptions?: { servername?: string } }
  if (connectionOptions !== undefined && addressOf(connectionOptions.servername ?? '') !== undefined) {
    // Deno cannot take an empty name.
    delete connectionOptions.servername
  }
  return connector
}
