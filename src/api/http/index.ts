export { type AccessOptions } from './access.js'
export { refusingForeignPages } from './foreign-pages.js'
export {
  type ClientHttpDeps,
  type MonitoringDeps,
  type VersionSource,
  createClientHandler,
  createMetricsHandler,
  createWaitingHandler,
} from './handlers.js'
export { type HealthSource } from './health.js'
export { metricsPage } from './metrics-page.js'
export { type PeerHttpDeps, createPeerHandler } from './peer-handler.js'
export { PROFILES_PATH, PprofHandler } from './pprof-handler.js'
export {
  type HttpHandler,
  type HttpPathHandler,
  notFound,
  onlyGet,
  route,
  send,
  failRequest,
  sendError,
  sendSniffableText,
  sendJson,
} from './http-handler.js'
