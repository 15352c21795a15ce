export { AuditedInvoker } from './audited-invoker.ts'
export { type Endpoint, type StreamEndpoint, type UnaryEndpoint, isUnary } from './endpoint.ts'
export {
  Invoker,
  type CallRedirector,
  type AdapterStreamCall,
  type AdapterUnaryCall,
  type InvokerOptions,
  NOT_STARTED,
} from './invoker.ts'
export type { LongRequest } from './decoded-requests.ts'
export { LargeRequestLimiter, UPLOAD_MS } from './large-requests.ts'
export type { LargeResponseReceiver } from './large-response.ts'
export { CANCELED, CallFailed, type LocalCallOptions } from './local-call.ts'
export { LocalChannel, type MethodDescriptor } from './local-channel.ts'
export { type LocalClientStream, LocalStream } from './local-stream.ts'
export { LocalUnary } from './local-unary.ts'
export { SourceReader } from './source-reader.ts'
