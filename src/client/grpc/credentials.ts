// Credentials of gRPC channels. grpc-js has no hook between connecting a socket and its TLS handshake, so this file
// overrides internal methods. The overrides reread the certificate files for each connection, to pick up renewals. They
// also avoid sending an IP address as the server name (SNI), which TLS forbids.

import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { type ChannelCredentials, credentials } from '@grpc/grpc-js'
import { type ClientEndpoint, isIp } from '../../base/index.ts'
import { type ServerVerifyOptions, serverCertificateError, deferredVerifyContext } from '../../trust/index.ts'

export interface ClientTls {
  /** CA certificates in PEM. If undefined, `DefaultCas` decides which CAs are trusted. */
  readonly ca?: Buffer | undefined
  readonly cert?: Buffer | undefined
  readonly key?: Buffer | undefined
  /** Why `cert` or `key` is unusable. It is thrown only for an endpoint with TLS. */
  readonly problem?: string | undefined
  readonly skipVerify?: boolean | undefined
  /** Reads the files again, for a new connection. Undefined if the settings never change. */
  readonly again?: (() => Promise<ClientTls>) | undefined
}

/**
 * CAs to trust when `ca` is not set: the operating system's, as etcd's programs do, or those of the Node.js process.
 */
export type DefaultCas = 'system' | 'runtime'

/** Makes the TLS handshake for HTTP/2 on a connected socket. */
export type TlsHandshake = (socket: Socket) => Promise<Socket>

type ConnectorParts = Parameters<ChannelCredentials['_createSecureConnector']>
type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>

/**
 * Uses TLS if the endpoint's scheme demands it, or if the scheme does not decide and `tls` is given.
 * @throws Error for bad PEM
 */
export const credentialsOf = (
  { secure }: ClientEndpoint,
  tls: ClientTls | undefined,
  defaults: DefaultCas = 'system',
): ChannelCredentials => {
  if (!(secure ?? tls !== undefined)) return credentials.createInsecure()
  let last = sslOf(tls ?? {}, defaults)
  return withConnectHook(last.credentials, async (socket, connector, parts) => {
    if (tls?.again === undefined) return connectTo(socket, withoutIpName(connector), last.verifyOptions)
    try {
      last = sslOf(await tls.again(), defaults)
    } catch {
      // During a renewal, certificate and key may briefly not match. The last valid files are used then.
    }
    if (socket.destroyed) throw socket.errored ?? new Error('the connection was closed before the TLS handshake')
    return connectTo(socket, withoutIpName(last.credentials._createSecureConnector(...parts)), last.verifyOptions)
  })
}

/** Returns credentials that leave the TLS handshake to the given function. */
export const handshakeCredentials = (handshake: TlsHandshake): ChannelCredentials => {
  const own = withConnectHook(credentials.createInsecure(), async (socket) => ({
    socket: await handshake(socket),
    secure: true,
  }))
  own._isSecure = () => true
  return own
}

type HookedCredentials = ChannelCredentials & { lastError?: unknown }

/** Returns the error with which a hook has last failed a connection. grpc-js passes on only its text. */
export const lastHookError = (hooked: HookedCredentials): unknown => hooked.lastError

/** Wraps `inner` so that `connect` handles each new socket. `target` overrides the server name for TLS. */
export const withConnectHook = (
  inner: ChannelCredentials,
  connect: (socket: Socket, connector: Connector, parts: ConnectorParts) => ReturnType<Connector['connect']>,
  target?: ConnectorParts[0],
): ChannelCredentials => {
  const outer = Object.create(inner) as HookedCredentials
  outer._equals = (other) => other === outer
  outer._createSecureConnector = (dialed, ...others) => {
    const parts: ConnectorParts = [target ?? dialed, ...others]
    const connector = inner._createSecureConnector(...parts)
    return {
      connect: (socket) => {
        // Avoids an unhandled 'error' event: grpc-js has removed its listener, and `connect` may wait before TLS adds
        // one. The handshake reports the lost connection.
        socket.on('error', () => undefined)
        return connect(socket, connector, parts).catch((error: unknown) => {
          outer.lastError = error
          throw error
        })
      },
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    }
  }
  return outer
}

/** Creates TLS credentials. If it returns `verifyOptions`, `connectTo` verifies the server; else Node.js does. */
function sslOf(
  { ca, cert, key, problem, skipVerify }: ClientTls,
  defaults: DefaultCas,
): { readonly credentials: ChannelCredentials; readonly verifyOptions?: ServerVerifyOptions } {
  if (problem !== undefined) throw new Error(problem)
  const verifyOptions = { ca, rejectUnauthorized: skipVerify !== true }
  // A key without a certificate, or the reverse, also goes to `createSsl`, which throws the error for it.
  if ((ca === undefined && defaults === 'runtime') || (cert === undefined) !== (key === undefined)) {
    return { credentials: credentials.createSsl(ca ?? null, key ?? null, cert ?? null, verifyOptions) }
  }
  const context = deferredVerifyContext({ ...verifyOptions, cert, key, ciphers: process.env.GRPC_SSL_CIPHER_SUITES })
  return { credentials: credentials.createFromSecureContext(context, { rejectUnauthorized: false }), verifyOptions }
}

/** Performs the TLS handshake. With `verifyOptions`, `serverCertificateError` then verifies the server. */
async function connectTo(
  socket: Socket,
  connector: Connector,
  verifyOptions: ServerVerifyOptions | undefined,
): ReturnType<Connector['connect']> {
  const connected = await connector.connect(socket)
  if (verifyOptions === undefined) return connected
  const { connectionOptions } = connector as { connectionOptions?: ServerVerifyOptions }
  const refusal =
    connectionOptions === undefined
      ? new Error('grpc-js does not tell the name of the server')
      : serverCertificateError(connected.socket as TLSSocket, { ...connectionOptions, ...verifyOptions })
  if (refusal === undefined) return connected
  connected.socket.destroy()
  throw refusal
}

/** Removes the server name (SNI) if it is an IP address. The certificate is still checked against the host. */
const withoutIpName = (connector: Connector): Connector => {
  const { connectionOptions } = connector as { connectionOptions?: { servername?: string } }
  // Deletes the property, because Deno rejects an empty name.
  if (connectionOptions !== undefined && isIp(connectionOptions.servername ?? '')) delete connectionOptions.servername
  return connector
}
