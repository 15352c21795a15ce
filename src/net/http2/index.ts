export { type ConnectionOwner, Http2Connection } from './connection.ts'
export {
  DialedConnection,
  type DialedConnectionOwner,
  ONLY_HTTP1,
  OnlyHttp1,
  ProtocolError,
  type ResponseReceiver,
} from './dialed-connection.ts'
export { HTTP2_LIMITS } from './limits.ts'
export { IoBatcher } from './output.ts'
export { Http2Error } from './protocol.ts'
export type { Http2Request } from './request.ts'
export { type Body, type Http2Stream, type StreamReader, sizeOfBody } from './stream.ts'
export type { StreamWindows } from './stream-windows.ts'
export { ResponseMemoryBudget } from './response-memory-budget.ts'
