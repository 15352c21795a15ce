// Checks that etcd makes during the start. Their errors appear in the fatal line `discovery failed`.

import { quote, quoteList } from './go-text.ts'
import type { Settings } from './settings.ts'
import { isTls } from './urls.ts'

export const HTTP2_SUITES = [
  'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
  'TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256',
] as const

const ECDHE = [
  'AES_128_GCM_SHA256',
  'AES_256_GCM_SHA384',
  'CHACHA20_POLY1305_SHA256',
  'AES_128_CBC_SHA',
  'AES_256_CBC_SHA',
  'AES_128_CBC_SHA256',
  'RC4_128_SHA',
  'CHACHA20_POLY1305',
]
const RSA = [
  'AES_128_GCM_SHA256',
  'AES_256_GCM_SHA384',
  'AES_128_CBC_SHA',
  'AES_256_CBC_SHA',
  'AES_128_CBC_SHA256',
  'RC4_128_SHA',
  '3DES_EDE_CBC_SHA',
]

/** Accepted names of --cipher-suites. */
export const CIPHER_SUITES: ReadonlySet<string> = new Set([
  'TLS_AES_128_GCM_SHA256',
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  ...ECDHE.flatMap((suite) => [`TLS_ECDHE_RSA_WITH_${suite}`, `TLS_ECDHE_ECDSA_WITH_${suite}`]),
  'TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA',
  ...RSA.map((suite) => `TLS_RSA_WITH_${suite}`),
])

/** Checks the TLS and listener flags. Returns etcd's error message for the first problem. */
export const startProblem = (settings: Settings): string | undefined =>
  cipherProblem(settings) ?? peerTlsProblem(settings) ?? clientListenProblem(settings) ?? allowedNamesProblem(settings)

const cipherProblem = (settings: Settings): string | undefined => {
  const bad = settings.get('cipher-suites').find((suite) => !CIPHER_SUITES.has(suite))
  return bad === undefined ? undefined : `unexpected TLS cipher suite ${quote(bad)}`
}

const peerTlsProblem = (settings: Settings): string | undefined => {
  const url = settings.get('listen-peer-urls').find(isTls)
  if (url === undefined || settings.get('peer-auto-tls')) return undefined
  const none = settings.get('peer-cert-file') === '' && settings.get('peer-key-file') === ''
  return none ? `cannot listen on TLS for ${url.host}: KeyFile and CertFile are not presented` : undefined
}

const clientListenProblem = (settings: Settings): string | undefined => {
  const clients = settings.get('listen-client-urls')
  const http = settings.get('listen-client-http-urls')
  const twice = http.find((url) => clients.some((other) => other.host === url.host && other.path === url.path))
  if (twice !== undefined) {
    return `cannot bind both --listen-client-urls and --listen-client-http-urls on the same url ${twice.text}`
  }
  if (settings.get('auto-tls')) return undefined
  const secure = [...clients, ...http].find(isTls)
  const none = settings.get('cert-file') === '' && settings.get('key-file') === ''
  if (secure !== undefined && none) {
    return `TLS key/cert (--cert-file, --key-file) must be provided for client url ${secure.text} with HTTPS scheme`
  }
  const metrics = settings.get('listen-metrics-urls').find(isTls)
  if (metrics !== undefined && none) {
    return 'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url'
  }
  // A certificate without its key, or the reverse, is detected later, when the files are read.
  return undefined
}

/**
 * Refuses allowed common names together with allowed host names. Skipped without a certificate file, because neither
 * list applies to a generated certificate.
 */
const allowedNamesProblem = (settings: Settings): string | undefined => {
  const clash = (certificate: string, names: readonly string[], hosts: readonly string[]): string | undefined =>
    certificate === '' || names.length === 0 || hosts.length === 0
      ? undefined
      : `AllowedCNs and AllowedHostnames are mutually exclusive (cns=${quoteList(names)}, hostnames=${quoteList(hosts)})`
  return (
    clash(
      settings.get('peer-cert-file'),
      settings.get('peer-cert-allowed-cn'),
      settings.get('peer-cert-allowed-hostname'),
    ) ?? clash(settings.get('cert-file'), settings.clientCommonNames, settings.get('client-cert-allowed-hostname'))
  )
}
