export { PROXY_LIMITS } from './limits.ts'
export { GrpcProxy, type ProxyOptions } from './proxy.ts'
export { Upstream } from './upstream.ts'
