// HTTP handlers of the client port and of --listen-metrics-urls.

import { BUILD, withoutSecrets } from '../../base/index.ts'
import type { Logger } from '../../env/index.ts'
import { type AccessOptions, withHostAndCorsChecks } from './access.ts'
import { refusingForeignPages } from './foreign-pages.ts'
import { type HealthSource, healthPaths } from './health.ts'
import { metricsPage } from './metrics-page.ts'
import { PROFILES_PATH } from './pprof-handler.ts'
import type { MetricsRegistry } from '../../telemetry/metrics/index.ts'
import {
  type HttpHandler,
  type HttpPathHandler,
  goJson,
  notFound,
  onlyGet,
  redirect,
  route,
  send,
  sendError,
  sendJson,
  parseRequestTarget,
  failRequest,
} from './http-handler.ts'
import type { StatusPageOptions } from './status-page.ts'

export interface VersionSource {
  /** Returns the server version as `major.minor.patch`; clients parse it. */
  server(): string
  /** Returns the cluster version; undefined until it is decided. */
  cluster(): string | undefined
  storage(): string | undefined
}

export interface MonitoringDeps {
  readonly health: HealthSource
  readonly metrics: MetricsRegistry
  readonly logger: Logger
  /** Returns the content of /quorate/journal. The handler adds quorate's version and commit. */
  readonly eventHistory: () => object
  /** Timeout of each read of the health checks. */
  readonly requestTimeoutMs: number
}

export interface ClientHttpDeps extends MonitoringDeps {
  readonly versions: VersionSource
  readonly access: AccessOptions
  readonly debugVars: () => DebugVars
  /** Handles everything under `/v3/`; undefined without a gateway. */
  readonly gateway: HttpPathHandler | undefined
  /** Options of the status page under `/ui`; undefined disables it. */
  readonly statusPage: StatusPageOptions | undefined
  /** Handles everything under `/debug/pprof`; undefined disables it. */
  readonly profiles?: HttpHandler | undefined
}

const GATEWAY_PREFIX = '/v3/'

/** Content of /debug/vars. */
interface DebugVars {
  readonly commandLine: readonly string[]
  readonly fileDescriptorLimit: number
  /** Memory statistics, with the names of `process.memoryUsage`. */
  readonly memory: Readonly<Record<string, number>>
  /** State of raft, with IDs in hex. */
  readonly raft: Readonly<Record<string, unknown>>
}

/** Loads the status page on the first request. */
const lateStatusPage = (options: StatusPageOptions): HttpPathHandler => {
  let loading: Promise<HttpPathHandler> | undefined
  return (request, response, path) => {
    loading ??= import('./status-page.ts').then(({ openStatusPage }) => openStatusPage(options))
    loading
      .then(
        (page) => page(request, response, path),
        (error: unknown) => {
          options.logger.error('the status page cannot be loaded', { error })
          sendError(response, 500, 'Internal Server Error')
        },
      )
      .catch(failRequest(response))
  }
}

/** Creates the listener for plain HTTP on the client port. */
export const createClientHandler = (deps: ClientHttpDeps): HttpHandler => {
  const paths = monitoringPaths(deps)
  paths.set('/version', onlyGet(versionHandler(deps.versions)))
  paths.set('/debug/vars', onlyGet(varsHandler(deps.debugVars)))
  const { gateway, statusPage, profiles } = deps
  const ui = statusPage === undefined ? undefined : lateStatusPage(statusPage)
  const respond = route(paths, (request, response) => {
    const path = parseRequestTarget(request)?.path
    if (gateway !== undefined && path?.startsWith(GATEWAY_PREFIX) === true) gateway(request, response, path)
    else if (gateway !== undefined && `${path}/` === GATEWAY_PREFIX) redirect(request, response, GATEWAY_PREFIX)
    else if (ui !== undefined && (path === '/ui' || path?.startsWith('/ui/') === true)) ui(request, response, path)
    else if (profiles !== undefined && `${path}/`.startsWith(`${PROFILES_PATH}/`)) profiles(request, response)
    else notFound(request, response)
  })
  const checked = withHostAndCorsChecks(deps.access, respond)
  return (request, response) => {
    // Old clients call the JSON gateway under /v3beta/.
    if (request.url?.startsWith('/v3beta/') === true)
      request.url = GATEWAY_PREFIX + request.url.slice('/v3beta/'.length)
    checked(request, response)
  }
}

/** Creates the listener for `--listen-metrics-urls`: monitoring only, without the host whitelist. */
export const createMetricsHandler = (deps: MonitoringDeps, access: AccessOptions): HttpHandler =>
  refusingForeignPages(access.logger, route(monitoringPaths(deps), notFound), access)

/**
 * Creates the HTTP handler for the client port of a member that is still starting. Monitoring paths are served. `held`
 * selects the requests that go to `hold`, to wait for the start: all except the status page, or only JSON gateway
 * calls. The rest get 503.
 */
export const createWaitingHandler = (
  deps: MonitoringDeps,
  access: AccessOptions,
  hold: HttpHandler,
  held: 'all' | 'calls',
): HttpHandler =>
  withHostAndCorsChecks(
    access,
    route(monitoringPaths(deps), (request, response) => {
      const path = parseRequestTarget(request)?.path ?? ''
      if (held === 'all' ? !`${path}/`.startsWith('/ui/') : /^\/v3(?:beta)?\//.test(path)) hold(request, response)
      else sendError(response, 503, 'the member is starting')
    }),
  )

const monitoringPaths = (deps: MonitoringDeps): Map<string, HttpHandler> => {
  const { health, metrics, logger, eventHistory, requestTimeoutMs } = deps
  const paths = healthPaths({ source: health, metrics, logger, requestTimeoutMs })
  paths.set('/metrics', metricsPage(metrics))
  paths.set(
    '/quorate/journal',
    onlyGet((_request, response) =>
      sendJson(response, withoutSecrets(goJson({ ...eventHistory(), build: BUILD })), { 'Cache-Control': 'no-store' }),
    ),
  )
  return paths
}

export const versionHandler =
  (versions: VersionSource): HttpHandler =>
  (_request, response) => {
    const body = {
      etcdserver: versions.server(),
      etcdcluster: versions.cluster() ?? 'not_decided',
      storage: versions.storage() ?? 'unknown',
    }
    sendJson(response, goJson(body))
  }

const varsHandler =
  (read: () => DebugVars): HttpHandler =>
  (_request, response) => {
    const { commandLine, fileDescriptorLimit, memory, raft } = read()
    const vars = {
      cmdline: commandLine,
      file_descriptor_limit: fileDescriptorLimit,
      memstats: memory,
      'raft.status': raft,
    }
    const lines = Object.entries(vars).map(([name, value]) => `"${name}": ${goJson(value)}`)
    send(response, 200, { 'Content-Type': 'application/json; charset=utf-8' }, `{\n${lines.join(',\n')}\n}\n`)
  }
