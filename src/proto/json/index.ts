// Exports of the JSON form of etcd's messages. Separate from proto/index.ts, because most servers never load it.

export { gatewayRoutes } from '../generated/gateway.ts'
export { JsonReader } from './reader.ts'
export { EMPTY_OBJECT, type GatewayRoute, type JsonCodec, JsonRefused, JsonValue } from './types.ts'
export { escapeHtml } from './write-message.ts'
