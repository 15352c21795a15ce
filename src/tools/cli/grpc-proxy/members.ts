// How the proxy reaches an endpoint: its URL, TLS, keepalive pings, and the HTTP proxy of the environment.

import { openTunnel, parseEndpoint, proxyFor } from '../../../client/index.ts'
import type { Keepalive, ProxyTunnel } from '../../../net/index.ts'
import type { FlagValues } from '../common/flags.ts'
import { timerMsOf } from './flags.ts'

/** Shortest interval and default timeout of keepalive pings, as in Go's gRPC client. */
const PING_MS_MIN = 10_000
export const PING_TIMEOUT_MS = 20_000

/** Returns the URL of an endpoint. Without a scheme it uses TLS if `prefersTls`; the default port is gRPC's. */
export function urlOf(endpoint: string, prefersTls: boolean): string {
  const { target, fileName, secure = prefersTls } = parseEndpoint(endpoint)
  const s = secure ? 's' : ''
  if (fileName !== undefined) return target.replace(/^unix/, `unix${s}`)
  return `http${s}://${target.replace(/^:/, 'localhost:')}${/:\d+$/.test(target) ? '' : ':443'}`
}

export function tunnelTo(url: string): ProxyTunnel | undefined {
  const authority = /^https?:\/\/(.*)/.exec(url)?.[1]
  const proxy = authority === undefined ? undefined : proxyFor(`https://${authority}`)
  if (authority === undefined || proxy === undefined) return undefined
  const port = Number(proxy.port || (proxy.protocol === 'https:' ? 443 : 80))
  return {
    address: { host: proxy.hostname.replace(/^\[|\]$/g, ''), port },
    open: (socket) => openTunnel(socket, proxy, authority),
  }
}

export function keepaliveOf(flags: FlagValues): Keepalive | undefined {
  const timeMs = timerMsOf(flags, 'dial-keepalive-time')
  if (timeMs === 0) return undefined
  return {
    timeMs: Math.max(timeMs, PING_MS_MIN),
    timeoutMs: timerMsOf(flags, 'dial-keepalive-timeout') || PING_TIMEOUT_MS,
    withoutCalls: flags.isOn('permit-without-stream'),
  }
}
