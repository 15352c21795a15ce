// Defaults that depend on other values: the cluster of one member, and the host to advertise.

import { type DeferredLogLine, line } from './outcome.ts'
import type { Settings } from './settings.ts'
import { type ListenUrl, joinHostPort } from './urls.ts'

/** Address of the interface of the default route, or the reason why there is none. */
export type DefaultHost = { readonly address: string } | { readonly error: string }

export const DEFAULT_CLUSTER = 'default=http://localhost:2380'
const DEFAULT_PEER = 'http://localhost:2380'
const DEFAULT_CLIENT = 'http://localhost:2379'

/**
 * Adjusts the defaults that depend on other flags. If a port listens on 0.0.0.0, its advertised URL gets the host's
 * address instead of `localhost`. The default of --initial-cluster gets the member's name. As in etcd, a flag that is
 * explicitly set to its default value is adjusted too.
 */
export const fillDefaultCluster = (settings: Settings, host: DefaultHost, lines: DeferredLogLine[]): void => {
  let used = false
  const advertise = (
    listen: 'listen-peer-urls' | 'listen-client-urls',
    flag: 'initial-advertise-peer-urls' | 'advertise-client-urls',
    initial: string,
  ): void => {
    const [first] = settings.get(listen)
    const advertised = settings.get(flag)
    if (advertised.length !== 1 || advertised[0]?.text !== initial || first?.hostname !== '0.0.0.0') return
    if (!('address' in host)) return
    settings.replace(flag, [httpUrl(host.address, first.port)])
    used = true
  }
  advertise('listen-peer-urls', 'initial-advertise-peer-urls', DEFAULT_PEER)
  const name = settings.get('name')
  if (name !== 'default' && settings.get('initial-cluster') === DEFAULT_CLUSTER) {
    const urls = settings.get('initial-advertise-peer-urls')
    settings.replace('initial-cluster', urls.map((url) => `${name === '' ? 'default' : name}=${url.text}`).join(','))
  }
  advertise('listen-client-urls', 'advertise-client-urls', DEFAULT_CLIENT)
  if ('error' in host) lines.push(line('info', 'failed to detect default host', { error: host.error }))
  else if (used) lines.push(line('info', 'detected default host for advertise', { host: host.address }))
}

const httpUrl = (hostname: string, port: string): ListenUrl => {
  const host = joinHostPort(hostname, port)
  return { scheme: 'http', host, hostname, port, path: '', text: `http://${host}` }
}
