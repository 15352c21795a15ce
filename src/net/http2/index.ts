export { type ConnectionOwner, Http2Connection } from './connection.js'
export {
  DialedConnection,
  type DialedConnectionOwner,
  ONLY_HTTP1,
  OnlyHttp1,
  ProtocolError,
  type ResponseReceiver,
} from './dialed-connection.js'
export { HTTP2_LIMITS } from './limits.js'
export { IoBatcher } from './output.js'
export { Http2Error } from './protocol.js'
export type { Http2Request } from './request.js'
export { type Body, type Http2Stream, type StreamReader, sizeOfBody } from './stream.js'
export type { StreamWindows } from './stream-windows.js'
export { ResponseMemoryBudget } from './response-memory-budget.js'
