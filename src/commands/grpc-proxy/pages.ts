// HTTP pages of the proxy: health and metrics of the cluster, and below `/proxy/` its own.

import { type ClientTls, type Link, parseEndpoint } from '../../client/index.js'
import {
  type MetricsRegistry,
  type Respond,
  metricsPage,
  notFound,
  onlyGet,
  route,
  send,
  sendError,
  sendGuessed,
} from '../../http/index.js'
import { bytesOfText, errors, etcdserverpb } from '../../proto/index.js'
import type { GrpcProxy } from '../../proxy/index.js'
import { fetchPage } from '../../transport/index.js'

export interface PageParts {
  readonly upstream: GrpcProxy['upstream']
  readonly metrics: MetricsRegistry
  readonly memberTls: ClientTls | undefined
  /** Link to the proxy's own listener. */
  readonly self: Link
}

const { KVService, RangeRequest, WatchCreateRequest, WatchRequest, WatchService } = etcdserverpb
const READ_MS = 1000
const WATCH_MS = 3000
const METRICS_MS = 5000
const key = bytesOfText('a')
const READ = Object.assign(new RangeRequest(), { key })
const WATCH = Object.assign(new WatchRequest(), { createRequest: Object.assign(new WatchCreateRequest(), { key }) })
/** Answers of a working cluster with authentication. */
const REFUSALS = [errors.permissionDenied.message, errors.userNameEmpty.message]

export function proxyPages(parts: PageParts): Respond {
  const { upstream, metrics, self } = parts
  const { range } = KVService.methods
  const cluster = () => readProblem((signal) => upstream.ask(KVService, range, READ, { headers: {}, signal }))
  const own = async () =>
    (await readProblem((signal) => self.unary(KVService, range, READ, { headers: {}, signal }))) || watchProblem(self)
  const pages = new Map<string, Respond>([
    ['/health', healthPage(cluster)],
    ['/proxy/health', healthPage(own)],
    ['/metrics', (_request, response) => void memberMetrics(parts, response)],
    ['/proxy/metrics', metricsPage(metrics)],
  ])
  return route(pages, notFound)
}

/** `problem` resolves with an empty text when all is well. */
const healthPage = (problem: () => Promise<string>): Respond =>
  onlyGet((_request, response) => {
    void problem().then((reason) => {
      const text = JSON.stringify({ health: String(reason === ''), reason })
      if (reason === '') sendGuessed(response, text)
      else sendError(response, 503, text)
    })
  })

async function readProblem(read: (signal: AbortSignal) => Promise<unknown>): Promise<string> {
  const signal = AbortSignal.timeout(READ_MS)
  try {
    await read(signal)
    return ''
  } catch (error) {
    const text = signal.aborted ? 'context deadline exceeded' : (error as Error).message
    return REFUSALS.includes(text) ? '' : `GET ERROR:${text}`
  }
}

async function watchProblem(self: Link): Promise<string> {
  const responses = self.stream(WatchService, WatchService.methods.watch, WATCH, { headers: {}, timeoutMs: WATCH_MS })
  try {
    await responses.next()
    await responses.return()
    return ''
  } catch {
    return 'WATCH TIMEOUT'
  }
}

/** Sends the metrics of the first endpoint that answers. */
async function memberMetrics({ upstream, memberTls }: PageParts, response: Parameters<Respond>[1]): Promise<void> {
  const { ca, cert, key, skipVerify } = (await memberTls?.again?.()) ?? {}
  for (const endpoint of upstream.endpoints) {
    const { target, fileName, secure = memberTls !== undefined } = parseEndpoint(endpoint)
    const url = `${fileName === undefined ? 'http' : 'unix'}${secure ? 's' : ''}://${target.replace(/^unix:/, '')}`
    const page = await fetchPage(url, '/metrics', METRICS_MS, {
      ca,
      cert,
      key,
      rejectUnauthorized: skipVerify !== true,
    }).catch(() => undefined)
    if (page?.status === 200) return send(response, 200, { 'Content-Type': 'text/plain; version=0.0.4' }, page.body)
  }
  sendError(response, 500, 'Internal server error')
}
