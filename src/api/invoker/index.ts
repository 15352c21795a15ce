export { type Endpoint, type StreamEndpoint, type UnaryEndpoint, isUnary } from './endpoint.js'
export {
  Invoker,
  type CallRedirector,
  type AdapterStreamCall,
  type AdapterUnaryCall,
  type InvokerOptions,
  NOT_STARTED,
} from './invoker.js'
export type { LongRequest } from './decoded-requests.js'
export { type LargeRequest, LargeRequestLimiter, UPLOAD_MS } from './large-requests.js'
export type { LargeResponseReceiver } from './large-response.js'
export { CANCELED, CallFailed, type LocalCallOptions } from './local-call.js'
export { LocalChannel, type MethodDescriptor } from './local-channel.js'
export { type LocalClientStream, LocalStream } from './local-stream.js'
export { LocalUnary } from './local-unary.js'
export { SourceReader } from './source-reader.js'
