// `quorate health`: checks the member in the same container or on the same machine. It is the health check of the
// image.
//
// It runs every few seconds next to the server, so it loads only built-in modules of Node.js.

import { readFileSync } from 'node:fs'
import { errorText } from '../../base/index.js'
import { httpGet } from '../../net/http-client.js'

export type Environment = Readonly<Record<string, string | undefined>>

const USAGE = `Usage: quorate health [URL]

Asks a member whether it serves clients. Exit code 0: yes, 1: no or no answer, 2: wrong arguments.

  URL   For example http://127.0.0.1:2381/livez, or unix:///run/etcd.sock. Without a path, and behind a socket file:
        /readyz. Without a URL: where the server of the same environment listens, by ETCD_LISTEN_METRICS_URLS, ETCD_LISTEN_CLIENT_HTTP_URLS or ETCD_LISTEN_CLIENT_URLS; else
        http://127.0.0.1:2379.
`

/** Variables with the URLs that serve health checks. The first one that is set is used. */
const LISTENERS = ['ETCD_LISTEN_METRICS_URLS', 'ETCD_LISTEN_CLIENT_HTTP_URLS', 'ETCD_LISTEN_CLIENT_URLS']
const DEFAULT_URL = 'http://127.0.0.1:2379'
const READINESS = '/readyz'
const SCHEMES = /^(?:http|unix)s?:/

/** A member without a leader needs a little less than this to answer. */
const TIMEOUT_MS = 8_000
/** Longest part of an answer that is printed: container engines keep 4 KiB. */
const PRINTED_MAX = 4_096

export interface HealthOptions {
  readonly env?: Environment
  readonly timeoutMs?: number
  readonly print?: (text: string, stream: 'stdout' | 'stderr') => void
}

export const health = async (
  args: readonly string[],
  { env = process.env, timeoutMs = TIMEOUT_MS, print = printed }: HealthOptions = {},
): Promise<number> => {
  const [url = ownUrl(env), ...others] = args
  if (['-h', '-help', '--help'].includes(url)) {
    print(USAGE, 'stdout')
    return 0
  }
  if (others.length > 0 || !SCHEMES.test(url) || !URL.canParse(url)) {
    print(
      `quorate health: one URL with http, https, unix or unixs, not ${JSON.stringify(args.join(' '))}\n\n${USAGE}`,
      'stderr',
    )
    return 2
  }
  const target = new URL(url)
  if (target.pathname === '/') target.pathname = READINESS
  try {
    const { status, text } = await ask(target, env, timeoutMs)
    print(`${text.trimEnd()}\n`, status === 200 ? 'stdout' : 'stderr')
    return status === 200 ? 0 : 1
  } catch (error) {
    print(`${target.href}: ${causeOf(error)}\n`, 'stderr')
    return 1
  }
}

/**
 * URL of the listener, derived from the server's variables: the first of `listeners` that is set. Addresses that mean
 * every interface are replaced by the loopback.
 */
export const ownUrl = (env: Environment, listeners: readonly string[] = LISTENERS): string => {
  const lists = listeners.map((name) => (env[name] ?? '').split(',').map((url) => url.trim()))
  const urls = lists.map((list) => list.filter((url) => SCHEMES.test(url))).find((list) => list.length > 0) ?? []
  // Prefer URLs without TLS, which need no certificate. Socket files come last, as they may be relative to another
  // working directory.
  const preferred = ['http:', 'https:', 'unix'].flatMap((start) => urls.filter((url) => url.startsWith(start)))
  const url = preferred[0] ?? DEFAULT_URL
  return url.replace('//0.0.0.0:', '//127.0.0.1:').replace('//[::]:', '//[::1]:')
}

const ask = async (url: URL, env: Environment, timeoutMs: number): Promise<{ status: number; text: string }> => {
  const isTls = url.protocol === 'https:' || url.protocol === 'unixs:'
  // The certificate names the member as other machines know it, not its loopback address. Kubernetes' probes do not
  // check it either.
  const tls = isTls && { ...ownPair(env), protocol: 'https:', rejectUnauthorized: false }
  const socketPath = url.protocol.startsWith('unix') ? decodeURIComponent(url.host + url.pathname) : undefined
  const target = socketPath === undefined ? url : new URL(READINESS, 'http://localhost')
  const { status, body } = await httpGet(target, timeoutMs, { socketPath, ...tls })
  return { status, text: body.toString().slice(0, PRINTED_MAX) }
}

/** The error for a name with several addresses has no text of its own, but an error for each address. */
const causeOf = (error: unknown): string => {
  if (error instanceof AggregateError) return error.errors.map(causeOf).join(', ')
  return errorText(error)
}

/** Certificate and key of the server itself, for servers that require client certificates. */
export const ownPair = (env: Environment): { cert?: Buffer; key?: Buffer } => {
  const pair = ['ETCD_CLIENT_', 'ETCD_'].map((prefix) => [env[`${prefix}CERT_FILE`], env[`${prefix}KEY_FILE`]] as const)
  const [cert = '', key = ''] = pair.find(([cert = '', key = '']) => cert !== '' && key !== '') ?? []
  return cert === '' ? {} : { cert: readFileSync(cert), key: readFileSync(key) }
}

const printed = (text: string, stream: 'stdout' | 'stderr'): void => void process[stream].write(text)
