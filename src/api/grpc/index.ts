export { HealthState } from './health.js'
export { RequestGate } from './request-gate.js'
export { peerQueryService } from './peer-queries.js'
export { coordinationServices, createServices } from './services.js'
