export { errorFormFor, failureJson } from './failures.js'
export { Gateway, type GatewayOptions } from './gateway.js'
export { GATEWAY_LIMITS } from './limits.js'
