export { PROXY_LIMITS } from './limits.js'
export { GrpcProxy, type ProxyOptions } from './proxy.js'
export { Upstream } from './upstream.js'
