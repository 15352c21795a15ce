export { type AccessOptions } from './access.ts'
export { refusingForeignPages } from './foreign-pages.ts'
export {
  type ClientHttpDeps,
  type MonitoringDeps,
  type VersionSource,
  createClientHandler,
  createMetricsHandler,
  createWaitingHandler,
} from './handlers.ts'
export { type HealthSource } from './health.ts'
export { metricsPage } from './metrics-page.ts'
export { type PeerHttpDeps, createPeerHandler } from './peer-handler.ts'
export { PROFILES_PATH, PprofHandler } from './pprof-handler.ts'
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
} from './http-handler.ts'
