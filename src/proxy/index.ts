export { PROXY_LIMITS } from './limits.js'
export { GrpcProxy, type ProxyOptions } from './proxy.js'
