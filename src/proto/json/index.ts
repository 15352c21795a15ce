// Exports of the JSON form of etcd's messages. Separate from proto/index.ts, because most servers never load it.

export { gatewayRoutes } from '../generated/gateway.js'
export { JsonReader } from './reader.js'
export { EMPTY_OBJECT, type GatewayRoute, type JsonCodec, JsonRefused, JsonValue } from './types.js'
export { escapeHtml } from './write-message.js'
