export { type AccessOptions } from './access.js'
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
export { PROFILES_PATH, Profiles } from './profiles.js'
export {
  type Respond,
  type RespondAt,
  notFound,
  onlyGet,
  route,
  send,
  failRequest,
  sendError,
  sendGuessed,
  sendJson,
} from './respond.js'
