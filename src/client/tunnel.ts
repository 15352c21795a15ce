// The way of a gRPC channel to its server. etcd's clients take grpc-go's: HTTPS_PROXY and NO_PROXY count for every endpoint, with TLS or
// without, and the proxy is asked for a tunnel (CONNECT), in clear. grpc-js would also obey `http_proxy`, send 127.0.0.1 to it, and not tell
// why a proxy refuses.
//
// Differs: a proxy without a port is asked on port 80, as everywhere else; grpc-go takes 443.

import type { ChannelCredentials } from '@grpc/grpc-js'
import { connectingBy, fixed } from './credentials.js'
import { type Endpoint, hostOf } from './endpoint.js'
import { proxyFor } from './proxy.js'

type SecureConnector = ReturnType<ChannelCredentials['_createSecureConnector']>
type Socket = Parameters<SecureConnector['connect']>[0]

export interface Way {
  /** Target that the channel dials. */
  readonly target: string
  readonly credentials: ChannelCredentials
  readonly settings: Readonly<Record<string, string | number>>
}

/** grpc-go's time for a connection. */
const ANSWER_MS = 20_000
const HEAD_BYTES_MAX = 65_536
const DIRECT = { 'grpc.enable_http_proxy': 0 }

/** Undefined: the endpoint is dialed directly. */
export const proxyOf = ({ target, fileName }: Endpoint): URL | undefined =>
  fileName === undefined ? proxyFor(`https://${target}`) : undefined

/** `address` is dialed in place of the endpoint's host, which stays the name for TLS and in requests. */
export const wayTo = (endpoint: Endpoint, credentials: ChannelCredentials, address?: string): Way => {
  const { target } = endpoint
  if (address !== undefined) {
    const port = hostOf(endpoint)?.port
    return {
      target: address.includes(':') ? `ipv6:[${address}]:${port}` : `ipv4:${address}:${port}`,
      credentials: connectingBy(credentials, (_, ...others) =>
        credentials._createSecureConnector({ scheme: 'dns', path: target }, ...others),
      ),
      settings: { ...DIRECT, 'grpc.default_authority': target },
    }
  }
  const proxy = proxyOf(endpoint)
  if (proxy === undefined) return { target, credentials, settings: DIRECT }
  return {
    target: `${proxy.hostname}:${proxy.port || (proxy.protocol === 'https:' ? 443 : 80)}`,
    credentials: behind(proxy, target, credentials),
    settings: { ...DIRECT, 'grpc.default_authority': target },
  }
}

/** As `credentials`, on connections to the proxy. */
const behind = (proxy: URL, target: string, credentials: ChannelCredentials): ChannelCredentials => {
  const authority = /:\d+$/.test(target) ? target : `${target}:443`
  return connectingBy(credentials, (_, ...others) => {
    const connector = credentials._createSecureConnector({ scheme: 'dns', path: target }, ...others)
    const connect: SecureConnector['connect'] = async (socket) => {
      await openTunnel(socket, proxy, authority)
      return connector.connect(socket)
    }
    return { ...fixed(connector), connect }
  })
}

/** Resolves when the socket leads to `target`. The caller closes it after a failure. */
export const openTunnel = (socket: Socket, { host, username, password }: URL, target: string): Promise<void> =>
  new Promise((resolve, reject) => {
    let head = Buffer.alloc(0)
    const end = (problem?: string): void => {
      socket.off('data', onData).off('error', onError).off('close', onClose).off('timeout', onTimeout).setTimeout(0)
      if (problem === undefined) resolve()
      else reject(new Error(`the proxy ${host} opens no way to ${target}: ${problem}`))
    }
    const onData = (bytes: Buffer): void => {
      head = Buffer.concat([head, bytes])
      const length = head.indexOf('\r\n\r\n') + 4
      if (length < 4) return head.length > HEAD_BYTES_MAX ? end('its answer has no end') : undefined
      const [line = ''] = head.toString('latin1', 0, length).split('\r\n')
      if (!/^HTTP\/1\.\d 200\b/.test(line)) return end(line)
      socket.pause()
      // A server without TLS speaks first.
      if (head.length > length) socket.unshift(head.subarray(length))
      end()
    }
    const onError = (error: Error): void => end(error.message)
    const onClose = (): void => end('it closed the connection')
    const onTimeout = (): void => end('no answer')
    socket.on('data', onData).once('error', onError).once('close', onClose).once('timeout', onTimeout)
    socket.setTimeout(ANSWER_MS)
    const user = `${username}:${password}`.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
      String.fromCharCode(parseInt(hex, 16)),
    )
    const basic = Buffer.from(user, 'latin1').toString('base64')
    const credentials = user === ':' ? '' : `Proxy-Authorization: Basic ${basic}\r\n`
    socket.write(`CONNECT ${target} HTTP/1.1\r\nHost: ${target}\r\n${credentials}\r\n`)
  })
