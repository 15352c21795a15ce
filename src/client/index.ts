export { parseEndpoint } from '../base/index.js'
export { type CallFailure, GrpcChannel, asCallFailure, createCallFailure } from './grpc/channel.js'
export { type Endpoint, Endpoints, type EndpointsOptions } from './failover/endpoints.js'
export { GrpcLink, type GrpcLinkOptions, CREDENTIALS_WITHHELD_MESSAGE, hasPassword } from './grpc/grpc-link.js'
export { LEARNER_ERROR_MESSAGE } from './link/error-kinds.js'
export { NO_LEADER, hasCode, etcdErrorMessage } from './link/retry.js'
export type { ClientTls, TlsHandshake } from './grpc/credentials.js'
export { openTunnel, proxyFor } from './grpc/proxy.js'
export { createTargetResolver } from './grpc/resolver.js'
export { type ClientEvent, EtcdError, type EtcdClient } from './api.js'
export { connectWith } from './connect.js'
export { checkedCloseOptions } from './requests/options.js'
export { LinkedClient } from './etcd-client.js'
export type { ClientLease } from './operations/lease.js'
export { ServerChannel } from './channel/channel.js'
export {
  type Link,
  type LinkOptions,
  type TypedMethod,
  NotSent,
  type ServiceName,
  etcdErrorFromCode,
  statusOf,
} from './link/link.js'
export { type ConnectFailure, causeOf, connectFailuresOf } from './link/causes.js'
export { addKeyPrefix, addRangePrefix, stripKeyPrefix } from './channel/namespace.js'
export { withoutListenerLimit, withCombinedSignal } from './link/signals.js'
export { UserChannel } from './grpc/user-channel.js'
export { testHookRegistrar } from './test-hooks.js'
export { NO_HISTORY_POSITION, checkNotRestored, historyPositionOf } from './requests/history.js'
