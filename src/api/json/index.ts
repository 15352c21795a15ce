export { errorFormFor, failureJson } from './failures.ts'
export { Gateway, type GatewayOptions } from './gateway.ts'
export { GATEWAY_LIMITS } from './limits.ts'
