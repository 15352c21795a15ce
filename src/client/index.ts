export { parseEndpoint } from '../base/index.js'
export { type CallFailure, GrpcChannel, callFailure, failureOf } from './grpc/channel.js'
export { type Endpoint, Endpoints, type EndpointsOptions } from './failover/endpoints.js'
export { GrpcLink, type GrpcLinkOptions, WITHHELD, hasPassword } from './grpc/grpc-link.js'
export { LEARNER, NO_LEADER, hasCode, messageIn } from './link/retry.js'
export type { ClientTls, TlsHandshake } from './grpc/credentials.js'
export { openTunnel, proxyFor } from './grpc/proxy.js'
export { resolverOf } from './grpc/resolver.js'
export { EtcdError, type EtcdClient } from './api.js'
export { connectWith } from './connect.js'
export { checkedClose } from './requests/options.js'
export { LinkedClient } from './etcd-client.js'
export { ServerChannel } from './channel/channel.js'
export {
  type Link,
  type LinkOptions,
  type MethodOf,
  NotSent,
  type ServiceName,
  errorOf,
  statusOf,
} from './link/link.js'
export { prefixed, rangeIn, within } from './channel/namespace.js'
export { shared, untilFirstOf } from './link/signals.js'
export { UserChannel } from './grpc/user-channel.js'
export { tieTo } from './test-hooks.js'
export { NO_POSITION, RESTORED, checkHistory, positionOf } from './requests/history.js'
