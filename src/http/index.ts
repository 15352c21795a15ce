export { type AccessOptions } from './access.js'
export { GrpcMetrics, type GrpcMethods, STANDARD_METHODS } from './grpc-metrics.js'
export {
  type ClientHttpDeps,
  type DebugVars,
  type MonitoringDeps,
  type VersionSource,
  createClientHandler,
  createMetricsHandler,
  createWaitingHandler,
} from './handlers.js'
export { type HealthSource } from './health.js'
export { metricsPage } from './metrics-page.js'
export { METRICS_CONTENT_TYPE, MetricsRegistry } from './metrics-registry.js'
export { type PeerHttpDeps, createPeerHandler } from './peer-handler.js'
export { type FileCounts, addProcessMetrics } from './process-metrics.js'
export { FIGURES_EVERY_MS, RecentFigures } from './recent-figures.js'
export { type ServerFacts, addServerFacts } from './server-facts.js'
export {
  type Respond,
  type RespondAt,
  notFound,
  onlyGet,
  route,
  send,
  sendError,
  sendGuessed,
  sendJson,
} from './respond.js'
export type { StatusPageOptions } from './status-page.js'
export { unfedReason } from './unfed-metrics.js'
